"""Compares how fast Kubernetes and Tern place workloads: pods, Jobs and a rollout, on nodes without kubelets.

usage: bench.workloads TERN [--upstream DIR] [--only NAME] [--nodes 1000] [--pods 5000] [--jobs 1000] [--replicas 1000]

DIR contains kube-apiserver, kube-scheduler and kube-controller-manager; etcd is on PATH. Each system runs alone, in a
network namespace of its own: three masters of Tern; three members of etcd with one server of each kind. First at a
tenth of the size, then at the whole, so that a cost that grows faster than the work shows. Needs root or user
namespaces; leaves nothing behind.
"""
import argparse
import concurrent.futures
import http.client
import json
import os
import shutil
import socket
import ssl
import tempfile
import threading
import time
from pathlib import Path

from Tests.Support.Harness import upstream
from Tests.Support.Harness.api import PORT, Connection
from Tests.Support.Harness.network import isolate
from Tests.Support.Harness.processes import Processes, cpu_seconds, status
from Tests.Support.Harness.program import exit_on_signal, exit_with

from . import definitions
from .definitions import ADDRESSES, PATIENCE

PROGRAMS = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"]
MISSING = """no {} in {!r}. Get the programs, outside this tree, and name their directory:
  micromamba create -y -p DIR -c conda-forge kubernetes-server
  make bench WHAT=workloads UPSTREAM=DIR/bin"""
CLIENTS = 24
TIMEOUT = 900  # seconds that one measure may take
TICKS = os.sysconf("SC_CLK_TCK")


class Tern(definitions.Cluster):
    """Three masters."""
    name, servers, token = "Tern", ADDRESSES, ""

    def __init__(self, program, folder):
        # Nothing renews the nodes' Leases here.
        super().__init__(program, folder, ["--node-monitor-grace-period", "86400"])


class Upstream:
    """Three members of etcd, and one server of each kind. Their clients' rate limits are out of the way."""
    name, servers, token = "Kubernetes", ADDRESSES[:1], "bench"

    def __init__(self, programs, folder):
        self.programs, self.folder, self.processes = programs, Path(folder), Processes(Path(folder))

    def spawn(self, program, *options):
        self.processes.start(program, f"{self.programs}/{program}", *options)

    def begin(self):
        upstream.make_certificate(self.folder, "/CN=bench", [ADDRESSES[0], "127.0.0.1"])
        upstream.make_administrator(self.folder, f"https://{ADDRESSES[0]}:{PORT}", self.token)
        self.start_store()
        self.tls = ssl.create_default_context(cafile=self.folder / upstream.CERTIFICATE)
        self.spawn(
            "kube-apiserver", f"--bind-address={ADDRESSES[0]}", *upstream.KEY_FLAGS, upstream.TOKEN_FLAG,
            "--authorization-mode=Node,RBAC", "--service-account-issuer=https://bench",
            "--service-cluster-ip-range=10.96.0.0/16",
            "--etcd-servers=" + ",".join(f"http://{address}:2379" for address in ADDRESSES))
        connection = connect(self, 0)
        PATIENCE.wait("the server is ready", lambda: connection.call("GET", "/readyz")[0] == 200)
        fast = ["--kubeconfig=config", "--kube-api-qps=5000", "--kube-api-burst=5000", "--secure-port=0"]
        self.spawn("kube-scheduler", *fast)
        self.spawn(
            "kube-controller-manager", *fast, "--node-monitor-grace-period=24h",
            f"--service-account-private-key-file={upstream.KEY}", f"--root-ca-file={upstream.CERTIFICATE}")

    def start_store(self):
        peers = {f"e{i}": f"http://{address}:2380" for i, address in enumerate(ADDRESSES)}
        for i, address in enumerate(ADDRESSES):
            flags = upstream.member_flags(f"e{i}", f"http://{address}:2379", peers)
            self.processes.start(f"etcd{i}", "etcd", f"--data-dir=e{i}", *flags)
        # kube-apiserver asks once, at its start, what this version of etcd can do.
        store = Connection(ADDRESSES[0], 2379, None, 5)
        PATIENCE.wait("etcd is healthy", lambda: store.call("GET", "/health")[0] == 200)

    def end(self):
        self.processes.end()


def connect(system, number, seconds=60):
    return Connection(system.servers[number % len(system.servers)], PORT, system.tls, seconds, system.token)


class Clients:
    """Many clients that create objects at once."""

    def __init__(self, system):
        self.system, self.own, self.count, self.lock = system, threading.local(), 0, threading.Lock()
        self.pool = concurrent.futures.ThreadPoolExecutor(CLIENTS)

    def call(self, method, path, body=None, **headers):
        if not hasattr(self.own, "connection"):
            with self.lock:
                self.count += 1
            self.own.connection = connect(self.system, self.count)
        return self.own.connection.require(method, path, body, **headers)

    def create(self, path, objects):
        return [self.pool.submit(self.call, "POST", path, each) for each in objects]


