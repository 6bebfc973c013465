"""A development cluster, as `tern up` makes it. Needs root."""

import hashlib
import os
import re
import shutil
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Self

from .api import Credentials
from .commands import Commands
from .processes import status


def address(host: str) -> str:
    return f"10.89.0.{(10 if host.startswith('m') else 20) + int(host[1:])}"


def new_folder(prefix: str) -> Path:
    return Path(tempfile.mkdtemp(prefix=prefix))


class DevCluster(Commands):
    """The cluster of one folder. Commands run there, with its kubeconfig. Leaving the context removes both.

    with DevCluster(program, new_folder("tern-soak-"), seconds=600) as cluster:
        cluster.up()
        cluster.on("w1", "nft list ruleset")
    """

    folder: Path
    environment: dict[str, str]

    def __init__(self, program: Path, folder: Path, seconds: float | None = None) -> None:
        self.program, self.state = program.absolute(), folder.resolve() / ".tern"
        own = {"KUBECONFIG": str(self.state / "kubeconfig"), "PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin"}
        super().__init__(folder.resolve(), os.environ | own, seconds)
        self.pki = self.state / "pki"
        self.credentials = Credentials(self.pki / "ca.crt", self.pki / "admin.crt", self.pki / "admin.key")
        # The names of its namespaces and cgroups begin with this.
        self.prefix = "tern-" + hashlib.sha256(bytes(self.folder)).hexdigest()[:6]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.remove()

    def copy_program(self) -> None:
        """Uses a copy, bin/tern, so that a build does not change a running test."""
        (self.folder / "bin").mkdir()
        self.program = Path(shutil.copy(self.program, self.folder / "bin/tern"))

    def up(self, *options: object, seconds: float | None = None) -> None:
        # Without this folder, `tern` would act on the cluster of a folder above.
        self.state.mkdir(exist_ok=True)
        self.tern("up", *options, seconds=seconds)

    def remove(self, seconds: float | None = None) -> None:
        """Keeps the folder if the cluster does not stop."""
        if self.state.exists():
            self.tern("down", "--remove", "--yes", seconds=seconds)
        shutil.rmtree(self.folder)

    def tern(self, *words: object, seconds: float | None = None) -> str:
        return self.run(self.program, *words, seconds=seconds)

    def kubectl(self, *words: object, stdin: str = "") -> str:
        return self.run("kubectl", *words, stdin=stdin)

    def on(self, host: str, script: str) -> str:
        """Runs a line of shell inside a host, where only its own processes, mounts and network are seen."""
        return self.tern("host", host, "--", "sh", "-ec", script)

    def leader(self) -> str:
        return self.tern("leader").strip()

    def port(self) -> int:
        """Of the gateway to the API, on this machine's loopback."""
        return int((self.state / "port").read_text())

    def network(self, host: str) -> str:
        """The network namespace of a host, or of the switch `sw`."""
        return f"/run/netns/{self.prefix}-{host}"

    def inside(self, host: str) -> list[str]:
        """The words that run a command of this machine in that network."""
        return ["nsenter", f"--net={self.network(host)}"]

    def processes(self, host: str) -> list[int]:
        """All in the host's network, which leaves out its pods."""
        return list(map(int, self.run("ip", "netns", "pids", f"{self.prefix}-{host}").split()))

    def servers(self) -> dict[int, str]:
        """The process of each master and worker, with its host."""
        hosts, parents = {}, {}
        for folder in Path("/proc").glob("[0-9]*"):
            with suppress(FileNotFoundError, ProcessLookupError):  # It has ended.
                if (folder / "cmdline").read_bytes().split(b"\0")[1:2] not in ([b"master"], [b"worker"]):
                    continue
                if group := re.search(rf"{self.prefix}-(\w+)", (folder / "cgroup").read_text()):
                    process = int(folder.name)
                    hosts[process], parents[process] = group[1], status(process)["PPid"]
        # Until a worker's child has become nft or another program, it has the worker's command line.
        return {process: host for process, host in hosts.items() if parents[process] not in hosts}
