"""Faults of a development cluster's hosts. A context applies the remedy when it ends."""

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from .devcluster import DevCluster


@contextmanager
def killed(cluster: DevCluster, *hosts: str) -> Iterator[None]:
    """The hosts lose their power."""
    try:
        for host in hosts:
            cluster.tern("kill", "--power", host)
        yield
    finally:
        cluster.tern("heal")


def signal_host(cluster: DevCluster, host: str, number: signal.Signals) -> None:
    """Also reaches programs that are not Tern's, and returns at once, so that a measurement can begin."""
    for process in cluster.processes(host):
        with suppress(ProcessLookupError):
            os.kill(process, number)


def drop(cluster: DevCluster, host: str, priority: int, **matches: str) -> None:
    """The host drops packets until `stop_dropping`. `matches` has an expression of nftables for each hook."""
    chains = "".join(
        f"chain {hook} {{ type filter hook {hook} priority {priority}; {match} drop; }}\n"
        for hook, match in matches.items())
    cluster.run(*cluster.inside(host), "nft", "-f", "-", stdin=f"table ip fault {{\n{chains}}}\n")


def stop_dropping(cluster: DevCluster, host: str) -> None:
    cluster.run(*cluster.inside(host), "nft", "delete table ip fault")


@contextmanager
def dropped(cluster: DevCluster, host: str, match: str) -> Iterator[None]:
    """The host drops these packets when they arrive, before any address is translated."""
    drop(cluster, host, -300, prerouting=match)
    try:
        yield
    finally:
        stop_dropping(cluster, host)


@contextmanager
def frozen_disk(cluster: DevCluster, mount: Path) -> Iterator[None]:
    """Writes to the file system that is mounted there hang."""
    cluster.run("fsfreeze", "--freeze", mount)
    try:
        yield
    finally:
        cluster.run("fsfreeze", "--unfreeze", mount)
