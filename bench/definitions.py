"""Measures what CustomResourceDefinitions cost: three masters in a network namespace of their own, COUNT definitions.

usage: bench.definitions TERN [COUNT]

The sizes are those of public projects: 66 KB on average, the largest 380 KB; the text compresses as theirs does. Prints
how long a create takes, when each master serves the new kind, the memory of each master, and other requests before and
after. Then compares a custom kind with ConfigMaps, requests with and without policies and webhooks, and objects with
and without validation rules. Needs root or user namespaces, and openssl; leaves nothing behind.
"""
import base64
import http.server
import json
import random
import shutil
import signal
import ssl
import sys
import tempfile
import threading
import time
import zlib
from pathlib import Path

from Tests.Support.Harness.api import PORT, Connection
from Tests.Support.Harness.commands import run
from Tests.Support.Harness.masters import Masters
from Tests.Support.Harness.network import isolate
from Tests.Support.Harness.processes import Processes, status
from Tests.Support.Harness.program import exit_on_signal, exit_with
from Tests.Support.Harness.waiting import Patience

ADDRESSES = ["192.0.2.1", "192.0.2.2", "192.0.2.3"]  # of this namespace's loopback device
KILOBYTES = [8, 12, 16, 20, 25, 30, 35, 45, 55, 70, 90, 370]
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
SYLLABLES = "con trol ler re source sta tus of the is to a be for if not field value set name pod node list".split()
WORDS = ["".join(random.Random(n).choices(SYLLABLES, k=1 + n % 4)) for n in range(1500)]
PATIENCE = Patience(60, pause_seconds=0.1, tolerated=(OSError,))


def prose(chance):
    """A sentence or two, some of which come again and again, as in real schemas."""
    if chance.random() < 0.2:
        chance = random.Random(chance.randrange(40))
    picks = (WORDS[int(len(WORDS) * chance.random() ** 3)] for _ in range(chance.randint(8, 40)))
    return " ".join(picks).capitalize() + "."


def schema(size, seed):
    """A schema of about `size` bytes: nested objects with described fields of several types."""
    chance, fields, used = random.Random(seed), {}, 0
    while used < size:
        inner = {
            "name": {"type": "string", "maxLength": 63, "pattern": "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"},
            "replicas": {"type": "integer", "format": "int32", "minimum": 0, "default": 1},
            "policy": {"type": "string", "enum": ["Always", "Never"]},
            "labels": {"type": "object", "additionalProperties": {"type": "string"}},
            "ports": {"type": "array", "maxItems": 16, "items": {"type": "object", "required": ["port"], "properties": {
                "port": {"type": "integer", "description": prose(chance)}, "host": {"type": "string"}}}},
        }
        for field in inner.values():
            field["description"] = prose(chance)
        if len(fields) % 8 == 0:
            inner["limit"] = {"type": "integer", "x-kubernetes-validations": [
                {"rule": "self > 0", "message": "must be positive"}]}
        part = {"type": "object", "description": prose(chance), "properties": inner}
        fields[f"{chance.choice(WORDS)}{len(fields)}"] = part
        used += len(json.dumps(part))
    return {"type": "object", "properties": {
        "spec": {"type": "object", "properties": fields},
        "status": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}


def definition(group, tree):
    version = {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}},
               "schema": {"openAPIV3Schema": tree}}
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": f"parts.{group}"}, "spec": {
                "group": group, "scope": "Namespaced", "names": {"plural": "parts", "kind": "Part"},
                "versions": [version]}}


