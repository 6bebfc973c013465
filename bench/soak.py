"""Repeats each sort of churn on a development cluster of its own, and fails if something grows. Needs root.

A churn runs in rounds, with new names each time, and removes what it made. After the warm-up, each round ends with a
sample of every master and worker. The growth is the median slope between all pairs of samples, times their span, so
that a single swing does not count.
"""
import argparse
import contextlib
import http.client
import itertools
import json
import os
import re
import select
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from Tests.Support.Harness import Failure
from Tests.Support.Harness.api import Connection
from Tests.Support.Harness.devcluster import DevCluster, new_folder
from Tests.Support.Harness.processes import status
from Tests.Support.Harness.program import ENDINGS, exit_on_signal, exit_with, ignore_signals
from Tests.Support.Harness.waiting import UNANSWERED

Object = dict[str, Any]
# By host and measure.
Sample = dict[tuple[str, str], float]

HOSTS: list[str] = ["m1", "m2", "m3", "w1", "w2"]
WARM_UP_ROUNDS: int = 2
ROUNDS_MIN: int = 6
# A churn is given up after so many failed rounds.
ERRORS_MAX: int = 3
COMMAND_SECONDS_MAX: int = 600
# The growth that passes, on a master and on a worker. A master keeps Events and the store's history for a while, and a
# worker fills containerd's log and its rotated copy.
ALLOWANCES: dict[str, tuple[int, int]] = {
    "memory kB": (16_000, 4_000),
    "descriptors": (12, 12),
    "threads": (6, 6),
    "metric series": (200, 100),
    "series of deleted objects": (10, 30),
    "disk kB": (128_000, 10_000),
}
# The large objects of this churn fill a master's log and history, which take this much when they are full.
HISTORY_ALLOWANCES: dict[tuple[str, str], int] = {("pods", "memory kB"): 100_000}


