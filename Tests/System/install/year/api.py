"""A small client of the API, because a start of kubectl costs more than a whole check."""

import functools
import http.client
import json
import ssl
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

from Tests.Support.Harness import Failure
from Tests.Support.Harness.api import Connection, Credentials, field
from Tests.Support.Harness.network import entered
from Tests.Support.Harness.waiting import UNANSWERED

from ..machines import TAG, Machine

Object = dict[str, Any]
CORE: str = "/api/v1/namespaces/default"
VERDICT: str = "/tern/health?format=json"  # it has the status 503 unless the verdict is ok
IDLE: dict[tuple[str, str], tuple[http.client.HTTPSConnection, float]] = {}


class Unanswered(Exception):
    """A request has failed, and may have taken effect."""


@functools.lru_cache(maxsize=32)
def credentials(kubeconfig: str) -> ssl.SSLContext:
    with tempfile.TemporaryDirectory() as folder:
        return Credentials.extract(kubeconfig, Path(folder)).tls()


def connection(server: str, kubeconfig: str, seconds: float) -> http.client.HTTPSConnection:
    """One that has just worked is used again, because handshakes are most of the clients' cost."""
    link, used = IDLE.pop((server, kubeconfig), (None, 0))
    if not link or time.monotonic() - used > 3:
        link = http.client.HTTPSConnection(server, timeout=seconds, context=credentials(kubeconfig))
        with entered(f"/run/netns/{TAG}"):
            link.connect()
    link.sock.settimeout(seconds)
    return link


class API:
    """Uses a machine's kubeconfig from the switch. `address` replaces its server."""

    def __init__(self, machine: Machine, address: str = "", seconds: float = 10) -> None:
        self.machine: Machine = machine
        self.address: str = address
        self.seconds: float = seconds

    def lines(self, method: str, path: str, body: Object | None = None) -> Iterator[bytes]:
        subject = f"{method} {self.address}{path} with the kubeconfig of {self.machine}"
        try:
            kubeconfig = (self.machine.root / "etc/tern/kubeconfig").read_text()
            server = f"{self.address}:6443" if self.address else field(kubeconfig, "server").removeprefix("https://")
            link = connection(server, kubeconfig, self.seconds)
            form = "application/merge-patch+json" if method == "PATCH" else "application/json"
            link.request(method, path, json.dumps(body) if body else None, {"Content-Type": form})
            response = link.getresponse()
            if response.status >= 300 and (path, response.status) != (VERDICT, 503):
                raise Unanswered(f"{subject}: {response.status} {response.read(300)!r}")
            yield from response if "watch=" in path else [response.read()]
            if link.sock and "watch=" not in path:
                IDLE[server, kubeconfig] = (link, time.monotonic())
        except (*UNANSWERED, Failure) as error:
            raise Unanswered(f"{subject}: {error!r}") from error

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        answer: Object = json.loads(b"".join(self.lines(method, path, body)))
        return answer

    def named(self, path: str) -> dict[str, Object]:
        return {item["metadata"]["name"]: item for item in self.call("GET", path)["items"]}


def fetch(machine: Machine, address: str) -> str:
    """What the application answers to a program on that machine."""
    try:
        with closing(Connection(address, 8080, None, 5)) as link, entered(f"/run/netns/{machine.namespace}"):
            return link.call("GET", "/")[1].decode().strip()
    except UNANSWERED as error:
        return repr(error)


def is_ready(item: Object) -> bool:
    return any((each["type"], each["status"]) == ("Ready", "True") for each in item["status"].get("conditions", []))
