"""Measures a worker: pod starts beside the runtime's own time, memory with 110 pods, and Services in the kernel.

usage: bench.workers TERN [--only starts together services] [--starts 50] [--pods 100] [--services 10000]

Starts a development cluster in a new directory, with `tern up`, and removes it at the end. The runtime's own time is
that of the CRI calls that start a pod with one container, sent to the same containerd with the same image in turn with
the pods. Needs root and python3-grpcio.
"""
import argparse
import concurrent.futures
import json
import os
import socket
import threading
import time
from pathlib import Path

import grpc

from Tests.Support.Harness.api import Connection
from Tests.Support.Harness.devcluster import DevCluster, new_folder
from Tests.Support.Harness.network import entered
from Tests.Support.Harness.processes import cpu_seconds, status
from Tests.Support.Harness.program import exit_on_signal, exit_with
from Tests.Support.Harness.wire import encode

PARTS = ["starts", "together", "services"]
IMAGE, WORKER = "tern.local/tools:1", "w1"
PODS, SLICES = "/api/v1/namespaces/default/pods", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
TIMEOUT = 600
NETFILTER, TABLES_GROUP = 12, 7  # NETLINK_NETFILTER, NFNLGRP_NFTABLES
ENDPOINTS = 5  # of each Service
CALLS = 16  # to the runtime at a time


def shown(seconds):
    ordered = sorted(seconds)
    middle, most = ordered[len(ordered) // 2], ordered[min(len(ordered) - 1, int(len(ordered) * 0.99))]
    return f"p50 {1e3 * middle:.0f}, p99 {1e3 * most:.0f} ms"


class Runtime:
    """The worker's containerd, called as a kubelet calls it."""

    def __init__(self, pid):
        self.channel = grpc.insecure_channel(f"unix:///proc/{pid}/root/run/tern/containerd.sock")
        self.log = f"/var/log/pods/bench-{os.getpid()}"

    def call(self, method, request):
        answer = self.channel.unary_unary(f"/runtime.v1.RuntimeService/{method}")(encode(request), timeout=TIMEOUT)
        return answer[2:2 + answer[1]].decode() if answer else ""  # The first field is an ID below 128 bytes.

    def start(self, name):
        """Starts a pod with one container. Returns its ID."""
        config = {1: {1: name, 2: name, 3: "bench"}, 2: name, 3: self.log}
        pod = self.call("RunPodSandbox", {1: config})
        container = {1: {1: "main"}, 2: {1: IMAGE}, 11: f"{name}.log"}
        self.call("StartContainer", {1: self.call("CreateContainer", {1: pod, 2: container, 3: config})})
        return pod

    def remove(self, pod):
        self.call("StopPodSandbox", {1: pod})
        self.call("RemovePodSandbox", {1: pod})


class Cluster(DevCluster):
    def start(self):
        self.up()
        self.tls, self.own = self.credentials.tls(), threading.local()
        self.worker = {host: process for process, host in self.servers().items()}[WORKER]

    def connection(self):
        return Connection("127.0.0.1", self.port(), self.tls, TIMEOUT)

    def call(self, method, path, body=None):
        if not hasattr(self.own, "connection"):
            self.own.connection = self.connection()
        return json.loads(self.own.connection.require(method, path, body))

    def memory(self):
        """MiB of the worker's program."""
        return status(self.worker)["VmRSS"] / 1024

    def busy(self):
        """Seconds of processor time that the worker's program has used."""
        return cpu_seconds(self.worker)


class Pods:
    """Follows the pods of the namespace: when each became ready, and which exist."""

    def __init__(self, cluster):
        self.ready, self.present, self.changed = {}, set(), threading.Condition()
        self.stream = cluster.connection().stream(f"{PODS}?watch=1&resourceVersion=0&timeoutSeconds=86400")
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self):
        while line := self.stream.readline():
            now, event = time.monotonic(), json.loads(line)
            name = event["object"]["metadata"].get("name")
            states = {each["type"]: each["status"] for each in event["object"].get("status", {}).get("conditions", [])}
            with self.changed:
                if event["type"] == "DELETED":
                    self.present.discard(name)
                else:
                    self.present.add(name)
                    if states.get("Ready") == "True":
                        self.ready.setdefault(name, now)
                self.changed.notify_all()

    def wait(self, is_so):
        with self.changed:
            if not self.changed.wait_for(is_so, TIMEOUT):
                raise SystemExit(f"after {TIMEOUT} s: {len(self.ready)} pods became ready, {len(self.present)} exist")


def pod(name):
    return {"metadata": {"name": name}, "spec": {
        "terminationGracePeriodSeconds": 0, "nodeSelector": {"kubernetes.io/hostname": WORKER},
        "containers": [{"name": "main", "image": IMAGE}]}}


