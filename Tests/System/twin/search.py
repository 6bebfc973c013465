"""Counts and prints differences. `Search` plans walks from seeds, plays them, and confirms and shrinks what differs."""
import sys
import time
from collections import Counter
from dataclasses import dataclass, field, replace
from typing import Protocol

from .accepted import Accepted
from .actions import Walk
from .circumstances import Circumstance
from .commands import commands
from .compare import Aspect, Difference
from .shrink import shrink

VALUE_CHARACTERS_MAX = 600
DIFFERENCES_SHOWN = 6


@dataclass(frozen=True)
class Step:
    """One action on both servers. `has_diverged`: their states now differ, so later steps would tell nothing."""
    differences: list[Difference]
    has_diverged: bool
    reference_code: int
    circumstances: frozenset[Circumstance]


class Mode(Protocol):
    def plan(self, seed: int) -> Walk: ...

    def play(self, walk: Walk) -> list[Step]:
        """Plays the walk on both servers from a clean state, and cleans up."""

    def replay_options(self, seed: int) -> str:
        """The options with which `seed` gives the same walk."""


@dataclass(frozen=True)
class Limits:
    steps: int
    seconds: float
    shrink_seconds: float
    keeps_going: bool


@dataclass
class Finding:
    seed: int
    kinds: Counter[str] = field(default_factory=Counter)


class Tally:
    """What a mode has done and found."""

    def __init__(self, limits: Limits) -> None:
        self.limits = limits
        self.findings: dict[str, Finding] = {}
        self.codes: Counter[int] = Counter()
        self.excused: Counter[str] = Counter()
        self.unrepeated: Counter[str] = Counter()
        self.walk_count = 0
        self.started = time.monotonic()

    def run(self, seed: int) -> None:
        raise NotImplementedError

    def is_over(self, steps: int) -> bool:
        return (steps >= self.limits.steps or time.monotonic() >= self.started + self.limits.seconds
                or bool(self.findings) and not self.limits.keeps_going)

    def summary(self) -> str:
        codes = ", ".join(f"{code}: {count}" for code, count in sorted(self.codes.items()))
        lines = [f"{self.codes.total()} steps in {self.walk_count} walks, {time.monotonic() - self.started:.0f} s; "
                 f"the reference's codes, with 0 and 1 for kubectl: {codes}"]
        lines += [f"{count:5} accepted: {reason}" for reason, count in self.excused.most_common()]
        lines += [f"{count:5} did not recur in a replay: {name}" for name, count in self.unrepeated.most_common()]
        lines.append(f"{len(self.findings)} distinct differences")
        for signature, finding in sorted(self.findings.items(), key=lambda item: -item[1].kinds.total()):
            lines.append(f"{finding.kinds.total():5} {signature} ({', '.join(finding.kinds)}; seed {finding.seed})")
        return "\n".join(lines)


class Search(Tally):
    def __init__(self, mode: Mode, accepted: list[Accepted], ignored: set[Aspect], limits: Limits) -> None:
        super().__init__(limits)
        self.mode, self.accepted, self.ignored = mode, accepted, ignored

    def run(self, seed: int) -> None:
        while not self.is_over(self.codes.total()):
            try:
                self._walk(seed)
            except Exception:
                print(f"twin: the walk of seed {seed} failed ({self.mode.replay_options(seed)})", file=sys.stderr)
                raise
            seed, self.walk_count = seed + 1, self.walk_count + 1

    def _walk(self, seed: int) -> None:
        whole = self.mode.plan(seed)
        for index, step in enumerate(self._steps(whole)):
            walk = replace(whole, actions=whole.actions[:index + 1])
            self.codes[step.reference_code] += 1
            self.excused.update({self._excuse(walk, step, each) for each in step.differences} - {""})
            # Only the gravest difference of a step counts: the others mostly follow from it.
            for difference in self._unlisted(walk, step)[:1]:
                self._record(seed, walk, difference)
            if self.findings and not self.limits.keeps_going:
                return

    def _steps(self, walk: Walk) -> list[Step]:
        """The steps up to the first after which the servers' states differ."""
        steps = self.mode.play(walk)
        return steps[:next((index + 1 for index, step in enumerate(steps) if step.has_diverged), len(steps))]

    def _excuse(self, walk: Walk, step: Step, difference: Difference) -> str:
        kind, command = walk.subject.kind, commands(replace(walk, definition=None))[-1]
        reasons = (each.reason for each in self.accepted if each.covers(kind, difference, command, step.circumstances))
        return next(reasons, "")

    def _unlisted(self, walk: Walk, step: Step) -> list[Difference]:
        return [each for each in step.differences
                if each.aspect not in self.ignored and not self._excuse(walk, step, each)]

    def _shown(self, walk: Walk, signature: str) -> list[Difference]:
        """The differences of the walk's last step, if one of them has this signature; that one comes first."""
        steps = self._steps(walk)
        found = self._unlisted(walk, steps[-1]) if len(steps) == len(walk.actions) else []
        found.sort(key=lambda difference: difference.signature != signature)
        return found if found and found[0].signature == signature else []

    def _record(self, seed: int, walk: Walk, difference: Difference) -> None:
        signature = difference.signature
        if signature not in self.findings:
            if not (found := self._shown(walk, signature)):
                self.unrepeated[f"{signature} ({walk.subject.kind}; seed {seed})"] += 1
                return
            self.findings[signature] = Finding(seed)
            print(self._report(seed, *self._shrunk(walk, found)), flush=True)
        self.findings[signature].kinds[walk.subject.kind] += 1

    def _shrunk(self, walk: Walk, found: list[Difference]) -> tuple[Walk, list[Difference]]:
        deadline = min(time.monotonic() + self.limits.shrink_seconds, self.started + self.limits.seconds)
        signature = found[0].signature

        def shows(candidate: Walk) -> bool:
            nonlocal found
            # Twice, or a pause is dropped whenever a second happens to end at its place.
            for _ in range(2):
                if time.monotonic() > deadline or not (shown := self._shown(candidate, signature)):
                    return False
            found = shown
            return True

        return shrink(walk, shows), found

    def _report(self, seed: int, walk: Walk, found: list[Difference]) -> str:
        lines = report(commands(walk), found)
        options = self.mode.replay_options(seed) + "".join(f" --ignore {aspect}" for aspect in sorted(self.ignored))
        options += " --keep-going" if self.limits.keeps_going else ""
        return "\n".join([*lines, f"  # replay: make test-system NAME=twin SEED={seed} STEPS=1 OPTIONS='{options}'"])


def report(steps: list[str], found: list[Difference]) -> list[str]:
    lines = [f"\nDIFFERENCE {found[0].signature}", *(f"  {command}" for command in steps)]
    for difference in found[:DIFFERENCES_SHOWN]:
        lines += [f"  # {difference.aspect}: {difference.place}",
                  f"  #   Tern:       {_excerpt(difference.ours)}",
                  f"  #   Kubernetes: {_excerpt(difference.theirs)}"]
    return lines


def _excerpt(words: str) -> str:
    line = words.replace("\n", "\\n")
    return line if len(line) <= VALUE_CHARACTERS_MAX else line[:VALUE_CHARACTERS_MAX] + "…"
