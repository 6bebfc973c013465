"""One scene of the mode "drivers" on one node: its plugins and pods, and what is compared of them."""
import json
import re
import subprocess
from dataclasses import dataclass

from Tests.Support.Harness import module_command

from . import plots
from .node import Side, facts, plain
from .tree import JSON, get, text

# Debian's Python, which has grpcio.
PLUGIN = module_command("Tests.System.twin.plugin", "/usr/bin/python3")
# Files come and go while `find` runs. Its errors make one look differ, which does not count.
HOLDINGS = """cd /var/lib/kubelet; exec 2>/dev/null; set +e
find pods plugins/kubernetes.io/csi -path '*csi/*' -printf 'file %p\t%y %U:%G\n'
find pods -maxdepth 1 -printf 'folder %p\n'; ls -d pods/*/volumes/*/* | sed 's/^/volume /'
awk '$2 ~ /^.var.lib.kubelet/ { print "mount", $2 }' /proc/mounts
ls -d /sys/fs/cgroup/memory/*/*/pod* /sys/fs/cgroup/*/*/pod* | sed 's,.*/,cgroup ,'
ls -d /var/log/pods/*/*/* | sed 's/.*_/log /'
ctr -n k8s.io -a "$(ls /run/*/containerd.sock)" containers ls -q | sed 's/^/container /'"""
# A kubelet collects these of deleted pods once a minute, so they count only at the end of a scene.
COLLECTED = ("log", "container")
DEVICE_CALLS = {"GetPreferredAllocation", "Allocate", "PreStartContainer"}


@dataclass(frozen=True)
class Look:
    """A node at one moment, for all scenes."""
    node: JSON
    drivers: list[JSON]
    pods: dict[str, JSON]
    events: list[JSON]
    holdings: dict[str, str]

    @staticmethod
    def at(side: Side) -> "Look":
        node, drivers, pods, events = (side.client.require("GET", path) for path in (
            f"/api/v1/nodes/{side.node}", f"/apis/storage.k8s.io/v1/csinodes/{side.node}", f"{side.root}/pods",
            f"{side.root}/events"))
        return Look(node, get(drivers, "spec", "drivers") or [], {pod["metadata"]["uid"]: pod for pod in pods["items"]},
                    events["items"], facts(side.cluster.on(side.host, HOLDINGS)))


def _status(status: JSON) -> JSON:
    containers = {each["name"]: {state: {key: about.get(key) for key in ("reason", "exitCode")}
                                 for state, about in each["state"].items()}
                  for each in status.get("initContainerStatuses", []) + status.get("containerStatuses", [])}
    conditions = {each["type"]: f"{each['status']} {each.get('reason', '')}" for each in status.get("conditions", [])}
    return {**{key: status.get(key) for key in ("phase", "reason", "message")}, **containers, **conditions}


def _sorted(value: JSON) -> JSON:
    if isinstance(value, dict):
        return {key: _sorted(each) for key, each in value.items()}
    return sorted(value) if isinstance(value, list) else value


def folded(calls: list[JSON]) -> JSON:
    """The order of the calls about volumes and about devices, and the arguments of all.

    A call about a volume is left out if it repeats the last one for its path, with the same answer.
    """
    result, last = {"volumes": "", "devices": "", "arguments": {}}, {}
    for method, code, request in calls:
        path = request.get("path", "")
        if method in DEVICE_CALLS:
            result["devices"] += f"{method} {code} {text(_sorted(request))}; "
        elif method != "NodeGetCapabilities" and last.get(path) != (method, code, request):
            last[path], name = (method, code, request), " ".join([method, *re.findall(r"/pods/(\w+)", path)])
            result["volumes"] += f"{name} {code}; " if path else ""
            result["arguments"][name] = request
    return result


