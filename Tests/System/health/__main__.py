"""Causes each fault of the matrix in a development cluster, and requires that every signal of health shows it.

A cell has the seconds until the signal left `ok` and named the machine. The last one has the seconds from the remedy
until all were `ok` again. Needs root.
"""

import argparse
import os
import shutil
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from Tests.Support.Harness import Failure
from Tests.Support.Harness.program import exit_on_signal, exit_with

from .cluster import Cluster, wait_for
from .faults import ROWS, Fault, Row
from .signals import SIGNALS, Prometheus, names

RECOVERY_SECONDS = 30
COLUMNS = [*SIGNALS, "alert", "ok again"]
# What one look shows: whether the signal is as it must be, and its text.
Look = Callable[[], tuple[bool, str]]


def watch(look: Look, began: float, seconds: float, is_excused: Callable[[], bool]) -> tuple[float | None, str]:
    """The seconds until a look succeeded, and what the last one showed. It must have ended in time."""
    while True:
        is_right, text = look()
        if is_right:
            after = time.monotonic() - began
            return (after, text) if after <= seconds else (None, f"only after {after:.0f} s: {text}")
        time.sleep(2)
        if time.monotonic() - began > seconds or is_excused():
            return None, text


class Matrix:
    def __init__(self, cluster: Cluster, prometheus: Prometheus | None, patience: float) -> None:
        self.cluster, self.prometheus, self.patience = cluster, prometheus, patience

    def all_ok(self) -> tuple[bool, str]:
        for name, read in SIGNALS.items():
            if not (reading := read(self.cluster)).is_ok():
                return False, f"{name}: {reading}"
        return True, ""

    def signal_look(self, name: str, fault: Fault) -> Look:
        def look() -> tuple[bool, str]:
            reading = SIGNALS[name](self.cluster)
            is_alarm = reading.is_alarm() or (fault.silences_masters and not reading.verdicts)
            is_named = reading.names(fault.subjects) and fault.finding in reading.text
            return (is_alarm or not fault.concerns_verdict) and is_named, str(reading)

        return look

    def looks(self, fault: Fault, old_alerts: set) -> dict[str, Look]:
        looks = {name: self.signal_look(name, fault) for name in (SIGNALS if fault.concerns_verdict else ["doctor"])}
        if prometheus := self.prometheus:

            def alert() -> tuple[bool, str]:
                new = sorted(prometheus.alerts() - old_alerts)
                for name, labels, _ in new:
                    is_named = names(labels, fault.subjects) and fault.finding in labels
                    if name == fault.alert or (name in prometheus.VERDICT_ALERTS and is_named):
                        return True, labels
                return False, f"the new alerts are {new}"

            looks["alert"] = alert
        return looks

    def observe(self, fault: Fault, seconds: float, old_alerts: set) -> tuple[dict[str, str], list[str]]:
        began = time.monotonic()
        looks = self.looks(fault, old_alerts)

        def is_repaired() -> bool:
            return fault.may_be_repaired and not fault.acts()

        with ThreadPoolExecutor(len(looks)) as threads:
            watches = {name: threads.submit(watch, look, began, seconds, is_repaired) for name, look in looks.items()}
        results = {name: future.result() for name, future in watches.items()}
        missed = {name: text for name, (after, text) in results.items() if after is None}
        was_repaired = bool(missed) and is_repaired()
        cells = {name: f"{after:.0f}" for name, (after, _) in results.items() if after is not None}
        cells |= dict.fromkeys(missed, "repaired" if was_repaired else "MISSED")
        if "alert" in results and "alert" not in missed:
            cells["note"] = results["alert"][1]
        return cells, [] if was_repaired else [f"{name} after {seconds:.0f} s: {text}" for name, text in missed.items()]

    def run(self, row: Row) -> tuple[dict[str, str], list[str]]:
        """The cells of a row, and what is wrong."""
        after, text = watch(self.all_ok, time.monotonic(), 120 * self.patience, lambda: False)
        if after is None:
            raise Failure(f"not ok before the fault: {text}")
        if self.prometheus:
            self.prometheus.wait_until_quiet()
        old_alerts = self.prometheus.alerts() if self.prometheus else set()
        with row.cause(self.cluster) as fault:
            cells, problems = self.observe(fault, row.seconds * self.patience, old_alerts)
            if problems and not fault.acts():
                problems.append("the fault does not act")
        began = time.monotonic()
        after, text = watch(self.all_ok, began, RECOVERY_SECONDS * self.patience, lambda: False)
        cells["ok again"] = "MISSED" if after is None else f"{after:.0f}"
        return cells, problems + ([f"not ok after the remedy: {text}"] if after is None else [])

    def try_fault(self, row: Row) -> tuple[dict[str, str], list[str]]:
        with row.cause(self.cluster) as fault:
            wait_for("the fault acts", fault.acts, row.seconds * self.patience)
        return {"note": "the fault acts, and can be undone"}, []


def line(name: str, cells: dict[str, str]) -> str:
    columns = "".join(cells.get(column, "-").ljust(max(len(column), 8) + 2) for column in COLUMNS)
    return f"{name:25}{columns}{cells.get('note', '')}".rstrip()


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="health", description=__doc__, epilog="Rows: " + " ".join(ROWS))
    parser.add_argument("rows", nargs="*", metavar="ROW", help="the faults to cause; all by default")
    parser.add_argument("--program", type=Path, default=Path(".build/debug/tern"), help="the tern to test")
    parser.add_argument("--patience", type=float, default=1, help="multiply each limit, for a busy machine")
    parser.add_argument("--faults-only", action="store_true", help="check only that each fault acts and can be undone")
    options = parser.parse_args()
    if unknown := [name for name in options.rows if name not in ROWS]:
        parser.error(f"no such row: {' '.join(unknown)}; see --help")
    programs = {"nft"}.union(*(ROWS[name].programs for name in options.rows or ROWS))
    path = f"{os.environ['PATH']}:/usr/sbin:/sbin"
    if missing := [name for name in sorted(programs) if not shutil.which(name, path=path)]:
        parser.error(f"these programs are missing: {' '.join(missing)}")
    return options


def main() -> int:
    options = arguments()
    exit_on_signal(2)
    failures = []
    with ExitStack() as cleanup:
        cluster = Cluster(options.program)
        cleanup.callback(cluster.remove, seconds=300)
        cluster.start()
        prometheus = Prometheus(cluster) if Prometheus.is_installed() and not options.faults_only else None
        if prometheus:
            cleanup.callback(prometheus.stop)
        elif not options.faults_only:
            print("prometheus is not installed, so alerts are not checked")
        matrix = Matrix(cluster, prometheus, options.patience)
        print(line("fault", {column: column for column in COLUMNS}), flush=True)
        for name in options.rows or ROWS:
            try:
                cells, problems = (matrix.try_fault if options.faults_only else matrix.run)(ROWS[name])
            except Failure as failure:
                cells, problems = {}, [str(failure)]
            print(line(name, cells), *(f"  FAILED: {problem}" for problem in problems), sep="\n", flush=True)
            failures += [name] * bool(problems)
            wait_for(f"the cluster works after {name}", cluster.works, 120 * options.patience)
    print(f"FAILED: {' '.join(failures)}" if failures else "Every row passed.")
    return 1 if failures else 0


exit_with(main, "the test cannot go on: ")
