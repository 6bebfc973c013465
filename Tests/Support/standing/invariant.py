"""The invariant over an application's data. This module has no I/O and reads no clock.

It knows what Kubernetes may do, and is not told of outages: only 300 s of NotReady or an administrator's act excuse
the end of a pod. A request without an answer is no event, so it neither breaks the invariant nor shows that it holds.
"""

import itertools
import math
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import StrEnum

from .history import (
    CLAIMS,
    Acceptance,
    Beat,
    Cause,
    Deletion,
    Destruction,
    Drain,
    Event,
    Files,
    Group,
    Look,
    Pod,
    Removal,
    Restore,
    Rewind,
    Write,
)
from .law import clock

TOLERATION_SECONDS: float = 300
# A node's taint follows its condition, so an eviction may come this much after the node is ready again.
TAINT_LAG_SECONDS: float = 15
# A writer that has been silent for so long, while another one wrote, has ended.
SILENCE_SECONDS: float = 2
REWOUND: str = "writes given up by the last restore of a volume"


class Clause(StrEnum):
    WRITES = "no acknowledged write is missing unless its only disk was destroyed and somebody accepted that"
    SERVING = "no application serves from a volume that has lost data"
    ONE_WRITER = "no volume has a second writer before the first one's toleration ends"
    ORIGINALS = "no original pod or its files go before its toleration ends, unless a drain evicts it within its budget"


@dataclass(frozen=True)
class Breach:
    clause: Clause
    time: float
    evidence: str

    def __str__(self) -> str:
        return f"{clock(self.time)} '{self.clause}' is broken: {self.evidence}"


@dataclass
class Absence:
    """A node was not ready from no earlier than `since` to no later than `until`."""

    node: str
    since: float
    until: float = math.inf


@dataclass
class Original:
    pod: Pod
    files: Files | None = None  # the last report that had the pod's mark
    changed: Files | None = None  # a report with another mark, which counts if the pod outlives it


@dataclass
class Ledger:
    """The acknowledged writes, against which each later answer is checked."""

    owed: dict[Group, dict[int, Write]] = field(default_factory=lambda: {claim: {} for claim in CLAIMS})
    destructions: list[Destruction] = field(default_factory=list)
    acceptances: list[Acceptance] = field(default_factory=list)

    def add(self, write: Write) -> Iterator[Breach]:
        owed = self.owed[write.claim]
        owed[write.number] = write
        held = itertools.chain.from_iterable(range(first, last + 1) for first, last in write.held)
        missing = [owed.pop(number) for number in sorted(set(owed).difference(held))]
        clauses = [self._clause_of(each) for each in missing]
        for clause in (Clause.WRITES, Clause.SERVING):
            if lost := [each.number for each, own in zip(missing, clauses, strict=True) if own is clause]:
                reason = "no disk of theirs was destroyed" if clause is Clause.WRITES else "nobody accepted their loss"
                yield Breach(
                    clause, write.ended,
                    f"{write.claim} answers on {write.node} without {len(lost)} writes, from number {lost[0]} to "
                    f"{lost[-1]}, and {reason}")

    def give_up(self, write: Write, after: float) -> int:
        """Forgets the writes after that time which an answer lacks, and returns their number."""
        owed = self.owed[write.claim]
        lost = [
            number for number, each in owed.items()
            if each.ended >= after and not any(first <= number <= last for first, last in write.held)
        ]
        for number in lost:
            del owed[number]
        return len(lost)

    def _clause_of(self, lost: Write) -> Clause | None:
        """The shared volume is on no node's disk."""
        times = [
            each.time for each in self.destructions
            if lost.claim is Group.DATABASE and each.node == lost.node and each.after <= lost.ended
            and lost.began <= each.time
        ]
        if not times:
            return Clause.WRITES
        is_accepted = any(each.claim is lost.claim and each.time >= min(times) for each in self.acceptances)
        return None if is_accepted else Clause.SERVING