class Placed:
    """Counts the pods with a label that get a node."""

    def __init__(self, system, label):
        self.names, self.changed, self.system, self.is_over = set(), threading.Condition(), system, False
        query = f"watch=1&labelSelector={label}&resourceVersion=0&timeoutSeconds={TIMEOUT}"
        self.path = f"/api/v1/pods?{query}&fieldSelector=spec.nodeName!%3D"
        self.stream = self.watch()
        threading.Thread(target=self.follow, daemon=True).start()

    def watch(self):
        self.connection = connect(self.system, 0, TIMEOUT)
        return self.connection.stream(self.path)

    def follow(self):
        try:
            while True:
                while line := self.stream.readline():
                    event = json.loads(line)
                    if event["type"] == "ADDED":
                        with self.changed:
                            self.names.add(event["object"]["metadata"]["name"])
                            self.changed.notify()
                # A server may end a watch at any time; a new one begins with the pods that exist.
                self.stream = self.watch()
        except (OSError, ValueError, AttributeError, http.client.HTTPException):
            if not self.is_over:
                raise

    def wait(self, count, calls=()):
        for call in calls:
            call.result()
        end = time.monotonic() + TIMEOUT
        while True:
            with self.changed:
                seen = len(self.names)
                if seen >= count:
                    return
                self.changed.wait(10)
                is_silent = len(self.names) == seen
            if is_silent:  # A busy server may lose a watch without a word.
                self.names.update(self.listed())
            if time.monotonic() > end:
                raise SystemExit(f"only {len(self.names)} of {count} pods have a node after {TIMEOUT} s")

    def listed(self):
        code, answer = connect(self.system, 0).call("GET", self.path.replace("watch=1&", ""))
        return [each["metadata"]["name"] for each in json.loads(answer)["items"]] if code == 200 else []

    def end(self):
        self.is_over = True
        self.connection.http.sock.shutdown(socket.SHUT_RDWR)


class Meter:
    """Time, and processor time of the servers, since the last look."""

    def __init__(self, system):
        self.system = system
        self.last = self.read()

    def read(self):
        busy = {name: cpu_seconds(process.pid) for name, process in self.system.processes.items()}
        with open("/proc/stat") as file:
            fields = [int(field) for field in file.readline().split()[1:9]]
        idle, own = fields[3] + fields[4], os.times()
        return time.monotonic(), busy, (sum(fields) - idle) / TICKS, own.user + own.system

    def lap(self):
        """Seconds, processor seconds by server, and cores that other programs used."""
        before, self.last = self.last, self.read()
        seconds = self.last[0] - before[0]
        servers = {name: self.last[1][name] - before[1][name] for name in self.last[1]}
        others = self.last[2] - before[2] - sum(servers.values()) - (self.last[3] - before[3])
        return seconds, servers, max(0, others / seconds)

    def memory(self):
        """MiB of all servers."""
        return sum(status(process.pid)["VmRSS"] for process in self.system.processes.values()) // 1024


def pod(label, **spec):
    return {"metadata": {"labels": {"part": label}}, "spec": {
        "terminationGracePeriodSeconds": 0, "containers": [{
            "name": "main", "image": "example.com/main:1", "resources": {
                "requests": {"cpu": "100m", "memory": "100Mi"}}}], **spec}}


def node(number):
    room = {"cpu": "32", "memory": "64Gi", "pods": "110", "ephemeral-storage": "100Gi"}
    return {"metadata": {"name": f"node-{number:05}", "labels": {
        "kubernetes.io/hostname": f"node-{number:05}", "topology.kubernetes.io/zone": f"zone-{number % 3}"}},
        "status": {"capacity": room, "allocatable": room, "conditions": [
            {"type": "Ready", "status": "True", "reason": "KubeletReady", "message": "ready"}]}}


def add_nodes(clients, count):
    for call in clients.create("/api/v1/nodes", (node(number) for number in range(count))):
        call.result()

    def are_open():
        nodes = json.loads(clients.call("GET", "/api/v1/nodes"))["items"]
        return len(nodes) == count and not any(each["spec"].get("taints") for each in nodes)
    PATIENCE.wait("the nodes take pods", are_open, 300)
    PATIENCE.wait(
        "the namespace has its account", lambda: "default" in [each["metadata"]["name"] for each in json.loads(
            clients.call("GET", "/api/v1/namespaces/default/serviceaccounts"))["items"]])


