"""Seeded scenes for the mode "drivers": how the plugins behave, which objects exist, and what happens to two pods."""
from random import Random

from .tree import JSON

# Scenes are played in rounds, because a restart of the node hits all that run.
SCENES_AT_ONCE = 10
STAGING, SINGLE_WRITER, MOUNT_GROUP = 1, 5, 6
ONCE = ["slow", "INTERNAL once", "ABORTED once"]
LASTING = ["INTERNAL", "DEADLINE_EXCEEDED"]
# A held call is answered only after the restarts.
MOUNTING = [*ONCE, "held", "held", *LASTING]
FAULTS = {"NodeStageVolume": MOUNTING, "NodePublishVolume": MOUNTING, "NodeUnpublishVolume": ONCE,
          "NodeUnstageVolume": ONCE, "NodeGetInfo": ["INTERNAL once"], "Allocate": ["INTERNAL once"],
          "PreStartContainer": ["slow", "INTERNAL once"]}
# Without `$(`, which a kubelet would try to expand.
REPORT = """exec 2>&1; env | grep ^TWIN_ | sed 's/=/\t/'; echo "groups\t`id -G`"
for f in /v /v/file /card /dev/card; do [ ! -e $f ] || echo "$f\t`stat -c '%F %a %u:%g' $f`"; done
awk '$5 ~ /^.(v|card)$/ { print "mount", $5 "\t" substr($6, 1, 2) }' /proc/self/mountinfo"""
OBEY = """trap exit TERM; until [ -e /notes/$0.finish ]; do
[ ! -e /notes/$0.overflow -o -e /scratch/f ] || head -c 2000000 /dev/zero >/scratch/f; sleep 2 & wait; done"""


def scene(seed: int) -> JSON:
    chance = Random(seed)

    def maybe(share: float = 0.5) -> bool:
        return chance.random() < share

    ends = ["finish", "overflow", "delete"]
    return _playable({
        "name": f"run{seed}", "seed": seed, "restartsNode": seed // SCENES_AT_ONCE % 2 == 1,
        "capabilities": [STAGING] * maybe(0.7) + [SINGLE_WRITER] * maybe(0.3) + [MOUNT_GROUP] * maybe(0.2),
        "volumesMax": chance.choice([0, 5]), "attachRequired": maybe(), "podInfoOnMount": maybe(),
        "fsGroupPolicy": chance.choice(["None", "File", "ReadWriteOnceWithFSType"]), "fsGroup": maybe(0.6),
        "inline": maybe(0.25), "readOnly": maybe(0.25), "secrets": maybe(), "fsType": chance.choice(["", "ext4"]),
        "mountOptions": ["noatime", "a=b"] * maybe(), "accessMode": chance.choice(["ReadWriteOnce", "ReadWriteMany"]),
        "cards": chance.choice([0, 1, 2]), "initCards": maybe(0.3), "preStart": maybe(), "prefers": maybe(),
        "sendsOptions": maybe(), "trouble": chance.choice(["", "restart", "sick"]),
        "faults": {method: chance.choice(faults) for method, faults in FAULTS.items() if maybe(0.2)},
        "ends": {"one": chance.choice(ends), **({"two": chance.choice(ends)} if maybe(0.7) else {})}})


def _playable(scene: JSON) -> JSON:
    # A kubelet backs off by volume, so the failures of one pod keep another from its first call.
    if is_blocked(scene):
        scene = scene | {"ends": {"one": "delete"}}
    if not scene["restartsNode"]:
        return scene
    # A kubelet that restarts fails each pod that has devices for a container that does not run. A worker keeps it.
    faults = {method: fault for method, fault in scene["faults"].items() if method != "Allocate"}
    is_waiting = mounting_faults(scene) & {"held", *LASTING}
    return scene | {"initCards": False, "cards": 0 if is_waiting else scene["cards"], "faults": faults}


def mounting_faults(scene: JSON) -> set[str]:
    is_staged = STAGING in scene["capabilities"] and not scene["inline"]
    return {scene["faults"].get(method, "OK") for method in ["NodePublishVolume"] + ["NodeStageVolume"] * is_staged}


def is_blocked(scene: JSON) -> bool:
    return bool(mounting_faults(scene) & {*LASTING})


def driver(scene: JSON) -> JSON:
    spec = {key: scene[key] for key in ("attachRequired", "podInfoOnMount", "fsGroupPolicy")}
    return {"metadata": {"name": f"{scene['name']}.twin.test"},
            "spec": {**spec, "volumeLifecycleModes": ["Persistent", "Ephemeral"]}}


def _source(scene: JSON) -> JSON:
    return {"driver": f"{scene['name']}.twin.test", "fsType": scene["fsType"], "volumeAttributes": {"a": "b"}}


def volume_and_claim(scene: JSON, node: str) -> tuple[JSON, JSON]:
    name, size = f"{scene['name']}-{node}", {"storage": "1Gi"}
    secrets = {"nodeStageSecretRef": {"namespace": node, "name": "a"},
               "nodePublishSecretRef": {"namespace": node, "name": "b"}} if scene["secrets"] else {}
    shared = {"accessModes": [scene["accessMode"]], "storageClassName": ""}
    volume = {"capacity": size, "mountOptions": scene["mountOptions"],
              "csi": {**_source(scene), "volumeHandle": name, **secrets}}
    claim = {"volumeName": name, "resources": {"requests": size}}
    return ({"metadata": {"name": name}, "spec": shared | volume},
            {"metadata": {"name": scene["name"]}, "spec": shared | claim})


def pod(scene: JSON, role: str, notes: str) -> JSON:
    """Its containers write what they see into the folder `notes`, and take their orders from there."""
    def container(name: str, cards: int, rest: str) -> JSON:
        note = f"/notes/$0.{name}"
        return {"name": name, "image": "tern.local/tools:1", "env": [{"name": "TWIN_OWNER", "value": "pod"}],
                "command": ["sh", "-c", f"({REPORT}) >{note}~; mv {note}~ {note}; {rest}", role],
                "resources": {"limits": {f"twin.test/{scene['name']}": cards} if cards else {}},
                "volumeMounts": [{"name": each, "mountPath": f"/{each}"} for each in ("v", "notes", "scratch")]}

    secret = {"nodePublishSecretRef": {"name": "b"}} if scene["secrets"] else {}
    kind, source = (("csi", _source(scene) | secret) if scene["inline"]
                    else ("persistentVolumeClaim", {"claimName": scene["name"]}))
    cards = scene["cards"] if role == "one" else min(scene["cards"], 1)
    return {"metadata": {"name": f"{scene['name']}-{role}"}, "spec": {
        "restartPolicy": "Never", "automountServiceAccountToken": False,
        "securityContext": {"fsGroup": 2000} if scene["fsGroup"] else {},
        "initContainers": [container("first", 1, "")] * scene["initCards"],
        "containers": [container("main", cards, OBEY)],
        "volumes": [{"name": "v", kind: {**source, "readOnly": scene["readOnly"]}},
                    {"name": "notes", "hostPath": {"path": notes}},
                    {"name": "scratch", "emptyDir": {"sizeLimit": "1Mi"}}]}}
