"""Puts the applications with data on a cluster, and hands what the outside clients see to the invariant's checker."""

import os
import threading
import time
import traceback
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

from Tests.Support.Harness import Failure
from Tests.Support.Harness.network import entered
from Tests.Support.Harness.waiting import Overdue, Patience

from . import applications, objects
from .applications import NAMESPACE
from .client import FAILED, Access, Client, Refused, explain
from .history import CLAIMS, Beat, Event, Files, Group, Look, Write
from .invariant import Breach, Checker
from .law import clock
from .server import Server
from .volumes import BEATS

CORE: str = f"/api/v1/namespaces/{NAMESPACE}"
PATIENCE: Patience = Patience(300, pause_seconds=1, tolerated=FAILED)
LOOK_SECONDS: float = 1.5
WRITE_SECONDS: float = 1


class DataWorkload:
    """The owner loads the image, tells each `Cause` before it acts, calls `settle` after it, and must call `end`.

    `network` is the path of the outside client's namespace, which pods must reach. `log` gets each change.
    """

    def __init__(self, access: Callable[[], Access], network: str, log: Path) -> None:
        self.access, self.network, self.log = access, network, log
        self.checker, self.lock = Checker(), threading.Lock()
        self.ended, self.ending = threading.Event(), os.pipe()
        self.nodes: list[str] = []
        self.addresses: list[str] = []  # of the nodes that are ready
        self.collector: tuple[str, int] = ("", 0)
        self.crashes: list[str] = []
        self.errors: dict[str, str] = {}  # why the last request of a client has failed

    def start(self, address: str, shared: Path, shared_on_nodes: str) -> None:
        """`address` is the outside client's own. The nodes have the new folder `shared` at `shared_on_nodes`."""
        self.remove()
        shared.mkdir(parents=True)
        (shared / BEATS).touch()
        with entered(self.network):
            server = Server(address, 0, self._collect)
        threading.Thread(target=server.run, args=self.ending[:1], daemon=True).start()
        self.collector = server.socket.getsockname()
        self.nodes = [node["metadata"]["name"] for node in self.call("GET", "/api/v1/nodes")["items"]]
        for item in applications.everything(self.nodes, self.collector, shared_on_nodes):
            self.call("POST", objects.path(item, NAMESPACE), item, done=409)
        self._repeat("the API", LOOK_SECONDS, self._looker(shared / BEATS))
        for claim in CLAIMS:
            port = self.call("GET", f"{CORE}/services/{claim}")["spec"]["ports"][0]["nodePort"]
            self._repeat(claim, WRITE_SECONDS, self._writer(claim, port))

    def remove(self) -> None:
        """Deletes the objects, also those of an earlier run."""
        for path in (f"/api/v1/namespaces/{NAMESPACE}", f"/api/v1/persistentvolumes/{NAMESPACE}"):
            self.delete(path)

    def end(self) -> None:
        self.ended.set()
        os.write(self.ending[1], b".")

    def tell(self, event: Event) -> None:
        with self.lock:
            earlier, known = self.checker.look, len(self.checker.breaches)
            self.checker.add(event)
            breaches = self.checker.breaches[known:]
        if isinstance(event, Look):
            self._note_changes(earlier, event)
        elif not isinstance(event, Write | Beat | Files):
            self.note(repr(event))
        for breach in breaches:
            self.note(str(breach))

    def settle(self, seconds: float, tend: Callable[[], None] = lambda: None) -> list[Breach]:
        """Returns the breaches since the last call: as soon as there is one, or else when everything was seen whole.

        It raises `Failure` if that takes longer than `seconds`. `tend` is the administrator's work during the wait.
        """
        since = time.time()

        def is_known() -> bool:
            with self.lock:
                if self.checker.breaches or self.crashes:
                    return True
                if not self.checker.unknown(since):
                    self.checker.conclude()
                    return True
            if self.checker.look.began >= since:
                self._keep_bare_pod()
                tend()
            return False

        try:
            PATIENCE.wait("the applications with data are whole", is_known, seconds)
        except Overdue as error:
            with self.lock:
                lacks = self.checker.unknown(since) + [f"{part}: {text}" for part, text in sorted(self.errors.items())]
            raise Failure(f"after {seconds:.0f} s, the data cannot be checked: {'; '.join(lacks)}") from error
        if self.crashes:
            raise Failure(f"a client has crashed: {self.crashes[0]}")
        with self.lock:
            breaches, self.checker.breaches = self.checker.breaches, []
        return breaches

    def summary(self) -> str:
        with self.lock:
            return ", ".join(f"{count} {what}" for what, count in sorted(self.checker.counts.items()))

    def call(self, method: str, path: str, body: object = None, done: int | None = None) -> Any:
        """Repeats a failed request. A refusal with the status `done` gives `None`."""

        def attempt() -> Any:
            try:
                with entered(self.network), closing(Client(self.access)) as client:
                    return client.call(method, path, body).value
            except Refused as refusal:
                if refusal.status != done:
                    raise
                return None

        try:
            return PATIENCE.retry(attempt)
        except FAILED as error:
            raise Failure(f"{method} {path}: {explain(error)}") from error

    def delete(self, path: str) -> None:
        """Returns when the object is gone."""
        if self.call("DELETE", path, done=404):
            PATIENCE.wait(f"{path} is gone", lambda: not self.call("GET", path, done=404))

    def note(self, line: str) -> None:
        with open(self.log, "a") as log:
            print(clock(time.time()), line, file=log)

    def _keep_bare_pod(self) -> None:
        """Its user creates it again. The checker has judged the end of the former one, which has another UID."""
        pod = next((pod for pod in self.checker.look.pods if pod.group is Group.BARE), None)
        if not pod:
            self.call("POST", f"{CORE}/pods", applications.bare_pod(self.nodes, self.collector), done=409)
        elif pod.is_ending:
            self.call("DELETE", f"{CORE}/pods/{pod.name}", done=404)

    def _note_changes(self, earlier: Look, look: Look) -> None:
        if (earlier.pods, earlier.unready) != (look.pods, look.unready):
            pods = [f"{pod}{' (ending)' * pod.is_ending}{' (not ready)' * (not pod.is_ready)}" for pod in look.pods]
            self.note(f"NotReady: {sorted(look.unready)}; {', '.join(pods)}")

    def _collect(self, _: str, report: Any) -> object:
        self.tell(Files(*report))
        return {}

    def _looker(self, beats: Path) -> Callable[[], None]:
        client, offset = Client(self.access), 0

        def look() -> None:
            nonlocal offset
            began = time.time()
            with open(beats, "rb") as file:
                file.seek(offset)
                lines = file.read().split(b"\n")[:-1]
            for line in lines:
                offset += len(line) + 1
                moment, pod, container, node = line.decode().split()
                self.tell(Beat(float(moment), pod, container, node))
            pods, nodes = (client.call("GET", path).value["items"] for path in (f"{CORE}/pods", "/api/v1/nodes"))
            self.tell(applications.look(began, time.time(), pods, nodes))
            self.addresses = [
                each["address"] for node in filter(applications.is_ready, nodes)
                for each in node["status"].get("addresses") or []
                if each["type"] == "InternalIP" and ":" not in each["address"]
            ] or self.addresses

        return look

    def _writer(self, claim: Group, port: int) -> Callable[[], None]:
        """It repeats a number until that is acknowledged, through one node after the other."""
        number, turn = 1, 0

        def write() -> None:
            nonlocal number, turn
            if not (addresses := self.addresses):
                return
            turn, began = turn + 1, time.time()
            with closing(Client(lambda: Access(addresses[turn % len(addresses)], port, None))) as client:
                answer = client.call("POST", "/", number).value
            self.tell(Write(claim, number, began, time.time(), answer["node"], tuple(map(tuple, answer["held"]))))
            number += 1

        return write

    def _repeat(self, part: str, pause: float, action: Callable[[], None]) -> None:
        def repeat() -> None:
            with entered(self.network):
                while not self.ended.wait(pause):
                    try:
                        action()
                        self.errors.pop(part, None)
                    except FAILED as error:
                        self.errors[part] = explain(error)
                    except Exception:
                        self.crashes.append(traceback.format_exc())
                        return

        threading.Thread(target=repeat, daemon=True).start()
