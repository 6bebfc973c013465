"""How a pod's observations reach the outside client: over plain HTTP, without the API or a Service."""

import json
import os
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict
from typing import Any

from .client import FAILED, fetch
from .law import Observation, Renewal, Request

KINDS: dict[str, type[Observation]] = {"Request": Request, "Renewal": Renewal}
BATCH_MAX: int = 500
FAREWELL_SECONDS_MAX: float = 15


class Reporter:
    """Keeps each observation until the collector has acknowledged it."""

    def __init__(self, address: str, port: int) -> None:
        self.address, self.port, self.name = address, port, os.urandom(8).hex()
        self.unsent: list[Observation] = []
        self.sent, self.lock = 0, threading.Lock()
        threading.Thread(target=self._repeat, daemon=True).start()

    def add(self, observation: Observation) -> None:
        self.unsent.append(observation)

    def finish(self) -> None:
        deadline = time.monotonic() + FAREWELL_SECONDS_MAX
        while not self._send() and time.monotonic() < deadline:
            time.sleep(0.2)

    def _repeat(self) -> None:
        while True:
            time.sleep(2)
            self._send()

    def _send(self) -> bool:
        with self.lock, suppress(*FAILED):
            if batch := [[type(each).__name__, asdict(each)] for each in self.unsent[:BATCH_MAX]]:
                fetch(self.address, self.port, body=json.dumps([self.name, self.sent, batch]), seconds=3)
                del self.unsent[: len(batch)]
                self.sent += len(batch)
        return not self.unsent


class Collector:
    """The route of the outside server. It takes each observation once, also if a pod sends it twice."""

    def __init__(self, add: Callable[[Observation], None]) -> None:
        self.add, self.lock = add, threading.Lock()
        self.taken: dict[str, int] = {}

    def __call__(self, _: str, report: Any) -> object:
        name, first, batch = report
        with self.lock:
            for number, (kind, fields) in enumerate(batch, first):
                if number >= self.taken.get(name, 0):
                    self.taken[name] = number + 1
                    self.add(KINDS[kind](**fields))
        return {}
