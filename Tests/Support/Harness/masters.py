"""Masters that are started directly, for harnesses that choose each one's program, flags or address."""

import shutil
from collections.abc import Sequence
from pathlib import Path

from .api import PORT, Credentials
from .commands import attempt
from .processes import Processes
from .waiting import Patience

PEER_PORT, STORE_PORT = 2380, 2379


class Masters:
    """The masters m1, m2, ... on addresses of this network. Each has its data in the folder of `processes`.

    A caller may change `programs` and `listening` before a master starts.
    """

    def __init__(self, program: Path, processes: Processes, addresses: list[str], options: Sequence[str] = ()) -> None:
        self.processes, self.options = processes, options
        self.addresses = {f"m{number}": address for number, address in enumerate(addresses, 1)}
        self.listening = dict(self.addresses)
        self.programs = dict.fromkeys(self.addresses, program.absolute())

    def start(self, name: str) -> None:
        peers = ",".join(f"{each}=https://{address}:{PEER_PORT}" for each, address in self.addresses.items())
        self.processes.start(
            name, self.programs[name], "master", f"--name={name}", f"--data-dir={self.processes.folder / name}",
            f"--bind-address={self.listening[name]}", f"--advertise-address={self.addresses[name]}",
            f"--initial-cluster={peers}", *self.options)

    def form(self, patience: Patience, *user: str) -> Credentials:
        """Starts all with the identity that the first one makes. `user` has flags of `tern kubeconfig`.

        The masters are not ready yet when it returns.
        """
        folder, (first, *others) = self.processes.folder, self.addresses
        identity, server = folder / first / "pki", f"https://{self.addresses[first]}:{PORT}"
        command = (self.programs[first], "kubeconfig", f"--pki-dir={identity}", f"--server={server}", *user)
        self.start(first)
        # A master writes sa.key last.
        config = self.processes.wait(
            patience, "there is an identity", lambda: attempt(*command).stdout if (identity / "sa.key").exists() else ""
        )
        for name in others:
            shutil.copytree(identity, folder / name / "pki")
            self.start(name)
        return Credentials.extract(config, folder)
