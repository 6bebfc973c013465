"""Plans the walks of settled states. A walk has two nodes. Its pods prefer the first, so that no tie decides."""
from collections.abc import Callable
from functools import partial
from random import Random

from .moves import HERE, UID_OF, VERSIONS, Deed, Move
from .stage import PROVISIONER
from .tree import JSON

MOVE_COUNT = 9
NODES = [f"{HERE}-a", f"{HERE}-b"]
PRIORITIES = {"low": 1, "middle": 2, "high": 3}
LABELS = {"app": "a"}
HOLD = "example.com/hold"
RELEASE = {"metadata": {"finalizers": None}}
# A template's own limits on the taints that the controllers tolerate for it. They outlast a walk.
LIMITED_TOLERATIONS = [
    [{"key": f"node.kubernetes.io/{key}", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 3600}]
    for key in ("not-ready", "unreachable")]
Maker = Callable[[Random], Move]


def _some(chance: Random, share: float = 0.35, **choices: list[JSON]) -> JSON:
    return {key: chance.choice(values) for key, values in choices.items() if chance.random() < share}


def _on(node: str) -> JSON:
    return {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]}


def _pod(image: str, container: JSON = None, **rest: JSON) -> JSON:
    preferred = [{"weight": 100, "preference": _on(NODES[0])}]
    return {"containers": [{"name": "main", "image": image, **(container or {})}], "nodeSelector": {"walk": HERE},
            "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}},
            "terminationGracePeriodSeconds": 3600, **rest}


def _template(chance: Random, **rest: JSON) -> JSON:
    container = _some(chance, 0.1, ports=[[{"name": "web", "containerPort": 80}]], env=[[{"name": "A"}], []],
                      securityContext=[{"runAsUser": 0}])
    rest |= _some(chance, 0.1, tolerations=[[{"operator": "Exists"}], [{"key": "broken", "operator": "Exists"}]],
                  volumes=[[{"name": "v", "emptyDir": {}}]], subdomain=["a"])
    spread = {"maxSkew": 1, "topologyKey": "walk", "whenUnsatisfiable": "ScheduleAnyway"}
    rest |= _some(chance, topologySpreadConstraints=[[spread], [{**spread, "labelSelector": {}}]])
    return {"metadata": {"labels": LABELS, **_some(chance, 0.1, annotations=[{"n": "1"}, {}])},
            "spec": _pod(chance.choice(["a", "a", "b", "b", "unready"]), container, **rest)}


def _claim(size: int, storage_class: str, mode: str = "ReadWriteOnce") -> JSON:
    return {"storageClassName": storage_class, "accessModes": [mode],
            "resources": {"requests": {"storage": f"{size}Gi"}}}


def _class(name: str, provisioner: str, waits: bool) -> Move:
    mode = "WaitForFirstConsumer" if waits else "Immediate"
    return Move(Deed.APPLY, "StorageClass", f"{HERE}-{name}", {"provisioner": provisioner, "volumeBindingMode": mode})


def _job(chance: Random, fixed: Random) -> JSON:
    excused = {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]}]}
    indexed = {"completionMode": "Indexed", "completions": 3, **_some(
        fixed, backoffLimitPerIndex=[0], successPolicy=[{"rules": [{"succeededCount": 1}]}])}
    return {"template": _template(fixed, restartPolicy="Never"), "parallelism": chance.randint(0, 3),
            **fixed.choice([{}, {"completions": 2}, indexed]), **_some(chance, suspend=[True, False]),
            **_some(fixed, backoffLimit=[0, 1], podReplacementPolicy=["Failed"], podFailurePolicy=[excused]),
            **_some(fixed, 0.15, ttlSecondsAfterFinished=[0])}


