"""A small valid object of each kind, into which schema.py puts further fields. Other kinds need no field."""
from base64 import b64encode

from .actions import NAMESPACE
from .tree import JSON

REQUEST = """\
-----BEGIN CERTIFICATE REQUEST-----
MIGLMD8CAQAwDDEKMAgGA1UEAwwBYTAqMAUGAytlcAMhAIp0MVQuXfKOFZcF/B46
l4DIATb1ENTpJYbwGuHQFRrmoAAwBQYDK2VwA0EAQ2Xacl5TXaaIHxk/iLO/AIqj
zJlAiH7JsxxKRDQVYTjdTW1K6kRcbGL1HSq1RAJ9FMrT42j5yMg/XVj/P+srDA==
-----END CERTIFICATE REQUEST-----
"""
CERTIFICATE = """\
-----BEGIN CERTIFICATE-----
MIIBLjCB4aADAgECAhRy7nUFH+z5mjvZAMiom/rHxlSIvzAFBgMrZXAwDDEKMAgG
A1UEAwwBYTAgFw0yNjEyMjgwMTMyMzBaGA8yMTI2MTIwNDAxMzIzMFowDDEKMAgG
A1UEAwwBYTAqMAUGAytlcAMhAIp0MVQuXfKOFZcF/B46l4DIATb1ENTpJYbwGuHQ
FRrmo1MwUTAdBgNVHQ4EFgQUkFtwSorOynZUmrgdc3wXeTLCPCQwHwYDVR0jBBgw
FoAUkFtwSorOynZUmrgdc3wXeTLCPCQwDwYDVR0TAQH/BAUwAwEB/zAFBgMrZXAD
QQCaAyBiZTKYrJUOKJY0+Vtt/a6qIX05GChhrRWUc5V26VsV/FTpIlV6e6nDWe7L
24qUl7FvdCJHgCeI7w8NQTwK
-----END CERTIFICATE-----
"""
_POD = {"containers": [{"name": "a", "image": "a:1"}]}
_TEMPLATE = {"metadata": {"labels": {"app": "a"}}, "spec": _POD}
_WORKLOAD = {"spec": {"selector": {"matchLabels": {"app": "a"}}, "template": _TEMPLATE}}
_JOB = {"spec": {"template": {"spec": {**_POD, "restartPolicy": "Never"}}}}
_RULE = {"apiGroups": ["example.com"], "apiVersions": ["v1"], "resources": ["things"], "operations": ["CREATE"]}
_WEBHOOKS = {"webhooks": [{"name": "a.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None",
                           "clientConfig": {"service": {"namespace": "a", "name": "a"}}}]}
