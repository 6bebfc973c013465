"""Kubernetes' own API server: its objects, watches and lists in pages outlive two leaders of the store."""
import json
import secrets
import ssl
from pathlib import Path

from Tests.Support.Harness import upstream
from Tests.Support.Harness.api import Connection

from .store import PATIENCE_SECONDS, Store, eventually, free_port

port, token = free_port(), secrets.token_hex()
MAPS = "/api/v1/namespaces/default/configmaps"


def send(method, path, body=None):
    trust = ssl.create_default_context(cafile=f"{store.folder}/{upstream.CERTIFICATE}")
    return Connection("127.0.0.1", port, trust, PATIENCE_SECONDS, token).send(method, path, body)


def create(name):
    """An attempt without an answer from the store may have had its effect, so the next one may find the object."""
    eventually(f"{name} exists", lambda: send("POST", MAPS, {"metadata": {"name": name}}).status in (201, 409))


def start_server():
    upstream.make_certificate(Path(store.folder), "/CN=test", ["127.0.0.1"])
    upstream.make_administrator(Path(store.folder), f"https://127.0.0.1:{port}", token)
    store.processes.start(
        "kube-apiserver", "kube-apiserver", f"--etcd-servers={','.join(store.urls)}", "--bind-address=127.0.0.1",
        f"--secure-port={port}", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
        "--service-cluster-ip-range=10.0.0.0/24", "--service-account-issuer=test", upstream.TOKEN_FLAG,
        *upstream.KEY_FLAGS)
    eventually("the server is ready", lambda: send("GET", "/readyz").status == 200)


with Store() as store:
    start_server()
    create("a")
    create("b")
    page = json.load(send("GET", f"{MAPS}?limit=1"))
    watch = send("GET", f"{MAPS}?watch=true&resourceVersion={page['metadata']['resourceVersion']}")
    for name in "cd":
        store.kill_leader()
        create(name)
        event = json.loads(watch.readline())
        assert (event["type"], event["object"]["metadata"]["name"]) == ("ADDED", name), event

    rest = json.load(send("GET", f"{MAPS}?limit=9&continue={page['metadata']['continue']}"))
    assert [item["metadata"]["name"] for item in page["items"] + rest["items"]] == ["a", "b"], rest
    changed = {**page["items"][0], "data": {"key": "value"}}
    assert send("PUT", f"{MAPS}/a", changed).status == 200
    assert send("PUT", f"{MAPS}/a", {**changed, "data": {"key": "stale"}}).status == 409
    assert send("DELETE", f"{MAPS}/a").status == 200
    assert [json.loads(watch.readline())["type"] for _ in range(2)] == ["MODIFIED", "DELETED"]
    assert [item["metadata"]["name"] for item in json.load(send("GET", MAPS))["items"]] == ["b", "c", "d"]
print("passed")
