"""Prints the test targets that may have a test whose `Target.Suite/name` matches a regular expression.

`make check FILTER=...` builds only these. The names come from the sources, since nothing is built yet. Any type of a
file counts as the suite of its tests, so the answer may have a target too many.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

TYPE = re.compile(r"\b(?:struct|class|enum|actor|extension) (\w+)")
TEST = re.compile(r"\bfunc `([^`]+)`")


def titles(target: Path) -> Iterator[str]:
    for file in target.rglob("*.swift"):
        source = file.read_text(encoding="utf-8")
        suites = {file.name, *TYPE.findall(source)}
        yield from (f"{target.name}.{suite}/{name}" for name in TEST.findall(source) for suite in suites)


def main(expression: str) -> None:
    try:
        pattern = re.compile(expression)
    except re.error as error:
        sys.exit(f"{expression!r} is no regular expression: {error}")
    print(*(target.name for target in sorted(Path("Tests").glob("*Tests")) if any(map(pattern.search, titles(target)))))


main(sys.argv[1])
