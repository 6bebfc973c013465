"""Values as earlier releases of kube-apiserver left them in etcd, for kinds whose fields have changed since."""

import json

from Tests.Support.Harness.wire import encode


def field(number: int, *parts: bytes | str) -> bytes:
    payload = b"".join(part.encode() if isinstance(part, str) else part for part in parts)
    return encode({number: payload})


def whole(number: int, value: int) -> bytes:
    return encode({number: value})


def stored(version: str, kind: str, name: str, *body: bytes) -> bytes:
    label = field(11, field(1, "aged"), field(2, "yes"))
    metadata = field(1, field(1, name), field(3, "default"), field(5, name), field(8, whole(1, 1_600_000_000)), label)
    return b"k8s\0" + field(1, field(1, version), field(2, kind)) + field(2, metadata, *body)


def path(*parts: bytes) -> bytes:
    return field(1, field(1, "/"), *parts)


NUMBERED = field(1, "web") + field(2, whole(1, 0), whole(2, 8080), field(3))
NAMED = field(1, "web") + field(2, whole(1, 1), whole(2, 0), field(3, "http"))
BUCKET = field(1) + field(2, whole(1, 0), whole(2, 0), field(3)) + field(3, field(2, "Bucket"), field(3, "files"))
PATHS = path(field(2, NUMBERED)) + path(field(2, BUCKET), field(3, "Prefix"))
SPEC = field(2, field(1, NAMED), field(3, field(1, "a.test"), field(2, field(1, PATHS))))
ZONE = field(5, field(1, "topology.kubernetes.io/zone"), field(2, "a"))
ENDPOINT = field(2, field(1, "10.244.9.9"), field(2, whole(1, 1)), ZONE, field(7, field(1, field(1, "b"))))
AS_JSON = {
    "apiVersion": "extensions/v1beta1",
    "kind": "Ingress",
    "metadata": {
        "name": "text",
        "namespace": "default",
        "uid": "text",
        "creationTimestamp": "2020-01-01T00:00:00Z",
        "labels": {"aged": "yes"},
    },
    "spec": {
        "backend": {"serviceName": "web", "servicePort": "http"},
        "rules": [{"http": {"paths": [{"backend": {"serviceName": "web", "servicePort": 80}}]}}],
    },
}
OBJECTS = {
    "/registry/ingress/default/oldest": stored("extensions/v1beta1", "Ingress", "oldest", SPEC),
    "/registry/ingress/default/old": stored("networking.k8s.io/v1beta1", "Ingress", "old", SPEC),
    "/registry/ingress/default/text": json.dumps(AS_JSON).encode(),
    "/registry/endpointslices/default/hinted": stored(
        "discovery.k8s.io/v1beta1", "EndpointSlice", "hinted", ENDPOINT, field(4, "IPv4")
    ),
}
