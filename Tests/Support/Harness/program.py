"""How a harness ends: through its `finally` blocks after a signal, and without a traceback after a `Failure`."""

import signal
import sys
from collections.abc import Callable
from typing import NoReturn

from . import Failure

ENDINGS = (signal.SIGHUP, signal.SIGINT, signal.SIGTERM)


def exit_on_signal(status: int, numbers: tuple[signal.Signals, ...] = (signal.SIGTERM,)) -> None:
    for number in numbers:
        signal.signal(number, lambda *_: sys.exit(status))


def ignore_signals() -> None:
    """For a clean-up that must not be cut short."""
    for number in ENDINGS:
        signal.signal(number, signal.SIG_IGN)


def exit_with(main: Callable[[], int | None], prefix: str = "") -> NoReturn:
    try:
        sys.exit(main())
    except Failure as failure:
        sys.exit(f"{prefix}{failure}")
