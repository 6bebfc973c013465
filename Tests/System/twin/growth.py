"""Grows the size, depth and repetition of objects of every kind and of CEL expressions, from a seed, and sends them to
the development cluster of the current directory. Meanwhile another namespace's Deployment, Service and policy must
work, and no master or worker may pass a cap on memory. Cluster-wide kinds, which only administrators write, are dry
runs. The clients talk to the masters themselves: the gateway would close the connections of a master that misses two
probes on a busy machine, and that cannot be told from a master that hangs up."""
import argparse
import http.client
import json
import sys
import tempfile
import time
from pathlib import Path
from random import Random

from Tests.Support.Harness.api import PORT
from Tests.Support.Harness.devcluster import DevCluster, address
from Tests.Support.Harness.network import entered
from Tests.Support.Harness.processes import status
from Tests.Support.Harness.waiting import Patience

from . import kinds
from .bases import BASES
from .client import Client

BYTES_MAX = 1_200_000
MEMORY_MAX = 1 << 30
# Only a guard against hanging: the run prints how long the neighbour really took.
PATIENCE_SECONDS = 180
CLUSTER = DevCluster(Path("tern"), Path.cwd(), seconds=2 * PATIENCE_SECONDS)
MASTERS = [address(host) for host in ("m1", "m2", "m3")]
CEL_STEPS = ["{}.map(a, [a, a])", "{}.map(a, {{a: a}})", "{}.map(a, dyn(a) + dyn(a))", "[{}]", "({} + [1])",
             "[1, 2, 3].map(b, {})", "['%s'.format([{}])]", "{}.map(a, optional.of([a, a]))"]


def kubectl(*words):
    return CLUSTER.attempt("kubectl", f"--server=https://{MASTERS[0]}:{PORT}", *words)


def places(value, at=()):
    """Each value's parent and path."""
    for step in list(value) if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else []:
        yield value, (*at, step)
        yield from places(value[step], (*at, step))


def distinct(value, number):
    if isinstance(value, dict):
        names = ("name", "key", "path", "mountPath", "type", "port", "containerPort")
        return {key: distinct(each, number) if key in names else each for key, each in value.items()}
    return f"{value}{number}" if isinstance(value, str) else number + 1 if type(value) is int else value