_ROLE = {"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]}
_BINDING = {"roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "a"},
            "subjects": [{"kind": "User", "name": "a"}]}
_CLAIM = {"spec": {"devices": {"requests": [{"name": "a", "exactly": {"deviceClassName": "a"}}]}}}
_ACCESS = {"resourceAttributes": {"namespace": NAMESPACE, "verb": "get", "resource": "pods"}}
_TARGET = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"}
_ABOUT = {"kind": "Pod", "namespace": NAMESPACE, "name": "a"}

BASES: dict[str, JSON] = {
    "APIService": {"spec": {"group": "example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}},
    "Binding": {"target": {"name": "a"}},
    "CSIDriver": {"spec": {}},
    "CSINode": {"spec": {"drivers": [{"name": "a", "nodeID": "a"}]}},
    "CSIStorageCapacity": {"storageClassName": "a"},
    "CertificateSigningRequest": {"spec": {
        "request": b64encode(REQUEST.encode()).decode(), "signerName": "example.com/a", "usages": ["client auth"]}},
    "ClusterRole": _ROLE,
    "ClusterRoleBinding": _BINDING,
    "ClusterTrustBundle": {"spec": {"trustBundle": CERTIFICATE}},
    "ControllerRevision": {"revision": 1, "data": {"a": "a"}},
    "CronJob": {"spec": {"schedule": "0 0 1 1 *", "jobTemplate": _JOB}},
    "CustomResourceDefinition": {"spec": {
        "group": "example.com", "scope": "Namespaced", "names": {"plural": "things", "kind": "Thing"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {
            "type": "object", "properties": {"a": {"type": "string"}}}}}]}},
    "DaemonSet": _WORKLOAD,
    "Deployment": _WORKLOAD,
    "DeviceClass": {"spec": {}},
    "EndpointSlice": {"addressType": "IPv4", "endpoints": [{"addresses": ["192.0.2.1"]}]},
    "Endpoints": {"subsets": [{"addresses": [{"ip": "192.0.2.1"}], "ports": [{"port": 80}]}]},
    "Event": {"involvedObject": _ABOUT},
    "Event.events.k8s.io": {
        "regarding": _ABOUT, "eventTime": "2020-01-01T00:00:00.000000Z", "type": "Normal", "action": "A", "reason": "A",
        "reportingController": "example.com/a", "reportingInstance": "a"},
    "FlowSchema": {"spec": {"priorityLevelConfiguration": {"name": "catch-all"}}},
    "HorizontalPodAutoscaler": {"spec": {"scaleTargetRef": _TARGET, "maxReplicas": 3}},
    "IPAddress": {"spec": {"parentRef": {"resource": "things", "group": "example.com", "name": "a"}}},
    "Ingress": {"spec": {"defaultBackend": {"service": {"name": "a", "port": {"number": 80}}}}},
    "IngressClass": {"spec": {"controller": "example.com/a"}},
    "Job": _JOB,
    "LimitRange": {"spec": {"limits": [{"type": "Container"}]}},
    "LocalSubjectAccessReview": {"spec": {**_ACCESS, "user": "a"}},
    "MutatingWebhookConfiguration": _WEBHOOKS,
    "NetworkPolicy": {"spec": {"podSelector": {}}},
    "PersistentVolume": {"spec": {
        "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/a"}}},
    "PersistentVolumeClaim": {
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    },
    "Pod": {"spec": _POD},
    "PodTemplate": {"template": _TEMPLATE},
    "PriorityClass": {"value": 1},
    "PriorityLevelConfiguration": {"spec": {"type": "Limited", "limited": {"limitResponse": {"type": "Reject"}}}},
    "ReplicaSet": _WORKLOAD,
    "ReplicationController": {"spec": {"template": _TEMPLATE}},
    "ResourceClaim": _CLAIM,
    "ResourceClaimTemplate": {"spec": _CLAIM},
    "ResourceSlice": {"spec": {"driver": "a.example.com", "nodeName": "a", "devices": [{"name": "a"}],
                               "pool": {"name": "a", "generation": 1, "resourceSliceCount": 1}}},
    "Role": _ROLE,
    "RoleBinding": _BINDING,
    "RuntimeClass": {"handler": "a"},
    "SelfSubjectAccessReview": {"spec": _ACCESS},
    "SelfSubjectRulesReview": {"spec": {"namespace": NAMESPACE}},
    "Service": {"spec": {"ports": [{"name": "a", "port": 80}]}},
    "ServiceCIDR": {"spec": {"cidrs": ["10.200.0.0/24"]}},
    "StatefulSet": _WORKLOAD,
    "StorageClass": {"provisioner": "example.com/a"},
    "SubjectAccessReview": {"spec": {**_ACCESS, "user": "a"}},
    "TokenReview": {"spec": {"token": "a"}},
    "ValidatingAdmissionPolicy": {"spec": {
        "matchConstraints": {"resourceRules": [_RULE]}, "validations": [{"expression": "true"}]}},
    "ValidatingAdmissionPolicyBinding": {"spec": {"policyName": "a", "validationActions": ["Deny"]}},
    "ValidatingWebhookConfiguration": _WEBHOOKS,
    "VolumeAttachment": {"spec": {"attacher": "a", "nodeName": "a", "source": {"persistentVolumeName": "a"}}},
    "VolumeAttributesClass": {"driverName": "a", "parameters": {"a": "a"}},
}

# Fields of which an object may have only one. A generator that sets a sibling of these mostly removes them.
ALTERNATIVES = {"PersistentVolume": ("spec", "hostPath")}
