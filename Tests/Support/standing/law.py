"""What the workload observes, and the law over it. This module has no I/O and reads no clock.

No request fails, no Lease is lost, nothing is scaled, and no stream is silently short.
"""

import hashlib
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from functools import cache

from . import stream

REQUEST_SECONDS_MAX: float = 10


@cache
def stream_checksum() -> str:
    return hashlib.sha256(b"".join(map(stream.block, range(stream.BLOCKS)))).hexdigest()


class Outcome(Enum):
    GOOD = auto()
    ALLOWED = auto()  # The law accepts it, but it does not show that the part works.
    BROKEN = auto()


Judgement = tuple[Outcome, str]


@dataclass(frozen=True)
class Observation:
    part: str
    time: float  # of its end, in seconds since 1970
    seconds: float

    def judge(self) -> Judgement:
        raise NotImplementedError


@dataclass(frozen=True)
class Request(Observation):
    error: str = ""

    def judge(self) -> Judgement:
        if self.error:
            return Outcome.BROKEN, self.error
        if self.seconds > REQUEST_SECONDS_MAX:
            return Outcome.BROKEN, "the answer came too late"
        return Outcome.GOOD, ""


@dataclass(frozen=True)
class Renewal(Observation):
    """An operator has tried to take, renew or release its Lease."""

    error: str = ""
    is_lost: bool = False

    def judge(self) -> Judgement:
        if self.is_lost:
            return Outcome.BROKEN, f"the Lease is lost: {self.error}"
        return Outcome.ALLOWED if self.error else Outcome.GOOD, self.error


@dataclass(frozen=True)
class Size(Observation):
    """A look at the idle application. Its generation also shows a scaling that was undone between two looks."""

    replicas: int
    new_generations: int
    has_metrics: bool

    def judge(self) -> Judgement:
        if self.new_generations:
            return Outcome.BROKEN, f"the idle application was scaled, and has {self.replicas} replicas now"
        return (Outcome.GOOD, "") if self.has_metrics else (Outcome.ALLOWED, "the autoscaler has no metrics")


@dataclass(frozen=True)
class Stream(Observation):
    status: int | None  # None if kubectl did not end by itself
    length: int
    checksum: str
    said: str = ""

    def judge(self) -> Judgement:
        if self.status is None:
            return Outcome.BROKEN, f"the stream hangs after {self.length} bytes: {self.said}"
        if self.status:
            return Outcome.ALLOWED, f"status {self.status} after {self.length} bytes: {self.said}"
        if self.checksum != stream_checksum():
            return Outcome.BROKEN, f"status 0 with a wrong checksum, after {self.length} bytes: {self.said}"
        return Outcome.GOOD, ""


@dataclass(frozen=True)
class Phase:
    """A piece of work, which lasts until the next one begins."""

    name: str
    time: float


def clock(moment: float) -> str:
    return time.strftime("%T", time.gmtime(moment)) + f"{moment % 1:.3f}"[1:]


def describe(observation: Observation, phases: Sequence[Phase]) -> str:
    """The line has the time and the phase in which the observation began."""
    began = observation.time - observation.seconds
    phase = next((each.name for each in reversed(phases) if each.time <= began), "before the work")
    return f"{clock(began)} +{observation.seconds:.2f}s [{phase}] {observation.part}: {observation.judge()[1]}"


@dataclass(frozen=True)
class Verdict:
    table: list[str]
    failures: list[str]

    @property
    def holds(self) -> bool:
        return not self.failures

    def __str__(self) -> str:
        return "\n".join(self.table + self.failures)


def check(parts: Iterable[str], observations: Sequence[Observation], phases: Sequence[Phase]) -> Verdict:
    """Each of the parts must also have worked after the last phase began, so that a silent part cannot pass."""
    ordered = sorted(observations, key=lambda each: each.time - each.seconds)
    failures = [describe(each, phases) for each in ordered if each.judge()[0] is Outcome.BROKEN]
    table = [f"{'part':<18}{'good':>7}{'allowed':>9}{'failed':>8}{'slowest':>9}"]
    for part in dict.fromkeys([*parts, *(each.part for each in ordered)]):
        own = [each for each in ordered if each.part == part]
        outcomes = [each.judge()[0] for each in own]
        good, allowed, broken = map(outcomes.count, Outcome)
        slowest = max((each.seconds for each in own), default=0)
        table.append(f"{part:<18}{good:>7}{allowed:>9}{broken:>8}{slowest:>8.1f}s")
        if not good:
            failures.append(f"{part} has tested nothing")
        elif phases and silent([part], own, phases[-1].time):
            failures.append(f"{part} has tested nothing in the phase '{phases[-1].name}'")
    return Verdict(table, failures)


def silent(parts: Iterable[str], observations: Iterable[Observation], since: float) -> list[str]:
    """The parts that have not worked since that time."""
    heard = {each.part for each in observations if each.time >= since and each.judge()[0] is Outcome.GOOD}
    return [part for part in parts if part not in heard]