def measures(system, clients, sizes):
    """Each measure: its name, its pods' label, how many must get a node, and a function that starts it."""
    def pods():
        return clients.create("/api/v1/namespaces/default/pods", (
            {**pod("pods"), "metadata": {"name": f"pod-{i}", "labels": {"part": "pods"}}} for i in range(sizes.pods)))

    def jobs():
        return clients.create("/apis/batch/v1/namespaces/default/jobs", (
            {"metadata": {"name": f"job-{i}"}, "spec": {"template": pod("jobs", restartPolicy="Never")}}
            for i in range(sizes.jobs)))

    def deployment():
        return clients.create("/apis/apps/v1/namespaces/default/deployments", [{
            "metadata": {"name": "web"}, "spec": {
                "replicas": sizes.replicas, "selector": {"matchLabels": {"part": "web"}}, "template": pod("web"),
                "strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": "100%"}}}}])

    def rollout():
        change = {"spec": {"template": {"metadata": {"labels": {"round": "2"}}}}}
        return [clients.pool.submit(
            clients.call, "PATCH", "/apis/apps/v1/namespaces/default/deployments/web", change,
            **{"content-type": "application/merge-patch+json"})]

    yield "pods", "part%3Dpods", sizes.pods, pods
    yield "Jobs", "part%3Djobs", sizes.jobs, jobs
    yield "pods of a new Deployment", "part%3Dweb", sizes.replicas, deployment
    yield "pods of a rollout", "round%3D2", sizes.replicas, rollout


def run(kind, programs, sizes):
    """Rows: what, how many, seconds, processor seconds."""
    folder = tempfile.mkdtemp(prefix="tern-bench-")
    system, rows = kind(programs, folder), []
    try:
        system.begin()
        clients, meter = Clients(system), Meter(system)
        add_nodes(clients, sizes.nodes)
        seconds, servers, others = meter.lap()
        print(f"{system.name}: {sizes.nodes} nodes after {seconds:.1f} s, {meter.memory()} MiB", flush=True)
        for what, label, count, begin in measures(system, clients, sizes):
            placed = Placed(system, label)
            meter.lap()
            placed.wait(count, begin())
            seconds, servers, others = meter.lap()
            placed.end()
            busy = ", ".join(f"{name} {time:.1f}" for name, time in servers.items() if time >= 0.1)
            print(f"{system.name}: {what}: {count} have nodes after {seconds:.2f} s ({count / seconds:.0f}/s); "
                  f"CPU s: {busy}; others used {others:.1f} cores; {meter.memory()} MiB", flush=True)
            rows.append((what, count, seconds, sum(servers.values())))
        rows.append(("memory, MiB", sizes.nodes, meter.memory(), 0))
        return rows
    finally:
        system.end()
        if os.environ.get("TERN_BENCH_KEEP"):
            print("logs:", folder)
        else:
            shutil.rmtree(folder)


def table(systems, results):
    """Results of both sizes, as a Markdown table."""
    names = [system.name for system in systems]
    print("\n| measure |" + "".join(f" {n} /s | {n} CPU ms each |" for n in names))
    print("|---" * (1 + 2 * len(names)) + "|")
    for rows in results:
        for each in zip(*rows):
            what, count = each[0][:2]
            if what.startswith("memory"):
                cells = "".join(f" {row[2]} MiB | |" for row in each)
                print(f"| memory of all processes at the end, {count:,} nodes |{cells}")
            else:
                cells = "".join(f" {count / row[2]:,.0f} | {1e3 * row[3] / count:.2f} |" for row in each)
                print(f"| {count:,} {what} |{cells}")


def arguments():
    parser = argparse.ArgumentParser(usage=__doc__.split("usage: ")[1].split("\n")[0])
    parser.add_argument("tern")
    parser.add_argument("--upstream", default="")
    parser.add_argument("--only", choices=[Tern.name, Upstream.name])
    for name, count in (("nodes", 1000), ("pods", 5000), ("jobs", 1000), ("replicas", 1000)):
        parser.add_argument(f"--{name}", type=int, default=count)
    parser.add_argument("--whole", action="store_true", help="leave out the tenth of the size")
    return parser.parse_args()


def main():
    sizes = arguments()
    kinds = [kind for kind in (Upstream, Tern) if sizes.only in (None, kind.name)]
    if Upstream in kinds:
        for program in PROGRAMS:
            if not os.access(f"{sizes.upstream}/{program}", os.X_OK):
                raise SystemExit(MISSING.format(program, sizes.upstream))
    isolate(ADDRESSES)
    exit_on_signal(1)
    results = []
    for part in (1,) if sizes.whole else (10, 1):
        own = argparse.Namespace(**{name: max(1, getattr(sizes, name) // part)
                                    for name in ("nodes", "pods", "jobs", "replicas")})
        places = {Tern: sizes.tern, Upstream: os.path.abspath(sizes.upstream)}
        results.append([run(kind, places[kind], own) for kind in kinds])
    table(kinds, results)


if __name__ == "__main__":
    exit_with(main)
