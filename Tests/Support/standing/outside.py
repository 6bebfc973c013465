"""The clients outside the cluster. Each call makes one observation, in the network namespace of its thread."""

import hashlib
import itertools
import os
import random
import subprocess
import tempfile
import threading
import time
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlsplit

from Tests.Support.Harness.api import Credentials, field

from . import image
from .client import FAILED, Access, Client, Refused, explain, fetch, observe
from .law import Observation, Request, Size, Stream
from .objects import NAMESPACE
from .pods import GROUP, WARNING

CORE: str = f"/api/v1/namespaces/{NAMESPACE}"
APPS: str = f"/apis/apps/v1/namespaces/{NAMESPACE}"
HEALTH_PORT: int = 10256
STREAM_SECONDS_MAX: float = 120


class Kubeconfig:
    """Reads the file again when it has changed, as after the replacement of the cluster's CA."""

    def __init__(self, file: Path) -> None:
        self.file, self.text, self.lock = file, "", threading.Lock()

    def __call__(self) -> Access:
        with self.lock:
            if (text := self.file.read_text()) != self.text:
                server = urlsplit(field(text, "server"))
                with tempfile.TemporaryDirectory() as folder:
                    tls = Credentials.extract(text, Path(folder)).tls()
                self.text, self.access = text, Access(server.hostname or "", server.port or 443, tls)
            return self.access


class NodePorts:
    """A balancer that takes the nodes in turn, and passes over one that fails its health check.

    If all fail it, the balancer stays with the node that passed it last.
    """

    def __init__(self, addresses: list[str], port: int) -> None:
        self.addresses, self.port, self.turns = addresses, port, itertools.count()
        self.last: str = addresses[0]

    def __call__(self) -> Observation:
        first = next(self.turns) % len(self.addresses)
        order = self.addresses[first:] + self.addresses[:first]
        healthy = next(filter(self._is_healthy, order), None)
        address = self.last = healthy or self.last
        return observe("node port", lambda: fetch(address, self.port), healthy or f"{address}, with no healthy node")

    @staticmethod
    def _is_healthy(address: str) -> bool:
        with suppress(*FAILED):
            fetch(address, HEALTH_PORT, "/healthz", seconds=2)
            return True
        return False


def write(client: Client) -> Observation:
    def patch() -> None:
        answer = client.call("PATCH", f"{CORE}/configmaps/written", {"data": {"time": str(time.time())}})
        if WARNING not in answer.warning:
            raise Refused("the write has not passed the webhook")

    return observe("webhook", patch)


def list_things(client: Client) -> Observation:
    def get() -> None:
        if (value := client.call("GET", f"/apis/{GROUP}/v1/things").value).get("kind") != "ThingList":
            raise Refused(f"the answer is {value}")

    return observe("aggregated API", get)


class Autoscaler:
    def __init__(self, client: Client) -> None:
        self.client, self.generation = client, 1

    def __call__(self) -> Observation:
        began, path = time.time(), f"/apis/autoscaling/v2/namespaces/{NAMESPACE}/horizontalpodautoscalers/idle"
        try:
            conditions = self.client.call("GET", path).value.get("status", {}).get("conditions") or []
            idle = self.client.call("GET", f"{APPS}/deployments/idle").value
        except FAILED as error:
            return Request("autoscaler", time.time(), time.time() - began, explain(error))
        is_active = any((each["type"], each["status"]) == ("ScalingActive", "True") for each in conditions)
        earlier, self.generation = self.generation, idle["metadata"]["generation"]
        return Size(
            "autoscaler", time.time(), time.time() - began, idle["spec"]["replicas"], self.generation - earlier,
            is_active)


class Streams:
    """Runs `kubectl exec` in one of the application's pods, over WebSocket or SPDY."""

    def __init__(self, protocol: str, kubeconfig: Kubeconfig, cache: Path) -> None:
        self.part, self.client = f"exec {protocol}", Client(kubeconfig)
        self.words = ["kubectl", f"--kubeconfig={kubeconfig.file}", f"--cache-dir={cache}", f"--namespace={NAMESPACE}"]
        self.environment = {**os.environ, "KUBECTL_REMOTE_COMMAND_WEBSOCKETS": str(protocol == "WebSocket").lower()}
        self.process: subprocess.Popen[bytes] | None = None

    def __call__(self) -> Observation:
        began = time.time()
        try:
            pods = self.client.call("GET", f"{CORE}/pods?labelSelector=app%3Dweb").value["items"]
        except FAILED as error:
            return Request(self.part, time.time(), time.time() - began, f"the list of pods: {explain(error)}")
        running = [each for each in pods if each["status"].get("phase") == "Running"]
        if not running:
            return Stream(self.part, time.time(), time.time() - began, 1, 0, "", "no pod of the application runs")
        pod = random.choice(running)
        words = [*self.words, "exec", pod["metadata"]["name"], "--", image.PYTHON, "-S", "-m", "standing.stream"]
        self.process = process = subprocess.Popen(
            words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=self.environment)
        try:
            (content, errors), status = process.communicate(timeout=STREAM_SECONDS_MAX), process.wait()
        except subprocess.TimeoutExpired:
            process.kill()
            (content, errors), status = process.communicate(), None
        said = " ".join(f"{pod['metadata']['name']} on {pod['spec']['nodeName']} {errors.decode()}".split())
        checksum = hashlib.sha256(content).hexdigest()
        return Stream(self.part, time.time(), time.time() - began, status, len(content), checksum, said)

    def end(self) -> None:
        if self.process:
            self.process.kill()
