"""An operator's year: seeded sequences of operations on installed machines, with laws after each (decision 0063)."""

import argparse
import fcntl
import json
import sys
import time
from dataclasses import dataclass
from pathlib import Path

from Tests.Support.Harness import Failure as HarnessFailure
from Tests.Support.Harness.program import exit_on_signal
from Tests.Support.standing.data import CORE as DATA

from .. import machines
from . import plan
from .api import CORE, Unanswered
from .cluster import Broken, Cluster, Law
from .plan import Start, Step
from .steps import found, take

STEPS_PER_SEED: int = 20


@dataclass(frozen=True)
class Failure:
    steps: list[Step]
    broken: Broken
    commands: list[str]


def save_evidence(cluster: Cluster, folder: Path) -> None:
    for name, machine in cluster.machines.items():
        if machine.pid:
            report = machine.run("journalctl -u 'tern-*' -o cat; cat /etc/tern/*.env")
            (folder / f"{name}.log").write_text(report.output)
    try:
        for path in ("/api/v1/nodes", f"{CORE}/pods", f"{CORE}/events"):
            (folder / f"{Path(path).name}.json").write_text(json.dumps(cluster.api.named(path), indent=1))
        for path in (f"{DATA}/pods", f"{DATA}/events", f"{DATA}/persistentvolumeclaims", "/api/v1/persistentvolumes"):
            (folder / f"data-{Path(path).name}.json").write_text(json.dumps(cluster.api.named(path), indent=1))
    except Unanswered as error:
        print(f"the objects are not saved: {error}")


def live(steps: list[Step], start: Start, options: argparse.Namespace) -> Failure | None:
    """Runs the steps on a new cluster."""
    folder = machines.WORK / "years" / time.strftime("%F-%H%M%S")
    folder.mkdir(parents=True)
    print(f"{plan.text(steps)}\n  start: {start}\n  logs: {folder}", flush=True)
    taken: list[Step] = []
    with open(folder / "commands.log", "w") as log:
        cluster = Cluster(log, options.newer, start)
        try:
            machines.tear_down()
            machines.set_up()
            found(cluster, options.package)
            for step in steps:
                taken.append(step)
                began = time.monotonic()
                take(cluster, step)
                print(f"  ok {len(taken)} {step} ({time.monotonic() - began:.0f} s)", flush=True)
            print(f"  data: {cluster.data.summary()}", flush=True)
            return None
        except (Broken, Unanswered, HarnessFailure) as error:
            broken = error if isinstance(error, Broken) else Broken(Law.SERVICE, str(error))
            print(f"  FAILED {plan.text(taken[-1:]) or 'the installation'}: {broken}", flush=True)
            save_evidence(cluster, folder)
            return Failure(taken, broken, cluster.commands)
        finally:
            cluster.clients.ended.set()
            cluster.data.end()
            machines.tear_down()


def report(failure: Failure, start: Start, options: argparse.Namespace) -> None:
    def failing_part(steps: list[Step]) -> list[Step]:
        nonlocal failure
        again = live(steps, start, options)
        if not again or not again.steps or again.broken.law is not failure.broken.law:
            return []
        failure = again
        return again.steps

    is_shortest = plan.shrink(failure.steps, failing_part, options.shrink)
    print("The shortest failing sequence" + (":" if is_shortest else f" after {options.shrink} trials:"))
    print(*(f"    {command}" for command in failure.commands), failure.broken, sep="\n")
    print(f"To repeat it: make test-install WHAT=year START={start} REPLAY='{plan.text(failure.steps)}'", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--package", type=Path, required=True)
    parser.add_argument("--newer", type=Path, help="the package of the first upgrade")
    parser.add_argument("--seed", type=int, default=1, help=f"the first one; each gives {STEPS_PER_SEED} steps")
    parser.add_argument("--steps", type=int, default=STEPS_PER_SEED)
    parser.add_argument("--replay", type=plan.parse, help="steps like KIND:MACHINE:CHOICE:MISHAP, instead of a seed")
    parser.add_argument("--shrink", type=int, default=20, help="the most trials of shorter sequences")
    parser.add_argument("--start", type=Start, choices=list(Start), help="by default encrypted for even seeds")
    options = parser.parse_args()
    for package in filter(None, (options.package, options.newer)):
        if not package.is_file():
            parser.error(f"{package} is missing")
    exit_on_signal(1)
    sequences = [
        plan.generate(seed, min(STEPS_PER_SEED, left))
        for seed, left in enumerate(range(options.steps, 0, -STEPS_PER_SEED), options.seed)
    ]
    passed = failed = 0
    with open(machines.WORK / "year.lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            parser.error(f"another year runs in {machines.WORK}: give this one INSTANCE=NAME")
        for seed, steps in enumerate([options.replay] if options.replay else sequences, options.seed):
            print("replay" if options.replay else f"seed {seed}", end=": ")
            # The package that an upgrade replaces may lack the flag.
            start = options.start or (Start.PLAIN if seed % 2 or options.newer else Start.ENCRYPTED)
            if failure := live(steps, start, options):
                report(failure, start, options)
            passed += len(failure.steps[:-1] if failure else steps)
            failed += failure is not None
            print(f"so far {passed} steps passed and {failed} failed", flush=True)
    return 1 if failed else 0


sys.exit(main())
