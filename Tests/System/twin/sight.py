"""What is compared of a settled state: the whole objects, without the values that two runs of Kubernetes do not share.

These are identities, times, generated names and hashes, addresses, the order of conditions and endpoints, the number of
writes that led to the state, and messages, which count the nodes of other walks.
"""
import re
from collections import defaultdict
from collections.abc import Iterator

from .compare import ABSENT, Aspect, Difference, inside, nodes
from .moves import HERE
from .normalise import CHOSEN, TIME
from .stage import Key
from .tree import JSON, get, text

# The twin's annotation on an object whose controller it has woken.
WOKEN = "example.com/woken"
DROPPED = {"uid", "resourceVersion", "managedFields", "message", "generation", "observedGeneration", "ca.crt", WOKEN,
           "endpoints.kubernetes.io/last-change-trigger-time", "tern.local/surplus"}
UNORDERED = {"conditions", "endpoints", "addresses", "notReadyAddresses", "subsets", "taints", "finalizers"}
HASH = "[bcdfghjklmnpqrstvwxz2456789]"
PATTERNS = [(CHOSEN["uid"], "<uid>"), (TIME, "<time>"), (re.compile(r"\b10\.\d+\.\d+\.\d+"), "<address>"),
            (re.compile(rf"(?<=-){HASH}{{5,10}}\b|^{HASH}{{6,10}}$"), "<hash>")]


def seen(document: JSON, namespace: str) -> JSON:
    result = _plain(document, namespace)
    result["metadata"].setdefault("annotations", {})  # The time of the last change may have been the only one.
    if observed := get(document, "status", "observedGeneration"):
        result["status"]["is up to date"] = observed == document["metadata"].get("generation")
    return result


def _plain(value: JSON, namespace: str, key: str = "") -> JSON:
    if isinstance(value, dict):
        return {_plain(name, namespace) if key == "disruptedPods" else name: _plain(value[name], namespace, name)
                for name in sorted(value) if name not in DROPPED}
    if isinstance(value, list):
        items = [_plain(item, namespace) for item in value]
        return sorted(items, key=lambda item: (get(item, "type") or "", text(item))) if key in UNORDERED else items
    if isinstance(value, str) and len(value) > 4:
        value = value.replace(namespace, HERE)
        for pattern, alias in PATTERNS:
            value = pattern.sub(alias, value)
    return value


def _order(document: JSON) -> list[str]:
    """Sorts objects with generated names, first by what tells them apart for a user."""
    places = [("metadata", "name"), ("metadata", "annotations"), ("metadata", "labels"), ("revision",),
              ("spec", "containers"), ("spec", "nodeName"), ("status", "phase"), ()]
    return [text(get(document, *place)) for place in places]


def running_pods(objects: dict[Key, JSON]) -> list[str]:
    return sorted((name for kind, name in objects if get(objects[kind, name], "status", "phase") == "Running"),
                  key=lambda name: _order(objects["Pod", name]))


def _brief(document: JSON) -> str:
    parts = [document["metadata"]["name"], get(document, "spec", "containers", 0, "image"),
             get(document, "spec", "nodeName"), get(document, "status", "phase"), document.get("revision"),
             "deletionTimestamp" in document["metadata"] and "deleted"]
    return " ".join(str(part) for part in parts if part)


def differences(ours: dict[Key, JSON], theirs: dict[Key, JSON]) -> Iterator[Difference]:
    """Compares what `seen` made of the objects. Where their numbers differ, the rest mostly follows from that."""
    kinds: dict[str, tuple[list[JSON], list[JSON]]] = defaultdict(lambda: ([], []))
    for side, objects in enumerate((ours, theirs)):
        for (kind, _), document in objects.items():
            kinds[kind][side].append(document)
    for kind in sorted(kinds, key=lambda kind: (len(kinds[kind][0]) == len(kinds[kind][1]), kind != "Pod", kind)):
        mine, other = (sorted(side, key=_order) for side in kinds[kind])
        if len(mine) != len(other):
            lists = [", ".join(map(_brief, side)) or ABSENT for side in (mine, other)]
            yield Difference(Aspect.OBJECT, f"{'more' if len(mine) > len(other) else 'fewer'} of {kind}", *lists)
        elif mine != other:
            for pair in zip(mine, other, strict=True):
                yield from inside(pair[1], nodes(Aspect.OBJECT, *pair, kind))
