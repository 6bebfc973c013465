"""The end of a run's output: the slowest tests, every skipped and failed one with its reason, and the counts."""

from collections import Counter, defaultdict
from pathlib import Path

from verdicts import Outcome, Verdict

SLOWEST = 20
REASON_LINES_MAX = 12
LINE_CHARACTERS_MAX = 500


def expected_skips(path: Path) -> set[str]:
    lines = path.read_text(encoding="utf-8").splitlines()
    return {line for line in lines if line and not line.startswith("#")}


def with_unexpected_skips_failed(verdicts: list[Verdict], expected: set[str]) -> list[Verdict]:
    return [
        Verdict(verdict.title, Outcome.FAILED, [f"skipped, which CI does not allow: {verdict.reasons[0]}"])
        if verdict.outcome is Outcome.SKIPPED and verdict.title not in expected
        else verdict
        for verdict in verdicts
    ]


def slowest(verdicts: list[Verdict]) -> list[str]:
    chosen = sorted(verdicts, key=lambda verdict: -verdict.seconds)[:SLOWEST]
    return ["", "The slowest tests:", *(f"{verdict.seconds:7.1f} s  {verdict.title}" for verdict in chosen)]


def skipped(verdicts: list[Verdict]) -> list[str]:
    titles: dict[str, list[str]] = defaultdict(list)
    for verdict in verdicts:
        if verdict.outcome is Outcome.SKIPPED:
            titles[verdict.reasons[0]].append(verdict.title)
    lines = ["", "Skipped:"] if titles else []
    for reason, group in sorted(titles.items()):
        lines += [f"{len(group):4}  {reason}", *(f"        {title}" for title in sorted(set(group)))]
    return lines


def failed(verdicts: list[Verdict]) -> list[str]:
    failures = [verdict for verdict in verdicts if verdict.outcome is Outcome.FAILED]
    lines = ["", "Failed:"] if failures else []
    for verdict in failures:
        reasons = "\n".join(verdict.reasons).splitlines()
        # A program that a test has run says last why it failed.
        if len(reasons) > 2 * REASON_LINES_MAX:
            reasons[REASON_LINES_MAX:-REASON_LINES_MAX] = ["..."]
        lines += [f"✘ {verdict.title}", *(f"    {line[:LINE_CHARACTERS_MAX]}" for line in reasons)]
    return lines


def counts(verdicts: list[Verdict]) -> str:
    count = Counter(verdict.outcome for verdict in verdicts)
    return ", ".join(f"{count[outcome]} {outcome.value}" for outcome in Outcome)
