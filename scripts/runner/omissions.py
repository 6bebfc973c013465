"""The tests that `make test` leaves to `make test-all`, each with its reason."""

import re
from collections import Counter
from pathlib import Path

from catalogue import Group


def left_out(path: Path, groups: list[Group]) -> dict[str, str]:
    """The reason for each title. In the file, a line in brackets is the reason for the lines below it.

    Such a line is the name of a target, which is then not built, or a pattern that must match a test. A pattern after
    `LANE: ` applies only to the tests of that lane.
    """
    reasons: dict[str, str] = {}
    reason = ""
    for line in path.read_text(encoding="utf-8").splitlines():
        if line.startswith("["):
            reason = line.strip("[]")
        elif re.fullmatch(r"\w+Tests", line):
            reasons[line] = f"the whole target {line}: {reason}"
        elif line and not line.startswith("#"):
            lane, pattern = found.groups() if (found := re.fullmatch(r"([a-z]+): (.*)", line)) else (None, line)
            tests = [test for group in groups if lane in (None, group.need.value) for test in group.tests]
            matched = [test.title for test in tests if re.match(pattern, test.title)]
            if not matched:
                raise SystemExit(f"{path}: no test matches {line!r}")
            reasons = dict.fromkeys(matched, reason) | reasons
    return reasons


def report(reasons: dict[str, str], path: Path) -> list[str]:
    """Writes every title to the file, and returns the lines for the summary."""
    path.write_text("".join(f"{title}: {reason}\n" for title, reason in reasons.items()), encoding="utf-8")
    counts = [f"{count:4}  {reason}" for reason, count in Counter(reasons.values()).most_common()]
    return ["", f"Left to `make test-all` ({path} names each):", *counts]
