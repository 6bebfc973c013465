"""Follows the objects of one control plane by watches, and plays its kubelets and a provisioner of volumes.

A pod with the image `unready` never becomes ready. A node that is not Ready does nothing, and one with the label
`slow` starts pods but does not end them.
"""
import itertools
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from queue import SimpleQueue

from .client import Client
from .moves import VERSIONS, path
from .tree import JSON, get

PROVISIONER = "example.com/twin"
CAPACITY = {"cpu": "4", "memory": "64Gi", "pods": "110"}
Key = tuple[str, str]  # kind and name


def now() -> str:
    return time.strftime("%FT%TZ", time.gmtime())


def readiness(is_ready: bool) -> list[JSON]:
    return [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now()}]


def node(name: str, labels: dict[str, str]) -> JSON:
    return {"metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, **labels}},
            "status": {"capacity": CAPACITY, "conditions": readiness(True)}}


class Stage:
    def __init__(self, client: Client) -> None:
        self.client, self.lock = client, threading.Lock()
        self.objects: dict[str, dict[Key, JSON]] = defaultdict(dict)  # by the namespace of their walk
        self.changed: dict[str, float] = defaultdict(time.monotonic)
        self.due: SimpleQueue[tuple[str, Key]] = SimpleQueue()
        self.addresses = (f"10.244.{number // 250 % 250}.{number % 250 + 1}" for number in itertools.count())
        self.failure: Exception | None = None
        for kind in VERSIONS:
            self._beside(self._follow, kind)
        self._beside(self._act)

    def state(self, namespace: str) -> tuple[dict[Key, JSON], float]:
        """The objects of a walk, and the time of their last change."""
        if self.failure:
            raise RuntimeError(f"{self.client.folder.name}: {self.failure!r}") from self.failure
        with self.lock:
            return dict(self.objects[namespace]), self.changed[namespace]

    def _beside(self, work: Callable[..., None], *arguments: str) -> None:
        def run() -> None:
            try:
                work(*arguments)
            except Exception as error:
                self.failure = error

        threading.Thread(target=run, daemon=True).start()

    def _follow(self, kind: str) -> None:
        for event in self.client.watch(path(kind)):
            metadata = event["object"]["metadata"]
            namespace, key = metadata.get("namespace") or metadata["name"].partition("-")[0], (kind, metadata["name"])
            with self.lock:
                objects = self.objects[namespace]
                objects[key], self.changed[namespace] = event["object"], time.monotonic()
                if event["type"] == "DELETED":
                    del objects[key]
                for each in objects if kind == "Node" else [key]:
                    self.due.put((namespace, each))

    def _act(self) -> None:
        while True:
            namespace, key = self.due.get()
            objects, _ = self.state(namespace)
            match key[0] if key in objects else None:
                case "Pod":
                    self._run(objects[key], objects.get(("Node", objects[key]["spec"].get("nodeName"))))
                case "PersistentVolumeClaim":
                    self._provision(objects[key])
                case "PersistentVolume":
                    self._reclaim(objects[key])

    def _send(self, method: str, at: str, body: JSON) -> None:
        """After a conflict, the watch brings the newer object."""
        answer = self.client.send(method, at, body, "strategic-merge-patch+json" if method == "PATCH" else "json")
        if answer.code >= 300 and answer.code not in (404, 409):
            raise RuntimeError(f"{method} {at}: {answer.body}")

    def _run(self, pod: JSON, host: JSON) -> None:
        if get(host, "status", "conditions", 0, "status") != "True":
            return
        metadata, phase = pod["metadata"], pod["status"]["phase"]
        at, has_ended = path("Pod", metadata["namespace"], metadata["name"]), phase in ("Succeeded", "Failed")

        def report(**status: JSON) -> None:
            version = {"resourceVersion": metadata["resourceVersion"]}
            self._send("PATCH", f"{at}/status", {"metadata": version, "status": status})

        if "deletionTimestamp" in metadata and "slow" not in host["metadata"]["labels"]:
            if not has_ended:
                report(phase="Failed", conditions=readiness(False))
            elif metadata["deletionGracePeriodSeconds"]:
                self._send("DELETE", at, {"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}})
        elif phase == "Pending":
            is_ready = pod["spec"]["containers"][0]["image"] != "unready"
            report(phase="Running", podIP=next(self.addresses), startTime=now(), conditions=readiness(is_ready))

    def _provision(self, claim: JSON) -> None:
        metadata, spec = claim["metadata"], claim["spec"]
        if "volumeName" in spec or PROVISIONER not in metadata.get("annotations", {}).values():
            return
        self._send("POST", path("PersistentVolume"), {
            "metadata": {"name": f"{metadata['namespace']}-{metadata['uid']}",
                         "annotations": {"pv.kubernetes.io/provisioned-by": PROVISIONER}},
            "spec": {"storageClassName": spec["storageClassName"], "capacity": spec["resources"]["requests"],
                     "accessModes": spec["accessModes"], "persistentVolumeReclaimPolicy": "Delete",
                     "nfs": {"server": "nfs.invalid", "path": "/"},
                     "claimRef": {key: metadata[key] for key in ("namespace", "name", "uid")}}})

    def _reclaim(self, volume: JSON) -> None:
        if volume["status"]["phase"] == "Released" and volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete":
            self._send("DELETE", path("PersistentVolume", name=volume["metadata"]["name"]), {})
