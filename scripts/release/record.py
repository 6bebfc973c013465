"""The results of `make test-release` for one state of the sources, the file that keeps them, and their table."""

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path

from . import Refusal
from .plan import OWN_BUILDS, Run


@dataclass(frozen=True)
class Attempt:
    """A run that has come to its end."""

    has_passed: bool
    seconds: float
    program: str  # the start of the release program's SHA-256 after the run
    log: str
    tree: str | None = None  # the commit that was checked out, whose tests may be later than the sources


@dataclass
class Record:
    commit: str | None  # of the sources; None: the tree is no clean checkout, so no later call goes on with it
    seed: int
    attempts: dict[str, list[Attempt]] = field(default_factory=dict)  # by the name of the run

    def has_passed(self, run: Run) -> bool:
        return any(attempt.has_passed for attempt in self.attempts.get(run.name, []))

    def has_failed(self, run: Run) -> bool:
        return run.name in self.attempts and not self.has_passed(run)

    def pending(self, runs: list[Run]) -> list[Run]:
        """First the runs without a result, and then those that have failed."""
        return sorted((run for run in runs if not self.has_passed(run)), key=self.has_failed)

    def save(self, path: Path) -> None:
        draft = path.with_suffix(".new")
        draft.write_text(json.dumps(asdict(self), indent=1), encoding="utf-8")
        draft.replace(path)


def resumed(path: Path, commit: str | None, seed: int | None) -> Record | None:
    """The saved record, if it is of this commit, and of this seed if one is given."""
    if commit is None or not path.exists():
        return None
    try:
        saved = json.loads(path.read_text(encoding="utf-8"))
        attempts = {name: [Attempt(**each) for each in found] for name, found in saved["attempts"].items()}
        record = Record(saved["commit"], saved["seed"], attempts)
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise Refusal(f"{path} is damaged ({error}); delete it to begin anew") from error
    return record if record.commit == commit and seed in (None, record.seed) else None


def duration(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes // 60}:{minutes % 60:02}:{rest:02}"


def row(run: Run, record: Record) -> list[str]:
    attempts = record.attempts.get(run.name, [])
    if not attempts:
        return [run.name, "not run", "", "", run.obstacle or ""]
    last = attempts[-1]
    # A later pass does not hide a failure.
    logs = [attempt.log for attempt in attempts if not attempt.has_passed]
    notes = [f"{'failed before: ' if last.has_passed else ''}see {' '.join(logs)}"] if logs else []
    if last.tree and last.tree != record.commit:
        notes.insert(0, f"tests of {last.tree[:8]}")
    program = OWN_BUILDS.get(run.target, last.program)
    return [run.name, "passed" if last.has_passed else "FAILED", duration(last.seconds), program, "; ".join(notes)]


def table(runs: list[Run], record: Record) -> str:
    rows = [["TARGET", "RESULT", "TIME", "PROGRAM", ""], *(row(run, record) for run in runs)]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    lines = ["  ".join(cell.ljust(width) for cell, width in zip(cells, widths, strict=True)).rstrip() for cells in rows]
    passed, failed = sum(map(record.has_passed, runs)), sum(map(record.has_failed, runs))
    counts = f"{passed} passed, {failed} failed, {len(runs) - passed - failed} not run"
    return "\n".join([*lines, f"{record.commit or 'no clean commit'}, SEED={record.seed}: {counts}"])
