#!/usr/bin/env python3
"""Compares how fast Kubernetes and Tern place workloads: pods, Jobs and a rollout, on nodes without kubelets.

usage: workloads.py TERN [--upstream DIR] [--only NAME] [--nodes 1000] [--pods 5000] [--jobs 1000] [--replicas 1000]

DIR contains kube-apiserver, kube-scheduler and kube-controller-manager; etcd is on PATH. Each system runs alone, in a
network namespace of its own: three masters of Tern; three members of etcd with one server of each kind. First at a
tenth of the size, then at the whole, so that a cost that grows faster than the work shows. Needs root or user
namespaces; leaves nothing behind.
"""
import argparse
import base64
import concurrent.futures
import http.client
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

import definitions
from definitions import ADDRESSES, PATIENCE

PROGRAMS = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"]
MISSING = """no {} in {!r}. Get the programs, outside this tree, and name their directory:
  micromamba create -y -p DIR -c conda-forge kubernetes-server
  make bench WHAT=workloads UPSTREAM=DIR/bin"""
CLIENTS = 24
TIMEOUT = 900  # seconds that one measure may take
TICKS = os.sysconf("SC_CLK_TCK")


class Tern:
    """Three masters."""
    name = "Tern"

    def __init__(self, programs):
        self.masters, self.program = None, programs

    def start(self, folder):
        # Nothing renews the nodes' Leases here.
        self.masters = definitions.Masters(self.program, folder, ["--node-monitor-grace-period", "86400"])
        self.masters.start()
        self.servers, self.headers = ADDRESSES, {}
        self.context = ssl.create_default_context(cafile=f"{folder}/certificate-authority")
        self.context.load_cert_chain(f"{folder}/client-certificate", f"{folder}/client-key")

    def processes(self):
        return {f"m{i + 1}": process for i, process in enumerate(self.masters.processes)}

    def end(self):
        if self.masters:
            self.masters.end()


class Upstream:
    """Three members of etcd, and one server of each kind. Their clients' rate limits are out of the way."""
    name = "Kubernetes"
    token = "bench"

    def __init__(self, programs):
        self.programs, self.running = programs, {}
        self.servers, self.headers = ADDRESSES[:1], {"authorization": f"Bearer {self.token}"}

    def spawn(self, name, program, *options):
        with open(f"{self.folder}/{name}.log", "wb") as log:
            self.running[name] = subprocess.Popen(
                [program, *options], stdout=log, stderr=log, cwd=self.folder)

    def start(self, folder):
        self.folder = folder
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=bench", "-addext",
             f"subjectAltName=IP:{ADDRESSES[0]},IP:127.0.0.1", "-keyout", "key.pem", "-out", "ca.pem"],
            cwd=folder, check=True, capture_output=True)
        with open(f"{folder}/tokens.csv", "w") as file:
            file.write(f"{self.token},admin,admin,system:masters\n")
        with open(f"{folder}/config", "w") as file:
            json.dump(self.config(), file)
        self.start_store()
        self.context = ssl.create_default_context(cafile=f"{folder}/ca.pem")
        self.spawn(
            "kube-apiserver", f"{self.programs}/kube-apiserver", f"--bind-address={ADDRESSES[0]}",
            "--tls-cert-file=ca.pem",
            "--tls-private-key-file=key.pem", "--token-auth-file=tokens.csv", "--authorization-mode=Node,RBAC",
            "--service-account-issuer=https://bench", "--service-account-key-file=key.pem",
            "--service-account-signing-key-file=key.pem", "--service-cluster-ip-range=10.96.0.0/16",
            "--etcd-servers=" + ",".join(f"http://{address}:2379" for address in ADDRESSES))
        connection = Connection(self, 0)
        PATIENCE.wait("the server is ready", lambda: connection.call("GET", "/readyz")[0] == 200)
        fast = ["--kubeconfig=config", "--kube-api-qps=5000", "--kube-api-burst=5000", "--secure-port=0"]
        self.spawn("kube-scheduler", f"{self.programs}/kube-scheduler", *fast)
        self.spawn(
            "kube-controller-manager", f"{self.programs}/kube-controller-manager", *fast,
            "--node-monitor-grace-period=24h",
            "--service-account-private-key-file=key.pem", "--root-ca-file=ca.pem")

    def start_store(self):
        cluster = ",".join(f"e{i}=http://{address}:2380" for i, address in enumerate(ADDRESSES))
        for i, address in enumerate(ADDRESSES):
            client, peer = f"http://{address}:2379", f"http://{address}:2380"
            self.spawn(
                f"etcd{i}", "etcd", f"--name=e{i}", f"--data-dir=e{i}", f"--listen-client-urls={client}",
                f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}",
                f"--initial-advertise-peer-urls={peer}", f"--initial-cluster={cluster}")
        # kube-apiserver asks once, at its start, what this version of etcd can do.
        PATIENCE.wait("etcd is healthy", lambda: urllib.request.urlopen(f"http://{ADDRESSES[0]}:2379/health", timeout=5))

    def config(self):
        with open(f"{self.folder}/ca.pem", "rb") as file:
            authority = base64.b64encode(file.read()).decode()
        server = {"server": f"https://{ADDRESSES[0]}:6443", "certificate-authority-data": authority}
        return {"apiVersion": "v1", "kind": "Config", "current-context": "x",
                "clusters": [{"name": "x", "cluster": server}],
                "users": [{"name": "x", "user": {"token": self.token}}],
                "contexts": [{"name": "x", "context": {"cluster": "x", "user": "x"}}]}

    def processes(self):
        return self.running

    def end(self):
        for process in self.running.values():
            process.kill()  # Its data is removed anyway.
            process.wait()


