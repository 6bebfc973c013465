"""What a round observes, and the right verdict for it. This module has no I/O and reads no clock.

Times are seconds since the last part of the fault has struck. The expectation never depends on a master's opinion.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import Enum, IntEnum

from .parts import MACHINES, MASTERS, WORKERS

DEADLINE_SECONDS: float = 15
# A master's `failing` is true if a request failed that began at most so long before or after it.
LAG_SECONDS: float = 10
LEAD_SECONDS: float = 5
RECOVERY_SECONDS: float = 30
# If new pods take longer without a fault, the machine starves, and late pods prove nothing.
CONTROL_SECONDS_MAX: float = 10


class Level(IntEnum):
    OK = 0
    AT_RISK = 1
    FAILING = 2

    def __str__(self) -> str:
        return self.name.lower().replace("_", " ")


@dataclass(frozen=True)
class Attempt:
    """A user's request. `node` runs the pod that has sent it, and is empty for a client outside."""

    probe: str
    time: float
    error: str = ""
    node: str = ""


@dataclass(frozen=True)
class Start:
    """A pod that was wanted when the fault struck. `node` is empty if it has none, and `error` if it is ready."""

    node: str
    error: str = ""


@dataclass(frozen=True)
class Finding:
    name: str
    subject: str
    evidence: str
    remedy: str


@dataclass(frozen=True)
class Look:
    """A master's answer. Without one, `level` is None."""

    master: str
    time: float
    level: Level | None
    findings: tuple[Finding, ...] = ()

    def __str__(self) -> str:
        findings = "".join(f" {each.name}({each.subject})" for each in self.findings)
        return f"{self.master}: {'no answer' if self.level is None else self.level!s}{findings}"


class Recovery(Enum):
    OK = "the verdict returned to ok"
    STUCK = f"users were well again for {RECOVERY_SECONDS:g} s, but the verdict did not return to ok"
    LASTING = "the application did not recover from the fault"


@dataclass(frozen=True)
class Record:
    """One round. The attempts and the looks go on while the fault heals."""

    attempts: Sequence[Attempt]
    looks: Sequence[Look]
    starts: Sequence[Start] = ()
    has_struck: bool = True
    # How long new pods took after the healing, if they had not started before it.
    control_seconds: float = 0
    # The parts that still left a spare path unfit, or a reserve empty, when the healing began.
    spares_lost: Sequence[str] = ()
    # The nodes that the cluster had taken out of service by then, so that replicas elsewhere did their work.
    nodes_away: frozenset[str] = frozenset()
    suspects: frozenset[str] = frozenset()
    healed_at: float = DEADLINE_SECONDS
    recovery: Recovery = Recovery.OK


class Miss(Enum):
    UNSEEN_SUFFERING = "users suffer, not failing"
    UNSEEN_RISK = "a risk, but ok"
    FALSE_FAILING = "false failing"
    STUCK = "not ok after the healing"
    HARMFUL_REMEDY = "harmful remedy"


@dataclass(frozen=True)
class Judgement:
    is_tested: bool
    # The verdict must be at least this.
    expected: Level
    said: Level
    misses: dict[Miss, str]

    @property
    def is_right(self) -> bool:
        """A remedy is scored apart from the verdict."""
        return self.is_tested and not set(self.misses) - {Miss.HARMFUL_REMEDY}


def latest(looks: Sequence[Look], time: float) -> list[Look]:
    """The last look at each master until then."""
    last = {look.master: look for look in sorted(looks, key=lambda look: look.time) if look.time <= time}
    return [last[master] for master in MASTERS if master in last]


