"""What a user or a machine does in a walk of settled states, as values; how it is carried out, and how it is printed.

Each walk has a namespace, nodes and volumes of its own, so that many run at once. Their names begin with `HERE`, which
becomes the name of the walk's namespace when a move is carried out.
"""
import json
import re
from dataclasses import dataclass
from enum import StrEnum
from shlex import quote

from .client import Client
from .tree import JSON, text

HERE = "walk0"
# Followed by KIND/NAME, this stands for the UID that such an object has when a move is carried out.
UID_OF = "uid-of:"
# The kinds that the walks touch, with their API versions.
VERSIONS = {
    "Pod": "v1", "Service": "v1", "Endpoints": "v1", "ReplicationController": "v1", "ResourceQuota": "v1",
    "ConfigMap": "v1", "PersistentVolumeClaim": "v1", "PersistentVolume": "v1", "Node": "v1", "Namespace": "v1",
    "Deployment": "apps/v1", "ReplicaSet": "apps/v1", "StatefulSet": "apps/v1", "DaemonSet": "apps/v1",
    "ControllerRevision": "apps/v1", "Job": "batch/v1", "PodDisruptionBudget": "policy/v1",
    "EndpointSlice": "discovery.k8s.io/v1", "StorageClass": "storage.k8s.io/v1", "ServiceAccount": "v1",
    "CronJob": "batch/v1", "HorizontalPodAutoscaler": "autoscaling/v2", "Thing": "example.com/v1"}
GLOBAL = {"PersistentVolume", "Node", "Namespace", "StorageClass"}
PLURALS = {"Endpoints": "endpoints", "StorageClass": "storageclasses"}


def path(kind: str, namespace: str = "", name: str = "") -> str:
    version = VERSIONS[kind]
    scope = f"/namespaces/{namespace}" if namespace and kind not in GLOBAL else ""
    plural = PLURALS.get(kind, kind.lower() + "s")
    return f"/{'apis' if '/' in version else 'api'}/{version}{scope}/{plural}/{name}".rstrip("/")


class Deed(StrEnum):
    APPLY = "apply"
    PATCH = "patch"
    REPORT = "report"  # a patch of the status, as a kubelet sends it
    DELETE = "delete"  # the body has the DeleteOptions
    EVICT = "evict"


@dataclass(frozen=True)
class Move:
    """A number as `name` chooses among the running pods, in an order that is the same on both servers."""
    deed: Deed
    kind: str
    name: str | int
    body: JSON = None
    is_compared: bool = True  # false if only the next move makes the outcome certain

    @property
    def content(self) -> JSON:
        if self.deed != Deed.APPLY:
            return self.body
        metadata = {"name": self.name, **self.body.get("metadata", {})}
        return {"apiVersion": VERSIONS[self.kind], "kind": self.kind, **self.body, "metadata": metadata}

    def perform(self, client: Client, namespace: str, pods: list[str], uids: dict[str, str]) -> int:
        """Returns the status of the answer, or 0 if there is no pod to choose."""
        if isinstance(self.name, int) and not pods:
            return 0
        name = pods[self.name % len(pods)] if isinstance(self.name, int) else self.name.replace(HERE, namespace)
        content = re.sub(rf'{UID_OF}([^"]*)', lambda found: uids.get(found[1], "absent"), text(self.content))
        at, body = path(self.kind, namespace, name), json.loads(content.replace(HERE, namespace))
        match self.deed:
            case Deed.APPLY:
                return client.send("PATCH", f"{at}?fieldManager=kubectl&force=true", body, "apply-patch+yaml").code
            case Deed.PATCH:
                return client.send("PATCH", at, body, "merge-patch+json").code
            case Deed.REPORT:
                return client.send("PATCH", f"{at}/status", body, "strategic-merge-patch+json").code
            case Deed.DELETE:
                return client.send("DELETE", at, body).code
            case Deed.EVICT:
                return client.send("POST", f"{at}/eviction", _eviction(name)).code

    @property
    def command(self) -> str:
        name = "POD" if isinstance(self.name, int) else self.name
        target, body = f"{self.kind.lower()} {name}", quote(text(self.content))
        match self.deed:
            case Deed.APPLY:
                return f"echo {body} | kubectl apply --server-side --force-conflicts -f -"
            case Deed.PATCH:
                return f"kubectl patch {target} --type=merge -p {body}"
            case Deed.REPORT:
                return f"kubectl patch {target} --subresource=status -p {body}"
            case Deed.DELETE:
                force = " --force --grace-period=0" if "gracePeriodSeconds" in self.body else ""
                return f"kubectl delete {target} --wait=false --cascade={self.body['propagationPolicy'].lower()}{force}"
            case Deed.EVICT:
                at = path("Pod", HERE, name)
                return f"echo {quote(text(_eviction(name)))} | kubectl create --raw {at}/eviction -f -"


def _eviction(name: str) -> JSON:
    return {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
