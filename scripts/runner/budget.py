"""One budget of cores for all lanes: decides which waiting job starts next. It starts nothing itself."""

import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Claim:
    cores: float  # that the job needs in order to keep its deadlines
    alone_in: str | None = None  # jobs that name the same resource run one at a time


def cores() -> float:
    """The cores that this process may use, which in a container are fewer than the machine's."""
    count = float(len(os.sched_getaffinity(0)))
    for names in (["cpu.max"], ["cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us"]):
        files = [Path("/sys/fs/cgroup", name) for name in names]
        words = [word for file in files if file.exists() for word in file.read_text(encoding="ascii").split()]
        if words and words[0].isdigit():
            count = min(count, int(words[0]) / int(words[1]))
    return count


def next_to_start(waiting: Sequence[Claim], running: Sequence[Claim], budget: float) -> int | None:
    """The position of the first claim that fits. One that exceeds the whole budget runs alone."""
    free = budget - sum(claim.cores for claim in running)
    taken = {claim.alone_in for claim in running} - {None}
    for position, claim in enumerate(waiting):
        if claim.alone_in not in taken and (claim.cores <= free or not running):
            return position
    return None
