"""The rows of the control loops. Each is a change that wakes the loop, beside the objects that the loop reads."""
import base64
from functools import partial

from Tests.System.twin.bases import CERTIFICATE

from .client import JSON, Item
from .row import Change, Crowd, Objects, Row, briefly, toggled
from .samples import HOME, NODES, PODS, READY, SPARE, crowd_of, node, one, running_pod, sample

LEFT_OUT = {
    "controllers": "it runs the loops that have rows of their own",
    "podcertificaterequest-cleaner-controller": "only a node can create a PodCertificateRequest",
    "bootstrap": "it runs when a master begins to lead",
    "handover": "it runs when a master begins to lead",
    "encryption": "it works only after a change of the key, and then rewrites each value",
    "offsite": "it runs the command `backup create`, which has a row"}
_WEB = {"app": "web"}
_SELECTOR = {"matchLabels": _WEB}
_NEW_POD = briefly(lambda number, _: [running_pod(number)])
_OTHER_POD = briefly(lambda number, _: [running_pod(number, "other")])
_NEW_NODE = briefly(lambda number, _: [node(f"g{number}")])
_BALANCER = one("Service", type="LoadBalancer", allocateLoadBalancerNodePorts=False)
_NAMESPACES = crowd_of("Namespace", is_namespaced=False)
_POD_AFFINITY = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
    {"labelSelector": {"matchLabels": {"app": "none"}}, "topologyKey": "kubernetes.io/hostname"}]}}


def _row(name: str, crowd: Crowd, change: Change | None, *covers: str, fixture: Item | None = None, linear: str = "",
         is_namespaced: bool = True, has_peer: bool = True) -> Row:
    fixtures = (fixture,) if fixture else ()
    return Row(f"loop/{name}", crowd, change, covers, fixtures, linear, is_namespaced, has_peer=has_peer)


_wide_row = partial(_row, is_namespaced=False)


def _fixture(kind: str, **spec: object) -> Item:
    return sample(kind, 0, "", **spec)


def _aggregated_role(number: int, _namespace: str) -> list[Item]:
    role = sample("ClusterRole", number, "")
    labels = {"rbac.authorization.k8s.io/aggregate-to-admin": "true"}
    return [Item(role.kind, role.name, role.body | {"metadata": {"labels": labels}})]


def _autoscaled(number: int, namespace: str) -> list[Item]:
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": f"g{number}"}
    return [sample("Deployment", number, namespace),
            sample("HorizontalPodAutoscaler", number, namespace, scaleTargetRef=target)]


def _volume(number: int, namespace: str) -> list[Item]:
    """A volume of a driver, and the claim that gets it."""
    volume = sample("PersistentVolume", number, namespace, hostPath=None, storageClassName="a",
                    csi={"driver": "a.example.com", "volumeHandle": f"g{number}"})
    return [volume, sample("PersistentVolumeClaim", number, namespace, storageClassName="a")]


def _mounted_volume(number: int, namespace: str) -> list[Item]:
    volumes = [{"name": "a", "persistentVolumeClaim": {"claimName": f"g{number}"}}]
    return [*_volume(number, namespace), running_pod(number, volumes=volumes)]


def _ephemeral_volume(number: int, namespace: str) -> list[Item]:
    template = sample("PersistentVolumeClaim", number, namespace).body
    return [running_pod(number, volumes=[{"name": "a", "ephemeral": {"volumeClaimTemplate": template}}])]


def _device_user(number: int, namespace: str) -> list[Item]:
    claims = [{"name": "a", "resourceClaimTemplateName": f"g{number}"}]
    return [sample("ResourceClaimTemplate", number, namespace), running_pod(number, resourceClaims=claims)]


def _account_token(number: int, namespace: str) -> list[Item]:
    account = sample("ServiceAccount", number, namespace)
    metadata = {"annotations": {"kubernetes.io/service-account.name": account.name}}
    body = {"metadata": metadata, "type": "kubernetes.io/service-account-token"}
    return [account, Item("Secret", account.name, body)]


