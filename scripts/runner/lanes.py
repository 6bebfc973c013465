"""Runs groups of tests. Each need has a lane, and all lanes draw on one budget of cores."""

import os
import re
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import budget
from budget import Claim
from catalogue import Group, Need, Test, bundle_command


@dataclass(frozen=True)
class Lane:
    claim: Claim  # of each process
    tests_per_process: int  # a process takes further suites until it has so many tests


# In the order in which the lanes get cores.
LANES = {
    Need.MACHINE: Lane(Claim(0.5, alone_in="mounts"), tests_per_process=100),
    Need.CLUSTER: Lane(Claim(0.75), tests_per_process=1),
    Need.DEBIAN: Lane(Claim(0.75), tests_per_process=1),
    Need.RUNTIME: Lane(Claim(0.5, alone_in="containerd"), tests_per_process=100),
    Need.SERVERS: Lane(Claim(0.5), tests_per_process=30),
    # These have no deadline and a low priority, so they can use what two clusters leave.
    Need.SEEDS: Lane(Claim(0.5), tests_per_process=1),
    Need.PURE: Lane(Claim(1), tests_per_process=150),
}
# `make test-long` overloads the machine on purpose, so that races show.
OVERLOAD = 3 if os.environ.get("TERN_TEST_LONG") else 1
DEBIAN_SECONDS_MAX = 1200
# A network with only loopback. In it, no other process can take the port of a server that a test has stopped.
APART = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "apart"]


@dataclass
class Job:
    """One process of the bundle. Its output goes to `log`, its event stream to `events`."""

    need: Need
    tests: list[Test]
    stem: Path
    status: int | None = None
    began: float = 0.0
    ended: float = 0.0
    cpu_seconds: float = 0.0  # without the servers that the process has detached

    @property
    def log(self) -> Path:
        return self.stem.with_suffix(".log")

    @property
    def events(self) -> Path:
        return self.stem.with_suffix(".events")


@cache
def can_part() -> bool:
    return subprocess.run(["env", *APART, "true"], stderr=subprocess.DEVNULL, check=False).returncode == 0


@cache
def can_make_hosts() -> bool:
    return subprocess.run(["sh", "scripts/namespaces.sh"], stdout=subprocess.DEVNULL, check=False).returncode == 0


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
        case Need.RUNTIME if can_make_hosts():
            return ["bash", "Tests/Support/Tools/containerd.sh", "run", *words]
        case Need.DEBIAN:
            script = ["env", f"PROGRAM={bundle.with_name('tern')}", "sh", "scripts/test-debian.sh"]
            return ["timeout", "--foreground", "-k", "60", str(DEBIAN_SECONDS_MAX), *script]
        case _:
            return words


def run(
    jobs: list[Job], bundle: Path, every_test: list[Test], on_end: Callable[[Job], None], prefix: list[str]
) -> None:
    """Puts `prefix` before each command. After Ctrl-C, which the running processes get too, no further one starts."""
    cores = budget.cores() * OVERLOAD
    waiting = sorted(jobs, key=lambda job: list(LANES).index(job.need))
    running: dict[int, tuple[Job, subprocess.Popen[bytes]]] = {}
    while waiting or running:
        claims = [LANES[job.need].claim for job, _ in running.values()]
        position = budget.next_to_start([LANES[job.need].claim for job in waiting], claims, cores)
        if position is not None:
            job = waiting.pop(position)
            job.began = time.monotonic()
            with job.log.open("wb") as log:
                words = [*prefix, *command(job, bundle, every_test)]
                process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT)
            running[process.pid] = job, process
            continue
        pid, status, usage = os.wait4(-1, 0)
        job, process = running.pop(pid)
        job.status = process.returncode = os.waitstatus_to_exitcode(status)
        job.ended, job.cpu_seconds = time.monotonic(), usage.ru_utime + usage.ru_stime
        on_end(job)
