"""Sequences of steps: their text, their generation from a seed, and their shrinking."""

import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from enum import StrEnum, auto

MASTERS: tuple[str, ...] = ("m1", "m2", "m3")
WORKERS: tuple[str, ...] = ("m2", "m3", "w1")
NAMES: tuple[str, ...] = (*MASTERS, "w1")


class Kind(StrEnum):
    DEPLOY = auto()
    BACKUP = auto()
    RESTORE = auto()
    REBUILD = auto()
    TRIAL = auto()
    RECOVER = auto()
    REPLACE = auto()
    REMOVE = auto()
    KEYS = auto()
    UPGRADE = auto()
    SETTING = auto()
    ADDRESS = auto()
    SNAPSHOT = auto()
    ROLLBACK = auto()
    CLONE = auto()
    POWER = auto()
    CABLE = auto()
    STALL = auto()
    UNDELETE = auto()
    REBOOT = auto()
    BUDGET = auto()
    RIVALS = auto()
    HANGUP = auto()
    ORPHAN = auto()
    COPY = auto()
    REWIND = auto()
    MOVE = auto()

    @property
    def needs_transfers(self) -> bool:
        return self in (Kind.COPY, Kind.REWIND, Kind.MOVE)

    @property
    def needs_turn(self) -> bool:
        return self in (Kind.REBOOT, Kind.BUDGET, Kind.RIVALS, Kind.HANGUP, Kind.ORPHAN)

    @property
    def is_planned(self) -> bool:
        """Whether its commands take the cluster's turn."""
        return self.needs_turn or self in (Kind.REMOVE, Kind.KEYS, Kind.UPGRADE, Kind.SETTING)

    @property
    def targets(self) -> tuple[str, ...]:
        anywhere = (Kind.REPLACE, Kind.REMOVE, Kind.ADDRESS, Kind.ROLLBACK, Kind.CLONE, Kind.POWER)
        return NAMES if self in anywhere else WORKERS if self in (Kind.CABLE, Kind.STALL) else MASTERS

    @property
    def weight(self) -> int:
        often = {Kind.DEPLOY: 6, Kind.BACKUP: 4, Kind.RESTORE: 4, Kind.CABLE: 4, Kind.POWER: 3, Kind.STALL: 3}
        return 1 if self in (Kind.KEYS, Kind.REBUILD, Kind.BUDGET) else often.get(self, 2)

    @property
    def has_mishaps(self) -> bool:
        plain = (Kind.DEPLOY, Kind.SNAPSHOT, Kind.CABLE, Kind.STALL, Kind.BUDGET, Kind.RIVALS, Kind.HANGUP, Kind.ORPHAN)
        return self not in plain


class Start(StrEnum):
    """How the cluster is made."""

    PLAIN = auto()
    ENCRYPTED = auto()


class Mishap(StrEnum):
    NONE = auto()
    INTERRUPTED = auto()
    REPEATED = auto()
    MISPLACED = auto()


@dataclass(frozen=True)
class Step:
    """Every step leaves machines of the same names and roles, so any sequence of steps can run."""

    kind: Kind
    name: str = "m1"
    choice: int = 0  # which backup or variant, the moment of an interruption, and the length of an outage
    mishap: Mishap = Mishap.NONE

    def __str__(self) -> str:
        return f"{self.kind}:{self.name}:{self.choice}" + ("" if self.mishap is Mishap.NONE else f":{self.mishap}")


def parse(sequence: str) -> list[Step]:
    steps = []
    for word in sequence.split():
        given = word.split(":")
        kind, name, choice, mishap = given + ["", "m1", "0", "none"][len(given) :]
        if name not in Kind(kind).targets:
            raise ValueError(f"{kind} cannot run on {name}")
        steps.append(Step(Kind(kind), name, int(choice), Mishap(mishap)))
    return steps


def text(steps: list[Step]) -> str:
    return " ".join(map(str, steps))


def generate(seed: int, count: int) -> list[Step]:
    dice = random.Random(seed)
    steps = []
    for _ in range(count):
        kind = dice.choices(list(Kind), [each.weight for each in Kind])[0]
        mishap = dice.choices(list(Mishap), [3, 2, 1, 1])[0]
        if not kind.has_mishaps:
            mishap = Mishap.NONE
        steps.append(Step(kind, dice.choice(kind.targets), dice.randrange(100), mishap))
    return steps


def simpler(steps: list[Step]) -> Iterator[list[Step]]:
    """The largest cuts come first. The last step stays, because it is the one that failed."""
    size = len(steps) - 1
    while size > 0:
        for start in range(0, len(steps) - 1, size):
            yield steps[:start] + steps[min(start + size, len(steps) - 1) :]
        size //= 2
    for index, step in enumerate(steps):
        if step.mishap is not Mishap.NONE:
            yield [*steps[:index], replace(step, mishap=Mishap.NONE), *steps[index + 1 :]]


def shrink(steps: list[Step], failing_part: Callable[[list[Step]], list[Step]], trials: int) -> bool:
    """`failing_part` returns the steps up to the same failure, or none. Returns whether the trials were enough."""
    tried: set[str] = set()
    while candidate := next((each for each in simpler(steps) if text(each) not in tried), None):
        if len(tried) >= trials:
            return False
        tried.add(text(candidate))
        steps = failing_part(candidate) or steps
    return True