def _bootstrap_token(number: int, _: str) -> list[Item]:
    data = {"token-id": f"{number:06}", "token-secret": "a" * 16, "expiration": "2100-01-01T00:00:00Z"}
    encoded = {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}
    body: JSON = {"metadata": {"namespace": "kube-system"}, "type": "bootstrap.kubernetes.io/token", "data": encoded}
    return [Item("Secret", f"bootstrap-token-{number:06}", body)]


def _serving_bundle(number: int, _: str) -> list[Item]:
    spec = {"signerName": "kubernetes.io/kube-apiserver-serving", "trustBundle": CERTIFICATE}
    return [Item("ClusterTrustBundle", f"kubernetes.io:kube-apiserver-serving:g{number}", {"spec": spec})]


def _both(first: Objects, second: Objects) -> Objects:
    return lambda number, namespace: first(number, namespace) + second(number, namespace)


_REPLACED = {"conditions": [*READY["conditions"], {"type": "tern.local/Replaced", "status": "False"}]}
# Two queues have the name `disruption-controller`. This condition wakes the second one too.
_DISRUPTED = {"conditions": [*READY["conditions"], {"type": "DisruptionTarget", "status": "True"}]}
_WORKLOADS = [
    _row("Deployment", PODS, briefly(one("Deployment")), "deployment-controller", "replica-spread-controller"),
    _row("Deployment-among-sets", Crowd("empty ReplicaSets", one("ReplicaSet", replicas=0)),
         briefly(one("Deployment"))),
    _row("ReplicaSet", PODS, briefly(one("ReplicaSet")), "replicaset-controller"),
    _row("ReplicationController", PODS, briefly(one("ReplicationController")), "replication-controller"),
    _row("StatefulSet", PODS, briefly(one("StatefulSet")), "statefulset-controller"),
    _row("DaemonSet", PODS, briefly(one("DaemonSet")), "daemonset-controller"),
    _row("Job", PODS, briefly(one("Job", ttlSecondsAfterFinished=60)), "job-controller", "job-pod-controller",
         "garbage-collector-controller"),
    _row("finished-Job", crowd_of("Job"), briefly(one("Job", ttlSecondsAfterFinished=60, completions=0)),
         "ttl-after-finished-controller"),
    _row("CronJob", crowd_of("Job"), briefly(one("CronJob")), "cronjob-controller"),
    _row("autoscaler", PODS, briefly(_autoscaled), "horizontal-pod-autoscaler"),
    _row("pod-under-budget", PODS, briefly(lambda number, _: [running_pod(number, status=_DISRUPTED)]),
         "disruption-controller", fixture=_fixture("PodDisruptionBudget", selector=_SELECTOR, minAvailable=1)),
    _row("pod-under-quota", PODS, _NEW_POD, "resourcequota-controller", fixture=_fixture("ResourceQuota")),
    _row("disowned-pod", PODS, briefly(lambda number, _: [running_pod(number, status=_REPLACED)]),
         "disowned-replica-controller", has_peer=False),
    _row("pod-among-Deployments", crowd_of("Deployment"), _NEW_POD, "spare-image-controller"),
    _row("scheduling-among-nodes", NODES, briefly(one("Pod")), "scheduler", linear="each node may be the best one"),
    _row("scheduling-among-pods", PODS, briefly(one("Pod", affinity=_POD_AFFINITY))),
    _row("scheduling-among-unschedulable", Crowd("unschedulable pods", one("Pod", nodeSelector={"no": "node"})),
         briefly(one("Pod")))]
