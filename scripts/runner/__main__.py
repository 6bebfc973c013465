"""Runs the tests of a built bundle in lanes, and prints one summary. `make check`, `test` and `test-long` call it."""

import argparse
import os
import re
import shutil
import sys
import time
from pathlib import Path

import catalogue
import lanes
import summary
from catalogue import Group, Need
from lanes import Job
from verdicts import Outcome, Verdict, verdicts

EXPECTED_SKIPS = Path("Tests/expected-skips.txt")
# How long the Debian machine may take after the last lane has ended.
DEBIAN_SECONDS_MAX = 1200


def pattern(text: str) -> re.Pattern[str]:
    try:
        return re.compile(text)
    except re.error as error:
        raise argparse.ArgumentTypeError(f"{text!r} is no regular expression: {error}") from error


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/runner", description=__doc__)
    parser.add_argument("bundle", type=Path)
    parser.add_argument("results", type=Path, help="the folder for the logs; it is emptied")
    parser.add_argument("--filter", type=pattern, action="append", default=[], help="on Target.Suite/name")
    parser.add_argument("--skip", type=pattern, action="append", default=[], help="the same, to leave tests out")
    parser.add_argument("--lane", type=Need, action="append", help="run only these lanes")
    parser.add_argument("--repeat", type=int, default=1, help="how often the lane `servers` runs")
    parser.add_argument("--beside", type=Path, help="the outcome of the Debian machine, which runs beside the lanes")
    parser.add_argument("--began", type=int, help="the Unix time at which the build began")
    return parser.parse_args()


def chosen(groups: list[Group], options: argparse.Namespace) -> list[Group]:
    def matches(test: catalogue.Test, patterns: list[re.Pattern[str]]) -> bool:
        return any(each.search(test.id) or each.search(test.title) for each in patterns)

    def is_wanted(test: catalogue.Test) -> bool:
        return (not options.filter or matches(test, options.filter)) and not matches(test, options.skip)

    found = [Group(group.need, [test for test in group.tests if is_wanted(test)]) for group in groups]
    return [group for group in found if group.tests and (not options.lane or group.need in options.lane)]


def debian_machine(path: Path) -> Verdict:
    """Waits for the line `OUTCOME SECONDS REASON` that scripts/test-debian.sh writes when it ends."""
    title = "the package on a Debian machine"
    deadline = time.monotonic() + DEBIAN_SECONDS_MAX
    while not path.exists():
        if time.monotonic() > deadline:
            return Verdict(title, Outcome.FAILED, ["did not end: see .build/test-install.log"])
        time.sleep(1)
    outcome, seconds, reason = path.read_text(encoding="utf-8", errors="replace").split(" ", 2)
    return Verdict(title, Outcome(outcome), [reason.strip()], float(seconds))


def main() -> int:
    options = arguments()
    began = time.monotonic()
    every_test = catalogue.listed(options.bundle)
    groups = chosen(catalogue.groups(every_test), options)
    if not groups:
        print("no test matches", file=sys.stderr)
        return 1
    if options.results.exists():
        shutil.rmtree(options.results)
    options.results.mkdir(parents=True)
    jobs = lanes.jobs_of(groups, options.results, options.repeat)

    def report(job: Job) -> None:
        if options.filter and options.repeat == 1:
            print(job.log.read_text(encoding="utf-8", errors="replace"), end="")
        print(f"[{job.ended - began:4.0f} s] {job.log}: {summary.counts(verdicts(job))}", flush=True)

    lanes.run(jobs, options.bundle, every_test, report)
    found = [verdict for job in jobs for verdict in verdicts(job)]
    if options.beside:
        found.append(debian_machine(options.beside))
    if os.environ.get("CI", "") not in ("", "0", "false"):
        found = summary.with_unexpected_skips_failed(found, summary.expected_skips(EXPECTED_SKIPS))
    lines = [] if options.filter or options.lane == [Need.PURE] else summary.slowest(found)
    ends = {job.need.value: job.ended - began for job in sorted(jobs, key=lambda job: job.ended)}
    lines += [*summary.skipped(found), *summary.failed(found), ""]
    lines.append("lanes: " + ", ".join(f"{lane} {seconds:.0f} s" for lane, seconds in ends.items()))
    if options.began:
        lines.append(f"with the build: {time.time() - options.began:.0f} s")
    print(*lines, summary.counts(found), sep="\n")
    return int(any(verdict.outcome is Outcome.FAILED for verdict in found))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
