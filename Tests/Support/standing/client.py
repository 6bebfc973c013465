"""HTTP clients that are as patient as client-go over HTTP/1.1, and no more."""

import http.client
import json
import select
import ssl
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from typing import Any

from .law import REQUEST_SECONDS_MAX, Request

RETRIES_MAX: int = 10
CLOSED = (ConnectionResetError, BrokenPipeError, ssl.SSLEOFError, ssl.SSLZeroReturnError)


class Refused(Exception):
    """A server has answered, but not with what the client wanted."""

    def __init__(self, text: str, status: int = 0) -> None:
        super().__init__(text)
        self.status: int = status


FAILED = (OSError, http.client.HTTPException, Refused, ValueError)


def explain(error: Exception) -> str:
    return " ".join(f"{type(error).__name__}: {error}".split())[:500]


def observe(part: str, action: Callable[[], object], place: str = "") -> Request:
    began, error = time.monotonic(), ""
    try:
        action()
    except FAILED as failure:
        error = (f"at {place}: " if place else "") + explain(failure)
    return Request(part, time.time(), time.monotonic() - began, error)


def fetch(address: str, port: int, path: str = "/", body: str = "", seconds: float = REQUEST_SECONDS_MAX) -> None:
    """Sends one plain request on a new connection, and never repeats it."""
    with closing(http.client.HTTPConnection(address, port, timeout=seconds)) as connection:
        connection.request("POST" if body else "GET", path, body or None, {"Connection": "close"})
        response = connection.getresponse()
        content = response.read()
        if response.status != 200:
            raise Refused(f"{response.status} {content!r}", response.status)


@dataclass(frozen=True)
class Access:
    address: str
    port: int
    tls: ssl.SSLContext | None
    token: str = ""


@dataclass(frozen=True)
class Answer:
    value: Any
    warning: str


class Client:
    """A client of the API for one thread. It keeps its connection until the server closes it or the keys change."""

    def __init__(self, access: Callable[[], Access], seconds: float = REQUEST_SECONDS_MAX) -> None:
        self.access, self.seconds = access, seconds
        self.connection: http.client.HTTPConnection | None = None
        self.tls: ssl.SSLContext | None = None

    def call(self, method: str, path: str, body: object = None, seconds: float | None = None) -> Answer:
        """Obeys Retry-After as long as the time allows, and raises one of `FAILED` unless the request succeeds."""
        deadline = time.monotonic() + min(self.seconds, seconds or self.seconds)
        for _ in range(RETRIES_MAX + 1):
            response, content = self._exchange(method, path, body, deadline)
            if response.status < 300:
                return Answer(json.loads(content), response.getheader("Warning", ""))
            pause = response.getheader("Retry-After", "")
            is_passing = response.status == 429 or response.status >= 500
            if not (is_passing and pause.isdigit() and time.monotonic() + int(pause) < deadline):
                break
            time.sleep(int(pause))
        raise Refused(f"{response.status} {content.decode(errors='replace')}", response.status)

    def close(self) -> None:
        if self.connection:
            self.connection.close()
        self.connection = None

    def _exchange(
        self, method: str, path: str, body: object, deadline: float
    ) -> tuple[http.client.HTTPResponse, bytes]:
        access = self.access()
        kept = self.connection and self.connection.sock
        # Go's transport reads from an idle connection, and so drops one that the server has closed.
        if not kept or access.tls is not self.tls or select.select([kept], [], [], 0)[0]:
            self.close()
        is_reused, seconds = self.connection is not None, max(0.001, deadline - time.monotonic())
        if self.connection:
            self.connection.sock.settimeout(seconds)
        elif access.tls:
            self.connection = http.client.HTTPSConnection(
                access.address, access.port, timeout=seconds, context=access.tls)
        else:
            self.connection = http.client.HTTPConnection(access.address, access.port, timeout=seconds)
        self.tls = access.tls
        headers = {"Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
        if access.token:
            headers["Authorization"] = f"Bearer {access.token}"
        response = None
        try:
            self.connection.request(method, path, None if body is None else json.dumps(body).encode(), headers)
            response = self.connection.getresponse()
            return response, response.read()
        except FAILED as error:
            self.close()
            if method == "GET" and is_reused and not response and isinstance(error, CLOSED):
                return self._exchange(method, path, body, deadline)
            raise
