"""Examples for every kind that the reference lets clients create, from its discovery and its OpenAPI documents."""
from collections.abc import Callable
from dataclasses import replace
from functools import cache, partial
from random import Random

from . import definitions
from .actions import NAME, NAMESPACE, Subject
from .bases import ALTERNATIVES, BASES
from .client import Client
from .manifests import scale
from .schema import Place, Schema
from .tree import JSON, get, merged, without
from .walks import Example, Generator, Source

NAMES = {"APIService": "v1.example.com", "CustomResourceDefinition": "things.example.com", "IPAddress": "192.0.2.9"}
# These limit the other objects of their namespace.
LIMITING = {"LimitRange", "ResourceQuota"}
# Only dry runs create these: a server would call out for them, or write their status past the admission policy.
NEVER_STORED = {"APIService", "CustomResourceDefinition", "ValidatingAdmissionPolicy"}
# Only dry runs change these, after the creation of a harmless one.
HARMLESS = {"MutatingWebhookConfiguration": {}, "ValidatingWebhookConfiguration": {},
            "ServiceCIDR": BASES["ServiceCIDR"]}
# The fields that each subresource writes.
SUBRESOURCES: dict[str, Place] = {
    "status": ("status",), "approval": ("status", "conditions"), "ephemeralcontainers": ("spec", "ephemeralContainers"),
    "resize": ("spec", "containers", "[]", "resources")}


def sources(client: Client) -> list[Source]:
    groups = client.require("GET", "/apis")["groups"]
    versions = ["v1", *sorted(version["groupVersion"] for group in groups for version in group["versions"])]
    found = [Source("Custom", "schema", _custom)]
    # Tern serves no alpha version. The reference has one only because a feature gate needs it.
    for version in (each for each in versions if "alpha" not in each):
        root = f"/apis/{version}" if "/" in version else "/api/v1"
        resources = client.require("GET", root)["resources"]
        components = cache(partial(_components, client, root))
        for resource in resources:
            if "/" not in resource["name"] and "create" in resource["verbs"]:
                subject = _subject(version, resource)
                parts = [each["name"].partition("/")[2] for each in resources
                         if each["name"].startswith(subject.plural + "/")]
                schema = cache(partial(_schema, subject, components))
                found.append(Source(subject.kind, "schema", partial(_example, subject, parts, schema), version))
    return found


def _subject(version: str, resource: JSON) -> Subject:
    kind = resource["kind"]
    namespace = "" if not resource["namespaced"] else f"{NAMESPACE}-limits" if kind in LIMITING else NAMESPACE
    is_review = kind.endswith("Review")
    name = "" if is_review else NAMES.get(kind, NAME)
    return Subject(version, kind, resource["name"], namespace, name, is_readable="get" in resource["verbs"])


def _components(client: Client, root: str) -> JSON:
    return client.require("GET", f"/openapi/v3{root}")["components"]["schemas"]


def _schema(subject: Subject, components: Callable[[], JSON]) -> Schema:
    group, _, version = subject.api_version.rpartition("/")
    wanted = {"group": group, "version": version, "kind": subject.kind}
    root = next(each for each in components().values() if wanted in each.get("x-kubernetes-group-version-kind", []))
    return Schema(root, components())


def _generator(schema: Schema, base: JSON, focus: Place) -> Generator:
    """All manifests of a walk vary around one place, so that they collide."""
    def manifest(chance: Random) -> JSON:
        document = base
        for _ in range(chance.choice([0, 1, 1, 1, 1, 2, 2, 3])):
            document = schema.varied(chance, document, schema.near(chance, focus))
        return document

    return manifest


def _example(subject: Subject, parts: list[str], read_schema: Callable[[], Schema], seed: int) -> Example:
    schema, chance, kind = read_schema(), Random(f"focus {seed}"), subject.kind
    base = BASES.get(f"{kind}.{subject.api_version.partition('/')[0]}") or BASES.get(kind, {})
    focus = schema.focus(chance)
    if kind in ALTERNATIVES and len(focus) > 2 and chance.random() < 0.7:
        base = without(base, ALTERNATIVES[kind])
    subresources = {part: _generator(schema, {} if part == "status" else base, schema.focus(chance, SUBRESOURCES[part]))
                    for part in parts if part in SUBRESOURCES}
    if "scale" in parts:
        subresources["scale"] = scale
    is_dry = kind in NEVER_STORED or kind in HARMLESS or not subject.is_readable
    return Example(subject, _generator(schema, base, focus), subresources, None, is_dry, HARMLESS.get(kind))


def _custom(seed: int) -> Example:
    valid = definitions.example(seed)
    schema = Schema(get(valid.definition, *definitions.ROOT), {})
    varied = _generator(schema, {}, schema.focus(Random(f"focus {seed}")))
    return replace(valid, manifest=lambda chance: merged(valid.manifest(chance), varied(chance)))
