"""The writes that a database has acknowledged, and what they prove. No I/O."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Write:
    row: int
    writer: str  # the run of the database server that answered
    sent: float
    acknowledged: float


def lost_rows(writes: list[Write], rows: set[int]) -> list[int]:
    return sorted(write.row for write in writes if write.row not in rows)


def stale_writes(writes: list[Write]) -> list[Write]:
    """The writes that a server accepted although its successor had answered before they were sent."""
    first_answers: dict[str, float] = {}
    for write in sorted(writes, key=lambda write: write.acknowledged):
        first_answers.setdefault(write.writer, write.acknowledged)
    starts = first_answers.values()
    return [write for write in writes if any(first_answers[write.writer] < other < write.sent for other in starts)]


def longest_pause(writes: list[Write], begin: float, end: float) -> float:
    """The most seconds without an acknowledgement in this period."""
    times = [begin, *sorted(write.acknowledged for write in writes if begin < write.acknowledged < end), end]
    return max(later - earlier for earlier, later in zip(times, times[1:], strict=False))
