"""Slow disks and far links, which strike all three machines of a control plane alike."""

import contextlib
import signal
from collections.abc import Iterator
from pathlib import Path

from Tests.Support.Harness.processes import Processes

from .planes import ADDRESSES, Plane

SYNC_MILLISECONDS: list[int] = [10, 100, 700, 3000]
ROUND_TRIP_MILLISECONDS: list[int] = [20, 200]


@contextlib.contextmanager
def running(plane: Plane, commands: list[list[str]]) -> Iterator[None]:
    processes = Processes(plane.folder)
    try:
        for number, command in enumerate(commands):
            processes.start(f"hardship-{number}", *command)
        yield
        processes.check()
    finally:
        processes.end(signal.SIGTERM)


def slow_disks(plane: Plane, milliseconds: int) -> contextlib.AbstractContextManager[None]:
    """A preloaded library would miss etcd, which makes its own system calls."""
    calls = "fsync,fdatasync"
    strace = ["strace", "-qqf", "-o/dev/null", f"-etrace={calls}", f"-einject={calls}:delay_exit={milliseconds}ms"]
    return running(plane, [
        [*strace, f"-p{process}"] for host in ADDRESSES for process in plane.processes(host)
        if Path(f"/proc/{process}/comm").read_text().strip() in ("tern", "etcd")])


@contextlib.contextmanager
def far_links(plane: Plane, milliseconds: int) -> Iterator[None]:
    """Leads each machine's port through `tern dev wire`. A round trip between two machines passes four times."""
    def for_each_port(script: str) -> None:
        for host in ADDRESSES:
            plane.run(*plane.inside("sw"), "sh", "-ec", script, host)

    wire = [*plane.inside("sw"), str(plane.program), "dev", "wire", f"--delay={milliseconds // 4}"]
    for_each_port(
        "ip link add $0-far type veth peer name $0-near; ip link set $0-near up; "
        "echo 1 > /proc/sys/net/ipv4/conf/$0/arp_ignore")
    with running(plane, [[*wire, host, f"{host}-near"] for host in ADDRESSES]):
        for_each_port("ip link set $0 nomaster; ip link set $0-far master br0 up")
        plane.settle()
        yield
        for_each_port("ip link set $0-far nomaster; ip link set $0 master br0")
    for_each_port("ip link delete $0-far")
