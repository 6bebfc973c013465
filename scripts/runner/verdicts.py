"""What became of each test, read from the event streams. A test without a recorded end counts as failed."""

import enum
import re
from dataclasses import dataclass, field

from catalogue import Need, Test, records
from lanes import Job

SKIP_STATUS: int | None = 77


class Outcome(enum.Enum):
    PASSED = "passed"
    FAILED = "failed"
    SKIPPED = "skipped"


@dataclass
class Verdict:
    title: str
    outcome: Outcome
    reasons: list[str] = field(default_factory=list)  # of a failure or a skip
    seconds: float = 0.0


@dataclass
class History:
    """The events of one test or suite."""

    started: float | None = None
    ended: float | None = None
    skip: str | None = None
    issues: list[str] = field(default_factory=list)


def histories(job: Job) -> dict[str, History]:
    found: dict[str, History] = {}
    if not job.events.exists():
        return found
    for kind, event in records(job.events):
        if kind != "event":
            continue
        history = found.setdefault(event.get("testID", "outside of every test"), History())
        text = "\n".join(message["text"] for message in event.get("messages", []))
        match event["kind"]:
            case "testStarted":
                history.started = event["instant"]["absolute"]
            case "testEnded":
                history.ended = event["instant"]["absolute"]
            case "testSkipped" | "testCancelled":
                reason = re.search(r'(?:skipped|cancelled).*?: "(.*)"$', text, re.DOTALL)
                history.skip = reason[1] if reason else "its condition states no reason"
            case "issueRecorded" if not event["issue"]["isKnown"]:
                place = event["issue"].get("sourceLocation")
                history.issues.append(f"{place['fileID']}:{place['line']}: {text}" if place else text)
    return found


def verdict_of(test: Test, history: History, job: Job) -> Verdict:
    if history.skip is not None and not history.issues:
        return Verdict(test.title, Outcome.SKIPPED, [history.skip])
    if history.started is None or history.ended is None:
        event = "did not start" if history.started is None else "did not end"
        return Verdict(test.title, Outcome.FAILED, [*history.issues, f"{event}: see {job.log}"])
    outcome = Outcome.FAILED if history.issues else Outcome.PASSED
    return Verdict(test.title, outcome, history.issues, history.ended - history.started)


def debian_verdict(job: Job) -> Verdict:
    outcome = {0: Outcome.PASSED, SKIP_STATUS: Outcome.SKIPPED}.get(job.status, Outcome.FAILED)
    end = job.log.read_text(encoding="utf-8", errors="replace").splitlines()[-10:]
    return Verdict("the package on a Debian machine", outcome, [*end, f"see {job.log}"], job.ended - job.began)


def verdicts(job: Job) -> list[Verdict]:
    """One for each test of the job, and one for each failure that belongs to no test."""
    if job.need is Need.DEBIAN:
        return [debian_verdict(job)]
    rest = histories(job)
    found = [verdict_of(test, rest.pop(test.id, History()), job) for test in job.tests]
    found += [Verdict(suite, Outcome.FAILED, history.issues) for suite, history in rest.items() if history.issues]
    if job.status != 0 and all(verdict.outcome is not Outcome.FAILED for verdict in found):
        found.append(Verdict(job.stem.name, Outcome.FAILED, [f"ended with status {job.status}: see {job.log}"]))
    return found
