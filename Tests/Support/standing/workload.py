"""Puts the workload on a cluster, keeps its clients going, and gives the verdict on a stretch of work."""

import os
import socket
import threading
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from Tests.Support.Harness import Failure
from Tests.Support.Harness.commands import run
from Tests.Support.Harness.network import entered
from Tests.Support.Harness.waiting import Overdue, Patience

from . import image, law, objects, outside
from .client import FAILED, Client, fetch, observe
from .law import Observation, Outcome, Phase, Request, Verdict
from .objects import NAMESPACE, Object
from .reports import Collector
from .server import Server

PATIENCE: Patience = Patience(300, pause_seconds=1, tolerated=FAILED)
CALM_SECONDS_MAX: float = 120
PROTOCOLS: tuple[str, ...] = ("WebSocket", "SPDY")


class Workload:
    """The owner must call `end`. `network` is the path of the outside client's namespace, which pods must reach.

    The cluster must give Services of the type LoadBalancer an address, and serve the metrics API. Without
    `has_add_ons`, the parts that need these are left out. `load_image` brings an archive to every node. The owner may
    replace the kubeconfig in one step. `folder` gets the workload's files.
    """

    def __init__(
        self, kubeconfig: Path, load_image: Callable[[Path], None], network: str, folder: Path, has_add_ons: bool = True
    ) -> None:
        self.access, self.load_image = outside.Kubeconfig(kubeconfig), load_image
        self.network, self.folder, self.has_add_ons = network, folder, has_add_ons
        self.client = Client(self.access, seconds=60)
        self.parts: list[str] = []
        self.phases: list[Phase] = []
        self.observations: list[Observation] = []
        self.streams = [outside.Streams(protocol, self.access, folder / "cache") for protocol in PROTOCOLS]
        self.ended, self.lock = threading.Event(), threading.Lock()
        self.ending = os.pipe()

    def start(self) -> None:
        """Returns when every part has worked. What the parts have seen until then does not count."""
        image.write(self.folder / "image.tar")
        self.load_image(self.folder / "image.tar")
        certificate, key = self._make_keys()
        self._create(objects.servers(certificate, key))
        self.wait_until_ready()
        self._create(objects.extensions(certificate))
        if self.has_add_ons:
            PATIENCE.wait("the balancer has an address", lambda: self._web()["status"]["loadBalancer"].get("ingress"))
        web = self._web()
        self._create(objects.clients(*self._collect(), web["spec"]["clusterIP"]))
        self._start_clients(web)
        self.begin("the start")
        if silent := self._wait_for_parts(PATIENCE.seconds):
            raise Failure(f"these parts do not start: {', '.join(silent)}\n{self._judge()}")
        self._judge()

    def begin(self, phase: str) -> None:
        self.phases.append(Phase(phase, time.time()))
        self._note(f"{law.clock(time.time())} == {phase}")

    def verdict(self) -> Verdict:
        """Waits until every part has worked again, and judges all that was observed since the last verdict."""
        self.begin("after the work")
        self._wait_for_parts(CALM_SECONDS_MAX)
        return self._judge()

    def end(self) -> None:
        """Stops the outside clients, and leaves the objects in the cluster."""
        self.ended.set()
        os.write(self.ending[1], b".")
        for stream in self.streams:
            stream.end()

    def get(self, path: str) -> Any:
        with entered(self.network):
            return PATIENCE.retry(lambda: self.client.call("GET", path).value)

    def wait_until_ready(self) -> None:
        def is_ready(each: Object) -> bool:
            return bool(each.get("status", {}).get("readyReplicas") == each["spec"]["replicas"])

        path = f"{outside.APPS}/deployments"
        PATIENCE.wait("the Deployments are ready", lambda: all(map(is_ready, self.get(path)["items"])))

    def _web(self) -> Any:
        return self.get(f"{outside.CORE}/services/web")

    def _create(self, items: list[Object]) -> None:
        with entered(self.network):
            for item in items:
                self.client.call("POST", objects.path(item), item)

    def _make_keys(self) -> tuple[bytes, bytes]:
        certificate, key = self.folder / "tls.crt", self.folder / "tls.key"
        run(
            "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
            "/CN=extension", "-addext", f"subjectAltName=DNS:extension.{NAMESPACE}.svc", "-out", certificate,
            "-keyout", key)
        return certificate.read_bytes(), key.read_bytes()

    def _collect(self) -> tuple[str, int]:
        """Listens for the pods' reports on the address from which the outside client reaches the API."""
        with entered(self.network), socket.socket(type=socket.SOCK_DGRAM) as route:
            route.connect((self.access().address, self.access().port))
            server = Server(route.getsockname()[0], 0, Collector(self._add))
        threading.Thread(target=server.run, args=self.ending[:1], daemon=True).start()
        address, port = server.socket.getsockname()
        return address, port

    def _start_clients(self, web: Object) -> None:
        nodes = {
            node["metadata"]["name"]: address["address"]
            for node in self.get("/api/v1/nodes")["items"]
            for address in node["status"]["addresses"]
            if address["type"] == "InternalIP" and ":" not in address["address"]
        }
        node_ports = outside.NodePorts(list(nodes.values()), web["spec"]["ports"][0]["nodePort"])
        writer, reader = Client(self.access), Client(self.access)
        if self.has_add_ons:
            part, balancer = "load balancer", web["status"]["loadBalancer"]["ingress"][0]["ip"]
            self._repeat(part, 0.3, lambda: observe(part, lambda: fetch(balancer, 80)), overlaps=True)
            self._repeat("autoscaler", 3, outside.Autoscaler(Client(self.access)))
        self._repeat("node port", 0.3, node_ports, overlaps=True)
        self._repeat("webhook", 0.4, lambda: outside.write(writer))
        self._repeat("aggregated API", 0.4, lambda: outside.list_things(reader))
        for stream in self.streams:
            self._repeat(stream.part, 1, stream)
        self.parts += ["lease", *(f"{kind} on {node}" for kind in ("dns", "service") for node in nodes)]

    def _repeat(self, part: str, pause: float, action: Callable[[], Observation], overlaps: bool = False) -> None:
        """With `overlaps`, a slow request does not delay the next one."""

        def once() -> None:
            try:
                self._add(action())
            except Exception:
                self._add(Request(part, time.time(), 0, f"the client has crashed: {traceback.format_exc()}"))

        def repeat() -> None:
            # Threads and processes inherit the namespace of the thread that starts them.
            with entered(self.network):
                while not self.ended.wait(pause):
                    if overlaps:
                        threading.Thread(target=once, daemon=True).start()
                    else:
                        once()

        self.parts.append(part)
        threading.Thread(target=repeat, daemon=True).start()

    def _add(self, observation: Observation) -> None:
        if self.ended.is_set():
            return
        with self.lock:
            self.observations.append(observation)
        if (outcome := observation.judge()[0]) is not Outcome.GOOD:
            self._note(f"{law.describe(observation, self.phases)} ({outcome.name.lower()})")

    def _note(self, line: str) -> None:
        with open(self.folder / "workload.log", "a") as log:
            print(line, file=log)

    def _wait_for_parts(self, seconds: float) -> list[str]:
        def silent() -> list[str]:
            return law.silent(self.parts, self.observations, self.phases[-1].time)

        with suppress(Overdue):
            PATIENCE.wait("every part works", lambda: not silent(), seconds)
        return silent()

    def _judge(self) -> Verdict:
        with self.lock:
            observations, self.observations = self.observations, []
        return law.check(self.parts, observations, self.phases)
