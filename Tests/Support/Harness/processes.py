"""Servers that run beside a harness, and what the kernel says about a process."""

import os
import re
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

from . import Failure
from .commands import SHOWN_CHARACTERS_MAX
from .waiting import Overdue, Patience, Value


class Processes(dict[str, subprocess.Popen[bytes]]):
    """Servers by their names. Each runs in the folder, and appends to NAME.log there. The owner must call `end`."""

    def __init__(self, folder: Path, environment: dict[str, str] | None = None) -> None:
        self.folder, self.environment = folder, environment

    def start(self, name: str, *words: object, **options: Any) -> None:
        with open(self.folder / f"{name}.log", "ab") as log:
            self[name] = subprocess.Popen(
                list(map(str, words)), stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.folder,
                env=self.environment, **options)

    def stop(self, name: str, number: signal.Signals = signal.SIGKILL) -> None:
        """Returns when the server has exited."""
        self[name].send_signal(number)
        self[name].wait()
        del self[name]

    def end(self, number: signal.Signals = signal.SIGKILL) -> None:
        for process in self.values():
            process.send_signal(number)
        for process in self.values():
            process.wait()

    def logs(self, pattern: str = "*") -> str:
        """The end of each log, also of the servers that were stopped."""
        files = sorted(self.folder.glob(f"{pattern}.log"))
        return "".join(f"\n--- {file}\n{file.read_text(errors='replace')[-SHOWN_CHARACTERS_MAX:]}" for file in files)

    def check(self) -> None:
        """Raises, with the end of its log, if a server has exited."""
        for name, process in list(self.items()):
            if process.poll() is not None:
                raise Failure(f"{name} exited with {process.returncode}:{self.logs(name)}")

    def wait(self, patience: Patience, condition: str, holds: Callable[[], Value]) -> Value:
        """A wait whose failure has the logs. It ends when a server exits, unless `patience` tolerates `Failure`."""

        def holds_while_all_run() -> Value:
            self.check()
            return holds()

        try:
            return patience.wait(condition, holds_while_all_run)
        except Overdue as error:
            raise Overdue(f"{error}{self.logs()}") from None


def status(process: int) -> dict[str, int]:
    """The numbers of /proc/PID/status, such as `Threads`, and `VmRSS` in kB."""
    text = Path(f"/proc/{process}/status").read_text()
    return {name: int(value) for name, value in re.findall(r"^(\w+):\s+(\d+)", text, re.MULTILINE)}


def cpu_seconds(process: int) -> float:
    fields = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
