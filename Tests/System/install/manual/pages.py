"""Reads the commands of the operators' pages, and defines the steps of a plan that runs them."""

import re
import shlex
import textwrap
from dataclasses import dataclass, field
from pathlib import Path

from Tests.Support.Harness import Failure
from Tests.Support.Harness.manual import BLOCK, DOCS

PAGES: Path = DOCS / "operate"
OMISSION: str = "..."


@dataclass(frozen=True)
class Command:
    page: str
    text: str  # without its comment
    shown: tuple[str, ...] = ()  # the output that the page shows

    def require_output(self, output: str) -> None:
        """Numbers, ages and spaces may differ from the page."""

        def essence(line: str) -> str:
            return re.sub(r"\d+[smhd]?", "0", " ".join(line.split()))

        lines = [essence(line) for line in output.splitlines()]
        for line in self.shown:
            pattern = ".*".join(map(re.escape, essence(line).split(OMISSION)))
            if not any(re.fullmatch(pattern, each) for each in lines):
                raise Failure(f"{self.page} shows '{line}' after '{self.text}', but the output is:\n{output}")


def is_complete(text: str) -> bool:
    if end := re.search(r"<<'?(\w+)", text):
        return text.endswith(f"\n{end[1]}")
    try:
        shlex.split(text, comments=True)
    except ValueError:
        return False
    return True


def parse(page: str, text: str) -> list[Command]:
    """The commands in the blocks `sh` and `console`."""
    found: list[Command] = []
    for language, block in BLOCK.findall(text):
        begun = ""
        for line in textwrap.dedent(block).splitlines() if language in ("sh", "console") else []:
            if language == "console" and not begun and not line.startswith("$ "):
                found[-1] = Command(page, found[-1].text, (*found[-1].shown, line))
                continue
            begun = f"{begun}\n{line}" if begun else line.removeprefix("$ ")
            if is_complete(begun):
                found.append(Command(page, re.sub(r" +# .*\Z", "", begun)))
                begun = ""
        if begun:
            raise Failure(f"a command of {page} does not end: {begun}")
    return found


@dataclass(frozen=True)
class Typed:
    """The reader types commands of a page into one shell. Their output is left in /shared/printed."""

    commands: tuple[Command, ...]
    on: str = "m1"  # names of machines
    own: dict[str, str] = field(default_factory=dict)  # the reader's values in place of the page's examples
    says: str = ""  # a pattern in the output
    status: int = 0
    answers: bool = False  # whether the reader says yes on a terminal
    serves: bool = False  # whether the command goes on, in the unit `typed`, with its output in the journal
    reboots: str = ""  # names of machines


@dataclass(frozen=True)
class Own:
    """A script of the reader that no page has."""

    script: str
    on: str = "m1"


@dataclass(frozen=True)
class Holds:
    """A script that must succeed soon. It shows the effect of a command."""

    script: str
    on: str = "m1"


@dataclass(frozen=True)
class NotRun:
    commands: tuple[Command, ...]
    reason: str


Step = Typed | Own | Holds | NotRun


class Page:
    def __init__(self, name: str) -> None:
        self.name, self.text = name, (PAGES / name).read_text()
        self.commands: list[Command] = parse(name, self.text)

    def find(self, start: str, count: int = 1) -> tuple[Command, ...]:
        """`count` commands from the one that is `start`, or begins with it. A command in a sentence must be whole."""
        texts = [command.text for command in self.commands]
        if start not in texts and f"`{start}`" in " ".join(self.text.split()):
            return (Command(self.name, start),)
        beginnings = [place for place, text in enumerate(texts) if text.startswith(start)]
        places = [texts.index(start)] if start in texts else beginnings
        if len(places) != 1 or places[0] + count > len(texts):
            raise Failure(f"{len(places)} commands of {self.name} begin with '{start}', or too few follow")
        return tuple(self.commands[places[0] : places[0] + count])

    def __call__(self, start: str, count: int = 1, **how) -> Typed:
        return Typed(self.find(start, count), **how)

    def not_run(self, start: str, reason: str, count: int = 1) -> NotRun:
        return NotRun(self.find(start, count), reason)


def unplanned(steps: list[Step]) -> list[Command]:
    """The commands of all pages that no step names."""
    named = {command for step in steps if isinstance(step, Typed | NotRun) for command in step.commands}
    return [each for file in sorted(PAGES.glob("*.md")) for each in Page(file.name).commands if each not in named]
