"""Three installed masters, of which two run pods, and the routine work that an operator does on them."""

import hashlib
import re
import shutil
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TextIO

from Tests.Support.Harness import Failure
from Tests.Support.Harness.commands import run
from Tests.Support.Harness.machines import as_root, together
from Tests.Support.Harness.waiting import Patience
from Tests.Support.standing.law import clock
from Tests.Support.standing.workload import Workload

from .machines import COMMAND_SECONDS_MAX, SHARED, TAG, WORK, Machine, add_package, mount

SHARED_ADDRESS: str = "10.99.0.100"
BALANCERS: str = "--cloud-provider static --load-balancer-addresses 10.99.0.210-10.99.0.220"
PATIENCE: Patience = Patience(300, pause_seconds=2, tolerated=(Failure,))


class Cluster:
    def __init__(self, folder: Path, log: TextIO) -> None:
        self.folder, self.log, self.kubeconfig = folder, log, folder / "kubeconfig"
        self.machines = [Machine(f"pc{number}", f"m{number}", f"10.99.0.{number}") for number in (1, 2, 3)]
        self.desk, *self.workers = self.machines  # The operator types on the first one.
        self.workload = Workload(self.kubeconfig, self.load_image, f"/run/netns/{TAG}", folder)
        self.round: int = 0

    def note(self, line: str) -> None:
        print(clock(time.time()), re.sub(r"(--token|--identity-key) \S+", r"\1 ...", line), file=self.log, flush=True)

    def run(self, machine: Machine, command: str) -> str:
        """The log gets each line of the output with its time."""
        self.note(f"{machine.name}$ {command}")
        words = ("timeout", COMMAND_SECONDS_MAX, "sh", "-ec", command)
        output = ""
        with subprocess.Popen(
            as_root(machine.pid, *words, PATH="/usr/sbin:/usr/bin", HOME="/root"), stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        ) as process:
            for line in process.stdout or []:
                self.note(f"    {machine.name}: {line.rstrip()}")
                output += line
        if process.returncode:
            raise Failure(f"on {machine.name}, '{command}' ends with {process.returncode}:\n{output}")
        return output

    def kubectl(self, words: str) -> None:
        self.note(f"kubectl {words}")
        options = (f"--kubeconfig={self.kubeconfig}", f"--cache-dir={self.folder}/cache")
        run("ip", "netns", "exec", TAG, "kubectl", *options, *words.split(), seconds=COMMAND_SECONDS_MAX)

    def has(self, command: str, option: str) -> bool:
        """Whether the help of a command names the option. Earlier releases lack some commands and options."""
        return option in self.desk.run(f"{command} --help").output

    def found(self, package: Path) -> None:
        def provide(machine: Machine) -> None:
            mount(machine.disk, machine.root)
            machine.boot()

        add_package(package, WORK / "pc-package")
        together(provide, self.machines)
        self.run(self.desk, f"tern init --api-address {SHARED_ADDRESS} -- {BALANCERS}")
        for machine in self.workers:
            join = self.run(self.desk, "tern token create --join master | grep 'tern join'").strip()
            self.run(machine, f"{join.removesuffix(' --worker')} --worker")
        self.fetch_kubeconfig()
        names = " ".join(machine.name for machine in self.workers)
        PATIENCE.retry(lambda: self.kubectl(f"wait node {names} --for=condition=Ready"))
        self.kubectl(f"taint node {names} node-role.kubernetes.io/control-plane-")
        self.workload.start()

    def fetch_kubeconfig(self) -> None:
        Path(shutil.copy(self.desk.root / "etc/tern/kubeconfig", self.folder / "new")).rename(self.kubeconfig)

    def load_image(self, archive: Path) -> None:
        shutil.copy(archive, SHARED / "image.tar")
        together(lambda machine: self.run(machine, "tern image load /shared/image.tar"), self.workers)

    def start_again(self, machines: list[Machine], order: Callable[[], object]) -> None:
        """Gives the order, and starts each machine again that reboots, because systemd-nspawn ends then."""
        waiting, deadline = list(machines), time.monotonic() + COMMAND_SECONDS_MAX
        pool = ThreadPoolExecutor()
        ordered = pool.submit(order)
        pool.shutdown(wait=False)  # An interrupted test must not wait for a command that waits for a machine.
        while waiting:
            # The command may die with the last machine, which is its own.
            if time.monotonic() > deadline or (ordered.done() and len(waiting) > 1):
                ordered.result()
                raise Failure(f"these have not rebooted: {' '.join(machine.name for machine in waiting)}")
            for machine in [each for each in waiting if not Path("/proc", each.pid).exists()]:
                self.note(f"# {machine.name} is off")
                machine.power_off()
                machine.boot()
                self.note(f"# {machine.name} has booted")
                waiting.remove(machine)
            time.sleep(0.2)


