"""What the workload with data observes, and what a harness tells it. Times are seconds since 1970."""

from dataclasses import dataclass
from enum import StrEnum, auto


class Group(StrEnum):
    """The pods of one application. The first two also give their names to their claims."""

    DATABASE = auto()  # a StatefulSet on a claim of the class `local`
    WRITER = auto()  # a Deployment on a ReadWriteMany claim
    BARE = auto()  # a pod without a controller
    CACHE = auto()  # a Deployment with an emptyDir
    BUILDER = auto()  # a Deployment with an ephemeral claim

    @property
    def has_budget(self) -> bool:
        return self in (Group.CACHE, Group.BUILDER)

    @property
    def replicas(self) -> int:
        return 2 if self.has_budget else 1

    @property
    def stays_on_its_node(self) -> bool:
        """Whether no other node could have the pod, so that a drain must leave it."""
        return self in (Group.DATABASE, Group.BARE)


CLAIMS: tuple[Group, ...] = (Group.DATABASE, Group.WRITER)
UNAVAILABLE_MAX: int = 1  # of the disruption budgets


@dataclass(frozen=True)
class Pod:
    uid: str
    name: str
    group: Group
    node: str
    is_ready: bool = True
    is_ending: bool = False  # It is being deleted, or has finished.
    reason: str = ""  # of its status, such as Evicted

    def __str__(self) -> str:
        return f"{self.name} on {self.node or 'no node'}"


@dataclass(frozen=True)
class Look:
    """The API's answer at some moment between two times. `unready` has the last transition of each such node."""

    began: float
    ended: float
    pods: tuple[Pod, ...]
    unready: dict[str, float]

    @property
    def live(self) -> dict[str, Pod]:
        return {pod.uid: pod for pod in self.pods if not pod.is_ending}


@dataclass(frozen=True)
class Write:
    """An acknowledged write. `held` has the first and the last number of each run of rows in the database after it."""

    claim: Group
    number: int
    began: float
    ended: float
    node: str
    held: tuple[tuple[int, int], ...]


@dataclass(frozen=True)
class Beat:
    """A line that a container has appended to the shared volume."""

    time: float
    pod: str
    container: str
    node: str


@dataclass(frozen=True)
class Files:
    """A pod reports the random mark in its own volume. A container that finds none at its start writes a new one."""

    time: float
    pod: str
    mark: str


@dataclass(frozen=True)
class Destruction:
    """A machine that is off has lost its disk, or what it has written after the time of a snapshot."""

    time: float
    node: str
    after: float = 0


@dataclass(frozen=True)
class Acceptance:
    """An administrator gives up the data of a claim that was destroyed before."""

    time: float
    claim: Group


@dataclass(frozen=True)
class Drain:
    node: str
    unavailable_max: int = UNAVAILABLE_MAX


@dataclass(frozen=True)
class Removal:
    """An administrator consents to the end of the pods that a drain of this node leaves."""

    node: str


@dataclass(frozen=True)
class Deletion:
    """A user deletes these pods."""

    group: Group


@dataclass(frozen=True)
class Restore:
    """The cluster's objects go back to their state of that time."""

    to: float


@dataclass(frozen=True)
class Rewind:
    """An administrator restores the database's volume from a copy that was made after that time."""

    to: float


Cause = Destruction | Drain | Removal | Deletion | Restore | Rewind
Event = Look | Write | Beat | Files | Acceptance | Cause
