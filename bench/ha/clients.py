"""Clients whose connection to the cluster is that of `kubectl proxy`, and so has client-go's defaults."""

import http.client
import itertools
import json
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

MAPS: str = "/api/v1/namespaces/default/configmaps"
RETRY_SECONDS: float = 0.01
NUMBERS: Iterator[int] = itertools.count()


class Wait:
    """The longest time between a beginning and its success."""

    def __init__(self) -> None:
        self.since: float = time.monotonic()
        self.ended: float = 0

    def succeed(self, pause: float = 0) -> None:
        now = time.monotonic()
        self.ended, self.since = max(self.ended, now - self.since), now + pause

    def longest(self) -> float:
        return max(self.ended, time.monotonic() - self.since)


class Client:
    def __init__(self, kubectl: list[str], folder: Path) -> None:
        self.path: Path = folder / f"{next(NUMBERS)}.sock"
        self.process: subprocess.Popen[bytes] = subprocess.Popen(
            [*kubectl, "proxy", f"--unix-socket={self.path}"], cwd=folder, stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL)
        if not self.process.stdout or not self.process.stdout.readline():
            raise SystemExit(f"{' '.join(kubectl)} proxy does not start")
        self.is_over: threading.Event = threading.Event()
        self.writing, self.watching = Wait(), Wait()

    def close(self) -> None:
        self.is_over.set()
        self.process.kill()
        self.process.communicate()

    def send(self, method: str, path: str, body: object = None) -> http.client.HTTPResponse:
        connection = http.client.HTTPConnection("localhost")
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.connect(str(self.path))
        headers = {"content-type": "application/merge-patch+json", "connection": "close"}
        connection.request(method, path, json.dumps(body) if body else None, headers)
        return connection.getresponse()

    def insist(self, method: str, path: str, body: object = None) -> dict[str, Any]:
        """Repeats a request until it succeeds. The result is empty if the client was closed before."""
        while not self.is_over.is_set():
            try:
                with self.send(method, path, body) as answer:
                    if answer.status == 200:
                        return dict(json.load(answer))
                    time.sleep(float(answer.getheader("retry-after", RETRY_SECONDS)))
            except (OSError, http.client.HTTPException):
                time.sleep(RETRY_SECONDS)
        return {}

    def write(self, name: str) -> None:
        began = time.monotonic()
        while self.insist("PATCH", f"{MAPS}/{name}", {"data": {"time": str(time.time())}}):
            # Long waits need no fine steps.
            pause = max(0.1, (time.monotonic() - began) / 40)
            self.writing.succeed(pause)
            time.sleep(pause)

    def watch(self) -> None:
        version = ""
        while not self.is_over.wait(RETRY_SECONDS):
            try:
                with self.send("GET", f"{MAPS}?watch=1&resourceVersion={version}") as answer:
                    while answer.status == 200 and (line := answer.readline()):
                        event = json.loads(line)
                        version = event["object"]["metadata"].get("resourceVersion", "")
                        if event["type"] == "MODIFIED":
                            self.watching.succeed()
            except (OSError, ValueError, http.client.HTTPException):
                continue
