"""Runs every test target of the Makefile in the current folder on the release build, and prints a table.

On a clean checkout of the same sources, it goes on where the last call has stopped. `make test-release` calls it.
"""

import argparse
import fcntl
import os
import random
import re
import shutil
import signal
import sys
import time
from pathlib import Path

from . import Refusal, commands, plan
from .record import Attempt, Record, duration, resumed, table

RESULTS = Path(".build/test-release")
RECORD = RESULTS / "results.json"
# The logs of a tree with changes lie apart, so that a stray file does not cost the saved results.
UNCOMMITTED = Path(".build/test-release-uncommitted")
LOCK = Path(".build/test-release.lock")


def existing_file(text: str) -> Path:
    if not Path(text).is_file():
        raise argparse.ArgumentTypeError(f"{text} is no file")
    return Path(text).absolute()


def natural_number(text: str) -> int:
    if not re.fullmatch(r"[0-9]{1,18}", text):
        raise argparse.ArgumentTypeError(f"{text} is no number of at most 18 digits")
    return int(text)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make test-release", description=__doc__)
    parser.add_argument("targets", nargs="*", help="run only these")
    parser.add_argument("--seed", type=natural_number, help="default: that of the last call, or a fresh one")
    parser.add_argument("--e2e", type=existing_file, help="Kubernetes' e2e.test, for the conformance suite")
    parser.add_argument("--image", type=existing_file, action="append", default=[], help="an archive of its images")
    return parser.parse_args()


def suite(options: argparse.Namespace) -> plan.Suite | None:
    if options.e2e is None:
        return None
    ginkgo = shutil.which("ginkgo", path=options.e2e.parent) or shutil.which("ginkgo")
    if ginkgo is None:
        raise Refusal(f"the conformance suite needs ginkgo, beside {options.e2e} or on PATH")
    return plan.Suite(options.e2e, Path(ginkgo), options.image)


def folder_of(record: Record) -> Path:
    return RESULTS if record.commit else UNCOMMITTED


def keep(record: Record) -> None:
    if record.commit:
        record.save(RECORD)


def begin(record: Record) -> None:
    if record.attempts:
        print(f"going on with {record.commit}, SEED={record.seed}; delete {RESULTS} to begin anew")
        return
    folder = folder_of(record)
    if folder.exists():
        shutil.rmtree(folder)
    folder.mkdir()
    keep(record)
    tree = record.commit or "a tree that is no clean checkout, so no later call goes on with these results"
    print(f"testing {tree}, SEED={record.seed}")


def attempt(run: plan.Run, record: Record, environment: dict[str, str]) -> None:
    earlier = record.attempts.get(run.name, [])
    stem = re.sub(r"[^\w=]+", "-", run.name)
    log = folder_of(record) / f"{stem}-{len(earlier) + 1}.log"
    print(f"{run.name}: running, see {log}")
    began, tree = time.monotonic(), commands.clean_commit()
    has_passed = commands.passes(run, log, environment)
    seconds = time.monotonic() - began
    if record.commit and (commands.clean_commit(), commands.sources_commit()) != (tree, record.commit):
        raise Refusal(f"the tree has changed during {run.name}, whose result does not count: see git status")
    record.attempts[run.name] = [*earlier, Attempt(has_passed, seconds, commands.program_digest(), str(log), tree)]
    keep(record)
    print(f"{run.name}: {'passed' if has_passed else 'FAILED'} in {duration(seconds)}")


def test(options: argparse.Namespace) -> int:
    makefile = Path("Makefile").read_text(encoding="utf-8")
    commit = commands.sources_commit()
    seed = random.randrange(10**6, 10**9) if options.seed is None else options.seed
    record = resumed(RECORD, commit, options.seed) or Record(commit, seed)
    runs = [*plan.target_runs(makefile, plan.system_tests(Path()), record.seed), plan.conformance_run(suite(options))]
    pending = record.pending(plan.chosen(runs, options.targets))
    if any(run.needs_cluster for run in pending) and Path(".tern").exists():
        raise Refusal("this clone has a development cluster, whose data the tests would remove: run make down first")
    environment = plan.environment(dict(os.environ), makefile)
    if commit:
        environment["MAKEFLAGS"] = commands.stamp_flags(commit)
    begin(record)
    try:
        if pending:
            log = folder_of(record) / "build.log"
            print(f"making the release build, see {log}")
            if not commands.succeeds(plan.make("build"), log, environment):
                raise Refusal(f"the release build has failed: see {log}")
        for run in pending:
            attempt(run, record, environment)
    finally:
        print("", table(runs, record), sep="\n")
    return int(any(map(record.has_failed, runs)))


def main() -> int:
    options = arguments()
    for number in (signal.SIGTERM, signal.SIGHUP):
        # Under nohup, SIGHUP stays ignored.
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    LOCK.parent.mkdir(exist_ok=True)
    with LOCK.open("w", encoding="utf-8") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise Refusal("it runs already in this clone") from error
        return test(options)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Refusal as refusal:
        sys.exit(f"make test-release: {refusal}")
    except KeyboardInterrupt:
        sys.exit(130)
