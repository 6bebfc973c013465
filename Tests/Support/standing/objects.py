"""The workload's objects. As in most charts, no pod has a preStop hook, and none has a disruption budget."""

import base64
from typing import Any

from . import image
from .law import REQUEST_SECONDS_MAX
from .pods import GROUP, PORT

Object = dict[str, Any]
NAMESPACE: str = "standing"
RBAC: str = "rbac.authorization.k8s.io"
READY: Object = {"tcpSocket": {"port": PORT}, "periodSeconds": 2, "timeoutSeconds": int(REQUEST_SECONDS_MAX)}


def make(version: str, kind: str, name: str, **fields: object) -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "labels": {"app": name}}, **fields}


def path(item: Object, namespace: str = NAMESPACE) -> str:
    """The collection to which the object belongs."""
    group = "/api/v1" if item["apiVersion"] == "v1" else f"/apis/{item['apiVersion']}"
    is_global = item["kind"] in ("Namespace", "PersistentVolume", "APIService", "ValidatingWebhookConfiguration")
    return f"{group}{'' if is_global else f'/namespaces/{namespace}'}/{item['kind'].lower()}s"


def pods(role: str, *arguments: str, cpu: str = "200m", pod: Object | None = None, **container: object) -> Object:
    """The selector and the template of a role. Its replicas prefer different nodes."""
    selector = {"matchLabels": {"app": role}}
    apart = {"weight": 100, "podAffinityTerm": {"labelSelector": selector, "topologyKey": "kubernetes.io/hostname"}}
    resources = {"requests": {"cpu": cpu}}
    spec = {
        "affinity": {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [apart]}},
        "containers": [
            {"name": role, "image": image.NAME, "args": [role, *arguments], "resources": resources, **container}],
        **(pod or {}),
    }
    return {"selector": selector, "template": {"metadata": {"labels": {"app": role}}, "spec": spec}}


def deployment(replicas: int, spec: Object) -> Object:
    return make("apps/v1", "Deployment", spec["selector"]["matchLabels"]["app"], spec={"replicas": replicas, **spec})


def service(role: str, port: int, kind: str) -> Object:
    spec = {"type": kind, "selector": {"app": role}, "ports": [{"port": port, "targetPort": PORT}]}
    return make("v1", "Service", role, spec=spec)


def encoded(content: bytes) -> str:
    return base64.b64encode(content).decode()


def servers(certificate: bytes, key: bytes) -> list[Object]:
    keys = {"volumes": [{"name": "keys", "secret": {"secretName": "extension"}}]}
    mounts = [{"name": "keys", "mountPath": "/keys"}]
    return [
        make("v1", "Namespace", NAMESPACE),
        make("v1", "ConfigMap", "written"),
        make("v1", "Secret", "extension", data={"tls.crt": encoded(certificate), "tls.key": encoded(key)}),
        service("web", 80, "LoadBalancer"),
        service("extension", 443, "ClusterIP"),
        deployment(2, pods("web", readinessProbe=READY)),
        deployment(2, pods("extension", pod=keys, readinessProbe=READY, volumeMounts=mounts)),
        deployment(1, pods("idle", cpu="10m", readinessProbe=READY)),
    ]


def extensions(certificate: bytes) -> list[Object]:
    target = {"namespace": NAMESPACE, "name": "extension", "port": 443}
    webhook = {
        "name": GROUP, "admissionReviewVersions": ["v1"], "sideEffects": "None", "failurePolicy": "Fail",
        "timeoutSeconds": int(REQUEST_SECONDS_MAX),
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": NAMESPACE}},
        "objectSelector": {"matchLabels": {"app": "written"}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["configmaps"]}],
        "clientConfig": {"caBundle": encoded(certificate), "service": {**target, "path": "/validate"}},
    }
    api = {
        "group": GROUP, "version": "v1", "groupPriorityMinimum": 100, "versionPriority": 1,
        "caBundle": encoded(certificate), "service": target,
    }
    use = {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}
    autoscaler = {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "idle"},
        "minReplicas": 1, "maxReplicas": 4, "metrics": [{"type": "Resource", "resource": use}],
    }
    return [
        make("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", NAMESPACE, webhooks=[webhook]),
        make("apiregistration.k8s.io/v1", "APIService", f"v1.{GROUP}", spec=api),
        make("autoscaling/v2", "HorizontalPodAutoscaler", "idle", spec=autoscaler),
    ]


def clients(collector: str, port: int, cluster_ip: str) -> list[Object]:
    rule = {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get", "update"]}
    account = {"kind": "ServiceAccount", "name": "operator", "namespace": NAMESPACE}
    role = {"apiGroup": RBAC, "kind": "Role", "name": "operator"}
    node = [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}]
    return [
        make("v1", "ServiceAccount", "operator"),
        make(f"{RBAC}/v1", "Role", "operator", rules=[rule]),
        make(f"{RBAC}/v1", "RoleBinding", "operator", roleRef=role, subjects=[account]),
        make("coordination.k8s.io/v1", "Lease", "operator", spec={}),
        deployment(1, pods("operator", collector, str(port), pod={"serviceAccountName": "operator"})),
        make("apps/v1", "DaemonSet", "prober", spec=pods("prober", collector, str(port), cluster_ip, env=node)),
    ]
