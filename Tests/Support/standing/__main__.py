"""Runs the workload with data on the development cluster of this folder: beside a command, and then through outages."""

import argparse
import os
import random
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from enum import StrEnum, auto
from pathlib import Path

from Tests.Support.Harness import Failure
from Tests.Support.Harness.api import PORT
from Tests.Support.Harness.devcluster import DevCluster, address
from Tests.Support.Harness.program import ENDINGS, exit_with

from . import image, outages
from .client import Access
from .data import DataWorkload

SWITCH_ADDRESS: str = "10.89.0.1"
SETTLE_SECONDS: float = 300


class Kind(StrEnum):
    CABLE = auto()
    POWER = auto()
    STALL = auto()  # The worker's process stands still, while its machine and its pods go on.


@dataclass(frozen=True)
class Outage:
    kind: Kind
    worker: str
    seconds: int

    def __str__(self) -> str:
        return f"{self.kind}:{self.worker}:{self.seconds}"


def plan(words: list[str], workers: list[str], dice: random.Random) -> list[Outage]:
    """A word is an outage, or a number of random ones. Raises ValueError for any other."""
    found: list[Outage] = []
    for word in words:
        if word.isdigit():
            lengths = [outages.seconds(dice.randrange(outages.CHOICES)) for _ in range(int(word))]
            found += [Outage(dice.choice(list(Kind)), dice.choice(workers), length) for length in lengths]
            continue
        kind, worker, length = word.split(":")
        if worker not in workers or not 0 < int(length) <= 3600:
            raise ValueError(word)
        found.append(Outage(Kind(kind), worker, int(length)))
    return found


class Masters:
    """Each new connection goes to any master, so a client soon leaves one that has failed."""

    def __init__(self, cluster: DevCluster, masters: list[str]) -> None:
        self.tls, self.masters = cluster.credentials.tls(), masters

    def __call__(self) -> Access:
        return Access(address(random.choice(self.masters)), PORT, self.tls)


@contextmanager
def stalled(cluster: DevCluster, worker: str) -> Iterator[None]:
    if not (processes := [process for process, host in cluster.servers().items() if host == worker]):
        raise Failure(f"{worker} has no process to stop")
    try:
        for process in processes:
            os.kill(process, signal.SIGSTOP)
        yield
    finally:
        for process in processes:
            with suppress(ProcessLookupError):
                os.kill(process, signal.SIGCONT)


def strike(cluster: DevCluster, outage: Outage, interrupted: threading.Event) -> None:
    if outage.kind is Kind.STALL:
        with stalled(cluster, outage.worker):
            interrupted.wait(outage.seconds)
        return
    fault = f"{'isolate' if outage.kind is Kind.CABLE else 'power'}@{outage.worker}:{outage.seconds}s"
    ended = cluster.attempt(cluster.program, "fault", fault, merged=True)
    if ended.returncode and not interrupted.is_set():
        raise Failure(f"tern fault {fault}: {ended.stdout}")


def holds(workload: DataWorkload, subject: str) -> bool:
    """Waits until everything was seen whole, so that no breach is blamed on the next subject."""
    is_good = True
    while breaches := workload.settle(SETTLE_SECONDS):
        is_good = False
        print(*(f"FAILED data, {subject}: {breach}" for breach in breaches), sep="\n", flush=True)
    if is_good:
        print(f"passed data, {subject}", flush=True)
    return is_good


def run(cluster: DevCluster, masters: list[str], command: list[str], planned: list[Outage]) -> bool:
    """A signal ends the command or the outage, and the run still gets its verdict."""
    folder = cluster.state / "standing" / time.strftime("%F-%H%M%S")
    folder.mkdir(parents=True)
    print(f"the workload with data starts; its log is {folder}/data.log", flush=True)
    image.write(folder / "image.tar")
    cluster.tern("image", "load", folder / "image.tar")
    (folder / "image.tar").unlink()
    workload = DataWorkload(Masters(cluster, masters), cluster.network("sw"), folder / "data.log")
    interrupted, children = threading.Event(), list[subprocess.Popen[bytes]]()

    def interrupt(number: int, _: object) -> None:
        interrupted.set()
        for child in children:
            child.send_signal(number)

    try:
        workload.start(SWITCH_ADDRESS, folder / "shared", str(folder / "shared"))
        results = [holds(workload, "at the start")]
        for number in ENDINGS:
            signal.signal(number, interrupt)
        if command:
            # In a session of its own, it gets a signal only once. A second one would end it without a verdict.
            children.append(subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True))
            results += [children[0].wait() == 0, holds(workload, f"beside {Path(command[0]).name}")]
        for outage in planned:
            if not interrupted.is_set():
                workload.note(f"== {outage}")
                strike(cluster, outage, interrupted)
                results.append(holds(workload, f"after {outage}"))
        print(f"data: {workload.summary()}", flush=True)
    finally:
        workload.end()
    workload.remove()
    return all(results)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python3 -m Tests.Support.standing", description=__doc__)
    parser.add_argument("--program", type=Path, required=True, help="tern")
    parser.add_argument("--outages", default="0", help="a number of random ones, or like 'cable:w1:35 stall:w2:8'")
    parser.add_argument("--seed", type=int, help="decides the random outages")
    parser.add_argument("command", nargs="*", help="the command, after --")
    options = parser.parse_args()
    cluster = DevCluster(options.program, Path.cwd())
    hosts = sorted(cluster.servers().values())
    masters, workers = ([host for host in hosts if host.startswith(letter)] for letter in "mw")
    if os.geteuid() != 0 or not masters or not workers:
        parser.error("this needs root, and a running development cluster with workers: make up")
    try:
        planned = plan(options.outages.split(), workers, random.Random(options.seed))
    except ValueError:
        parser.error(f"an outage is KIND:WORKER:SECONDS, with one of {', '.join(Kind)} and one of {', '.join(workers)}")
    if planned:
        print(f"outages: {' '.join(map(str, planned))}", flush=True)
    return 0 if run(cluster, masters, options.command, planned) else 1


if __name__ == "__main__":
    exit_with(main, "FAILED data: ")