def _workload(kind: str, seed: int, chance: Random) -> Move:
    """`seed` decides the fields that cannot change."""
    spec = {"selector": {"matchLabels": LABELS}, "template": _template(chance), "replicas": chance.randint(0, 4)}
    history = _some(chance, 0.2, revisionHistoryLimit=[0, 1])
    match kind:
        case "ReplicationController":
            spec["selector"] = LABELS
        case "Deployment":
            spec |= history | _some(chance, paused=[True, False], strategy=[
                {"type": "Recreate"}, {"rollingUpdate": {"maxSurge": 0}},
                {"rollingUpdate": {"maxSurge": 2, "maxUnavailable": 0}}])
        case "DaemonSet":
            del spec["replicas"]
            spec["template"]["spec"] |= _some(chance, 0.3, tolerations=LIMITED_TOLERATIONS)
            spec |= history | _some(chance, updateStrategy=[
                {"type": "OnDelete"}, {"rollingUpdate": {"maxSurge": 2, "maxUnavailable": 0}},
                {"rollingUpdate": {"maxUnavailable": 2}}])
        case "StatefulSet":
            claims = [{"metadata": {"name": "d"}, "spec": _claim(1, f"{HERE}-made")}]
            spec |= _some(Random(seed), 0.6, podManagementPolicy=["Parallel"], volumeClaimTemplates=[claims])
            spec |= history | {"serviceName": "a"} | _some(
                chance, ordinals=[{"start": 1}],
                updateStrategy=[{"type": "OnDelete"}, {"rollingUpdate": {"partition": 2, "maxUnavailable": 2}}],
                persistentVolumeClaimRetentionPolicy=[{"whenDeleted": "Delete"}, {"whenScaled": "Delete"}])
        case "Job":
            spec = _job(chance, Random(seed))
    return Move(Deed.APPLY, kind, "a", {"metadata": _some(chance, 0.2, annotations=[{"n": "1"}]), "spec": spec})


def _service(chance: Random) -> Move:
    ports = [{"port": 80, **_some(chance, targetPort=["web", 8080])}]
    metadata = _some(chance, 0.2, labels=[{"x": "1"}], annotations=[{"service.kubernetes.io/topology-mode": "Auto"}])
    return Move(Deed.APPLY, "Service", "a", {"metadata": metadata, "spec": {"selector": LABELS, "ports": ports, **_some(
        chance, publishNotReadyAddresses=[True], clusterIP=["None"], trafficDistribution=["PreferSameNode"])}})


def _budget(chance: Random) -> Move:
    limit = {chance.choice(["minAvailable", "minAvailable", "maxUnavailable"]): chance.choice([0, 1, 1, 2, "50%"])}
    return Move(Deed.APPLY, "PodDisruptionBudget", "a", {"spec": {
        "selector": {"matchLabels": LABELS}, **limit, **_some(chance, unhealthyPodEvictionPolicy=["AlwaysAllow"])}})


def _quota(chance: Random) -> Move:
    hard = {"pods": "50", **_some(chance, services=["5"], persistentvolumeclaims=["20"])}
    return Move(Deed.APPLY, "ResourceQuota", "a", {"spec": {"hard": hard}})


def _deletion(kind: str, names: list[str], chance: Random) -> Move:
    policy = chance.choice(["Background", "Foreground", "Orphan"])
    return Move(Deed.DELETE, kind, chance.choice(names), {"propagationPolicy": policy})


def _pod_trouble(chance: Random) -> Move:
    unready, options = {"conditions": [{"type": "Ready", "status": "False"}]}, {"propagationPolicy": "Background"}
    deed, body = chance.choice([
        (Deed.EVICT, None), (Deed.DELETE, options), (Deed.DELETE, {**options, "gracePeriodSeconds": 0}),
        (Deed.PATCH, {"metadata": {"labels": {"app": "b"}}}), (Deed.REPORT, {"status": unready}),
        *((Deed.REPORT, {"status": {"phase": phase, **unready}}) for phase in ("Failed", "Succeeded"))])
    return Move(deed, "Pod", chance.randrange(12), body)


def _node_trouble(chance: Random) -> Move:
    is_bad, taint = chance.random() < 0.65, {"key": "broken", "effect": chance.choice(["NoSchedule", "NoExecute"])}
    readiness = chance.choice(["False", "Unknown"]) if is_bad else "True"
    deed, body = chance.choice([
        (Deed.PATCH, {"spec": {"unschedulable": is_bad}}), (Deed.PATCH, {"spec": {"taints": [taint] * is_bad}}),
        (Deed.PATCH, {"metadata": {"labels": {"slow": "yes" if is_bad else None}}}),
        (Deed.REPORT, {"status": {"conditions": [{"type": "Ready", "status": readiness}]}})])
    return Move(deed, "Node", chance.choice([NODES[0], *NODES]), body)


def _drawn(chance: Random, weights: dict[Maker, float], count: int = MOVE_COUNT) -> list[Move]:
    return [make(chance) for make in chance.choices(list(weights), list(weights.values()), k=count)]


