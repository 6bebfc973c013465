"""The machines of machines.sh, with cheap disks: each is an overlay on the prepared system and the package."""

import fcntl
import os
import re
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TextIO

from Tests.Support.Harness import Failure
from Tests.Support.Harness.commands import attempt, run
from Tests.Support.Harness.machines import as_root, together
from Tests.Support.Harness.network import entered
from Tests.Support.Harness.program import exit_on_signal, ignore_signals

COMMAND_SECONDS_MAX: int = 900


def host(script: str, *arguments: object) -> str:
    """Runs a script that may use the functions and variables of machines.sh."""
    script = f". Tests/System/install/machines.sh; shared=$work/shared; {script}"
    return run("sh", "-ec", script, "sh", *arguments).strip()


WORK: Path = Path(host('echo "$work"'))
TAG: str = host('echo "$tag"')
SWITCH_ADDRESS: str = host('echo "$client"')
SHARED: Path = WORK / "shared"
LAYERS: list[Path] = []  # what a new disk has, with the newest package first


def mount(disk: Path, root: Path) -> None:
    """Tern's data lies beside the overlay, because containerd makes overlays of its own there."""
    host(
        """mkdir -p "$1/upper" "$1/work" "$1/data" "$2"
        mount -t overlay overlay -o "volatile,index=off,lowerdir=$3,upperdir=$1/upper,workdir=$1/work" "$2"
        mkdir -p "$2/var/lib/tern"; mount --bind "$1/data" "$2/var/lib/tern"
        """,
        disk,
        root,
        ":".join(map(str, LAYERS)),
    )


def delete(*paths: Path) -> None:
    host('for path; do ! mountpoint -q "$path" || umount -l "$path"; done; rm -rf --one-file-system "$@"', *paths)


def copy_disk(source: Path, target: Path) -> None:
    """Leaves out the programs, so a disk that comes back has the present package."""
    host('mkdir "$2"; cd "$1"; cp -a --parents data upper/etc upper/var/lib "$2"', source, target)


def add_package(package: Path, disk: Path) -> None:
    if not disk.exists():
        part, root = WORK / "pc-package.disk", WORK / "pc-package"
        mount(part, root)
        host('cp "$2" "$1/tern.deb"; chroot "$1" dpkg -i /tern.deb; rm "$1/tern.deb"', root, package)
        delete(root)
        part.rename(disk)
    LAYERS.insert(0, disk / "upper")


def set_up() -> None:
    LAYERS[:] = [Path(host('echo "$base-year"'))]
    host('mkdir "$shared"; : >"$shared/beats"; sh Tests/System/install/image.sh "$shared/hello.tar"; switch_on')


def watch_switch() -> None:
    """Counts the packets of VXLAN and for pods that any machine sends."""
    rules = "udp dport 8472 counter; ip daddr 10.244.0.0/16 counter"
    chain = f"chain c {{ type filter hook prerouting priority 0; {rules}; }}"
    run("ip", "netns", "exec", TAG, "nft", f"table bridge wire {{ {chain}; }}")


def clear_packets() -> int:
    counters = run("ip", "netns", "exec", TAG, "nft", "list table bridge wire")
    return sum(map(int, re.findall(r"packets (\d+)", counters)))


def tear_down() -> None:
    together(lambda file: host('power_off "$1"', file.stem), list(WORK.glob("pc*.pid")))
    delete(*WORK.glob("pc*"), SHARED)
    host('[ ! -e "/run/netns/$tag" ] || ip netns delete "$tag"')


@contextmanager
def test_run(name: str) -> Iterator[tuple[Path, TextIO]]:
    """Gives a test the switch, a folder for its logs and the log of its commands. All machines are gone afterwards."""
    exit_on_signal(1)
    folder = WORK / name / time.strftime("%F-%H%M%S")
    folder.mkdir(parents=True)
    # The year uses the same machines, and therefore the same lock.
    with open(WORK / "year.lock", "w") as lock, open(folder / "commands.log", "w") as log:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise Failure(f"another test runs in {WORK}: give this one INSTANCE=NAME") from error
        print(f"logs: {folder}", flush=True)
        try:
            tear_down()
            set_up()
            yield folder, log
        finally:
            ignore_signals()
            tear_down()


def save_journals(folder: Path, machines: list["Machine"], prefix: str = "") -> None:
    command = "find /var/log -name cloud-init-output.log -exec cat {} +; journalctl --merge --utc -o short-precise"
    for machine in machines:
        if machine.pid:
            (folder / f"{prefix}{machine.name}.log").write_text(machine.run(command).output)


@dataclass(frozen=True)
class Result:
    ok: bool
    output: str


@dataclass(eq=False)
class Machine:
    label: str  # of the hardware; a replacement has the same name and another label
    name: str
    address: str
    pid: str = ""  # of its systemd, while it is on
    snapshots: list[Path] = field(default_factory=list)

    def __str__(self) -> str:
        return f"{self.name}@{self.address}"

    @property
    def root(self) -> Path:
        return WORK / self.label

    @property
    def namespace(self) -> str:
        return f"{TAG}-{self.label}"

    @property
    def disk(self) -> Path:
        return WORK / f"{self.label}.disk"

    @property
    def has_halted(self) -> bool:
        """Whether its systemd has ended without a power cut."""
        pid = self.pid
        return bool(pid) and not Path("/proc", pid).exists() and pid == self.pid

    def listens(self, port: int) -> bool:
        """Asks from the machine itself, so that the answer comes at once and needs no switch."""
        try:
            with entered(f"/run/netns/{self.namespace}"), socket.create_connection((self.address, port), 1):
                return True
        except OSError:
            return False

    def insert_disk(self, saved: Path | None = None) -> None:
        delete(self.root, self.disk)
        if saved:
            copy_disk(saved, self.disk)
        mount(self.disk, self.root)

    def boot(self) -> None:
        (self.root / "etc/hostname").write_text(f"{self.name}\n")
        self.pid = host('boot "$1" "$2"; first_process "$1"', self.label, self.address)
        # The new device has another MAC address, which real hardware would not.
        for namespace in Path("/run/netns").glob(f"{TAG}*"):
            attempt("ip", "-n", namespace.name, "neighbour", "flush", "to", self.address)  # it may be going off

    def power_off(self) -> None:
        self.pid = ""
        host('power_off "$1"', self.label)

    def run(self, command: str) -> Result:
        words = ("timeout", COMMAND_SECONDS_MAX, "sh", "-c", command)
        ended = attempt(*as_root(self.pid, *words, PATH="/usr/sbin:/usr/bin", HOME="/root"), merged=True)
        return Result(ended.returncode == 0, ended.stdout)

    def save_disk(self, target: Path) -> None:
        """Copies the disk of one moment, as a hypervisor does."""
        switch, frozen, thawed = Path(f"/sys/fs/cgroup/freezer/{self.namespace}/freezer.state"), "FROZEN", "THAWED"
        if not switch.exists():
            switch, frozen, thawed = Path(f"/sys/fs/cgroup/{self.namespace}/cgroup.freeze"), "1", "0"
        switch.write_text(frozen)
        try:
            copy_disk(self.disk, target)
        finally:
            switch.write_text(thawed)

    def running_pods(self) -> set[str]:
        """The UIDs of the application's pods that have a process here."""
        found: set[str] = set()
        processes = f"/proc/{self.pid}/root/proc"
        for pid in filter(str.isdigit, os.listdir(processes)):
            with suppress(FileNotFoundError, ProcessLookupError):
                found.update(re.findall(r"YEAR_POD=([\w-]+)", Path(processes, pid, "environ").read_text("latin-1")))
        return found