class Plugged:
    def __init__(self, side: Side, scene: JSON) -> None:
        self.side, self.scene, self.name = side, scene, scene["name"]
        self.folder = side.cluster.folder / side.node / self.name
        # The roles of pods by their UIDs, and the roles and names of containers by their IDs.
        self.roles: dict[str, str] = {}
        self.containers: dict[str, str] = {}
        (self.folder / "volume").mkdir(parents=True)
        (self.folder / "scene").write_text(text(scene))
        for name in ("volume/file", "calls", "hold"):
            (self.folder / name).touch()
        volume, claim = plots.volume_and_claim(scene, side.node)
        side.client.require("POST", "/api/v1/persistentvolumes", volume)
        side.client.require("POST", f"{side.root}/persistentvolumeclaims", claim)

    def start(self) -> None:
        command = [self.side.cluster.program, "host", self.side.host, "--", *PLUGIN, self.folder]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE)

    def stop(self) -> None:
        self.process.stdin.close()

    def create(self, role: str) -> None:
        self.roles[self.side.create(plots.pod(self.scene, role, str(self.folder)))["metadata"]["uid"]] = role

    def order(self, role: str, end: str) -> None:
        if end == "delete":
            self.side.client.send("DELETE", f"{self.side.root}/pods/{self.name}-{role}")
        else:
            (self.folder / f"{role}.{end}").touch()

    def view(self, look: Look) -> JSON:
        if self.process.poll():
            raise RuntimeError(f"the plugins of {self.name} exited with {self.process.returncode}")
        pods = {role: self._pod(look, uid, role) for uid, role in self.roles.items() if uid in look.pods}
        calls = [json.loads(line) for line in self._named((self.folder / "calls").read_text()).split("\n")[:-1]]
        view = text({"pods": pods, "calls": folded(calls), "node": self._node(look), "holds": self._holdings(look)})
        # Without a preference of the plugin, a kubelet picks devices at random.
        return plain(json.loads(view if self.scene["prefers"] else re.sub(r"card\d", "card", view)))

    def _named(self, words: str) -> str:
        for identity, name in (self.roles | self.containers).items():
            words = words.replace(identity, name)
        return words

    def _pod(self, look: Look, uid: str, role: str) -> JSON:
        status = look.pods[uid]["status"]
        for each in status.get("initContainerStatuses", []) + status.get("containerStatuses", []):
            if "containerID" in each:
                self.containers[each["containerID"].partition("//")[2]] = f"{role}/{each['name']}"
        notes = {name: self.folder / f"{role}.{name}" for name in ("first", "main")}
        return {"status": _status(status),
                "sees": {name: facts(note.read_text()) for name, note in notes.items() if note.exists()},
                "events": {f"{each['type']} {each['reason']}": True for each in look.events
                           if get(each, "involvedObject", "uid") == uid
                           and get(each, "source", "component") == "kubelet"}}

    def _node(self, look: Look) -> JSON:
        driver, status = f"{self.name}.twin.test", look.node["status"]
        ids = get(look.node, "metadata", "annotations", "csi.volume.kubernetes.io/nodeid") or "{}"
        return {"driver": next((each for each in look.drivers if each["name"] == driver), None),
                "id": json.loads(ids).get(driver), "label": get(look.node, "metadata", "labels", f"{driver}/rack"),
                "volumesInUse": [each for each in status.get("volumesInUse", []) if f"/{driver}^" in each],
                **{key: status[key].get(f"twin.test/{self.name}") for key in ("capacity", "allocatable")}}

    def _holdings(self, look: Look) -> JSON:
        marks = [*self.roles, *self.containers, f"/{self.name}.twin.test/"]
        held = {self._named(line): value for line, value in look.holdings.items() if any(map(line.__contains__, marks))}
        late = tuple(f"{kind} {role}/" for uid, role in self.roles.items() for kind in COLLECTED
                     if uid not in look.pods and not self.process.stdin.closed)
        return {line: value for line, value in held.items() if not line.startswith(late)}