def starts(cluster, runtime, count):
    """Single pods, in turn with the runtime's own calls."""
    pods, bare, whole, busy = Pods(cluster), [], [], cluster.busy()
    for number in range(count + 3):
        start = time.monotonic()
        sandbox = runtime.start(f"bare-{number}")
        bare.append(time.monotonic() - start)
        runtime.remove(sandbox)
        name = f"pod-{number}"
        start = time.monotonic()
        cluster.call("POST", PODS, pod(name))
        pods.wait(lambda: name in pods.ready)
        whole.append(pods.ready[name] - start)
        cluster.call("DELETE", f"{PODS}/{name}")
        pods.wait(lambda: name not in pods.present)
    bare, whole = bare[3:], whole[3:]  # The first ones fill caches.
    above = [one - other for one, other in zip(whole, bare)]
    print(f"{count} single pods: the runtime's calls {shown(bare)}; create until ready {shown(whole)}; "
          f"above the runtime {shown(above)}; processor time of the worker's program for a pod with its deletion "
          f"{1e3 * (cluster.busy() - busy) / (count + 3):.0f} ms", flush=True)


def together(cluster, runtime, count):
    """Many pods at once, after the same with the runtime alone."""
    with concurrent.futures.ThreadPoolExecutor(CALLS) as pool:
        start = time.monotonic()
        made = list(pool.map(runtime.start, [f"many-{number}" for number in range(count)]))
        bare = time.monotonic() - start
        print(f"{count} pods together: the runtime's calls {bare:.1f} s", flush=True)
        list(pool.map(runtime.remove, made))
    pods, before = Pods(cluster), cluster.memory()
    masters = [process for process, host in cluster.servers().items() if host.startswith("m")]
    busy = sum(map(cpu_seconds, masters))
    start = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: cluster.call("POST", PODS, pod(f"many-{number}")), range(count)))
    pods.wait(lambda: len(pods.ready) == count)
    whole = max(pods.ready.values()) - start
    peak, busy = cluster.memory(), sum(map(cpu_seconds, masters)) - busy
    time.sleep(65)  # The worker returns free memory once a minute.
    print(f"{count} pods together: create until ready {whole:.1f} s; processor time of the masters {busy:.1f} s; "
          f"the worker's memory before {before:.0f}, right after {peak:.0f}, a minute later {cluster.memory():.0f} MiB",
          flush=True)
    cluster.call("DELETE", PODS)
    pods.wait(lambda: not pods.present)


class Rules:
    """Hears each change of the worker's nftables."""

    def __init__(self, pid):
        with entered(f"/proc/{pid}/ns/net"):
            self.socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETFILTER)
        self.socket.setsockopt(socket.SOL_SOCKET, 33, 64 << 20)  # SO_RCVBUFFORCE
        self.socket.bind((0, 1 << (TABLES_GROUP - 1)))
        self.socket.settimeout(30)

    def wait(self, address):
        """Until the kernel tells of a change with this address."""
        wanted = socket.inet_aton(address)
        while wanted not in self.socket.recv(1 << 20):
            pass


def slice_of(number, last=1):
    """The addresses of one Service; `last` changes one of them."""
    place = f"172.{16 + number // 50 // 250}.{number // 50 % 250}"
    hosts = [number % 50 * ENDPOINTS + index + 1 for index in range(ENDPOINTS)]
    addresses = [f"{place}.{host}" for host in hosts[1:]] + [f"10.{200 + last}.{number // 250 % 250}.{number % 250 + 1}"]
    return {"metadata": {"name": f"service-{number}", "labels": {"kubernetes.io/service-name": f"service-{number}"}},
            "addressType": "IPv4", "ports": [{"name": "http", "port": 8080, "protocol": "TCP"}],
            "endpoints": [{"addresses": [address], "conditions": {"ready": True}} for address in addresses]}


def services(cluster, count, changes=50):
    """From a changed EndpointSlice to the kernel's rule."""
    def make(number):
        cluster.call("POST", "/api/v1/namespaces/default/services", {
            "metadata": {"name": f"service-{number}"},
            "spec": {"ports": [{"name": "http", "port": 80, "targetPort": 8080}]}})
        cluster.call("POST", SLICES, slice_of(number))
    before = cluster.memory()
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(make, range(count)))
    rules, times = Rules(cluster.worker), []
    time.sleep(10)  # The last ones are still on their way.
    busy = cluster.busy()
    for number in range(changes):
        changed = slice_of(number * count // changes, last=number + 2)
        start = time.monotonic()
        cluster.call("PUT", f"{SLICES}/{changed['metadata']['name']}", changed)
        rules.wait(changed["endpoints"][-1]["addresses"][0])
        times.append(time.monotonic() - start)
    busy = 1e3 * (cluster.busy() - busy) / changes
    time.sleep(65)
    print(f"{count} Services with {count * ENDPOINTS} endpoints: changed slice until the kernel's rule {shown(times)}; "
          f"processor time of the worker's program for a change {busy:.1f} ms; the worker's memory before {before:.0f}, "
          f"after {cluster.memory():.0f} MiB", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--starts", type=int, default=50)
    parser.add_argument("--pods", type=int, default=100)
    parser.add_argument("--services", type=int, default=10_000)
    options = parser.parse_args()
    if os.geteuid():
        raise SystemExit("root is needed for the cluster's hosts: run this with sudo")
    exit_on_signal(1)
    with Cluster(Path(options.program), new_folder("tern-bench-")) as cluster:
        cluster.start()
        runtime = Runtime(cluster.worker)
        if "starts" in options.only:
            starts(cluster, runtime, options.starts)
        if "together" in options.only:
            together(cluster, runtime, options.pods)
        if "services" in options.only:
            services(cluster, options.services)
        print(f"load of the machine: {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    exit_with(main)
