"""Valid objects of the kinds that charts contain most. Values come from small sets, so that managers collide."""
from collections.abc import Callable, Sequence
from functools import partial
from random import Random

from .actions import Subject
from .tree import JSON
from .walks import Example, Generator, Source

TIME = "2020-01-01T00:00:00Z"


def some(chance: Random, items: Sequence[JSON], least: int = 0) -> list[JSON]:
    """Some of the items, in any order."""
    return chance.sample(items, chance.randint(least, len(items)))


def optional(chance: Random, share: float = 0.35, /, **choices: Sequence[JSON]) -> JSON:
    """Some of the fields, each with one of its values."""
    return {name: chance.choice(values) for name, values in choices.items() if chance.random() < share}


def pairs(chance: Random, keys: str, values: Sequence[str] = ("1", "2")) -> JSON:
    return {key: chance.choice(values) for key in some(chance, keys)}


def metadata(chance: Random) -> JSON:
    owners = [{"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": f"owner-{name}",
               **optional(chance, blockOwnerDeletion=[True, False])} for name in some(chance, "pq")]
    return {**optional(chance, 0.5, labels=[pairs(chance, "xyz")], annotations=[pairs(chance, "mn")]),
            **optional(chance, 0.12, finalizers=[some(chance, ["example.com/f", "example.com/g"])],
                       ownerReferences=[owners])}


def conditions(chance: Random) -> JSON:
    return [{"type": name, "status": chance.choice(["True", "False"]), "lastTransitionTime": TIME, "reason": "Set",
             "message": chance.choice("ab")} for name in some(chance, ["Up", "Warm", "Done"])]


def _variable(chance: Random, name: str) -> JSON:
    sources = [{"fieldRef": {"fieldPath": "metadata.name"}}, {"secretKeyRef": {"name": "s", "key": "k"}},
               {"configMapKeyRef": {"name": "c", "key": "k", **optional(chance, optional=[True])}}]
    return {"name": name, **chance.choice([{"value": "1"}, {"value": "2"}, {"valueFrom": chance.choice(sources)}])}


def _container(chance: Random, name: str, volumes: list[str], is_init: bool = False) -> JSON:
    variables = some(chance, "ABC") + ["A"] * (chance.random() < 0.03)
    base = {"main": 80, "side": 90}.get(name, 70)
    ports = [{"containerPort": base + offset, **optional(chance, protocol=["TCP", "UDP"], name=[f"{name}{offset}"])}
             for offset in some(chance, [0, 1])]
    handlers = [{"httpGet": {"port": 80, **optional(chance, path=["/up"])}}, {"tcpSocket": {"port": 80}},
                {"exec": {"command": ["true"]}}]
    running = optional(
        chance, 0.25, livenessProbe=[{**chance.choice(handlers), **optional(chance, periodSeconds=[5, 20])}],
        lifecycle=[{"preStop": {"exec": {"command": ["true"]}}}, {"preStop": {"sleep": {"seconds": 1}}}])
    return {"name": name, "image": chance.choice(["a:1", "b:1"]), **({} if is_init else running), **optional(
        chance, 0.25, env=[[_variable(chance, each) for each in variables]], ports=[ports], args=[["x"], ["y", "x"]],
        resources=[{}, {"limits": {"cpu": "0.5"}}, {"requests": {"memory": "1Gi", "cpu": "100m"}}],
        volumeMounts=[[{"name": each, "mountPath": f"/{each}"} for each in some(chance, volumes)]],
        securityContext=[{}, {"capabilities": {"drop": ["ALL"]}}, {"runAsUser": 1}])}


def _pod(chance: Random) -> JSON:
    volumes = some(chance, "vw") if chance.random() < 0.4 else []
    sources = [{"emptyDir": {}}, {"configMap": {"name": "c"}}, {"secret": {"secretName": "s"}},
               {"persistentVolumeClaim": {"claimName": "p"}}]
    names = chance.choice([["main"], ["main"], ["main", "side"], ["side", "main"]])
    return {
        "containers": [_container(chance, name, volumes) for name in names],
        **({"volumes": [{"name": name, **chance.choice(sources)} for name in volumes]} if volumes else {}),
        **optional(
            chance, 0.2, initContainers=[[_container(chance, name, volumes, True) for name in some(chance, "ij")]],
            securityContext=[{}, {"runAsUser": 1}, {"seccompProfile": {"type": "RuntimeDefault"}}],
            nodeSelector=[pairs(chance, "pq")], imagePullSecrets=[[{"name": name} for name in some(chance, "st")]],
            tolerations=[[{"key": key, "operator": "Exists"} for key in some(chance, "kl")]],
            terminationGracePeriodSeconds=[0, 30, 60])}


def _workload(chance: Random) -> JSON:
    template = {"metadata": {"labels": {"app": "a", **pairs(chance, "t")}}, "spec": _pod(chance)}
    return {"selector": {"matchLabels": {"app": "a"}}, "template": template,
            **optional(chance, replicas=[0, 1, 2], minReadySeconds=[0, 5], revisionHistoryLimit=[1, 10])}


