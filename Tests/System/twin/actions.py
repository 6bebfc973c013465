"""What a user does, as values. A walk is planned before it is played, so both servers get the same actions."""
from dataclasses import dataclass
from enum import StrEnum

from .manners import PLAIN, Manner
from .tree import JSON

NAMESPACE = "twin"
NAME = "twin-a"


@dataclass(frozen=True)
class Subject:
    """The one object that the actions of a walk address."""
    api_version: str
    kind: str
    plural: str
    namespace: str = NAMESPACE  # empty for a kind without namespaces
    name: str = NAME
    is_readable: bool = True  # false for kinds that can only be created, such as TokenReview

    @property
    def collection(self) -> str:
        root = "/apis/" if "/" in self.api_version else "/api/"
        return root + self.api_version + (f"/namespaces/{self.namespace}/" if self.namespace else "/") + self.plural

    @property
    def path(self) -> str:
        return f"{self.collection}/{self.name}"

    @property
    def resource(self) -> str:
        """The name for kubectl, with version and group."""
        group, _, version = self.api_version.rpartition("/")
        return f"{self.plural}.{version}.{group}" if group else self.plural


class Verb(StrEnum):
    CREATE = "create"
    REPLACE = "replace"  # PUT of a manifest, with the current resourceVersion
    EDIT = "edit"  # GET, merge the body into the result, PUT
    MERGE = "merge patch"
    STRATEGIC = "strategic patch"
    JSON_PATCH = "json patch"
    APPLY = "apply"  # a bare request, as from Helm or Flux
    KUBECTL_APPLY = "kubectl apply --server-side"  # also takes over the fields of client-side apply
    CLIENT_APPLY = "kubectl apply"
    DELETE = "delete"  # the body has the DeleteOptions
    PAUSE = "pause"  # until the next second, which is the resolution of times in managedFields


@dataclass(frozen=True)
class Action:
    """`body` lacks apiVersion, kind and name; `manifest` adds them."""
    verb: Verb
    body: JSON = None
    manager: str = ""
    subresource: str = ""
    is_forced: bool = False
    is_dry: bool = False
    manner: Manner = PLAIN  # of a bare request; kubectl has its own

    def manifest(self, subject: Subject) -> JSON:
        is_scale = self.subresource == "scale"
        version, kind = ("autoscaling/v1", "Scale") if is_scale else (subject.api_version, subject.kind)
        metadata = {"name": subject.name, **(self.body.get("metadata") or {})}
        rest = {key: value for key, value in self.body.items() if key != "metadata"}
        return {"apiVersion": version, "kind": kind, "metadata": metadata, **rest}


@dataclass(frozen=True)
class Walk:
    subject: Subject
    actions: tuple[Action, ...]
    # The CustomResourceDefinition of the subject, if it is a custom resource.
    definition: JSON = None
    # The first actions, which shrinking must not change.
    fixed_count: int = 0