class Cluster(Masters):
    def __init__(self, program, folder, options=()):
        super().__init__(Path(program), Processes(Path(folder)), ADDRESSES, options)

    def begin(self):
        self.tls = self.form(PATIENCE).tls()
        self.connections = [Connection(address, PORT, self.tls, 60) for address in ADDRESSES]
        PATIENCE.wait("all are ready", lambda: all(self.call(i, "GET", "/readyz")[0] == 200 for i in range(3)))
        PATIENCE.wait("the namespace exists", lambda: self.call(0, "GET", "/api/v1/namespaces/default")[0] == 200)

    def call(self, master, method, path, body=None):
        return self.connections[master].call(method, path, body)

    def memory(self):
        """MiB of each master."""
        return [status(self.processes[name].pid)["VmRSS"] // 1024 for name in self.addresses]

    def restart(self, index):
        """Seconds until the master serves again."""
        self.processes.stop(f"m{index + 1}", signal.SIGTERM)
        start = time.perf_counter()
        self.start(f"m{index + 1}")
        PATIENCE.wait("the master is ready", lambda: self.call(index, "GET", "/readyz")[0] == 200)
        return time.perf_counter() - start

    def end(self):
        self.processes.end(signal.SIGTERM)


def shown(seconds):
    ordered = sorted(seconds)
    return f"p50 {1e3 * ordered[len(ordered) // 2]:.1f}, p99 {1e3 * ordered[int(len(ordered) * 0.99)]:.1f} ms"


def others(masters, count=600):
    """Times of requests that have nothing to do with definitions."""
    gets, creates = [], []
    for number in range(count):
        start = time.perf_counter()
        masters.connections[number % 3].require("GET", "/api/v1/namespaces/default")
        middle = time.perf_counter()
        path = "/api/v1/namespaces/default/configmaps?dryRun=All"
        masters.connections[number % 3].require("POST", path, {"metadata": {"name": "x"}, "data": {"a": "b"}})
        gets.append(middle - start)
        creates.append(time.perf_counter() - middle)
    return f"get {shown(gets)}; create {shown(creates)}"


def timed(masters, method, path, body=None):
    start = time.perf_counter()
    masters.connections[0].require(method, path, body)
    return time.perf_counter() - start


def define(masters, body, number=0):
    """Creates a definition. Returns the time that this took, and the times until each master served the kind."""
    start = time.perf_counter()
    code, answer = masters.call(number % 3, "POST", DEFINITIONS, body)
    made = time.perf_counter()
    if code != 201:
        raise SystemExit(f"definition {number}: {code} {answer[:300]}")
    served = {}
    while len(served) < 3:
        for master in {0, 1, 2} - set(served):
            if masters.call(master, "GET", f"/apis/{body['spec']['group']}/v1/parts")[0] == 200:
                served[master] = time.perf_counter() - made
        if time.perf_counter() - made > 30:
            raise SystemExit(f"definition {number} is not served after 30 s")
        time.sleep(0.002)
    return made - start, served


def measure(masters, count):
    print("other requests before:", others(masters))
    before, creates, served, texts = masters.memory(), [], [[], [], []], []
    for number in range(count):
        body = definition(f"g{number}.example.com", schema(1000 * KILOBYTES[number % len(KILOBYTES)], number))
        texts.append(json.dumps(body, separators=(",", ":")).encode())
        took, after = define(masters, body, number)
        creates.append(took)
        for master, seconds in after.items():
            served[master].append(seconds)
    size, packed = sum(map(len, texts)), sum(len(zlib.compress(text)) for text in texts[:50])
    ratio = sum(map(len, texts[:50])) / packed
    print(f"{count} definitions, {size / 2**20:.1f} MiB (zlib: 1/{ratio:.1f}); create:", shown(creates))
    for master in range(3):
        print(f"served by m{master + 1} after:", shown(served[master]))
    time.sleep(65)  # masters return free memory once a minute
    print("memory before:", before, "MiB; after:", masters.memory(), "MiB")
    print("other requests after:", others(masters))
    seconds = masters.restart(2)
    time.sleep(65)  # masters return free memory once a minute
    print(f"m3 started again in {seconds:.1f} s; its memory:", masters.memory()[2], "MiB")


def compare(masters, count=500):
    """A custom kind beside ConfigMaps of the same size."""
    define(masters, definition("kinds.example.com", {"type": "object", "properties": {
        "data": {"type": "object", "additionalProperties": {"type": "string"}}}}))
    kinds = {"ConfigMap": ("v1", "/api/v1/namespaces/default/configmaps"),
             "custom kind": ("kinds.example.com/v1", "/apis/kinds.example.com/v1/namespaces/default/parts")}
    creates = {name: [] for name in kinds}
    for number in range(count):
        for name, (version, path) in kinds.items():
            body = {"apiVersion": version, "kind": "ConfigMap" if version == "v1" else "Part",
                    "metadata": {"name": f"c{number}"}, "data": {f"key{n}": "x" * 80 for n in range(10)}}
            creates[name].append(timed(masters, "POST", path, body))
    for name, (_, path) in kinds.items():
        print(f"{name}: create {shown(creates[name])}; list of {count}",
              shown([timed(masters, "GET", path) for _ in range(50)]))


def items(rules):
    """A schema for lists of numbers; each item is checked by `rules` rules."""
    item = {"type": "object", "properties": {"a": {"type": "integer"}, "b": {"type": "integer"}}}
    if rules:
        item["x-kubernetes-validations"] = [{"rule": f"self.a <= self.b + {n}"} for n in range(rules)]
    return {"type": "object", "properties": {"items": {"type": "array", "maxItems": 1000, "items": item}}}


def rules(masters, count=1000):
    """The time of one validation rule: by how much a thousand of them delay a request."""
    times = []
    for number in (0, 1):
        define(masters, definition(f"rules{number}.example.com", items(number)))
        body = {"apiVersion": f"rules{number}.example.com/v1", "kind": "Part", "metadata": {"name": "x"},
                "items": [{"a": n, "b": n} for n in range(count)]}
        path = f"/apis/rules{number}.example.com/v1/namespaces/default/parts?dryRun=All"
        times.append(sorted(timed(masters, "POST", path, body) for _ in range(100))[50])
    print(f"a validation rule: {1e6 * (times[1] - times[0]) / count:.1f} us")


class Reviewer(http.server.BaseHTTPRequestHandler):
    """A webhook that allows everything."""
    protocol_version = "HTTP/1.1"
    wbufsize = 1 << 16  # one packet for head and body: two would wait for each other

    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["content-length"])))
        review["response"] = {"uid": review.pop("request")["uid"], "allowed": True}
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def webhook(folder):
    """Serves the webhook. Returns its certificate."""
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
        "-days", "1", "-subj", "/CN=webhook", "-addext", f"subjectAltName=IP:{ADDRESSES[0]}",
        "-keyout", f"{folder}/hook.key", "-out", f"{folder}/hook.crt")
    server = http.server.ThreadingHTTPServer((ADDRESSES[0], 8443), Reviewer)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{folder}/hook.crt", f"{folder}/hook.key")
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with open(f"{folder}/hook.crt", "rb") as file:
        return base64.b64encode(file.read()).decode()


