"""Runs the commands of a page of the manual in a temporary directory, and compares their output. Needs root."""

import argparse
import doctest
import os
from pathlib import Path

from Tests.Support.Harness.devcluster import DevCluster, new_folder
from Tests.Support.Harness.manual import DOCS
from Tests.Support.Harness.program import exit_on_signal, exit_with
from Tests.Support.Harness.waiting import Patience

from . import page
from .page import Failure, Step
from .supplies import SUPPLIES

TUTORIAL: str = "start/tutorial.md"
SHOWN_FOLDER: str = "/path/to/tern"
COMMAND_SECONDS_MAX: int = 600
REPEAT_SECONDS_MAX: int = 180


class Terminal:
    """A directory that stands for the reader's clone. Variables last from one command to the next."""

    def __init__(self, program: Path) -> None:
        self.cluster = DevCluster(program, new_folder("tern-tutorial-"), 2 * COMMAND_SECONDS_MAX)
        self.cluster.copy_program()
        self.folder: Path = self.cluster.folder
        # The program is built already, so `make up` has only its last step left.
        (self.folder / "Makefile").write_text("up:\n\t@bin/tern up\n")
        self.cluster.environment["PATH"] = os.environ["PATH"]

    def run(self, command: str) -> str:
        script = f"{command}\nenv -0 >variables"
        result = self.cluster.attempt("timeout", COMMAND_SECONDS_MAX, "bash", "-aec", script, merged=True)
        if result.returncode:
            raise Failure(f"exit {result.returncode}: {result.stdout}")
        pairs = (self.folder / "variables").read_text().split("\0")[:-1]
        self.cluster.environment = dict(pair.split("=", 1) for pair in pairs)
        return result.stdout.replace(str(self.folder), SHOWN_FOLDER)


def follow(step: Step, terminal: Terminal) -> list[str]:
    """Repeats a command only where the page tells its reader to."""
    print(f"$ {step.command}", flush=True)

    def attempt() -> list[str]:
        output = terminal.run(step.command)
        try:
            excerpt = step.excerpt(output)
        except Failure as failure:
            raise Failure(f"{failure}\n{output}") from failure
        print(output, end="", flush=True)
        return excerpt

    return Patience(REPEAT_SECONDS_MAX if step.repeats else 0, pause_seconds=2, tolerated=(Failure,)).retry(attempt)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, default=Path(".build/debug/tern"), help="the tern to test")
    parser.add_argument("--page", default=TUTORIAL, help="its path in docs; all but the tutorial get a running cluster")
    parser.add_argument("--update", action="store_true", help="write the names and times of a good run into the page")
    options = parser.parse_args()
    if not options.program.is_file():
        parser.error(f"there is no program {options.program}")
    file = DOCS / options.page
    if not file.is_file():
        parser.error(f"there is no page {file}")
    if doctest.testmod(page).failed:
        raise Failure("the comparison fails its own examples")
    exit_on_signal(2)
    text = file.read_text()
    steps = page.steps(text)
    terminal = Terminal(options.program)
    try:
        if options.page != TUTORIAL:
            terminal.cluster.up()
            terminal.run(". .tern/env")
        if supply := SUPPLIES.get(options.page):
            supply(terminal.cluster)
        results = [(step.span, follow(step, terminal)) for step in steps]
    finally:
        terminal.cluster.remove(COMMAND_SECONDS_MAX)
    if options.update:
        for (start, end), lines in reversed(results):
            text = text[:start] + "".join(f"{line}\n" for line in lines) + text[end:]
        file.write_text(text)
    print(f"All {len(steps)} commands of {options.page} passed.")


if __name__ == "__main__":
    exit_with(main, "FAILED: ")
