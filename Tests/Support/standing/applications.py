"""The objects of the workload with data, and how the API's pods and nodes become a `Look`."""

from datetime import datetime

from . import image
from .history import CLAIMS, UNAVAILABLE_MAX, Group, Look, Pod
from .objects import READY, Object, deployment, make, service
from .volumes import DATA, OWN

NAMESPACE: str = "standing-data"
SIZE: Object = {"storage": "100Mi"}
LOCAL: Object = {"accessModes": ["ReadWriteOnce"], "storageClassName": "local", "resources": {"requests": SIZE}}
HOSTNAME: str = "kubernetes.io/hostname"
# The node that each group prefers, counted from the last name. So a sequence of faults meets the same pods again.
HOMES: dict[Group, int] = {Group.WRITER: 0, Group.CACHE: 0, Group.DATABASE: 1, Group.BUILDER: 1, Group.BARE: 2}


def template(group: Group, nodes: list[str], collector: tuple[str, int]) -> Object:
    ephemeral = {"ephemeral": {"volumeClaimTemplate": {"spec": LOCAL}}}
    own: Object = ephemeral if group is Group.BUILDER else {"emptyDir": {}}
    fields = {"POD": "metadata.uid", "NODE": "spec.nodeName"}
    container: Object = {
        "name": group, "image": image.NAME, "args": [group if group in CLAIMS else "holder", *map(str, collector)],
        "env": [{"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}} for name, path in fields.items()],
        "volumeMounts": [{"name": "own", "mountPath": str(OWN)}], "resources": {"requests": {"cpu": "50m"}},
    }
    volumes = [{"name": "own", **own}]
    if group in CLAIMS:
        volumes.append({"name": "data", "persistentVolumeClaim": {"claimName": group}})
        container["volumeMounts"].append({"name": "data", "mountPath": str(DATA)})
        container["readinessProbe"] = READY
    home = {"key": HOSTNAME, "operator": "In", "values": [sorted(nodes, reverse=True)[HOMES[group] % len(nodes)]]}
    preferred = {"weight": 100, "preference": {"matchExpressions": [home]}}
    spec = {
        "containers": [container], "volumes": volumes, "terminationGracePeriodSeconds": 2,
        "automountServiceAccountToken": False,
        "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [preferred]}},
        "tolerations": [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}],
    }
    return {"metadata": {"labels": {"app": group}}, "spec": spec}


def bare_pod(nodes: list[str], collector: tuple[str, int]) -> Object:
    return make("v1", "Pod", Group.BARE, spec=template(Group.BARE, nodes, collector)["spec"])


def everything(nodes: list[str], collector: tuple[str, int], shared: str) -> list[Object]:
    """`shared` is a folder that all nodes have in common. Like storage on its own network, no outage cuts it off."""

    def pods(group: Group) -> Object:
        return {"selector": {"matchLabels": {"app": group}}, "template": template(group, nodes, collector)}

    def budget(group: Group) -> Object:
        spec = {"selector": {"matchLabels": {"app": group}}, "maxUnavailable": UNAVAILABLE_MAX}
        return make("policy/v1", "PodDisruptionBudget", group, spec=spec)

    many = {"accessModes": ["ReadWriteMany"], "storageClassName": ""}
    claim = {**many, "volumeName": NAMESPACE, "resources": {"requests": SIZE}}
    return [
        make("v1", "Namespace", NAMESPACE),
        make("v1", "PersistentVolume", NAMESPACE, spec={**many, "capacity": SIZE, "hostPath": {"path": shared}}),
        make("v1", "PersistentVolumeClaim", Group.WRITER, spec=claim),
        make("v1", "PersistentVolumeClaim", Group.DATABASE, spec=LOCAL),
        make("apps/v1", "StatefulSet", Group.DATABASE, spec=pods(Group.DATABASE)),
        *(service(group, 80, "NodePort") for group in CLAIMS),
        *(deployment(group.replicas, pods(group)) for group in Group if not group.stays_on_its_node),
        *(budget(group) for group in Group if group.has_budget),
    ]


def readiness(item: Object) -> Object:
    return next((each for each in item.get("status", {}).get("conditions") or [] if each["type"] == "Ready"), {})


def is_ready(item: Object) -> bool:
    return readiness(item).get("status") == "True"


def look(began: float, ended: float, pods: list[Object], nodes: list[Object]) -> Look:
    def pod(item: Object) -> Pod:
        metadata = item["metadata"]
        is_ending = "deletionTimestamp" in metadata or item["status"].get("phase") in ("Failed", "Succeeded")
        group, node = Group(metadata["labels"]["app"]), item["spec"].get("nodeName", "")
        reason = item["status"].get("reason", "")
        return Pod(metadata["uid"], metadata["name"], group, node, is_ready(item), is_ending, reason)

    def transition(node: Object) -> float:
        text = readiness(node).get("lastTransitionTime")
        return datetime.fromisoformat(text).timestamp() if text else 0

    unready = {node["metadata"]["name"]: transition(node) for node in nodes if not is_ready(node)}
    return Look(began, ended, tuple(map(pod, pods)), unready)
