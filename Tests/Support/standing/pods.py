"""The program of the workload's image. Its first argument names the role of the pod."""

import os
import signal
import socket
import ssl
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

from . import volumes
from .client import Refused, fetch, observe
from .election import Operator
from .reports import Reporter
from .server import Server, serve_page

PORT: int = 8080
GROUP: str = "standing.example.com"
WARNING: str = "seen by the webhook"
BUSY_CPU_SECONDS: float = 2
PROBE_PAUSE_SECONDS: float = 0.5
WRITER_START_SECONDS: float = 3


def ending_descriptor() -> int:
    """It becomes readable on SIGTERM."""
    readable, signalled = os.pipe()
    os.set_blocking(signalled, False)
    signal.set_wakeup_fd(signalled)
    signal.signal(signal.SIGTERM, lambda *_: None)
    return readable


def ending() -> threading.Event:
    ended = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: ended.set())
    return ended


def web() -> int:
    serve_page(socket.create_server(("", PORT)), ending_descriptor())
    return 0


def extension() -> int:
    """Serves the webhook and the aggregated API."""

    def route(path: str, body: Any) -> object:
        version = f"{GROUP}/v1"
        if path == "/validate":
            response = {"uid": body["request"]["uid"], "allowed": True, "warnings": [WARNING]}
            return {"apiVersion": body["apiVersion"], "kind": "AdmissionReview", "response": response}
        if path == f"/apis/{version}":
            things = {"name": "things", "singularName": "", "kind": "Thing", "namespaced": False, "verbs": ["list"]}
            return {"apiVersion": "v1", "kind": "APIResourceList", "groupVersion": version, "resources": [things]}
        if path == f"/apis/{version}/things":
            return {"apiVersion": version, "kind": "ThingList", "metadata": {}, "items": []}
        return None

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("/keys/tls.crt", "/keys/tls.key")
    Server("", PORT, route, tls).run(ending_descriptor())
    return 0


def idle() -> int:
    """Is busy until it is ready, as many runtimes are, and an autoscaler must not count that time."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    while time.process_time() < BUSY_CPU_SECONDS:
        pass
    with socket.create_server(("", PORT)) as listener:
        while True:
            listener.accept()[0].close()


def operator(collector: str, port: str) -> int:
    reporter = Reporter(collector, int(port))
    status = Operator(socket.gethostname(), reporter.add, ending()).run()
    reporter.finish()
    return status


def prober(collector: str, port: str, cluster_ip: str) -> int:
    """Looks the Service `web` up with the C library's resolver, and sends it requests."""
    reporter, ended = Reporter(collector, int(port)), ending()

    def look_up() -> None:
        if (found := socket.gethostbyname("web")) != cluster_ip:
            raise Refused(f"the name has the address {found}")

    def repeat(part: str, action: Callable[[], None]) -> None:
        while not ended.is_set():
            reporter.add(observe(f"{part} on {os.environ['NODE']}", action))
            ended.wait(PROBE_PAUSE_SECONDS)

    other = threading.Thread(target=repeat, args=("dns", look_up))
    other.start()
    repeat("service", lambda: fetch(cluster_ip, 80))
    other.join()
    reporter.finish()
    return 0


def holder(collector: str, port: str) -> int:
    """Only has files of its own."""
    volumes.report_mark(collector, int(port), ending())
    return 0


def database(collector: str, port: str) -> int:
    def route(_: str, number: Any) -> object:
        return {"node": os.environ["NODE"], "held": volumes.store(volumes.DATA, number)}

    threading.Thread(target=volumes.report_mark, args=(collector, int(port), threading.Event()), daemon=True).start()
    Server("", PORT, route).run(ending_descriptor())
    return 0


def writer(collector: str, port: str) -> int:
    """Writes for a while before it is ready. So it shows as a second writer even if the first one goes right then."""
    threading.Thread(target=volumes.beat, daemon=True).start()
    time.sleep(WRITER_START_SECONDS)
    return database(collector, port)


ROLES: list[Callable[..., int]] = [web, extension, idle, operator, prober, holder, database, writer]

if __name__ == "__main__":
    sys.exit({role.__name__: role for role in ROLES}[sys.argv[1]](*sys.argv[2:]))