def _deployment(chance: Random, _: Random) -> JSON:
    strategies = [{}, {"type": "Recreate"}, {"rollingUpdate": {"maxSurge": 0}},
                  {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "50%", "maxUnavailable": 0}}]
    return {"spec": {**_workload(chance), **optional(chance, strategy=strategies, paused=[True, False])}}


def _stateful_set(chance: Random, fixed: Random) -> JSON:
    claim = {"metadata": {"name": "d"},
             "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}
    rolling = {"partition": 2, "maxUnavailable": 2}
    return {"spec": {
        **_workload(chance), "serviceName": "a",
        **optional(fixed, 0.5, podManagementPolicy=["Parallel"], volumeClaimTemplates=[[claim]]),
        **optional(chance, updateStrategy=[{"type": "OnDelete"}, {"rollingUpdate": rolling}],
                   ordinals=[{"start": 1}],
                   persistentVolumeClaimRetentionPolicy=[{"whenDeleted": "Delete"}, {"whenScaled": "Delete"}])}}


def _service(chance: Random, fixed: Random) -> JSON:
    kind = optional(chance, 0.6, type=["ClusterIP", "NodePort", "NodePort", "LoadBalancer"])
    is_exposed = kind.get("type", "ClusterIP") != "ClusterIP"
    ports = [{"name": f"p{port}", "port": port,
              **optional(chance, 0.25, targetPort=[8080, "web"], protocol=["TCP", "TCP", "UDP"]),
              **optional(chance, 0.2 * is_exposed, nodePort=[30000 + port - 70])}
             for port in some(chance, [80, 81, 82], 1)]
    affinities = [{}, {}, {"sessionAffinity": "None"}, {"sessionAffinity": "ClientIP"},
                  {"sessionAffinity": "ClientIP", "sessionAffinityConfig": {"clientIP": {"timeoutSeconds": 60}}}]
    return {"spec": {
        **kind, "ports": ports, **chance.choice(affinities), **optional(fixed, 0.15, clusterIP=["10.96.0.77"]),
        **optional(chance, 0.3 * is_exposed, externalTrafficPolicy=["Local", "Cluster"]),
        **optional(chance, selector=[pairs(chance, "ab")], publishNotReadyAddresses=[True, False])}}


def _secret(chance: Random, fixed: Random) -> JSON:
    return {**optional(fixed, type=["Opaque", "example.com/own"]), **optional(chance, 0.03, immutable=[True, False]),
            **optional(chance, 0.6, data=[pairs(chance, "abc", ["MQ==", "Mg=="])], stringData=[pairs(chance, "cd")])}


def _config_map(chance: Random, _: Random) -> JSON:
    return {**optional(chance, 0.8, data=[pairs(chance, "abc", ["1", "2", ""])]),
            **optional(chance, binaryData=[pairs(chance, "de", ["MQ==", "Mg=="])]),
            **optional(chance, 0.03, immutable=[True, False])}


def _bare_pod(chance: Random, fixed: Random) -> JSON:
    """Little of a pod's spec may change."""
    spec = _pod(fixed)
    spec["containers"] = [{**each, "image": chance.choice(["a:1", "b:1"])} for each in spec["containers"]]
    return {"spec": {**spec, **optional(chance, 0.1, activeDeadlineSeconds=[100, 50])}}


def scale(chance: Random) -> JSON:
    return {"spec": {"replicas": chance.randint(0, 3)}}


def _status(chance: Random, **choices: Sequence[JSON]) -> JSON:
    return {"status": optional(chance, 0.6, conditions=[conditions(chance)], **choices)}


def _example(subject: Subject, body: Callable[[Random, Random], JSON], subresources: dict[str, Generator],
             seed: int) -> Example:
    def manifest(chance: Random) -> JSON:
        # The second generator gives the same values throughout a walk, for the fields that are immutable.
        return {"metadata": metadata(chance), **body(chance, Random(f"fixed {seed}"))}

    return Example(subject, manifest, subresources)


def sources() -> list[Source]:
    workload: dict[str, Generator] = {
        "scale": scale, "status": partial(_status, replicas=[1, 2], observedGeneration=[1])}
    addresses = [[{"ip": "10.244.0.1"}], [{"ip": "10.244.0.2"}]]
    kinds: list[tuple[Subject, Callable[[Random, Random], JSON], dict[str, Generator]]] = [
        (Subject("apps/v1", "Deployment", "deployments"), _deployment, workload),
        (Subject("apps/v1", "StatefulSet", "statefulsets"), _stateful_set, workload),
        (Subject("v1", "Service", "services"), _service, {"status": _status}),
        (Subject("v1", "Secret", "secrets"), _secret, {}),
        (Subject("v1", "ConfigMap", "configmaps"), _config_map, {}),
        (Subject("v1", "Pod", "pods"), _bare_pod,
         {"status": partial(_status, phase=["Pending", "Running"], podIPs=addresses)}),
    ]
    return [Source(subject.kind, "valid", partial(_example, subject, body, parts))
            for subject, body, parts in kinds]
