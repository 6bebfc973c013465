#!/usr/bin/env python3
"""Measures how many mechanical mutants of two correct operators `tern test` finds. It resumes an earlier run."""

import argparse
import difflib
import hashlib
import json
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from mutations import Mutation, Vocabulary, mutations, normalized

HERE: Path = Path(__file__).resolve().parent
FAILED_ROUND: re.Pattern[str] = re.compile(r"tern test: (.*?): FAILED")


@dataclass(frozen=True)
class Operator:
    name: str
    folder: Path
    # The files to mutate. The first is the program.
    files: list[str]
    arguments: list[str]
    user: str
    words: Vocabulary


WIDGET_WRITES: str = (
    "write delete patch keep report set_finalizers keep_secrets keep_claims keep_members keep_settings keep_paint"
)
SITE_WRITES: str = "request create update report set_finalizers keep_token keep_page keep_deployment publish"
OPERATORS: list[Operator] = [
    Operator(
        "widgets",
        HERE.parent / "operator",
        ["widgets.py", "kube.py"],
        ["--mend", "all"],
        "scenario.py",
        Vocabulary(
            "FAILURES", frozenset(WIDGET_WRITES.split()), "list", "class Pass", "self.widget['metadata']['uid']"
        ),
    ),
    Operator(
        "sites",
        HERE,
        ["sites.py"],
        [],
        "sites_user.py",
        Vocabulary("Failure", frozenset(SITE_WRITES.split()), "relist", "site: ", "site['metadata']['uid']"),
    ),
]


class Outcome(StrEnum):
    PASSED = "passed"
    FOUND = "found"
    FAILS_WITHOUT_FAULTS = "fails without faults"


@dataclass(frozen=True)
class Trial:
    """One search: on a mutant, or without `change` on the correct operator."""

    name: str
    operator: Operator
    seed: int
    # The file, and its mutation.
    change: tuple[str, Mutation] | None = None

    def sources(self) -> dict[str, str]:
        sources = {path.name: path.read_text() for path in sorted(self.operator.folder.glob("*.py"))}
        return sources | ({self.change[0]: self.change[1].source} if self.change else {})


def mutants(seed: int) -> Iterator[Trial]:
    for operator in OPERATORS:
        for file in operator.files:
            for mutation in mutations((operator.folder / file).read_text(), operator.words):
                yield Trial(f"{file.removesuffix('.py')}/{mutation.name}", operator, seed, (file, mutation))


def equivalents() -> set[str]:
    lines = (HERE / "equivalent.txt").read_text().splitlines()
    return {line.split()[0] for line in lines if line and not line.startswith("#")}


def search(trial: Trial, tern: str, options: list[str]) -> tuple[Outcome, str] | None:
    """Runs `tern test` until its first failed round. Returns the outcome and the output, or None if Tern has failed."""
    operator = trial.operator
    with tempfile.TemporaryDirectory(prefix="mutant-") as folder:
        for name, source in trial.sources().items():
            Path(folder, name).write_text(source)
        run = shlex.join([sys.executable, "-B", f"{folder}/{operator.files[0]}", *operator.arguments])
        # The user's program keeps the correct client.
        user = [sys.executable, "-B", str(operator.folder / operator.user)]
        command = [tern, "test", "--seed", str(trial.seed), *options, "--run", run, "--", *user]
        lines: list[str] = []
        failed: str | None = None
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as test:
            for line in test.stderr or []:
                lines.append(line)
                if failed is None and (match := FAILED_ROUND.match(line)):
                    failed = match[1]
                    test.send_signal(signal.SIGINT)
    output = "".join(lines)
    if "Tern failed" in output or (failed is None and test.returncode != 0):
        print(output, file=sys.stderr)
        return None
    if failed is None:
        return Outcome.PASSED, output
    return Outcome.FAILS_WITHOUT_FAULTS if "faults" in failed else Outcome.FOUND, output


