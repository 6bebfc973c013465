"""Strikes a development cluster with generated faults, and scores its verdict against what users get. Needs root."""

import argparse
import os
import random
import shlex
import textwrap
import time
from dataclasses import dataclass
from pathlib import Path

from Tests.Support.Harness import Failure
from Tests.Support.Harness.program import ENDINGS, exit_on_signal, exit_with, ignore_signals

from .cluster import hide_mounts
from .judge import Judgement, Record, Recovery, Score, judge
from .parts import MASTERS, Composer
from .rounds import Stage

# After so many rounds in a row that could not be played, the run ends.
BROKEN_ROUNDS_MAX: int = 3


@dataclass(frozen=True)
class Round:
    seed: int
    fault: str
    judgement: Judgement
    load: float

    def __str__(self) -> str:
        result = self.judgement
        word = "untested" if not result.is_tested else "right" if result.is_right else "MISS"
        return f"{self.seed:<10} {word:<10}{result.expected!s:<9}{result.said!s:<9}{self.load:<6.0f}{self.fault}"

    def evidence(self) -> str:
        misses = self.judgement.misses.items()
        return "".join(f"\n{'':8}{miss.value}:\n{textwrap.indent(text, ' ' * 12)}" for miss, text in misses)


HEADING: str = f"{'seed':<10} {'result':<10}{'wanted':<9}{'said':<9}{'load':<6}fault"


def timeline(record: Record) -> str:
    """Each failed request, and each change of a master's answer."""
    events = [(each.time, f"{each.probe}: {each.error}") for each in record.attempts if each.error]
    for master in MASTERS:
        own = [look for look in record.looks if look.master == master]
        for earlier, look in zip([None, *own], own, strict=False):
            if str(earlier) != str(look):
                events.append((look.time, str(look) + "".join(f"\n{'':12}{each.evidence}" for each in look.findings)))
    events += [(record.healed_at, f"new pod: {each.error or 'ready'}") for each in record.starts]
    return "\n".join(f"{at:7.1f} s {text}" for at, text in sorted([*events, (record.healed_at, "the healing begins")]))


class Run:
    """Keeps its cluster as long as that recovers from each fault."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.rounds: list[Round] = []
        self.stage: Stage | None = None

    @property
    def score(self) -> Score:
        return Score([each.judgement for each in self.rounds])

    def play_all(self) -> None:
        deadline, seed, broken = time.monotonic() + 60 * self.options.minutes, self.options.seed, 0
        while self.score.tested < self.options.faults and time.monotonic() < deadline:
            try:
                self._play(seed)
                broken = 0
            except Failure as failure:
                print(f"{seed:<10} could not be played: {failure}", flush=True)
                self.end_stage()
                if (broken := broken + 1) == BROKEN_ROUNDS_MAX:
                    raise
            if self.options.faults == 1:
                return
            seed += 1

    def end_stage(self) -> None:
        stage, self.stage = self.stage, None
        if stage:
            stage.end()

    def _well_stage(self) -> Stage:
        if self.stage:
            try:
                self.stage.settle(30)
                return self.stage
            except Failure as failure:
                print(f"{'':8}a new cluster is made, because {failure}", flush=True)
                self.end_stage()
        self.stage = stage = Stage(self.options.program)
        stage.start()
        return stage

    def _play(self, seed: int) -> None:
        stage = self._well_stage()
        masters = stage.cluster.masters()
        parts = Composer(seed, masters).fault()
        record = stage.play(parts)
        fault = f"{'; '.join(map(str, parts))} ({masters[0]} leads)"
        self.rounds.append(played := Round(seed, fault, judge(record), os.getloadavg()[0]))
        print(played, flush=True)
        if not played.judgement.is_tested:
            slow = f"new pods took {record.control_seconds:.0f} s without the fault too"
            print(f"{'':8}{slow if record.has_struck else 'the fault did not strike'}", flush=True)
        if self.options.faults == 1 or self.options.timeline:
            print(timeline(record), flush=True)
        if record.recovery is Recovery.LASTING:
            print(f"{'':8}a new cluster is made, because {record.recovery.value}", flush=True)
            self.end_stage()

    def report(self) -> str:
        misses = [f"{each}{each.evidence()}" for each in self.rounds if each.judgement.misses]
        program = shlex.quote(str(self.options.program))
        replay = f"Replay a fault: make test-system NAME=verdict FAULTS=1 SEED=n PROGRAM={program}"
        return "\n".join([*(["", "The misses:", HEADING, *misses, replay] if misses else []), "", str(self.score)])


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="verdict", description=__doc__)
    parser.add_argument("--program", type=Path, default=Path(".build/debug/tern"), help="the tern to score")
    parser.add_argument("--faults", type=int, default=100, help="how many must strike; 1 replays the seed alone")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="of the first fault; else a new one")
    parser.add_argument("--minutes", type=float, default=float("inf"), help="begin no fault after this time")
    parser.add_argument("--timeline", action="store_true", help="print the failed requests and answers of each round")
    options = parser.parse_args()
    if options.faults < 1 or not options.minutes > 0:
        parser.error("--faults and --minutes must be positive")
    if not options.program.is_file() or not os.access(options.program, os.X_OK):
        parser.error(f"{options.program} is no program")
    return options


def main() -> int:
    run = Run(arguments())
    hide_mounts()
    exit_on_signal(2, ENDINGS)
    print(HEADING, flush=True)
    try:
        run.play_all()
    finally:
        ignore_signals()
        print(run.report(), flush=True)
        run.end_stage()
    return 0 if run.score.passes else 1


if __name__ == "__main__":
    exit_with(main, "the run cannot go on: ")