def upgrade(cluster: Cluster) -> None:
    """Every machine gets the same program with the stamp of another commit, which is one second later."""
    program = bytearray((cluster.desk.root / "usr/bin/tern").read_bytes())
    commit = re.findall(r"commit ([0-9a-f]+)", cluster.run(cluster.desk, "tern version"))
    if not commit or not (stamp := re.search(commit[0].encode() + rb"[0-9a-f]* (\d+)", program)):
        raise Failure("an upgrade needs a program that make has built in a git clone")
    program[stamp.start() : stamp.end()] = f"{hashlib.sha1(stamp[0]).hexdigest()} {int(stamp[1]) + 1}".encode()
    (SHARED / "tern").write_bytes(program)
    for machine in cluster.machines:
        cluster.run(machine, "install /shared/tern /usr/bin/tern.new; mv /usr/bin/tern.new /usr/bin/tern")
    cluster.run(cluster.desk, "tern backup /var/backups/tern --keep 2")
    require_restarts(cluster, "tern upgrade apply", "master", "worker")


def require_restarts(cluster: Cluster, command: str, *roles: str) -> None:
    """A command that restarts nothing would keep the law without testing it."""

    def starts() -> set[str]:
        return {
            machine.run(f"systemctl show -P InvocationID tern-{role}").output
            for role in roles
            for machine in (cluster.workers if role == "worker" else cluster.machines)
        }

    before = starts()
    cluster.run(cluster.desk, command)
    if before & starts():
        raise Failure(f"'{command}' has not restarted every {' and '.join(roles)}")


def set_masters(cluster: Cluster) -> None:
    require_restarts(cluster, f"tern config set masters -- --event-ttl {2 + cluster.round % 2}h", "master")


def set_workers(cluster: Cluster) -> None:
    require_restarts(cluster, f"tern config set workers -- --max-pods {60 + cluster.round % 2}", "worker")


def replace_key(cluster: Cluster, key: str, name: str) -> None:
    """`name` is that of the key's file."""

    def private_keys() -> set[bytes]:
        folders = [machine.root / "var/lib/tern/pki" for machine in cluster.machines]
        return {hashlib.sha256(file.read_bytes()).digest() for folder in folders for file in folder.glob(name)}

    before = private_keys()
    cluster.run(cluster.desk, f"tern keys replace {key}")
    if key == "cluster":
        cluster.fetch_kubeconfig()
        for machine in cluster.workers:
            cluster.run(machine, "tern kubeconfig >/etc/tern/kubeconfig")
    consent = " --yes" if cluster.has("tern keys finish", "--yes") else ""
    cluster.run(cluster.desk, f"tern keys finish {key}{consent}")
    cluster.fetch_kubeconfig()
    if not before or before & private_keys():
        raise Failure(f"a master has not replaced its {name}")


def reboot(cluster: Cluster) -> None:
    if cluster.has("tern reboot", "--all"):
        cluster.start_again(cluster.machines, lambda: cluster.run(cluster.desk, "tern reboot --all --yes"))
        PATIENCE.retry(lambda: cluster.run(cluster.desk, "tern turn | grep 'is free'"))
        return
    for machine in reversed(cluster.machines):
        reboot_by_hand(cluster, machine)


def reboot_by_hand(cluster: Cluster, machine: Machine) -> None:
    if machine in cluster.workers:
        cluster.kubectl(f"drain {machine.name} --ignore-daemonsets")
    cluster.start_again([machine], lambda: cluster.run(machine, "systemctl reboot"))
    PATIENCE.retry(lambda: cluster.kubectl(f"get --raw /readyz --server https://{machine.address}:6443"))
    if machine in cluster.workers:
        PATIENCE.retry(lambda: cluster.kubectl(f"wait node {machine.name} --for=condition=Ready"))
        cluster.kubectl(f"uncordon {machine.name}")
    cluster.workload.wait_until_ready()


PHASES: dict[str, Callable[[Cluster], None]] = {
    "upgrade": upgrade,
    "masters-flags": set_masters,
    "workers-flags": set_workers,
    "account-keys": lambda cluster: replace_key(cluster, "service-accounts", "sa.key"),
    "cluster-keys": lambda cluster: replace_key(cluster, "cluster", "ca.key"),
    "reboot": reboot,
}