class Results:
    """A folder with one file for each finished trial. Another program, source or option gives another file."""

    def __init__(self, folder: Path, tern: str, options: list[str]) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.folder: Path = folder
        with open(tern, "rb") as program:
            self.setting: list[str] = [hashlib.file_digest(program, "sha256").hexdigest(), *options]

    def path(self, trial: Trial) -> Path:
        sources = trial.sources()
        inputs = [self.setting, trial.seed, [sources[name] for name in [*trial.operator.files, trial.operator.user]]]
        digest = hashlib.sha256(json.dumps(inputs).encode()).hexdigest()[:12]
        return self.folder / f"{trial.name.replace('/', '.')}.{digest}.txt"

    def outcome(self, trial: Trial) -> Outcome | None:
        path = self.path(trial)
        return Outcome(path.read_text().splitlines()[0]) if path.exists() else None

    def save(self, trial: Trial, outcome: Outcome, output: str) -> None:
        draft = self.folder / "draft"
        draft.write_text(f"{outcome}\n{output}")
        draft.replace(self.path(trial))


def print_score(results: Results, wrong: list[Trial], correct: list[Trial]) -> None:
    outcomes = [results.outcome(trial) for trial in wrong]
    found, survived = outcomes.count(Outcome.FOUND), outcomes.count(Outcome.PASSED)
    print(f"found {found} of {found + survived} mutants that pass without faults")
    broken, waiting = outcomes.count(Outcome.FAILS_WITHOUT_FAULTS), outcomes.count(None)
    print(f"{broken} fail without faults, and {waiting} have not run")
    for trial, outcome in zip(wrong, outcomes, strict=True):
        if outcome is Outcome.PASSED and trial.change:
            print(f"  survivor {trial.name}: {trial.change[1].line}")
    judged = [(trial, outcome) for trial in correct if (outcome := results.outcome(trial))]
    alarms = [trial for trial, outcome in judged if outcome is not Outcome.PASSED]
    print(f"{len(alarms)} false alarms in {len(judged)} searches of correct operators")
    for trial in alarms:
        print(f"  false alarm {results.path(trial)}")


def print_difference(trial: Trial) -> None:
    if trial.change:
        original = normalized((trial.operator.folder / trial.change[0]).read_text())
        lines = difflib.unified_diff(original.splitlines(), trial.change[1].source.splitlines(), n=0, lineterm="")
        print(trial.name, *[line for line in list(lines)[2:] if not line.startswith("@@")], sep="\n  ")


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tern", default="tern", help="the program to measure")
    parser.add_argument("--results", type=Path, default=HERE.parents[1] / ".build/mutants", help="keeps each output")
    parser.add_argument("--only", default="", help="a regular expression for the names of the trials")
    parser.add_argument("--seed", type=int, default=1, help="the seed for the mutants")
    parser.add_argument("--seeds", type=int, default=20, help="how many seeds each correct operator gets")
    parser.add_argument("--minutes", type=float, default=float("inf"), help="start no search after this time")
    parser.add_argument("--list", action="store_true", help="print the change of each mutant, and run nothing")
    parser.add_argument("options", nargs="*", help="after --: further options of tern test")
    return parser.parse_args()


def main() -> None:
    chosen = parse()
    harmless, every = equivalents(), list(mutants(chosen.seed))
    if unknown := harmless - {trial.name for trial in every}:
        sys.exit(f"equivalent.txt names mutants that do not exist: {', '.join(sorted(unknown))}")
    wrong = [trial for trial in every if trial.name not in harmless and re.search(chosen.only, trial.name)]
    if chosen.list:
        for trial in wrong:
            print_difference(trial)
        return
    seeds = [Trial(f"{one.name}/correct-{seed}", one, seed) for seed in range(1, chosen.seeds + 1) for one in OPERATORS]
    correct = [trial for trial in seeds if re.search(chosen.only, trial.name)]
    tern = shutil.which(chosen.tern) or sys.exit(f"{chosen.tern} is no program")
    results, end = Results(chosen.results, tern, chosen.options), time.monotonic() + 60 * chosen.minutes
    # In the order of a hash, the trials of an unfinished run are a fair sample.
    for trial in sorted(wrong, key=lambda trial: hashlib.sha256(trial.name.encode()).digest()) + correct:
        if results.outcome(trial) is None and time.monotonic() < end:
            result = search(trial, tern, chosen.options)
            print(f"{trial.name}: {result[0] if result else 'Tern failed, so the next run repeats it'}", flush=True)
            if result:
                results.save(trial, *result)
    print_score(results, wrong, correct)


if __name__ == "__main__":
    main()
