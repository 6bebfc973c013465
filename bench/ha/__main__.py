"""Measures the fail-over at the slowest client, on three masters of Tern and on three of Kubernetes. Needs root."""

import argparse
import contextlib
import json
import os
import shutil
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from Tests.Support.Harness.processes import cpu_seconds, status
from Tests.Support.Harness.program import exit_on_signal, exit_with

from . import hardships, report
from .clients import Client, Wait
from .planes import ADDRESSES, Balancer, Fault, Kubernetes, Plane, wait
from .report import Endurance, Row

RESULTS: Path = Path(__file__).resolve().parents[1] / "results"
# Twice the number of masters, so that each has some.
CLIENTS: int = 6
# Longer than the 45 s in which client-go gives up a silent connection.
LIMIT_SECONDS: int = 50
IDLE_SECONDS: int = 30
HARDSHIP_SECONDS: int = 20
LOG_POLL_SECONDS: float = 0.005
PARTS: list[str] = ["faults", "slow", "idle"]
WEB: str = "/apis/apps/v1/namespaces/default/deployments/web"
BOUND: str = "/api/v1/namespaces/default/pods?fieldSelector=spec.nodeName%3Dnode"


def create(plane: Plane, items: list[object]) -> None:
    plane.run(*plane.balanced(), "create", "--validate=false", "-f", "-", stdin="\n".join(map(json.dumps, items)))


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


def await_election(plane: Plane, offsets: dict[Path, int], taken: Wait, is_over: threading.Event) -> None:
    """Reads the logs from these offsets on. Asking the servers so often would slow the election down."""
    while not is_over.wait(LOG_POLL_SECONDS):
        for path, offset in offsets.items():
            with open(path, "rb") as log:
                log.seek(offset)
                if plane.victory in log.read():
                    taken.succeed(float("inf"))
                    return


@contextlib.contextmanager
def busy_clients(plane: Plane) -> Iterator[list[Client]]:
    with contextlib.ExitStack() as stack:
        clients = [
            stack.enter_context(contextlib.closing(Client(plane.balanced(), plane.folder))) for _ in range(CLIENTS)]
        for number, client in enumerate(clients):
            client.insist("GET", WEB)
            threading.Thread(target=client.write, args=[f"c{number}"], daemon=True).start()
            threading.Thread(target=client.watch, daemon=True).start()
        time.sleep(1)
        for client in clients:
            client.writing.ended = client.watching.ended = 0
        yield clients


def trial(plane: Plane, fault: Fault) -> list[Row]:
    scale(plane, 1)
    victim = plane.leader()
    plane.resolve_first(victim)
    survivor = plane.direct(min(set(ADDRESSES) - {victim}))
    with contextlib.closing(Client(survivor, plane.folder)) as scaler, busy_clients(plane) as clients:
        scaler.insist("GET", WEB)
        offsets = {log: log.stat().st_size for log in map(plane.store_log, set(ADDRESSES) - {victim})}
        plane.strike(fault, victim)
        began, elected, bound = time.monotonic(), Wait(), Wait()
        threading.Thread(target=await_election, args=[plane, offsets, elected, scaler.is_over], daemon=True).start()
        threading.Thread(target=scale_up, args=[scaler, bound], daemon=True).start()
        waits = {
            "new leader elected": [elected], "slowest writer": [each.writing for each in clients],
            "slowest watch": [each.watching for each in clients], "new pods bound": [bound]}
        every = sum(waits.values(), [])
        while time.monotonic() - began < LIMIT_SECONDS + 1 and min(each.since for each in every) < began + 1:
            time.sleep(0.2)
        rows = [Row(plane.name, fault.value, name, round(max(map(Wait.longest, waits[name])), 3)) for name in waits]
    plane.heal(fault, victim)
    plane.settle()
    print(f"{plane.name}, {victim} {fault.value}: " + ", ".join(f"{row.seconds} s" for row in rows), flush=True)
    return rows


def endure(plane: Plane, title: str, hardship: contextlib.AbstractContextManager[None]) -> Endurance:
    with busy_clients(plane) as clients, hardship:
        # Not earlier, because laying a wire may lose packets.
        term = plane.term()
        for client in clients:
            client.writing.ended = 0
        time.sleep(HARDSHIP_SECONDS)
        longest = max(client.writing.longest() for client in clients)
        elections = plane.term() - term
    plane.settle()
    print(f"{plane.name}, {title}: the slowest writer waits {longest:.2f} s; {elections} elections", flush=True)
    return Endurance(plane.name, title, longest, elections)


