"""Reads the commands of a page, and compares their output with the lines that the page shows."""

import re
from dataclasses import dataclass

from Tests.Support import Harness

OMISSION: str = "..."
BLOCK: re.Pattern[str] = re.compile(r"^```(.*)\n((?:.*\n)*?)```$", re.MULTILINE)
# A command is one line, a here-document or a loop. Its output lasts until the next prompt.
STEP: re.Pattern[str] = re.compile(r"\$ (.*<<EOF\n(?:.*\n)*?EOF|for .*\n(?:.*\n)*?done|.*)\n((?:(?!\$ ).*\n)*)")
# These differ between two good runs. Everything else must be equal, including the names of workers.
VARYING: tuple[tuple[str, str], ...] = (
    (r"\s+", " "),
    (r"\d{4}-?\d\d-?\d\d[T ]\d\d:?\d\d:?\d\dZ?", "TIME"),
    (r"\b(\d+(\.\d+)? ?(ms|min|m|s))+\b", "DURATION"),
    (r"\b(m|10\.89\.0\.1)[123]\b", "MASTER"),
    (r"\b10\.(96|244)\.\d+\.\d+", "ADDRESS"),
    (r":3\d{4}/TCP", ":PORT"),
    (r"\bweb-\w+-\w{5}\b", "POD"),
    (r"\bcluster [0-9a-f]+,", "CLUSTER"),
    (r"\b(term|revision|leader|follower)( \d+)+", r"\1 N"),
    (r"\b[1-9]\d* keys", "N keys"),
    (r"(has lost|keeps its) unsynced data.*", "UNSYNCED"),
)


class Failure(Harness.Failure):
    """The page and the product disagree."""


def essence(line: str) -> str:
    for pattern, replacement in VARYING:
        line = re.sub(pattern, replacement, line)
    return line.strip()


@dataclass(frozen=True)
class Step:
    command: str
    shown: list[str]
    # The place of the shown lines in the page's text.
    span: tuple[int, int]

    @property
    def repeats(self) -> bool:
        return "# repeat until" in self.command

    def excerpt(self, output: str) -> list[str]:
        r"""The lines of `output` that the page shows. Their order is free, because random names decide it.

        >>> Step("", ["...", "m1 is back after 2 s"], (0, 0)).excerpt("other\nm3 is back after 8.5 s")
        ['...', 'm3 is back after 8.5 s']
        >>> Step("", ["...", "3 apples"], (0, 0)).excerpt("4 apples")
        Traceback (most recent call last):
        Tests.System.tutorial.page.Failure: the output lacks: 3 apples
        >>> Step("", ["ok"], (0, 0)).excerpt("ok\nwarning")
        Traceback (most recent call last):
        Tests.System.tutorial.page.Failure: the page lacks: warning
        """
        lines = [line.rstrip() for line in output.splitlines()]
        unmatched = dict(enumerate(map(essence, lines)))
        for line in self.shown:
            if line == OMISSION:
                continue
            place = next((place for place, text in unmatched.items() if text == essence(line)), None)
            if place is None:
                raise Failure(f"the output lacks: {line}")
            del unmatched[place]
        if unmatched and OMISSION not in self.shown:
            raise Failure(f"the page lacks: {lines[min(unmatched)]}")
        matched = (line for place, line in enumerate(lines) if place not in unmatched)
        return [line if line == OMISSION else next(matched) for line in self.shown]


def steps(text: str) -> list[Step]:
    r"""Every block must be one of commands, so that none stays untested.

    >>> [(step.command, step.shown) for step in steps("```console\n$ a\n$ b <<EOF\nc\nEOF\nd\n```")]
    [('a', []), ('b <<EOF\nc\nEOF', ['d'])]
    >>> steps("```sh\na\n```")
    Traceback (most recent call last):
    Tests.System.tutorial.page.Failure: not a console block that begins with a prompt: a
    """
    found: list[Step] = []
    for block in BLOCK.finditer(text):
        if block[1] != "console" or not block[2].startswith("$ "):
            raise Failure(f"not a console block that begins with a prompt: {block[2].strip()}")
        found += [Step(step[1], step[2].splitlines(), step.span(2)) for step in STEP.finditer(text, *block.span(2))]
    if not found:
        raise Failure("the page has no commands")
    return found