class Connection:
    """One connection to one server."""

    def __init__(self, system, number, timeout=60):
        self.headers = {"content-type": "application/json", **system.headers}
        self.http = http.client.HTTPSConnection(
            system.servers[number % len(system.servers)], 6443, context=system.context, timeout=timeout)

    def send(self, method, path, body=None, **headers):
        self.http.request(method, path, json.dumps(body) if body else None, {**self.headers, **headers})
        return self.http.getresponse()

    def call(self, method, path, body=None, **headers):
        try:
            answer = self.send(method, path, body, **headers)
            return answer.status, answer.read()
        except (OSError, http.client.HTTPException):
            self.http.close()
            raise


class Clients:
    """Many clients that create objects at once."""

    def __init__(self, system):
        self.system, self.own, self.count, self.lock = system, threading.local(), 0, threading.Lock()
        self.pool = concurrent.futures.ThreadPoolExecutor(CLIENTS)

    def call(self, method, path, body=None, **headers):
        if not hasattr(self.own, "connection"):
            with self.lock:
                self.count += 1
            self.own.connection = Connection(self.system, self.count)
        status, answer = self.own.connection.call(method, path, body, **headers)
        if status not in (200, 201):
            raise SystemExit(f"{method} {path}: {status} {answer[:300]}")
        return answer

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
        self.connection = Connection(self.system, 0, TIMEOUT)
        stream = self.connection.send("GET", self.path)
        if stream.status != 200:
            raise SystemExit(f"watch: {stream.status} {stream.read(300)}")
        return stream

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
        status, answer = Connection(self.system, 0).call("GET", self.path.replace("watch=1&", ""))
        return [each["metadata"]["name"] for each in json.loads(answer)["items"]] if status == 200 else []

    def end(self):
        self.is_over = True
        self.connection.http.sock.shutdown(socket.SHUT_RDWR)


class Meter:
    """Time, and processor time of the servers, since the last look."""

    def __init__(self, system):
        self.system = system
        self.last = self.read()

    def read(self):
        busy = {}
        for name, process in self.system.processes().items():
            with open(f"/proc/{process.pid}/stat") as file:
                fields = file.read().rsplit(")", 1)[1].split()
            busy[name] = (int(fields[11]) + int(fields[12])) / TICKS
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
        total = 0
        for process in self.system.processes().values():
            with open(f"/proc/{process.pid}/status") as file:
                total += next(int(line.split()[1]) for line in file if line.startswith("VmRSS:"))
        return total // 1024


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


def run(system, sizes):
    """Rows: what, how many, seconds, processor seconds."""
    folder = tempfile.mkdtemp(prefix="tern-bench-")
    rows = []
    try:
        system.start(folder)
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
    if os.environ.get("TERN_BENCH_INSIDE") != "1":
        os.environ["TERN_BENCH_INSIDE"] = "1"
        own = ["unshare", "-n"] if os.geteuid() == 0 else ["unshare", "-rn"]
        os.execvp("unshare", own + [sys.executable, os.path.abspath(sys.argv[0]), *sys.argv[1:]])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for address in ADDRESSES:
        subprocess.run(["ip", "addr", "add", f"{address}/32", "dev", "lo"], check=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    results = []
    for part in (1,) if sizes.whole else (10, 1):
        own = argparse.Namespace(**{name: max(1, getattr(sizes, name) // part)
                                    for name in ("nodes", "pods", "jobs", "replicas")})
        places = {Tern: sizes.tern, Upstream: os.path.abspath(sizes.upstream)}
        results.append([run(kind(places[kind]), own) for kind in kinds])
    table(kinds, results)


if __name__ == "__main__":
    main()
