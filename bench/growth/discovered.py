"""The rows that a running server names itself: one for each kind, and one for each path without a resource."""
from functools import partial

from . import tables
from .client import Client, Item, Resource
from .row import Place, Row, reading
from .samples import APPLICATIONS, HOME, NODES, PODS, crowd_of, sample

LEFT_OUT = {"PodCertificateRequest": "only a node can create one, with a proof that it has the pod's key"}
_DOCUMENTS = ("/api", "/openapi")
# These answers have an entry for each group or kind.
_LISTS = {"/", "/apis", "/openapi/v2", "/openapi/v3"}
_REVIEWS_OF_BOUND_USER = {"SubjectAccessReview", "LocalSubjectAccessReview"}
_BAD_VERDICT = {"/tern/health": (503,)}


def _life(kind: str, place: Place) -> None:
    item = sample(kind, next(place.numbers), place.namespace)
    place.create(item)
    place.patch(item, {"metadata": {"labels": {"changed": "yes"}}})
    place.delete(item)


def _review(kind: str, place: Place) -> None:
    place.system.client.create(Item(kind, "", sample(kind, 0, place.namespace).body), place.namespace)


def _binding(place: Place) -> None:
    pod = sample("Pod", next(place.numbers), place.namespace, schedulerName="none")
    place.create(pod)
    place.create(Item("Binding", pod.name, {"target": {"name": HOME.name}}))
    place.delete(pod)


def _kind_row(kind: str, resource: Resource) -> Row:
    row = partial(Row, f"kind/{kind}", is_namespaced=resource.is_namespaced)
    if kind == "Binding":
        return row(PODS, _binding)
    if "create" not in resource.verbs:
        path = f"{resource.path('NAMESPACE')}?labelSelector=app%3Dnone"
        return row(PODS if resource.is_namespaced else NODES, reading(path), is_read=True)
    if "delete" not in resource.verbs:
        linear = "each binding names the user, who is refused" if kind in _REVIEWS_OF_BOUND_USER else ""
        return row(crowd_of("RoleBinding"), partial(_review, kind), linear=linear, is_read=True)
    return row(crowd_of(kind, resource.is_namespaced), partial(_life, kind))


def _path_row(path: str) -> Row:
    is_document = path == "/" or path.startswith(_DOCUMENTS)
    crowd = crowd_of("CustomResourceDefinition", is_namespaced=False) if is_document else APPLICATIONS
    linear = "the answer lists each of them" if path in _LISTS else ""
    return Row(f"path{path}", crowd, reading(path, _BAD_VERDICT.get(path, ())), linear=linear, is_namespaced=False,
               is_read=True, has_peer=not path.startswith("/tern/"))


def rows(client: Client) -> list[Row]:
    kinds = [_kind_row(kind, resource) for kind, resource in client.resources.items() if kind not in LEFT_OUT]
    served = [path for path in sorted(tables.own_paths()) if path in _BAD_VERDICT or client.send("GET", path)[0] == 200]
    return kinds + [_path_row(path) for path in ["/", *client.read("/")["paths"], *served]]
