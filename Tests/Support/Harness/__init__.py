"""What the Python harnesses of Tests, bench and scripts share. README.md has the modules."""

import sys
from pathlib import Path

ROOT: Path = Path(__file__).resolve().parents[3]


def module_command(name: str, python: str = sys.executable) -> list[str]:
    """The command that runs a module of this tree, in any folder and with any environment."""
    return ["env", f"PYTHONPATH={ROOT}", python, "-B", "-m", name]


class Failure(RuntimeError):
    """A command, a request or a wait has failed. The message says enough without a traceback."""