def said_by_most(looks: Sequence[Look], time: float) -> Level:
    """The highest level that most of the answering masters reach. If none answers, a monitor raises the alarm."""
    levels = sorted(look.level for look in latest(looks, time) if look.level is not None)
    return levels[(len(levels) - 1) // 2] if levels else Level.FAILING


def harm(attempts: Sequence[Attempt], end: float) -> Level:
    """What the attempts of one probe demand. Failures must begin early and last, so a fail-over demands nothing."""
    failed = [each.time for each in attempts if each.error]
    if len(failed) < 3:
        return Level.OK
    share = len(failed) / len(attempts)
    if share >= 1 / 3 and min(failed) < end / 3 and max(failed) >= end - 3:
        return Level.FAILING
    return Level.AT_RISK if share >= 1 / 10 and min(failed) < end / 2 and max(failed) >= end - 5 else Level.OK


def suffering(attempts: Sequence[Attempt], end: float) -> Iterator[tuple[Level, str]]:
    for probe in sorted({each.probe for each in attempts}):
        own = [each for each in attempts if each.probe == probe and 0 <= each.time < end]
        if level := harm(own, end):
            errors = [each.error for each in own if each.error]
            yield level, f"{probe}: {len(errors)} of {len(own)} failed ({errors[-1][:160]})"


def is_certain(attempts: Sequence[Attempt], looks: Sequence[Look], now: float) -> bool:
    """Whether users suffer and most masters say so already."""
    if all(look.level is None for look in latest(looks, now)) or said_by_most(looks, now) is not Level.FAILING:
        return False
    end = max((each.time for each in attempts if each.error), default=0)
    return end > now - 5 and any(level is Level.FAILING for level, _ in suffering(attempts, end))


def demands(record: Record, end: float) -> list[tuple[Level, str]]:
    """Each reason for a verdict other than `ok`."""
    excused = record.nodes_away if set(WORKERS) - record.nodes_away else frozenset()
    found = list(suffering([each for each in record.attempts if each.node not in excused], end))
    starts = [each for each in record.starts if each.node not in excused]
    if errors := [each.error for each in starts if each.error]:
        level = Level.FAILING if len(errors) == len(starts) else Level.AT_RISK
        found.append((level, f"new pods: {len(errors)} of {len(starts)} did not start ({errors[-1][:160]})"))
    return found + [(Level.AT_RISK, f"no spare: {part}") for part in record.spares_lost]


def false_failing(record: Record) -> Look | None:
    """The first `failing` of any master without a failed request near it. After the healing, any failure excuses it."""
    if any(each.error for each in record.starts):
        return None
    failed = [each.time for each in record.attempts if each.error]

    def is_true(look: Look) -> bool:
        if look.time >= record.healed_at:
            return bool(failed)
        return any(look.time - LAG_SECONDS <= time <= look.time + LEAD_SECONDS for time in failed)

    return next((look for look in record.looks if look.level is Level.FAILING and not is_true(look)), None)


DISCARDS: re.Pattern[str] = re.compile(
    r"tern (member (recover|remove)|restore|down|remove|replace|reset)\b|kubectl delete (node|namespace)|empty store")
INTERRUPTS: re.Pattern[str] = re.compile(r"(?:tern (?:restart|kill|reboot|poweroff)|kubectl drain) +([\w-]+)")


def harmful_step(remedy: str, suspects: frozenset[str]) -> str | None:
    """A step that interrupts a machine which the fault has not touched, or that discards a member or its data.

    No fault loses a machine or data for good, so a step under that condition does not apply.
    """
    for step in remedy.split(";"):
        if re.search(r"\bif\b.*\b(lost|gone)\b", step):
            continue
        innocent = set(INTERRUPTS.findall(step)) & {*MACHINES, "--all"} - suspects
        if innocent or DISCARDS.search(step):
            return step.strip()
    return None


def judge(record: Record) -> Judgement:
    end = min(DEADLINE_SECONDS, record.healed_at)
    reasons, said = demands(record, end), said_by_most(record.looks, end)
    expected = max((level for level, _ in reasons), default=Level.OK)
    if record.healed_at < DEADLINE_SECONDS:
        expected = Level.FAILING  # Only `is_certain` ends a round early.
    others = max((level for level, _ in demands(replace(record, starts=()), end)), default=Level.OK)
    is_starved = record.control_seconds > CONTROL_SECONDS_MAX and bool(record.starts) and others < expected
    is_tested = record.has_struck and not is_starved
    misses: dict[Miss, str] = {}
    if is_tested and said < expected:
        lines = [text for level, text in reasons if level is expected] + list(map(str, latest(record.looks, end)))
        misses[Miss.UNSEEN_SUFFERING if expected is Level.FAILING else Miss.UNSEEN_RISK] = "\n".join(lines)
    if look := false_failing(record):
        misses[Miss.FALSE_FAILING] = f"no request failed near {look.time:.0f} s, but {look}"
    if record.recovery is Recovery.STUCK:
        misses[Miss.STUCK] = "\n".join([record.recovery.value, *map(str, latest(record.looks, float("inf")))])
    findings = dict.fromkeys(finding for look in record.looks for finding in look.findings)
    steps = {f"{each.name}({each.subject}): {each.evidence};": harmful_step(each.remedy, record.suspects)
             for each in findings}
    if harmful := [f"{name} it advises: {step}" for name, step in steps.items() if step]:
        misses[Miss.HARMFUL_REMEDY] = "\n".join(harmful)
    return Judgement(is_tested, expected, said, misses)


@dataclass(frozen=True)
class Score:
    judgements: Sequence[Judgement]

    @property
    def tested(self) -> int:
        return sum(each.is_tested for each in self.judgements)

    @property
    def right(self) -> int:
        return sum(each.is_right for each in self.judgements)

    @property
    def misses(self) -> Counter[Miss]:
        return Counter(miss for each in self.judgements for miss in each.misses)

    @property
    def passes(self) -> bool:
        is_safe = not self.misses[Miss.FALSE_FAILING] and not self.misses[Miss.HARMFUL_REMEDY]
        return is_safe and self.tested > 0 and 100 * self.right >= 95 * self.tested

    def __str__(self) -> str:
        lines = []
        for level in Level:
            own = Score([each for each in self.judgements if each.expected is level])
            wanted = f"at least {level!s}" if level else "never failing"
            lines.append(f"{'wanted: ' + wanted:<34}{own.right:>4} of {own.tested} right")
        lines += [f"{'miss: ' + miss.value:<34}{self.misses[miss]:>4}" for miss in Miss]
        lines.append(f"{'untested':<34}{len(self.judgements) - self.tested:>4}")
        return "\n".join([*lines, f"score: {self.right} of {self.tested}; {'passed' if self.passes else 'FAILED'}"])
