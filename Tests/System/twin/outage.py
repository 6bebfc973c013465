"""outage.py FOLDER: how long Kubernetes' own controllers, with their defaults, take to replace the pods of a dead node.

FOLDER has the twin's reference programs. The nodes are simulated, so no time of a container's start is included.
"""

import statistics
import sys
import tempfile
import time
from pathlib import Path

from . import servers

VICTIMS, NODES = 20, 45
# Longer than the pause between two nodes' evictions, and no multiple of the heartbeat.
SECONDS_BETWEEN = 13
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"


def populate(client):
    for number in range(NODES):
        name = {"name": f"n{number}"}
        ready = {"conditions": [{"type": "Ready", "status": "True"}]}
        client.require("POST", "/api/v1/nodes", {"metadata": name, "status": ready})
        client.require("POST", LEASES, {"metadata": name, "spec": {"renewTime": "2000-01-01T00:00:00.000000Z"}})
        for kind in ("deployments", "statefulsets") if number < VICTIMS else ():
            labels = {"kind": kind, "node": str(number)}
            pod = {"nodeName": name["name"], "containers": [{"name": "main", "image": "none"}]}
            spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
            client.require("POST", f"/apis/apps/v1/namespaces/default/{kind}", {"metadata": name, "spec": spec})


def measure(client):
    began, first, replaced = time.monotonic(), {}, {"deployments": {}, "statefulsets": {}}
    for second in range(VICTIMS * SECONDS_BETWEEN + 620):
        time.sleep(max(0, began + second - time.monotonic()))
        deaths = [20 + number * SECONDS_BETWEEN if number < VICTIMS else sys.maxsize for number in range(NODES)]
        for number in range(second % 10, NODES, 10):
            if second < deaths[number]:
                renewal = {"spec": {"renewTime": time.strftime("%Y-%m-%dT%H:%M:%S.000000Z", time.gmtime())}}
                assert client.send("PATCH", f"{LEASES}/n{number}", renewal, "merge-patch+json").code == 200
        for pod in client.require("GET", "/api/v1/pods")["items"]:
            labels, uid = pod["metadata"]["labels"], pod["metadata"]["uid"]
            if first.setdefault((labels["kind"], labels["node"]), uid) != uid:
                replaced[labels["kind"]].setdefault(labels["node"], second - deaths[int(labels["node"])])
    tainted = [node for node in client.require("GET", "/api/v1/nodes")["items"] if node["spec"].get("taints")]
    assert len(first) == 2 * VICTIMS and len(tainted) == VICTIMS
    for kind, times in replaced.items():
        figures = f", median {statistics.median(times.values())} s, worst {max(times.values())} s" if times else ""
        print(f"{kind}: {len(times)} of {VICTIMS} replaced within 10 minutes{figures}")


def main(reference):
    servers.CONTROLLER_OPTIONS.clear()
    with tempfile.TemporaryDirectory() as folder:
        cluster = servers.Kubernetes(Path(reference).resolve(), Path(folder, "cluster"), "127.0.0.1")
        try:
            cluster.start()
            cluster.start_controllers()
            populate(cluster.client)
            measure(cluster.client)
        finally:
            cluster.end()


main(*sys.argv[1:])