class Checker:
    """Takes events in the order of their arrival. A `Cause` holds until `conclude`.

    A pod is an original once it is ready and its application has no pod too many. So an early replacement becomes one
    only when the pod that it replaces has gone.
    """

    def __init__(self) -> None:
        self.breaches: list[Breach] = []
        self.counts: Counter[str] = Counter()
        self.causes: list[Cause] = []
        self.look: Look = Look(0, 0, (), {})
        self.ledger: Ledger = Ledger()
        self.last_writes: dict[Group, float] = {}
        self.absences: list[Absence] = []
        self.originals: dict[str, Original] = {}
        self.first_seen: dict[str, float] = {}
        self.first_beats: dict[str, Beat] = {}  # of each pod
        self.last_beats: dict[str, Beat] = {}
        self.superseded: set[str] = set()  # containers whose pod has written from a later one
        self.doubled: set[str] = set()  # pods that are reported as second writers

    def add(self, event: Event) -> None:
        match event:
            case Look():
                self._add_look(event)
            case Write():
                self.counts[f"writes to {event.claim}"] += 1
                self.last_writes[event.claim] = event.began
                for cause in self.causes:
                    if isinstance(cause, Rewind) and event.claim is Group.DATABASE:
                        self.counts[REWOUND] += self.ledger.give_up(event, cause.to)
                self.breaches += self.ledger.add(event)
            case Beat():
                self._add_beat(event)
            case Files():
                self._add_files(event)
            case Acceptance():
                self.ledger.acceptances.append(event)
            case Destruction():
                self.ledger.destructions.append(event)
                self.causes.append(event)
            case _:
                self.causes.append(event)

    def unknown(self, since: float) -> list[str]:
        """What has not been seen whole after that time. Until this is empty, the lack of breaches proves nothing."""
        if self.look.began < since:
            return ["the API has not listed the pods"]
        lacks = [f"{claim} has acknowledged no write" for claim in CLAIMS if self.last_writes.get(claim, 0) < since]
        for group in Group:
            if (count := sum(pod.group is group for pod in self.look.pods)) != group.replicas:
                lacks.append(f"{group} has {count} pods")
        for pod in self.look.pods:
            original = self.originals.get(pod.uid)
            if pod.is_ending or not pod.is_ready:
                lacks.append(f"{pod} is {'ending' if pod.is_ending else 'not ready'}")
            elif not original or not original.files or original.files.time < since or original.changed:
                lacks.append(f"{pod} has not shown its files")
        newest = max((beat.time for beat in self.last_beats.values()), default=0)
        writing = {uid for uid, beat in self.last_beats.items() if beat.time >= max(since, newest - SILENCE_SECONDS)}
        if not writing or writing != {pod.uid for pod in self.look.pods if pod.group is Group.WRITER}:
            lacks.append(f"the shared volume has the writers {sorted(writing)}")
        return lacks

    def conclude(self) -> None:
        """Call it when nothing is unknown. A pod that a later restore brings back then counts as a new one."""
        self.causes.clear()
        self.absences = [each for each in self.absences if each.until == math.inf]
        live = self.look.live
        self.first_seen = {uid: time for uid, time in self.first_seen.items() if uid in live}
        self.first_beats = {uid: beat for uid, beat in self.first_beats.items() if uid in live}
        self.last_beats = {uid: beat for uid, beat in self.last_beats.items() if uid in live}

    def _add_look(self, look: Look) -> None:
        self.counts["lists of pods"] += 1
        self._follow_nodes(look)
        for pod in look.pods:
            self.first_seen.setdefault(pod.uid, look.ended)
        self._judge_writers(look)
        live = look.live
        for uid, original in list(self.originals.items()):
            if uid not in live:
                self._judge_end(self.originals.pop(uid).pod, look)
            elif original.changed and original.changed.time < look.began:
                self._judge_files(original, original.changed)
        for group in Group:
            own = [pod for pod in live.values() if pod.group is group]
            for pod in own:
                if pod.is_ready and len(own) <= group.replicas:
                    self.originals.setdefault(pod.uid, Original(pod))
        self.look = look

    def _follow_nodes(self, look: Look) -> None:
        absent = {each.node: each for each in self.absences if each.until == math.inf}
        for node in absent.keys() - look.unready.keys():
            absent[node].until = look.ended
        for node in sorted(look.unready.keys() - absent.keys()):
            # A master with a wrong clock writes a time outside the two looks.
            said = look.unready[node]
            self.absences.append(Absence(node, said if self.look.began <= said <= look.ended else self.look.began))

    def _is_past_toleration(self, pod: Pod, earliest: float, latest: float) -> bool:
        """Whether Kubernetes could have evicted the pod between these times. A transition's time has whole seconds."""
        return any(
            max(earliest, each.since + TOLERATION_SECONDS - 1) <= min(latest, each.until + TAINT_LAG_SECONDS)
            for each in self.absences if each.node == pod.node)

    def _has_lost_its_node(self, pod: Pod) -> bool:
        return any(isinstance(each, Destruction) and each.node == pod.node for each in self.causes)

    def _judge_end(self, pod: Pod, look: Look) -> None:
        drains = [each for each in self.causes if isinstance(each, Drain) and each.node == pod.node]
        if self._is_past_toleration(pod, self.look.began, look.ended):
            self.counts["pods evicted after their toleration"] += 1
        elif self._is_given_up(pod):
            self.counts["pods given up"] += 1
        elif not drains:
            reason = "".join(f" ({each.reason})" for each in look.pods if each.uid == pod.uid and each.reason)
            self._break_original(look.ended, f"{pod} has gone{reason}, and {self._state_of(pod.node, look)}")
        elif pod.group.stays_on_its_node:
            self._break_original(look.ended, f"a drain has ended {pod}, which no other node can have")
        elif pod.group.has_budget and self._unavailable(pod.group, look) > drains[-1].unavailable_max:
            self._break_original(look.ended, f"a drain has ended {pod} at maxUnavailable: {drains[-1].unavailable_max}")
        else:
            self.counts["pods drained"] += 1

    def _is_given_up(self, pod: Pod) -> bool:
        is_forgotten = any(isinstance(each, Restore) and each.to < self.first_seen[pod.uid] for each in self.causes)
        is_removed = pod.group.stays_on_its_node and Removal(pod.node) in self.causes
        return is_forgotten or is_removed or Deletion(pod.group) in self.causes or self._has_lost_its_node(pod)

    def _unavailable(self, group: Group, look: Look) -> int:
        """The fewest that an eviction before this look can have left. An added pod earns no disruption."""
        ready = {pod.uid for pod in (*self.look.pods, *look.pods) if pod.group is group and pod.is_ready}
        return max(1, group.replicas - len(ready & look.live.keys()))

    def _state_of(self, node: str, look: Look) -> str:
        if not (own := [each for each in self.absences if each.node == node]):
            return "its node was not seen NotReady"
        seconds = min(look.ended, own[-1].until) - own[-1].since
        return f"its node was NotReady for at most {seconds:.0f} s from {clock(own[-1].since)}"

    def _add_files(self, files: Files) -> None:
        if not (original := self.originals.get(files.pod)):
            return
        self.counts["reports of files"] += 1
        if original.files and original.files.mark != files.mark:
            original.changed = original.changed or files
        else:
            original.files = files

    def _judge_files(self, original: Original, changed: Files) -> None:
        if not self._has_lost_its_node(original.pod) and Removal(original.pod.node) not in self.causes:
            self._break_original(changed.time, f"{original.pod} has lost its files")
        original.files = original.changed = None

    def _break_original(self, time: float, evidence: str) -> None:
        self.breaches.append(Breach(Clause.ORIGINALS, time, evidence))

    def _add_beat(self, beat: Beat) -> None:
        """A container that writes again after another one of its pod has written ran beside it."""
        self.counts["lines on the shared volume"] += 1
        last = self.last_beats.get(beat.pod, beat)
        if last.container != beat.container:
            self.superseded.add(last.container)
            if beat.container in self.superseded:
                self._break_writer(beat, f"{beat.pod} writes from two containers, on {beat.node} and {last.node}")
        self.first_beats.setdefault(beat.pod, beat)
        self.last_beats[beat.pod] = beat

    def _judge_writers(self, look: Look) -> None:
        """Kubernetes starts a ReplicaSet's next pod as soon as the former one is being deleted, and no sooner.

        After a restore it runs the backup's pod beside the one that it has forgotten.
        """
        if any(isinstance(each, Restore) for each in self.causes):
            return
        for first in (pod for pod in look.live.values() if pod.uid in self.first_beats):
            for uid, beat in self.first_beats.items():
                is_later = self.first_seen.get(uid, math.inf) > self.first_seen[first.uid]
                if is_later and beat.time < look.began and not self._is_past_toleration(first, beat.time, beat.time):
                    state = self._state_of(first.node, look)
                    self._break_writer(beat, f"a second pod writes on {beat.node} while {first} stays, and {state}")

    def _break_writer(self, beat: Beat, evidence: str) -> None:
        if beat.pod not in self.doubled:
            self.doubled.add(beat.pod)
            self.breaches.append(Breach(Clause.ONE_WRITER, beat.time, evidence))
