"""The one way to run a command to its end."""

import subprocess
from pathlib import Path

from . import Failure

# The status of a command that took too long, as with timeout(1).
TOO_LONG = 124
SHOWN_CHARACTERS_MAX = 3000


class Commands:
    """Runs commands in one folder, with one environment and one limit of time. `None` is this process's, or no limit.

    run = Commands(seconds=60).run
    run("ip", "netns", "add", name)
    """

    def __init__(
        self, folder: Path | None = None, environment: dict[str, str] | None = None, seconds: float | None = None
    ) -> None:
        self.folder, self.environment, self.seconds = folder, environment, seconds

    def attempt(
        self, *words: object, stdin: str = "", seconds: float | None = None, merged: bool = False
    ) -> subprocess.CompletedProcess[str]:
        """The command may fail. With `merged`, its errors are part of `stdout`.

        One that takes too long is killed and ends with `TOO_LONG`. Its unfinished output is then in `stderr`.
        """
        command, errors = list(map(str, words)), subprocess.STDOUT if merged else subprocess.PIPE
        try:
            return subprocess.run(
                command, input=stdin, stdout=subprocess.PIPE, stderr=errors, text=True, errors="replace", check=False,
                cwd=self.folder, env=self.environment, timeout=seconds or self.seconds)
        except subprocess.TimeoutExpired as late:
            said = ((late.stdout or b"") + (late.stderr or b"")).decode(errors="replace")
            return subprocess.CompletedProcess(command, TOO_LONG, "", f"{said}(killed after {late.timeout:.0f} s)")

    def run(self, *words: object, stdin: str = "", seconds: float | None = None) -> str:
        """Returns the output, or raises `Failure` with the ends of both streams."""
        result = self.attempt(*words, stdin=stdin, seconds=seconds)
        if result.returncode:
            said = result.stdout[-SHOWN_CHARACTERS_MAX:] + result.stderr[-SHOWN_CHARACTERS_MAX:]
            raise Failure(f"{' '.join(result.args)}: exit {result.returncode}:\n{said}")
        return result.stdout


attempt, run = Commands().attempt, Commands().run