_NETWORK = [
    _row("pod-of-Service", PODS, _NEW_POD, "endpoint-controller", "endpoint-slice-controller",
         fixture=_fixture("Service", selector=_WEB), linear="the Endpoints list each pod"),
    _row("pod-among-Services", crowd_of("Service"), _NEW_POD),
    _row("Service", crowd_of("Service"), briefly(_both(one("Service"), one("Endpoints"))),
         "endpoint-slice-mirroring-controller", "ipallocator-repair-controller", "ipaddress-repair-controller"),
    _wide_row("ServiceCIDR", crowd_of("Service"), briefly(one("ServiceCIDR")), "service-cidr-controller"),
    _row("load-balancer", Crowd("load balancers", _BALANCER), briefly(_BALANCER), "service-controller", has_peer=False),
    _row("pod-under-policy", PODS, _NEW_POD, "network-policy-controller", has_peer=False,
         fixture=_fixture("NetworkPolicy", ingress=[{"from": [{"podSelector": {}}]}]),
         linear="the node's firewall lists each peer"),
    _row("pod-beside-policy", PODS, _OTHER_POD, fixture=_fixture("NetworkPolicy", podSelector=_SELECTOR),
         has_peer=False)]
_STORAGE = [
    _row("volume", Crowd("bound volumes", _volume), briefly(_mounted_volume), "persistentvolume-controller",
         "attachdetach-controller", "storage-protection-controller"),
    _row("claim-among-pods", PODS, briefly(_ephemeral_volume), "ephemeral-volume-controller"),
    _row("claim-among-nodes", NODES, briefly(one("PersistentVolumeClaim"))),
    _row("device-claim", PODS, briefly(_device_user), "resource_claim", "device-taint-eviction-controller")]
_NODES = [
    _wide_row("node", NODES, _NEW_NODE, "node-controller", "node-ipam-controller", "node-role-controller",
              "ttl-controller"),
    _wide_row("node-among-pods", PODS, _NEW_NODE),
    _wide_row("taint", PODS, toggled(SPARE, {"spec": {"taints": [{"key": "a", "effect": "NoExecute"}]}},
                                     {"spec": {"taints": None}}),
              "taint-eviction-controller", "tainted-node-controller"),
    _wide_row("cordon", NODES, toggled(HOME, {"metadata": {"annotations": {"tern.local/cordoned-for-turn": "true"}}},
                                       {"metadata": {"annotations": {"tern.local/cordoned-for-turn": None}}}),
              "turn-cordon-controller", has_peer=False),
    _row("fenced-pod", PODS, briefly(lambda number, _: [
        running_pod(number, nodeName=SPARE.name, nodeSelector={"tern.local/fencing": "true"})]),
        "fencing-controller", has_peer=False),
    _wide_row("rest-among-pods", PODS, None, "pod-garbage-collector", "components", "strikes", "history"),
    _wide_row("rest-among-nodes", NODES, None, "identityLeases", "remoteAPIs")]
_OTHERS = [
    _wide_row("namespace", _NAMESPACES, briefly(one("Namespace")), "namespace-controller", "service-account-controller",
              "root-ca-certificate-publisher"),
    _row("account-token", Crowd("token Secrets", _account_token), briefly(_account_token),
         "serviceaccount-token-controller", "legacy-serviceaccount-token-cleaner-controller"),
    _wide_row("bootstrap-token", Crowd("bootstrap tokens", _bootstrap_token, is_namespaced=False),
              briefly(_bootstrap_token), "token-cleaner", "bootstrap-signer-controller"),
    _wide_row("serving-bundle", crowd_of("ClusterTrustBundle", is_namespaced=False), briefly(_serving_bundle),
              "kube-apiserver-serving-clustertrustbundle-publisher-controller", has_peer=False),
    _wide_row("ClusterRole", crowd_of("ClusterRole", is_namespaced=False), briefly(_aggregated_role),
              "clusterrole-aggregation-controller"),
    *(_wide_row(kind, crowd_of(kind, is_namespaced=False), briefly(one(kind)), *loops) for kind, *loops in [
        ("CertificateSigningRequest", "certificate-controller"),
        ("CustomResourceDefinition", "crd-naming-controller", "crd-finalizer"),
        ("FlowSchema", "flowschema-controller"),
        ("ValidatingAdmissionPolicy", "validatingadmissionpolicy-status-controller")])]
ROWS: list[Row] = _WORKLOADS + _NETWORK + _STORAGE + _NODES + _OTHERS
