"""The one way to wait for something that can only be polled."""

import http.client
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import TypeVar

from . import Failure

Value = TypeVar("Value")
# What a client raises while its server does not answer.
UNANSWERED = (OSError, http.client.HTTPException)


class Overdue(Failure):
    """A condition has not held in time."""


@dataclass(frozen=True)
class Patience:
    """How long a harness waits, how often it looks, and which errors mean "not yet". Other errors end the wait.

        wait = Patience(60, tolerated=UNANSWERED).wait
        leader = wait("a master leads", find_leader)

    The first attempt begins at once, and the last one at the deadline. An attempt is never interrupted.
    """

    seconds: float
    pause_seconds: float = 0.5
    tolerated: tuple[type[Exception], ...] = ()

    def wait(self, condition: str, holds: Callable[[], Value], seconds: float | None = None) -> Value:
        """Returns the first true result, or raises `Overdue`. `seconds` replaces the usual limit."""
        seconds = self.seconds if seconds is None else seconds
        for _ in self._turns(seconds):
            try:
                if found := holds():
                    return found
                last = repr(found)
            except self.tolerated as error:
                last = f"{type(error).__name__}: {error}"
        raise Overdue(f"waited {seconds:g} s in vain until {condition}; the last attempt gave {last}")

    def retry(self, attempt: Callable[[], Value]) -> Value:
        """Returns the first result, true or not, or raises the error of the last attempt."""
        for _ in self._turns(self.seconds):
            try:
                return attempt()
            except self.tolerated as error:
                last = error
        raise last

    def _turns(self, seconds: float) -> Iterator[None]:
        deadline = time.monotonic() + seconds
        yield
        while (left := deadline - time.monotonic()) > 0:
            time.sleep(min(self.pause_seconds, left))
            yield