def _workloads(kind: str, chance: Random) -> list[Move]:
    edit = partial(_workload, kind, chance.getrandbits(32))
    classes = [_class("made", PROVISIONER, chance.random() < 0.5)] * (kind == "StatefulSet")
    return [*classes, edit(chance), *_drawn(chance, {
        edit: 8, _pod_trouble: 5, _node_trouble: 3, _service: 1.5, _budget: 1.5, _quota: 0.5,
        partial(_deletion, kind, ["a"]): 1.5, partial(_deletion, "Service", ["a"]): 0.3})]


def _ranked_pod(chance: Random) -> Move:
    requests = {"resources": {"requests": {"cpu": chance.choice(["1", "2", "2", "3"])}}}
    spec = _pod("a", requests, priorityClassName=chance.choice(["low", *PRIORITIES]))
    labels = chance.choice([LABELS, {"app": "b"}])
    return Move(Deed.APPLY, "Pod", f"p{chance.randrange(1000)}", {"metadata": {"labels": labels}, "spec": spec})


def _lingering(chance: Random) -> list[Move]:
    """Both nodes are full, and the victims on the first never end. Then something happens to that node."""
    def filling(name: str, priority: str) -> Move:
        spec = _pod("a", {"resources": {"requests": {"cpu": "3"}}}, priorityClassName=priority)
        return Move(Deed.APPLY, "Pod", name, {"metadata": {"labels": LABELS}, "spec": spec})

    slow = {"metadata": {"labels": {"slow": "yes"}}}
    closed = chance.choice([{"unschedulable": True}, {"taints": [{"key": "broken", "effect": "NoSchedule"}]}])
    # A scheduler may try a waiting pod again after any event, and does so when the pod gets a toleration.
    kept = [each[0] | {"tolerationSeconds": 300} for each in LIMITED_TOLERATIONS]
    retry = {"spec": {"tolerations": [*kept, {"key": "other", "operator": "Exists"}]}}
    return [Move(Deed.PATCH, "Node", NODES[0], slow), filling("p1", "low"), filling("p2", "middle"),
            filling("p3", "high"), Move(Deed.PATCH, "Node", NODES[0], {"spec": closed}, is_compared=False),
            Move(Deed.PATCH, "Pod", "p3", retry),
            *_drawn(chance, {_ranked_pod: 2, _pod_trouble: 1, _node_trouble: 2}, 3)]


def _scarcity(chance: Random) -> list[Move]:
    return [_budget(chance), *_drawn(chance, {_ranked_pod: 10, _pod_trouble: 1, _node_trouble: 1, _budget: 0.5})]


def _volumes(chance: Random) -> list[Move]:
    """Sizes and names are drawn without repetition, so that one volume suits best."""
    own, claims, volumes = f"{HERE}-own", ["c1", "c2", "c3"], [f"{HERE}-v{size}" for size in range(2, 6)]
    moves = [_class("own", chance.choice(["kubernetes.io/no-provisioner"] * 3 + [PROVISIONER]), chance.random() < 0.7)]
    for name in chance.sample(volumes, 3):
        moves.append(Move(Deed.APPLY, "PersistentVolume", name, {"spec": {
            "storageClassName": chance.choice([own] * 5 + [""]), "capacity": {"storage": f"{name[-1]}Gi"},
            "accessModes": ["ReadWriteOnce"], "local": {"path": "/none"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [_on(chance.choice(NODES))]}},
            **_some(chance, 0.1, claimRef=[{"namespace": HERE, "name": each} for each in claims])}}))
    for name in chance.sample(claims, 3):
        spec = _claim(int(name[-1]), own) | _some(chance, 0.1, volumeName=volumes)
        moves.append(Move(Deed.APPLY, "PersistentVolumeClaim", name, {"spec": spec}))

    def user(chance: Random) -> Move:
        used = [{"name": name, "persistentVolumeClaim": {"claimName": name}}
                for name in chance.sample(claims, chance.randint(1, 2))]
        used += [{"name": "e", "ephemeral": {"volumeClaimTemplate": {"spec": _claim(4, own)}}}] * (chance.random() < .2)
        return Move(Deed.APPLY, "Pod", f"p{chance.randrange(1000)}", {"spec": _pod("a", volumes=used)})

    return moves + _drawn(chance, {user: 4, _pod_trouble: 2, partial(_deletion, "PersistentVolumeClaim", claims): 2,
                                   partial(_deletion, "PersistentVolume", volumes): 1}, 6)