def endure_each(plane: Plane) -> Iterator[Endurance]:
    for each in hardships.ROUND_TRIP_MILLISECONDS:
        yield endure(plane, f"round trips of {each} ms", hardships.far_links(plane, each))
    for each in hardships.SYNC_MILLISECONDS:
        yield endure(plane, f"syncs of {each} ms", hardships.slow_disks(plane, each))


def idle(plane: Plane) -> str:
    fields = {f"field{each}": {"type": "string", "description": "word " * 20} for each in range(50)}
    schema = {"openAPIV3Schema": {"type": "object", "properties": fields}}
    create(plane, [{
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": f"k{each}s.example.com"},
        "spec": {
            "group": "example.com", "scope": "Namespaced", "names": {"plural": f"k{each}s", "kind": f"K{each}"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}} for each in range(100)])
    scale(plane, 200)
    # The figure is that of the masters, without the checks of a balancer in front of them.
    plane.stop_balancer()
    time.sleep(2 * IDLE_SECONDS)
    processes = [process for host in ADDRESSES for process in plane.processes(host)]
    before = sum(map(cpu_seconds, processes))
    time.sleep(IDLE_SECONDS)
    share = (sum(map(cpu_seconds, processes)) - before) / IDLE_SECONDS
    memory = sum(status(each)["RssAnon"] for each in processes) >> 10
    return f"{plane.name}, idle with 100 CRDs and 200 pods: {1000 * share:.0f} ms of CPU a second, {memory} MiB"


@contextlib.contextmanager
def started(kind: type[Plane], balancer: Balancer, options: argparse.Namespace) -> Iterator[Plane]:
    plane = kind(options.tern.resolve(), options.upstream.resolve(), balancer)
    try:
        plane.start()
        plane.start_balancer()
        plane.settle()
        furnish(plane)
        yield plane
    finally:
        plane.end()


def publish(rows: list[Row]) -> None:
    print(report.table(rows, LIMIT_SECONDS), flush=True)
    if any(row.system.startswith(Kubernetes.system) for row in rows):
        (RESULTS / "ha.tsv").write_text("".join("\t".join(map(str, row)) + "\n" for row in [Row._fields, *rows]))
        (RESULTS / "ha.svg").write_text(report.chart(rows, LIMIT_SECONDS))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tern", type=Path)
    parser.add_argument("--upstream", type=Path, required=True, help="the folder with Kubernetes' programs and etcd's")
    parser.add_argument("--count", type=int, default=10, help="of each fault")
    parser.add_argument("--peer-count", type=int, help="of each fault for Kubernetes, if that differs")
    parser.add_argument(
        "--balancers", nargs="+", type=Balancer, choices=list(Balancer), default=[Balancer.HAPROXY, Balancer.OWN],
        help="for Tern; Kubernetes stands behind haproxy")
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS)
    options = parser.parse_args()
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    if os.geteuid() or not shutil.which("haproxy") or not (options.upstream / "etcdctl").exists():
        parser.error(
            "it needs root, haproxy, and as UPSTREAM the folder DIR/bin of: "
            "micromamba create -p DIR -c conda-forge kubernetes-server kubernetes-client etcd")
    exit_on_signal(1)
    counts = {(Plane, balancer): options.count for balancer in options.balancers}
    counts[Kubernetes, Balancer.HAPROXY] = options.count if options.peer_count is None else options.peer_count
    rows: list[Row] = []
    endured: list[Endurance] = []
    for kind, balancer in filter(counts.get, counts):
        with started(kind, balancer, options) as plane:
            if "faults" in options.parts:
                rows += [row for _ in range(counts[kind, balancer]) for fault in Fault for row in trial(plane, fault)]
                publish(rows)
            if "slow" in options.parts:
                endured += endure_each(plane)
                print(report.hardship_table(endured, HARDSHIP_SECONDS), flush=True)
            if "idle" in options.parts:
                print(idle(plane), flush=True)


exit_with(main)
