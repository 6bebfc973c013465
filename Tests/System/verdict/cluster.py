"""The development cluster of a run, with a small disk for each master's store and a name server of its own.

No fault outlives the run: a guard process removes the whole cluster when the run ends, also by SIGKILL.
"""

import ctypes
import os
import socket
import struct
import subprocess
import threading
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from Tests.Support.Harness import Failure
from Tests.Support.Harness.api import PORT, Credentials
from Tests.Support.Harness.commands import run
from Tests.Support.Harness.devcluster import DevCluster, address, new_folder
from Tests.Support.Harness.network import entered
from Tests.Support.Harness.waiting import Patience
from Tests.Support.standing.client import FAILED, Access, Client, Refused

from .parts import MASTERS, OUTSIDE

CLONE_NEWNS: int = 0x20000
SWITCH_ADDRESS: str = "10.89.0.1"
OUTSIDE_ADDRESS: str = "192.0.2.1"  # RFC 5737. It is the answer for every outside name, and gets no request.
# The pods use a server at each of these addresses of the switch.
OUTSIDE_SERVERS: tuple[str, ...] = ("198.51.100.10", "203.0.113.10")
OUTSIDE_PORT: int = 80
INODES: int = 512
# It waits until the run closes its input or dies. A process that waits for a frozen disk cannot be killed.
GUARD: str = """
read -r _
for store in .tern/m?/store; do ! mountpoint -q "$store" || fsfreeze --unfreeze "$store" 2>/dev/null; done
bin/tern down >/dev/null
for store in .tern/m?/store; do ! mountpoint -q "$store" || umount "$store"; done
bin/tern down --remove --yes >/dev/null && rm -r "$0"
"""


def hide_mounts() -> None:
    """Keeps this program's mounts from the rest of the machine. It must be called before a thread starts."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS) != 0:
        raise Failure(f"a mount namespace needs root: {os.strerror(ctypes.get_errno())}")
    run("mount", "--make-rslave", "/")


def answer(query: bytes, fails: bool) -> bytes:
    """Gives every name one IPv4 address, for no time, or SERVFAIL. Raises ValueError for a query without a name."""
    end = query.index(0, 12) + 5
    is_address = query[end - 4:end - 2] == b"\0\1" and not fails
    record = struct.pack(">HHHIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(OUTSIDE_ADDRESS) if is_address else b""
    return query[:2] + struct.pack(">5H", 0x8182 if fails else 0x8180, 1, is_address, 0, 0) + query[12:end] + record


class Cluster(DevCluster):
    """The owner must call `end`."""

    def __init__(self, program: Path) -> None:
        super().__init__(program, new_folder("tern-verdict-"), seconds=120)
        self.copy_program()
        self.state.mkdir()
        self.ended = threading.Event()
        # The name server answers SERVFAIL to these addresses.
        self.refused_clients: set[str] = set()
        self.guard = subprocess.Popen(
            ["sh", "-c", GUARD, self.folder], stdin=subprocess.PIPE, cwd=self.folder, env=self.environment,
            start_new_session=True)

    def start(self) -> None:
        for master in MASTERS:
            image, store = self.folder / f"{master}.img", self.store(master)
            store.mkdir(parents=True)
            self.run("truncate", "--size=1G", image)
            self.run("mkfs.ext4", "-q", "-F", "-m", 0, "-N", INODES, "-E", "lazy_journal_init=1", image)
            self.run("mount", "-o", "loop", image, store)
            (store / "lost+found").rmdir()
        self.up("--timeout", "400s", seconds=500)
        self._serve_names()
        self._serve_outside()
        self.user_tls = self.credentials.tls()
        # These rights survive the deletion of every role.
        self.root_tls = Credentials.extract((self.state / "super-admin.conf").read_text(), self.folder).tls()

    def end(self) -> None:
        self.ended.set()
        self.guard.communicate()
        if self.guard.returncode:
            raise Failure(f"the cluster in {self.folder} could not be removed")

    def store(self, master: str) -> Path:
        return self.state / master / "store"

    def masters(self) -> list[str]:
        """The leader, then the followers."""
        leader = Patience(60, tolerated=(Failure,)).retry(self.leader)
        return [leader, *(master for master in MASTERS if master != leader)]

    def nft(self, host: str, script: str) -> str:
        return self.run(*self.inside(host), "nft", "-f", "-", stdin=script)

    def call(self, method: str, path: str, body: object = None, seconds: float = 5, allow: int = 0) -> Any:
        """Asks the masters until one serves the request. Returns None for the status `allow`, or raises `FAILED`."""
        errors: list[Exception] = []
        for master in MASTERS:
            try:
                return self.call_at(master, method, path, body, seconds)
            except FAILED as error:
                if allow and isinstance(error, Refused) and error.status == allow:
                    return None
                errors.append(error)
        raise next((error for error in errors if isinstance(error, Refused)), errors[0])

    def call_at(self, master: str, method: str, path: str, body: object, seconds: float) -> Any:
        access = Access(address(master), PORT, self.root_tls)
        with entered(self.network(OUTSIDE)), closing(Client(lambda: access, seconds)) as client:
            return client.call(method, path, body).value

    def insist(self, method: str, path: str, body: object = None, allow: int = 0) -> Any:
        """Like `call`, for a request that must succeed once the masters have recovered."""
        try:
            return Patience(60, tolerated=FAILED).retry(lambda: self.call(method, path, body, allow=allow))
        except FAILED as error:
            raise Failure(f"{method} {path}: {error}") from error

    def _serve_outside(self) -> None:
        """The servers accept each connection, and close it."""
        for server_address in OUTSIDE_SERVERS:
            self.run(*self.inside(OUTSIDE), "ip", "address", "add", server_address, "dev", "lo")
        with entered(self.network(OUTSIDE)):
            servers = [socket.create_server((each, OUTSIDE_PORT)) for each in OUTSIDE_SERVERS]

        def serve(server: socket.socket) -> None:
            server.settimeout(1)
            with server:
                while not self.ended.is_set():
                    with suppress(TimeoutError, ConnectionError):
                        server.accept()[0].close()

        for server in servers:
            threading.Thread(target=serve, args=[server], daemon=True).start()

    def _serve_names(self) -> None:
        """Takes the queries for the gateway, which would send them to this machine's name servers."""
        with entered(self.network(OUTSIDE)):
            server = socket.socket(type=socket.SOCK_DGRAM)
        server.bind((SWITCH_ADDRESS, 0))
        server.settimeout(1)
        self.nft(OUTSIDE, f"""table ip names {{ chain prerouting {{
            type nat hook prerouting priority -100
            ip daddr {SWITCH_ADDRESS} meta l4proto {{ tcp, udp }} th dport 53 redirect to :{server.getsockname()[1]}
        }}; }}""")

        def serve() -> None:
            with server:
                while not self.ended.is_set():
                    with suppress(TimeoutError, ValueError):
                        query, client = server.recvfrom(1500)
                        server.sendto(answer(query, client[0] in self.refused_clients), client)

        threading.Thread(target=serve, daemon=True).start()