def _cron_job(month: int, chance: Random) -> Move:
    job = {"metadata": _some(chance, labels=[{"x": "1"}], annotations=[{"n": "1"}]),
           "spec": {"template": _template(chance, restartPolicy="Never"), "backoffLimit": 0}}
    return Move(Deed.APPLY, "CronJob", "a", {"spec": {
        "schedule": f"0 0 1 {month} *", "jobTemplate": job,
        **_some(chance, 0.6, concurrencyPolicy=["Forbid", "Replace"]),
        **_some(chance, successfulJobsHistoryLimit=[0, 1], failedJobsHistoryLimit=[0], timeZone=["Asia/Tokyo"]),
        **_some(chance, 0.1, suspend=[True], startingDeadlineSeconds=[60, 10**8])}})


def _schedules(chance: Random) -> list[Move]:
    """A run is due at once if the last one was long ago. Each has a month of its own, so that none is due twice."""
    moves = []
    for month in chance.sample(range(1, 13), 3):
        edit, missed = partial(_cron_job, month), {"status": {"lastScheduleTime": f"2020-{month:02}-02T00:00:00Z"}}
        moves += [edit(chance), Move(Deed.REPORT, "CronJob", "a", missed), *_drawn(chance, {
            edit: 2, _pod_trouble: 4, partial(_deletion, "CronJob", ["a"]): 0.3}, chance.randint(1, 2))]
    return moves


def _autoscaler(kind: str, chance: Random) -> Move:
    """No metric is available, so only the limits move the number of replicas."""
    least = chance.randint(1, 3)
    target = {"apiVersion": VERSIONS[kind], "kind": kind, "name": chance.choice("aaaaab")}
    return Move(Deed.APPLY, "HorizontalPodAutoscaler", chance.choice("aaaab"), {"spec": {
        "scaleTargetRef": target, "minReplicas": least, "maxReplicas": least + chance.randint(0, 1)}})


def _autoscaling(chance: Random) -> list[Move]:
    """The autoscaler sets the replicas of a workload whose pods never start, so that no choice among them is left."""
    kind = chance.choice(["Deployment", "StatefulSet", "ReplicaSet"])

    def edit(chance: Random) -> Move:
        template = {"metadata": {"labels": LABELS}, "spec": _pod("a", schedulerName="none")}
        return Move(Deed.APPLY, kind, "a", {"spec": {
            "selector": {"matchLabels": LABELS}, "template": template, "replicas": chance.randint(0, 5)}})

    return [edit(chance), *_drawn(chance, {partial(_autoscaler, kind): 2, edit: 1}, 4)]


# An object has owners only among those before it.
FAMILY = [("Thing", "t1"), ("ConfigMap", "c1"), ("ConfigMap", "c2"), ("Thing", "t2"), ("ConfigMap", "c3")]


def _relative(index: int, chance: Random) -> Move:
    owners = [{"apiVersion": VERSIONS[kind], "kind": kind, "name": name, "uid": f"{UID_OF}{kind}/{name}",
               **_some(chance, 0.6, blockOwnerDeletion=[True])}
              for kind, name in chance.sample(FAMILY[:index], min(index, chance.choice([1, 1, 2])))]
    return Move(Deed.APPLY, *FAMILY[index], {"metadata": {
        "ownerReferences": owners, **_some(chance, 0.25, finalizers=[[HOLD]])}})


def _ownership(chance: Random) -> list[Move]:
    def deletion(chance: Random) -> Move:
        kind, name = chance.choice(FAMILY[:4] * 2 + [
            ("ServiceAccount", "default"), ("ConfigMap", "kube-root-ca.crt"), ("Namespace", HERE)])
        return _deletion(kind, [name], chance)

    return [*(_relative(index, chance) for index in range(len(FAMILY))), *_drawn(chance, {
        deletion: 4, lambda chance: Move(Deed.PATCH, *chance.choice(FAMILY), RELEASE): 2}, 5)]


WORKLOADS = ["Deployment", "StatefulSet", "DaemonSet", "Job", "ReplicaSet", "ReplicationController"]
SCENES: dict[str, Callable[[Random], list[Move]]] = {
    **{kind: partial(_workloads, kind) for kind in WORKLOADS}, "Pod": _scarcity, "PersistentVolume": _volumes,
    "CronJob": _schedules, "HorizontalPodAutoscaler": _autoscaling, "Thing": _ownership, "Node": _lingering}