def admission(masters, folder):
    """Creates of ConfigMaps while policies and webhooks exist that match none of them, then some that match."""
    root, certificate = "/apis/admissionregistration.k8s.io/v1/", webhook(folder)
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}

    def policy(name, labels):
        timed(masters, "POST", root + "validatingadmissionpolicies", {"metadata": {"name": name}, "spec": {
            "matchConstraints": {"resourceRules": [rule], "objectSelector": {"matchLabels": labels}},
            "validations": [{"expression": "size(object.data) < 9"}]}})
        timed(masters, "POST", root + "validatingadmissionpolicybindings", {"metadata": {"name": name}, "spec": {
            "policyName": name, "validationActions": ["Deny"]}})

    def hook(name, labels):
        timed(masters, "POST", root + "validatingwebhookconfigurations", {"metadata": {"name": name}, "webhooks": [{
            "name": f"{name}.example.com", "rules": [rule], "objectSelector": {"matchLabels": labels},
            "clientConfig": {"url": f"https://{ADDRESSES[0]}:8443/", "caBundle": certificate},
            "admissionReviewVersions": ["v1"], "sideEffects": "None"}]})

    def creates(labels):
        body = {"metadata": {"name": "x", "labels": labels}, "data": {"a": "b"}}
        path = "/api/v1/namespaces/default/configmaps?dryRun=All"
        return shown([timed(masters, "POST", path, body) for _ in range(500)])

    print("create without policies and webhooks:", creates({}))
    for number in range(10):
        policy(f"other{number}", {"team": f"t{number}"})
        hook(f"other{number}", {"team": f"t{number}"})
    print("create with ten of each, none of which matches:", creates({}))
    policy("policy", {"by": "policy"})
    hook("hook", {"by": "hook"})
    time.sleep(1)
    print("create with a matching policy:", creates({"by": "policy"}))
    print("create with a matching webhook:", creates({"by": "hook"}))


def main(program, count):
    isolate(ADDRESSES)
    exit_on_signal(1)
    folder = tempfile.mkdtemp(prefix="tern-bench-")
    masters = Cluster(program, folder)
    try:
        masters.begin()
        measure(masters, count)
        compare(masters)
        rules(masters)
        admission(masters, folder)
    finally:
        masters.end()
        shutil.rmtree(folder)


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        raise SystemExit(__doc__)
    exit_with(lambda: main(sys.argv[1], int(sys.argv[2]) if len(sys.argv) == 3 else 500))
