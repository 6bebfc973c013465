"""Generates CustomResourceDefinitions, and valid objects for them."""
from functools import partial
from random import Random

from .actions import Subject
from .manifests import conditions, metadata, scale, some
from .tree import JSON, get, replaced, text
from .walks import Example, Source

# kube-apiserver delays each create by 2 s while a definition is younger than 5 s, so many seeds share one.
SEEDS_PER_DEFINITION = 500
FIELD_COUNT = 24
FIELDS_PER_WALK = 4
PRESERVES = "x-kubernetes-preserve-unknown-fields"
SCALARS: dict[str, list[JSON]] = {"string": ["a", "b", "c"], "integer": [0, 1, 2], "boolean": [True, False]}
ROOT = ("spec", "versions", 0, "schema", "openAPIV3Schema")
SPEC = (*ROOT, "properties", "spec", "properties")
SHAPES = ["object", "object", "atomic object", "map", "map list", "map list", "set", "atomic list", "open"]


def _scalar(chance: Random, has_default: bool) -> JSON:
    name = chance.choice(list(SCALARS))
    return {"type": name, **({"default": chance.choice(SCALARS[name])} if has_default else {})}


def _object(chance: Random, depth: int) -> JSON:
    fields = {name: _schema(chance, depth - 1) for name in "uvw"[:chance.randint(2, 3)]}
    return {"type": "object", "properties": fields}


def _map_list(chance: Random, depth: int) -> JSON:
    item = _object(chance, depth)
    keys: JSON = {"id": {"type": "string"}}
    if chance.random() < 0.4:
        keys["zone"] = {"type": "string", "default": "a"}
    return {"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": list(keys),
            "items": {**item, "required": ["id"], "properties": keys | item["properties"]}}


def _schema(chance: Random, depth: int, shape: str = "") -> JSON:
    match shape or (chance.choice(SHAPES) if depth > 0 and chance.random() < 0.5 else "scalar"):
        case "object":
            return {**_object(chance, depth), **({"default": {}} if chance.random() < 0.15 else {})}
        case "atomic object":
            return {**_object(chance, depth), "x-kubernetes-map-type": "atomic"}
        case "map":
            values = chance.choice([_scalar(chance, False), _object(chance, depth)])
            return {"type": "object", "additionalProperties": values,
                    "x-kubernetes-map-type": chance.choice(["granular", "granular", "atomic"])}
        case "map list":
            return _map_list(chance, depth)
        case "set":
            return {"type": "array", "x-kubernetes-list-type": "set", "items": _scalar(chance, False)}
        case "atomic list":
            return {"type": "array", "items": chance.choice([_scalar(chance, False), _object(chance, depth)])}
        case "open":
            return {**chance.choice([{}, {"type": "object"}, _object(chance, depth)]), PRESERVES: True}
    return {**_scalar(chance, chance.random() < 0.3), **({"nullable": True} if chance.random() < 0.15 else {})}


def definition(number: int) -> JSON:
    chance = Random(f"definition {number}")
    shapes = [SHAPES[index % len(SHAPES)] for index in range(FIELD_COUNT)]
    fields = {f"{shape.replace(' ', '')}{index}": _schema(chance, 2, shape)
              for index, shape in enumerate(shapes)}
    condition = {"type": "object", "required": ["type"], "properties": {"type": {"type": "string"}}, PRESERVES: True}
    status = {"replicas": {"type": "integer"}, "conditions": {
        "type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"], "items": condition}}
    schema = {"type": "object", "properties": {
        "spec": {"type": "object", "properties": {"replicas": {"type": "integer"}, **fields}},
        "status": {"type": "object", "properties": status}}}
    subresources = {"status": {}, "scale": {
        "specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema},
               "subresources": subresources}
    group = f"d{number}.example.com"
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": f"customs.{group}"}, "spec": {
                "group": group, "scope": "Namespaced", "names": {"plural": "customs", "kind": "Custom"},
                "versions": [version]}}


def reduced(whole: JSON, bodies: list[JSON]) -> JSON:
    """The definition without the fields of `spec` that have no default and occur in none of the bodies."""
    used = text(bodies).replace("/", '"')  # JSON patches name fields in pointers.
    fields = {name: schema for name, schema in get(whole, *SPEC).items()
              if f'"{name}"' in used or "default" in schema or name == "replicas"}
    return replaced(whole, SPEC, fields)


def _free(chance: Random, depth: int) -> JSON:
    """A value of any type, for a place without a schema."""
    if depth == 0 or chance.random() < 0.4:
        return chance.choice(["a", "b", 1, 1.5, True, [], ["a", "b"], [{"id": "a"}]])
    return {key: _free(chance, depth - 1) for key in some(chance, "pq")}


def _value(chance: Random, schema: JSON) -> JSON:
    if schema.get("nullable") and chance.random() < 0.25:
        return None
    match schema.get("type"):
        case None:
            return _free(chance, 2)
        case "object":
            fields = {name: _value(chance, each) for name, each in schema.get("properties", {}).items()
                      if chance.random() < 0.55}
            if values := schema.get("additionalProperties"):
                fields |= {key: _value(chance, values) for key in some(chance, "pq")}
            return fields | {key: _free(chance, 2) for key in some(chance, "pq" if PRESERVES in schema else "")}
        case "array" if schema.get("x-kubernetes-list-type") == "map":
            return [{**_value(chance, schema["items"]), "id": name} for name in some(chance, "abc")]
        case "array" if schema.get("x-kubernetes-list-type") == "set":
            return some(chance, SCALARS[schema["items"]["type"]])
        case "array":
            return [_value(chance, schema["items"]) for _ in range(chance.randint(0, 2))]
    return chance.choice(SCALARS[schema["type"]])


def _status(chance: Random) -> JSON:
    return {"status": {"replicas": chance.randint(0, 2), "conditions": conditions(chance)}}


def _manifest(fields: JSON, chance: Random) -> JSON:
    return {"metadata": metadata(chance), "spec": _value(chance, {"type": "object", "properties": fields})}


def example(seed: int) -> Example:
    whole = definition(seed // SEEDS_PER_DEFINITION)
    fields = dict(Random(f"fields {seed}").sample(list(get(whole, *SPEC).items()), FIELDS_PER_WALK))
    manifest = partial(_manifest, {**fields, "replicas": {"type": "integer"}})
    subject = Subject(f"{whole['spec']['group']}/v1", "Custom", "customs")
    return Example(subject, manifest, {"status": _status, "scale": scale}, whole)


def sources() -> list[Source]:
    return [Source("Custom", "valid", example)]