class Cluster(DevCluster):
    def __init__(self, program: Path) -> None:
        super().__init__(program, new_folder("tern-soak-"), COMMAND_SECONDS_MAX)
        self.numbers: Iterator[int] = itertools.count()

    def start(self) -> None:
        self.up("--timeout", "5m")
        self.environment["PATH"] = self.run("sh", "-c", '. .tern/env; printf %s "$PATH"')

    def handle(self, *arguments: str, objects: list[Object]) -> None:
        self.kubectl(*arguments, "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    @contextlib.contextmanager
    def stream(self, *arguments: str) -> Iterator[str]:
        """Gives the first line of a kubectl that does not end, and kills it afterwards."""
        command = ["kubectl", *arguments]
        with subprocess.Popen(command, env=self.environment, stdout=subprocess.PIPE, text=True) as child:
            try:
                output = child.stdout
                line = output.readline() if output and select.select([output], [], [], COMMAND_SECONDS_MAX)[0] else ""
                if not line:
                    raise Failure(f"kubectl {' '.join(arguments)} gives no output")
                yield line
            finally:
                child.kill()

    def connection(self) -> contextlib.closing[Connection]:
        """A new one, which is broken off afterwards."""
        return contextlib.closing(Connection("127.0.0.1", self.port(), self.credentials.tls(), 120))

    def read(self, path: str, body: Object | None = None) -> str:
        with self.connection() as connection:
            return connection.require("POST" if body else "GET", path, body).decode()

    def read_line(self, path: str) -> None:
        with self.connection() as connection:
            connection.stream(path).readline()

    def names(self, count: int) -> list[str]:
        return [f"soak{next(self.numbers)}" for _ in range(count)]

    def come_and_go(self, objects: list[Object], condition: str = "") -> None:
        self.handle("create", "--validate=false", objects=objects)
        if condition:
            self.handle("wait", f"--for=condition={condition}", "--timeout=5m", objects=objects[:1])
        self.handle("delete", "--cascade=foreground", "--timeout=5m", objects=objects)

    def hosts(self) -> dict[str, int]:
        """The process of each host's master or worker."""
        found = {host: process for process, host in self.servers().items()}
        if len(found) < len(HOSTS):
            raise Failure(f"only these hosts run: {' '.join(sorted(found))}")
        return found

    def cpu_seconds(self) -> float:
        """The processor time of the hosts with their pods, and of this script with its commands."""
        root, hosts = Path("/sys/fs/cgroup"), f"{self.prefix}-*"
        version1 = sum(int(file.read_text()) / 1e9 for file in root.glob(f"cpuacct/{hosts}/cpuacct.usage"))
        version2 = sum(int(file.read_text().split()[1]) / 1e6 for file in root.glob(f"{hosts}/cpu.stat"))
        return version1 + version2 + sum(os.times()[:4])

    def metrics(self, host: str) -> str:
        if host.startswith("m"):
            return self.run(*self.inside(host), "kubectl", "--server=https://127.0.0.1:6443", "get", "--raw=/metrics")
        paths = ["metrics", "metrics/cadvisor", "metrics/probes"]
        return "".join(self.read(f"/api/v1/nodes/{host}/proxy/{path}") for path in paths)

    def sample(self, processes: dict[str, int]) -> Sample:
        if self.hosts() != processes:
            raise Failure("a master or worker has restarted")
        sample: Sample = {}
        for host, process in processes.items():
            numbers = status(process)
            sample[host, "memory kB"] = numbers["RssAnon"]
            sample[host, "threads"] = numbers["Threads"]
            sample[host, "descriptors"] = len(os.listdir(f"/proc/{process}/fd"))
            lines = self.metrics(host).splitlines()
            # A histogram counts once. Otherwise a master's first request of some kind would look like 60 new series.
            series = [line for line in lines if not re.match(r"#|\w+_(bucket|sum)\b", line)]
            sample[host, "metric series"] = len(series)
            sample[host, "series of deleted objects"] = sum(bool(re.search(r"soak\d", line)) for line in series)
            sample[host, "disk kB"] = disk_kilobytes(self.state / host)
        return sample


def disk_kilobytes(top: Path) -> int:
    blocks = 0
    for folder, _, names in os.walk(top):
        for name in [".", *names]:
            with contextlib.suppress(FileNotFoundError):
                blocks += os.lstat(os.path.join(folder, name)).st_blocks
    return blocks // 2


def make(version: str, kind: str, name: str, **fields: Any) -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def job(name: str, suspend: bool, **container: Any) -> Object:
    containers = [{"name": "c", "image": "tern.local/tools:1", "command": ["true"], **container}]
    template = {"spec": {"restartPolicy": "Never", "containers": containers}}
    return make("batch/v1", "Job", name, spec={"suspend": suspend, "template": template})


def start_target(cluster: Cluster) -> None:
    """Starts the pod and Service `web`. Its probes run all the time, beside every churn."""
    container = {
        "name": "c", "image": "tern.local/tools:1",
        "command": ["sh", "-c", "echo started; echo ok > /www/index.html; exec httpd -f -p 8080 -h /www"],
        "readinessProbe": {"httpGet": {"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 30},
        "livenessProbe": {"exec": {"command": ["true"]}, "periodSeconds": 20, "timeoutSeconds": 30},
    }
    pod = make("v1", "Pod", "web", spec={"containers": [container], "tolerations": [{"operator": "Exists"}]})
    pod["metadata"]["labels"] = {"app": "web"}
    service = make("v1", "Service", "web", spec={"selector": {"app": "web"}, "ports": [{"port": 8080}]})
    cluster.kubectl("wait", "--for=create", "serviceaccount/default", "--timeout=5m")
    cluster.handle("create", objects=[pod, service])
    cluster.kubectl("wait", "--for=condition=Ready", "pod/web", "--timeout=5m")


def repeat(count: int, *arguments: str) -> Callable[[Cluster], None]:
    def churn(cluster: Cluster) -> None:
        for _ in range(count):
            cluster.kubectl(*arguments)
    return churn


def pods(cluster: Cluster) -> None:
    data = {"a": "x" * 100_000}
    for name in cluster.names(2):
        sources = [{"configMapRef": {"name": name}}, {"secretRef": {"name": name}}]
        objects = [make("v1", "ConfigMap", name, data=data), make("v1", "Secret", name, stringData=data)]
        cluster.come_and_go([job(name, suspend=False, envFrom=sources), *objects], "Complete")


def definitions(cluster: Cluster) -> None:
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    for name in cluster.names(3):
        names = {"plural": f"{name}s", "kind": name.title()}
        spec = {"group": "soak.example", "scope": "Cluster", "names": names, "versions": [version]}
        objects = [make("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"{name}s.soak.example", spec=spec)]
        cluster.handle("create", "--validate=false", objects=objects)
        cluster.handle("wait", "--for=condition=Established", "--timeout=5m", objects=objects)
        cluster.kubectl("get", f"--raw=/apis/soak.example/v1/{name}s")
        cluster.handle("delete", objects=objects)


def leaders(cluster: Cluster) -> None:
    for _ in range(6):
        # A successor on a busy machine can miss its turn.
        cluster.run("sh", "-c", '"$0" member transfer || "$0" member transfer', cluster.program)


def namespaces(cluster: Cluster) -> None:
    cluster.come_and_go([make("v1", "Namespace", name) for name in cluster.names(20)])


def jobs(cluster: Cluster) -> None:
    cluster.come_and_go([job(name, suspend=True) for name in cluster.names(20)])


def services(cluster: Cluster) -> None:
    spec = {"selector": {"app": "web"}, "ports": [{"port": 8080}]}
    cluster.come_and_go([make("v1", "Service", name, spec=spec) for name in cluster.names(20)])


def tokens(cluster: Cluster) -> None:
    for name in cluster.names(50):
        request = make("authentication.k8s.io/v1", "TokenRequest", "default", spec={"audiences": [name]})
        cluster.read("/api/v1/namespaces/default/serviceaccounts/default/token", request)


def watches(cluster: Cluster) -> None:
    for name in cluster.names(50):
        cluster.read_line(f"/api/v1/pods?watch=1&labelSelector=app!={name}")


def logs(cluster: Cluster) -> None:
    for _ in range(40):
        cluster.read_line("/api/v1/namespaces/default/pods/web/log?follow=1")


def proxy(cluster: Cluster) -> None:
    for _ in range(40):
        cluster.read("/api/v1/namespaces/default/pods/web:8080/proxy/")


def forwards(cluster: Cluster) -> None:
    for _ in range(10):
        with cluster.stream("port-forward", "--address=127.0.0.1", "web", ":8080") as line:
            # The line reads "Forwarding from 127.0.0.1:PORT -> 8080".
            with contextlib.closing(http.client.HTTPConnection(line.split()[2], timeout=60)) as connection:
                connection.request("GET", "/")
                connection.getresponse().read()


# Each request asks the cluster's DNS and then goes through the Service. Each connection to the API passes the worker's
# balancer, and each one to port 53 its DNS server.
TRAFFIC: str = """set -e; for i in $(seq 40); do
    wget -q -O /dev/null http://web:8080/; nc kubernetes 443 </dev/null; nc kube-dns.kube-system 53 </dev/null
done"""

CHURNS: dict[str, Callable[[Cluster], None]] = {
    "exec": repeat(15, "exec", "web", "--", "true"),
    "pods": pods,
    "definitions": definitions,
    "leaders": leaders,
    "namespaces": namespaces,
    "jobs": jobs,
    "services": services,
    "tokens": tokens,
    "watches": watches,
    "logs": logs,
    "forwards": forwards,
    "traffic": repeat(1, "exec", "web", "--", "sh", "-c", TRAFFIC),
    "proxy": proxy,
}


def growth(values: list[float]) -> float:
    slopes = [(b - a) / (j - i) for (i, a), (j, b) in itertools.combinations(enumerate(values), 2)]
    return statistics.median(slopes) * (len(values) - 1)


class Pace:
    """Keeps the mean use of processors below a limit, by pauses."""

    def __init__(self, cluster: Cluster, cores_max: float) -> None:
        self.cluster, self.cores_max = cluster, cores_max
        self.began, self.cpu_before = time.monotonic(), cluster.cpu_seconds()

    def cores(self) -> float:
        return (self.cluster.cpu_seconds() - self.cpu_before) / (time.monotonic() - self.began)

    def pause(self, deadline: float) -> None:
        while time.monotonic() < deadline and self.cores() > self.cores_max:
            time.sleep(1)


def rounds(cluster: Cluster, name: str, seconds: float, pace: Pace) -> tuple[list[Sample], list[str]]:
    """Repeats one churn, and returns its samples and errors."""
    processes: dict[str, int] = {}
    samples: list[Sample] = []
    errors: list[str] = []
    deadline, least = time.monotonic() + seconds, WARM_UP_ROUNDS + ROUNDS_MIN
    while len(errors) < ERRORS_MAX and (len(samples) < least or time.monotonic() < deadline):
        began = time.monotonic()
        try:
            processes = processes or cluster.hosts()
            CHURNS[name](cluster)
            samples.append(cluster.sample(processes))
        except (Failure, *UNANSWERED) as error:
            errors.append(f"{name}: {error}")
            time.sleep(10)
        # The pause has an end, because an idle cluster may already use more than the limit.
        pace.pause(began + seconds / least)
    return samples, errors


def allowance(churn: str, host: str, measure: str) -> int:
    master, worker = ALLOWANCES[measure]
    return HISTORY_ALLOWANCES.get((churn, measure), master) if host.startswith("m") else worker


def soak(cluster: Cluster, name: str, seconds: float, pace: Pace) -> list[str]:
    """Runs one churn, prints its row, and returns its errors and what has grown."""
    samples, errors = rounds(cluster, name, seconds, pace)
    if len(samples) < WARM_UP_ROUNDS + ROUNDS_MIN:
        print(f"| {name} | failed |{' |' * len(ALLOWANCES)}", flush=True)
        return errors
    grown = {key: growth([sample[key] for sample in samples[WARM_UP_ROUNDS:]]) for key in samples[0]}
    cells = [str(round(max(grown[host, measure] for host in HOSTS))) for measure in ALLOWANCES]
    print(f"| {name} | {len(samples) - WARM_UP_ROUNDS} | {' | '.join(cells)} |", flush=True)
    return errors + [
        f"{name}: {measure} of {host} grew by {amount:.0f}" for (host, measure), amount in grown.items()
        if amount > allowance(name, host, measure)
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--churns", nargs="+", choices=list(CHURNS), default=list(CHURNS))
    parser.add_argument(
        "--minutes", type=float, default=20,
        help=f"for all churns together; each makes at least {WARM_UP_ROUNDS + ROUNDS_MIN} rounds (default: 20)")
    parser.add_argument(
        "--cores", type=float, default=float("inf"),
        help="pause between rounds while the cluster and this script have used more cores on average")
    options = parser.parse_args()
    if os.geteuid():
        raise SystemExit("root is needed for the cluster's hosts: run this with sudo")
    exit_on_signal(1, ENDINGS)
    with Cluster(Path(options.program)) as cluster, contextlib.ExitStack() as cleanup:
        cleanup.callback(ignore_signals)
        cluster.start()
        start_target(cluster)
        print("The largest growth of any host, after the warm-up:\n")
        print(f"| churn | rounds | {' | '.join(ALLOWANCES)} |\n{'|---' * (len(ALLOWANCES) + 2)}|", flush=True)
        seconds = 60 * options.minutes / len(options.churns)
        pace, failures = Pace(cluster, options.cores), 0
        for name in options.churns:
            for failure in soak(cluster, name, seconds, pace):
                print(f"FAILED {failure}", file=sys.stderr, flush=True)
                failures += 1
        print(f"\n{(time.monotonic() - pace.began) / 60:.0f} minutes, {pace.cores():.2f} cores, {failures} failures")
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    exit_with(main)
