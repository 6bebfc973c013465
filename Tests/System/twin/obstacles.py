"""The varied pods on which two nodes cannot be compared. The mode "node" takes such a variation back, and counts it."""
import re
from collections.abc import Callable
from dataclasses import dataclass

from .tree import JSON, get

UNITS = {"": 1, "n": 1e-9, "m": 1e-3, "Mi": 2**20, "Gi": 2**30, "E": 1e18}
HOOKED = [{"lifecycle": {"preStop": {"sleep": {"seconds": 3}}}}]


@dataclass(frozen=True)
class Obstacle:
    """`holds` takes a pod's spec. It must hold for `example`, and no obstacle may hold for `near`."""
    reason: str
    holds: Callable[[JSON], bool]
    example: JSON
    near: JSON


def _amount(quantity: JSON) -> float:
    number, unit = re.fullmatch(f"(.*?)({'|'.join(UNITS)})", str(quantity or 0)).groups()
    return float(number) * UNITS[unit]


def _containers(spec: JSON) -> list[JSON]:
    return spec.get("initContainers", []) + spec.get("containers", [])


def _amounts(spec: JSON, kind: str, resource: str = "") -> list[float]:
    """The requests or the limits of the pod and its containers, for one resource or for all."""
    return [_amount(quantity) for owner in [spec, *_containers(spec)]
            for name, quantity in (get(owner, "resources", kind) or {}).items() if resource in ("", name)]


def _has_group_alone(spec: JSON) -> bool:
    return get(spec, "securityContext", "runAsGroup") is not None and get(spec, "securityContext", "runAsUser") is None


def _has_optional_file(spec: JSON) -> bool:
    return any(get(each, "valueFrom", "fileKeyRef", "optional")
               for owner in _containers(spec) for each in owner.get("env", []))


def _hurries_hook(spec: JSON) -> bool:
    grace = spec.get("terminationGracePeriodSeconds")
    return grace is not None and grace < 10 and any(get(owner, "lifecycle", "preStop") for owner in _containers(spec))


def _has_tiny_disk(spec: JSON) -> bool:
    sizes = [_amount(get(volume, "emptyDir", "sizeLimit")) for volume in spec.get("volumes", [])]
    return any(0 < size < 2**20 for size in sizes + _amounts(spec, "limits", "ephemeral-storage"))


def _starves(spec: JSON) -> bool:
    return any(0 < amount < least for resource, least in [("cpu", 0.1), ("memory", 2**24)]
               for amount in _amounts(spec, "limits", resource))


def _overflows(spec: JSON) -> bool:
    return (any(amount > 1e15 for amount in _amounts(spec, "requests") + _amounts(spec, "limits"))
            or any(amount > 1e6 for amount in _amounts(spec, "limits", "cpu")))


def _limited(resource: str, quantity: str) -> JSON:
    return {"containers": [{"resources": {"limits": {resource: quantity}}}]}


def _reading_file(is_optional: bool) -> JSON:
    return {"containers": [{"env": [{"valueFrom": {"fileKeyRef": {"optional": is_optional}}}]}]}


OBSTACLES = [
    Obstacle("containerd 1.6 refuses a stock kubelet's sandbox with a group but no user", _has_group_alone,
             {"securityContext": {"runAsGroup": 1}}, {"securityContext": {"runAsGroup": 1, "runAsUser": 0}}),
    Obstacle("a stock kubelet does not start a container whose optional environment file is missing",
             _has_optional_file, _reading_file(True), _reading_file(False)),
    Obstacle("a hook races with the end of the grace period", _hurries_hook,
             {"terminationGracePeriodSeconds": 1, "containers": HOOKED},
             {"terminationGracePeriodSeconds": 10, "containers": HOOKED}),
    Obstacle("a stock kubelet evicts a pod whose limit of storage is 0, which for a worker is no limit",
             lambda spec: 0 in _amounts(spec, "limits", "ephemeral-storage"),
             _limited("ephemeral-storage", "0"), _limited("memory", "0")),
    Obstacle("each node evicts at its own pace", _has_tiny_disk,
             _limited("ephemeral-storage", "1"), _limited("ephemeral-storage", "1Mi")),
    Obstacle("the pod starves, at a step that chance picks", _starves, _limited("cpu", "1m"), _limited("cpu", "100m")),
    Obstacle("the amount overflows in the kernel or in a stock kubelet", _overflows,
             _limited("memory", "100E"), _limited("memory", "1000Gi"))]


def find(pod: JSON) -> str | None:
    """The reason of the first obstacle of this valid pod."""
    return next((each.reason for each in OBSTACLES if each.holds(pod["spec"])), None)
