"""A valid object of each kind, and the crowds that several tables share."""
import json

from Tests.System.twin.actions import NAMESPACE
from Tests.System.twin.bases import BASES

from .client import JSON, Item
from .row import Crowd, Objects

_RULE = {"apiGroups": ["example.com"], "apiVersions": ["v1"], "resources": ["things"], "operations": ["CREATE"]}
_JSON_PATCH = '[JSONPatch{op: "remove", path: "/a"}]'
_BASES: dict[str, JSON] = BASES | {
    "MutatingAdmissionPolicy": {"spec": {
        "matchConstraints": {"resourceRules": [_RULE]}, "reinvocationPolicy": "Never",
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": _JSON_PATCH}}]}},
    "MutatingAdmissionPolicyBinding": {"spec": {"policyName": "a"}},
    "ResourceQuota": {"spec": {"hard": {"pods": "100000"}}}}
READY: JSON = {"conditions": [{"type": "Ready", "status": "True"}]}


def address(number: int, network: int = 128) -> str:
    return f"10.{network + number // 62500}.{number // 250 % 250}.{number % 250 + 1}"


def sample(kind: str, number: int, namespace: str, **spec: object) -> Item:
    """`spec` has further fields. No two samples select the same pods, or claim the same name or address."""
    name = f"g{number}"
    text = json.dumps(_BASES.get(kind, {}))
    for old, new in (
        ('"app": "a"', f'"app": "{name}"'), (f'"namespace": "{NAMESPACE}"', f'"namespace": "{namespace}"'),
        ('"containers":', '"terminationGracePeriodSeconds": 0, "containers":'),
        ('"pool": {"name": "a"', f'"pool": {{"name": "{name}"'),
        ("10.200.0.0/24", f"{address(number, 200).rpartition('.')[0]}.{number % 250 & ~3}/30"),
    ):
        text = text.replace(old, new)
    body: JSON = json.loads(text)
    if prefix := {"APIService": "v1", "CustomResourceDefinition": "things"}.get(kind):
        spec["group"] = f"{name}.example.com"
        name = f"{prefix}.{spec['group']}"
    if spec:
        body["spec"] = body.get("spec", {}) | spec
    return Item(kind, address(number, 220) if kind == "IPAddress" else name, body)


def one(kind: str, **spec: object) -> Objects:
    return lambda number, namespace: [sample(kind, number, namespace, **spec)]


def node(name: str) -> Item:
    """A node without a kubelet."""
    room = {"cpu": "1000", "memory": "1000Gi", "pods": "100000"}
    labels = {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": "a"}
    status = READY | {"capacity": room, "allocatable": room}
    return Item("Node", name, {"metadata": {"labels": labels}, "status": status})


# The nodes that masters alone always have. The pods of a crowd are on the first.
HOME, SPARE = node("home"), node("spare")


def running_pod(number: int, app: str = "web", status: JSON | None = None, **spec: object) -> Item:
    pod = sample("Pod", number, "", **{"nodeName": HOME.name} | spec)
    running = {"phase": "Running", "podIP": address(number), "podIPs": [{"ip": address(number)}]} | READY
    return Item("Pod", pod.name, pod.body | {"metadata": {"labels": {"app": app}}}, running | (status or {}))


def crowd_of(kind: str, is_namespaced: bool = True) -> Crowd:
    return Crowd(f"{kind} objects", one(kind), is_namespaced)


PODS = Crowd("running pods", lambda number, _: [running_pod(number)])
NODES = Crowd("ready nodes", lambda number, _: [node(f"g{number}")], is_namespaced=False)
# What an application brings. No scheduler takes its pod, so that it needs no worker.
APPLICATIONS = Crowd("applications", lambda number, namespace: [
    sample("ConfigMap", number, namespace), sample("Deployment", number, namespace, replicas=0),
    sample("Service", number, namespace, selector={"app": f"g{number}"}),
    sample("Pod", number, namespace, schedulerName="none")])