def grow(chance, document, bytes_max):
    """Changes the document in one place, and says how."""
    found = [(parent, path) for parent, path in places(document) if isinstance(parent[path[-1]], (list, dict, str))]
    weights = [6 if isinstance(parent[path[-1]], list) else 1 for parent, path in found]
    parent, path = chance.choices(found, weights)[0]
    old = parent[path[-1]]
    count = min(chance.choice([30, 500, 4000, 30_000]), bytes_max // (len(json.dumps(old)) + 12))
    if chance.random() < 0.1 or path == ("metadata",):
        depth, deep = chance.choice([90, 240, 390, 490, 505, 600]), {}
        for _ in range(depth):
            deep = {"f:a": deep}
        document["metadata"]["managedFields"] = [
            {"manager": "a", "operation": "Update", "apiVersion": "v1", "fieldsType": "FieldsV1", "fieldsV1": deep}]
        return f"depth {depth}"
    if isinstance(old, str):
        parent[path[-1]] = chance.choice([old, "$(", "/\u0301", "\r\n"]) * count
    elif isinstance(old, dict):
        old.update({f"k{number}": next(iter(old.values()), "a") for number in range(count)})
    else:
        is_repeated = chance.random() < 0.3
        parent[path[-1]] = [each if is_repeated else distinct(each, n) for n in range(count) for each in old[:1]]
    return f"{'.'.join(map(str, path))} x {count}"


def claim(chance):
    expression, steps = "[1]", chance.sample(CEL_STEPS, 2)
    for _ in range(chance.choice([5, 20, 40, 200])):
        expression = chance.choice(steps).format(expression)
    selectors = [{"cel": {"expression": f"dyn({expression}) == dyn({expression})"}}]
    request = {"name": "a", "exactly": {"deviceClassName": "growth", "selectors": selectors}}
    return {"spec": {"devices": {"requests": [request]}}}


class Run:
    def __init__(self, client, seed, bytes_max):
        self.bytes_max = bytes_max
        self.client, self.chance, self.namespace = client, Random(seed), f"growth-{seed}"
        self.neighbour = f"neighbour-{seed}"
        self.sources = [source for source in kinds.sources(client) if source.name != "Custom"]
        self.chance.shuffle(self.sources)
        self.stored = 0

    def post(self, version, plural, name, body, namespace="", query=""):
        root = f"/apis/{version}" if "/" in version else "/api/v1"
        scope = f"/namespaces/{namespace}" if namespace else ""
        body = body | {"metadata": (body.get("metadata") or {}) | ({"name": name} if name else {})}
        return self.client.send("POST", f"{root}{scope}/{plural}{query}", body)

    def create(self, *arguments):
        answer = self.post(*arguments)
        assert answer.code == 201, answer

    def prepare(self):
        labels = {"pod-security.kubernetes.io/enforce": "baseline"}
        for name in (self.namespace, self.neighbour):
            self.create("v1", "namespaces", name, {"metadata": {"labels": labels}})
            self.wait("an account", lambda name=name: kubectl("-n", name, "get", "sa/default").returncode == 0)
        self.create("v1", "resourcequotas", "pods", {"spec": {"hard": {"pods": "30"}}}, self.namespace)
        self.create("resource.k8s.io/v1", "deviceclasses", "growth", BASES["DeviceClass"])
        devices = BASES["ResourceSlice"]["spec"] | {"nodeName": "w1"}
        self.create("resource.k8s.io/v1", "resourceslices", "growth", {"spec": devices})
        pod = {"containers": [{"name": "a", "image": "tern.local/tools:1"}], "terminationGracePeriodSeconds": 0}
        self.create("v1", "pods", "client", {"spec": pod}, self.neighbour)

    def send(self, what, version, plural, name, body, namespace, query=""):
        # The images do not exist, and no registry is asked for them.
        for parent, path in list(places(body)):
            if path[-1] in ("image", "reference") and isinstance(parent[path[-1]], str):
                parent["imagePullPolicy" if path[-1] == "image" else "pullPolicy"] = "Never"
        print(f"{plural}/{name}: {what}: ", end="", flush=True)
        began = time.monotonic()
        answer = self.post(version, plural, name, body, namespace, query)
        print(f"{answer.code} in {time.monotonic() - began:.1f} s", flush=True)
        assert answer.code < 500, str(answer.body)[:500]
        self.stored += answer.code == 201 and not query

    def step(self, number):
        example = self.sources[number % len(self.sources)].example(self.chance.randrange(1 << 30))
        subject = example.subject
        name = subject.name and kinds.NAMES.get(subject.kind, f"g{number}")
        where = (subject.api_version, subject.plural, name)
        namespace = subject.namespace and self.namespace
        for _ in range(10):
            document = json.loads(json.dumps(example.manifest(self.chance)))
            document["metadata"] = {"labels": {"a": "a"}, "annotations": {"a": "a"}}
            if self.post(*where, document, namespace, "?dryRun=All").code == 201:
                break
        is_stored = namespace and subject.kind not in kinds.LIMITING
        self.send(grow(self.chance, document, self.bytes_max), *where, document, namespace,
                  "" if is_stored else "?dryRun=All")
        if number % 8 == 0:
            name = f"cel{number}"
            self.send("CEL", "resource.k8s.io/v1", "resourceclaims", name, claim(self.chance), self.namespace)
            pod = BASES["Pod"]["spec"] | {"resourceClaims": [{"name": "a", "resourceClaimName": name}]}
            self.send("its user", "v1", "pods", name, {"spec": pod}, self.namespace)

    def wait(self, what, is_done):
        Patience(PATIENCE_SECONDS, pause_seconds=0.3).wait(f"the neighbour has {what}", is_done)

    def check_neighbour(self):
        began, labels = time.monotonic(), {"app": "web"}
        spread = {"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule",
                  "labelSelector": {"matchLabels": labels}}
        pod = {"containers": [{"name": "a", "image": "tern.local/web:1"}], "terminationGracePeriodSeconds": 0,
               "topologySpreadConstraints": [spread]}
        template = {"metadata": {"labels": labels}, "spec": pod}
        spec = {"replicas": 2, "selector": {"matchLabels": labels}, "template": template}
        self.create("apps/v1", "deployments", "web", {"spec": spec}, self.neighbour)
        ports = [{"port": 80, "targetPort": 8080}]
        self.create("v1", "services", "web", {"spec": {"selector": labels, "ports": ports}}, self.neighbour)
        path = f"/apis/apps/v1/namespaces/{self.neighbour}/deployments/web"
        self.wait("a pod on each node", lambda: self.client.require("GET", path)["status"].get("readyReplicas") == 2)
        fetch = ("-n", self.neighbour, "exec", "client", "--", "sh", "-c",
                 "timeout 2 wget -q -O /dev/null http://web && echo open || echo closed")
        self.wait("its Service", lambda: kubectl(*fetch).stdout == "open\n")
        policy = {"spec": {"podSelector": {"matchLabels": labels}}}
        self.create("networking.k8s.io/v1", "networkpolicies", "deny", policy, self.neighbour)
        self.wait("its policy", lambda: kubectl(*fetch).stdout == "closed\n")
        return time.monotonic() - began

    def remove(self):
        result = kubectl("delete", f"ns/{self.namespace}", f"ns/{self.neighbour}", "deviceclass/growth",
                         "resourceslice/growth", "--ignore-not-found", f"--timeout={PATIENCE_SECONDS}s")
        assert result.returncode == 0, result.stderr


def peak(processes):
    """The highest peak of memory among the processes. It fails if one has ended."""
    return max(status(process)["VmHWM"] << 10 for process in processes)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=1, help="how many seeds; each grows one object of each kind")
    parser.add_argument("--bytes-max", type=int, default=BYTES_MAX, help="the size to which an object may grow")
    options = parser.parse_args()
    sys.setrecursionlimit(5000)
    http.client._MAXHEADERS = 1000  # Each unknown field gets a warning.
    processes = CLUSTER.servers()
    assert len(processes) == 5, "it needs the five hosts of a development cluster"
    with tempfile.TemporaryDirectory() as folder, entered(CLUSTER.network("sw")):
        for seed in range(options.seed, options.seed + options.count):
            run = Run(Client(MASTERS, CLUSTER.credentials, Path("kubectl"), Path(folder)), seed, options.bytes_max)
            try:
                run.prepare()
                for number in range(len(run.sources)):
                    run.step(number)
                    assert peak(processes) < MEMORY_MAX, peak(processes)
                seconds = run.check_neighbour()
            finally:
                run.remove()
            assert run.stored >= 5 and peak(processes) < MEMORY_MAX, (run.stored, peak(processes))
            print(f"seed {seed}: {run.stored} stored, neighbour {seconds:.1f} s, {peak(processes) >> 20} MiB")


if __name__ == "__main__":
    main()
