"""Runs groups of tests. Each need has a lane; the lanes run at once, and each runs a few processes at a time."""

import os
import re
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from catalogue import Group, Need, Test, bundle_command


@dataclass(frozen=True)
class Lane:
    processes: int  # at a time
    tests_per_process: int  # a process takes further suites until it has so many tests


LANES = {
    Need.CLUSTER: Lane(processes=3, tests_per_process=1),
    Need.MACHINE: Lane(processes=1, tests_per_process=100),
    Need.RUNTIME: Lane(processes=1, tests_per_process=100),
    Need.SERVERS: Lane(processes=10 if os.environ.get("TERN_TEST_LONG") else 3, tests_per_process=30),
    Need.SEEDS: Lane(processes=os.cpu_count() or 1, tests_per_process=1),
    Need.PURE: Lane(processes=os.cpu_count() or 1, tests_per_process=150),
}
# A network with only loopback. In it, no other process can take the port of a server that a test has stopped.
APART = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "apart"]


@dataclass
class Job:
    """One process of the bundle. Its output goes to `log`, its event stream to `events`."""

    need: Need
    tests: list[Test]
    stem: Path
    status: int | None = None
    ended: float = 0.0

    @property
    def log(self) -> Path:
        return self.stem.with_suffix(".log")

    @property
    def events(self) -> Path:
        return self.stem.with_suffix(".events")


@cache
def can_part() -> bool:
    return subprocess.run(["env", *APART, "true"], stderr=subprocess.DEVNULL, check=False).returncode == 0


def jobs_of(groups: list[Group], results: Path, repeats: int = 1) -> list[Job]:
    """Packs suites into processes. The largest suites come first, so that a lane's processes end together."""
    jobs: list[Job] = []
    for need, lane in LANES.items():
        packs: list[list[Test]] = []
        for group in sorted((group for group in groups if group.need is need), key=lambda group: -len(group.tests)):
            if not packs or len(packs[-1]) >= lane.tests_per_process:
                packs.append([])
            packs[-1] += group.tests
        for number, tests in enumerate(packs * (repeats if need is Need.SERVERS else 1), start=1):
            jobs.append(Job(need, tests, results / f"{need.value}-{number}"))
    return jobs


def selection(job: Job, every_test: list[Test]) -> list[str]:
    """The bundle's filter for exactly the job's tests. It names whole files where it can, since matching is slow."""
    own = set(job.tests)
    shared_files = {test.file for test in every_test if test not in own}
    places: dict[str, set[str]] = {}
    for test in job.tests:
        place = re.escape(test.place) + "$" if test.file in shared_files else re.escape(test.file.name) + ":"
        places.setdefault(test.target, set()).add(place)
    targets = [rf"{target}\..*/(?:{'|'.join(sorted(names))})" for target, names in places.items()]
    return ["--filter", f"^(?:{'|'.join(targets)})"]


def command(job: Job, bundle: Path, every_test: list[Test]) -> list[str]:
    # Processes run in parallel, threads do not: among threads, the time of a test includes its wait for one.
    words = [*bundle_command(bundle, job.events), *selection(job, every_test), "--no-parallel"]
    match job.need:
        # These only compute, so they take the processor time that the others leave.
        case Need.PURE | Need.SEEDS:
            return ["nice", "-n", "10", *words]
        case Need.SERVERS if can_part():
            return [*APART, *words]
        case Need.RUNTIME if os.geteuid() == 0:
            return ["bash", "Tests/Tools/containerd.sh", "run", *words]
        case _:
            return words


def run(jobs: list[Job], bundle: Path, every_test: list[Test], on_end: Callable[[Job], None]) -> None:
    def run_one(job: Job) -> None:
        with job.log.open("wb") as log:
            words = command(job, bundle, every_test)
            job.status = subprocess.call(words, stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT)
        job.ended = time.monotonic()
        on_end(job)

    # Without network namespaces, tests that wait would take each other's ports: they share one process at a time.
    single = ThreadPoolExecutor(1)
    pools = {
        need: ThreadPoolExecutor(lane.processes) if can_part() or need in (Need.PURE, Need.SEEDS) else single
        for need, lane in LANES.items()
    }
    try:
        for future in [pools[job.need].submit(run_one, job) for job in jobs]:
            future.result()
    finally:
        # After Ctrl-C, which the running processes get too, no further one starts.
        for pool in pools.values():
            pool.shutdown(wait=False, cancel_futures=True)
