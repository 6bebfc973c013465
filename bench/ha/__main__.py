"""Measures the fail-over at the slowest client, on three masters of Tern and on three of Kubernetes. Needs root."""

import argparse
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import report
from clients import Client, Wait
from planes import ADDRESSES, Fault, Kubernetes, Plane, wait
from report import Row

RESULTS: Path = Path(__file__).resolve().parents[1] / "results"
# Twice the number of masters, so that each has some.
CLIENTS: int = 6
# Longer than the 45 s in which client-go gives up a silent connection.
LIMIT_SECONDS: int = 50
WEB: str = "/apis/apps/v1/namespaces/default/deployments/web"
BOUND: str = "/api/v1/namespaces/default/pods?fieldSelector=spec.nodeName%3Dnode"


def create(plane: Plane, items: list[object]) -> None:
    plane.run(*plane.balanced(), "create", "--validate=false", "-f", "-", text="\n".join(map(json.dumps, items)))


def furnish(plane: Plane) -> None:
    labels = {"app": "web"}
    # The node has no kubelet.
    pod = {
        "tolerations": [{"operator": "Exists"}], "terminationGracePeriodSeconds": 0,
        "containers": [{"name": "a", "image": "a"}]}
    room = {"cpu": "100", "memory": "100Gi", "pods": "1000"}
    create(plane, [
        *({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"c{each}"}} for each in range(CLIENTS)),
        {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node"}, "status": {"capacity": room}},
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {
            "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}}])


def scale(plane: Plane, count: int) -> None:
    plane.run(*plane.balanced(), "scale", "deployment/web", f"--replicas={count}")
    wait(
        f"{count} pods have a node",
        lambda: len(json.loads(plane.run(*plane.balanced(), "get", "--raw", BOUND))["items"]) == count)


def scale_up(client: Client, taken: Wait) -> None:
    client.insist("PATCH", WEB, {"spec": {"replicas": 3}})
    while pods := client.insist("GET", BOUND):
        if len(pods["items"]) == 3:
            taken.succeed(float("inf"))
            return
        time.sleep(taken.longest() / 50)


def trial(plane: Plane, fault: Fault) -> list[Row]:
    scale(plane, 1)
    victim = plane.leader()
    with contextlib.ExitStack() as stack:
        commands = [plane.direct(min(set(ADDRESSES) - {victim})), *[plane.balanced()] * CLIENTS]
        scaler, *clients = [stack.enter_context(contextlib.closing(Client(each, plane.folder))) for each in commands]
        scaler.insist("GET", WEB)
        for number, client in enumerate(clients):
            client.insist("GET", WEB)
            threading.Thread(target=client.write, args=[f"c{number}"], daemon=True).start()
            threading.Thread(target=client.watch, daemon=True).start()
        time.sleep(1)
        waits = {"slowest writer": [each.writing for each in clients], "slowest watch": [c.watching for c in clients]}
        for each in sum(waits.values(), []):
            each.ended = 0
        plane.strike(fault, victim)
        began, waits["new pods bound"] = time.monotonic(), [Wait()]
        threading.Thread(target=scale_up, args=[scaler, *waits["new pods bound"]], daemon=True).start()
        every = sum(waits.values(), [])
        while time.monotonic() - began < LIMIT_SECONDS + 1 and min(each.since for each in every) < began + 1:
            time.sleep(0.2)
        rows = [Row(plane.name, fault.value, name, round(max(map(Wait.longest, waits[name])), 3)) for name in waits]
    plane.heal(fault, victim)
    plane.settle()
    print(f"{plane.name}, {victim} {fault.value}: " + ", ".join(f"{row.seconds} s" for row in rows), flush=True)
    return rows


@contextlib.contextmanager
def started(kind: type[Plane], options: argparse.Namespace) -> Iterator[Plane]:
    with tempfile.TemporaryDirectory(prefix="tern-ha-") as folder:
        plane = kind(Path(folder).resolve(), options.tern.resolve(), options.upstream.resolve())
        try:
            plane.start()
            plane.settle()
            furnish(plane)
            yield plane
        finally:
            plane.end()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tern", type=Path)
    parser.add_argument("--upstream", type=Path, required=True, help="the folder with Kubernetes' programs and etcd's")
    parser.add_argument("--count", type=int, default=30, help="of each fault")
    parser.add_argument("--peer-count", type=int, help="for Kubernetes, whose three faults take three minutes")
    options = parser.parse_args()
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    if os.geteuid() or not shutil.which("haproxy") or not (options.upstream / "etcdctl").exists():
        parser.error(
            "it needs root, haproxy, and as UPSTREAM the folder DIR/bin of: "
            "micromamba create -p DIR -c conda-forge kubernetes-server kubernetes-client etcd")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    counts = {Plane: options.count, Kubernetes: options.count if options.peer_count is None else options.peer_count}
    rows: list[Row] = []
    for kind in filter(counts.get, counts):
        with started(kind, options) as plane:
            rows += [row for _ in range(counts[kind]) for fault in Fault for row in trial(plane, fault)]
    print(report.table(rows, LIMIT_SECONDS))
    if all(counts.values()):
        (RESULTS / "ha.tsv").write_text("".join("\t".join(map(str, row)) + "\n" for row in [Row._fields, *rows]))
        (RESULTS / "ha.svg").write_text(report.chart(rows, LIMIT_SECONDS))


try:
    main()
except subprocess.CalledProcessError as failed:
    sys.exit(f"{failed}\n{failed.stdout}{failed.stderr}")
