"""Network namespaces: entering that of a host, and making one for a harness."""

import ctypes
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import IO

from .commands import run

CLONE_NEWNET = 0x40000000
ISOLATED = "TERN_BENCH_INSIDE"


@contextmanager
def entered(namespace: str) -> Iterator[None]:
    """The sockets that this thread opens meanwhile belong to the namespace of that path."""

    def enter(file: IO[str]) -> None:
        if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), f"setns {file.name}")

    with open("/proc/thread-self/ns/net") as former, open(namespace) as wanted:
        enter(wanted)
        try:
            yield
        finally:
            enter(former)


def isolate(addresses: list[str]) -> None:
    """Starts this program again in a network of its own, where loopback has these addresses too. Returns there."""
    if os.environ.get(ISOLATED) != "1":
        os.environ[ISOLATED] = "1"
        os.execvp("unshare", ["unshare", "-n" if os.geteuid() == 0 else "-rn", sys.executable, *sys.orig_argv[1:]])
    run("ip", "link", "set", "lo", "up")
    for address in addresses:
        run("ip", "address", "add", f"{address}/32", "dev", "lo")
