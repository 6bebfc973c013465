"""The mode "drivers": plays the same scenes with a CSI driver and a device plugin on a worker and on a stock kubelet.

The scenes of a round take each step together. After a step they are compared, once both nodes have come to rest.
"""
import time
from collections import Counter
from collections.abc import Callable

from . import plots, stock
from .accepted import Accepted
from .compare import Aspect, Difference, inside, nodes
from .node import Side
from .plugged import COLLECTED, Look, Plugged
from .search import Finding, Limits, Tally, report
from .tree import JSON, get, text

LOOK_SECONDS = 2
# How long views must stay as they are, if they are equal and if they differ.
EQUAL_SECONDS, DIFFERENT_SECONDS = 7, 20
PATIENCE_SECONDS = 100
ATTACHMENTS = "/apis/storage.k8s.io/v1/volumeattachments"
# Whether a node, by its view, has done what a step asks for.
Goal = Callable[[Plugged, JSON], bool]


def _is_registered(each: Plugged, view: JSON) -> bool:
    return bool(view["node"]["driver"]) and view["node"]["allocatable"] == str(4 - (each.folder / "sick").exists())


def _has_left(_: Plugged, view: JSON) -> bool:
    return not view["node"]["driver"] and view["node"]["allocatable"] == "0"


def _is_collected(each: Plugged, view: JSON) -> bool:
    return _has_left(each, view) and not any(line.startswith(COLLECTED) for line in view["holds"])


def _have_begun(each: Plugged, view: JSON) -> bool:
    is_held = "held" in plots.mounting_faults(each.scene) and (each.folder / "hold").exists()
    return _is_registered(each, view) and all(
        pod["status"]["phase"] == "Failed" or "main" in pod["sees"] and pod["status"]["phase"] == "Running"
        or (is_held or plots.is_blocked(each.scene)) and view["calls"]["volumes"] for pod in view["pods"].values())


def _has_ended(role: str) -> Goal:
    return lambda _, view: get(view, "pods", role, "status", "phase") in (None, "Succeeded", "Failed") and not any(
        line.startswith("mount") and f"/{role}/" in line for line in view["holds"])


class Drivers(Tally):
    def __init__(self, cluster: stock.Cluster, accepted: list[Accepted], limits: Limits) -> None:
        super().__init__(limits)
        self.cluster, self.client, self.accepted = cluster, cluster.client, accepted
        self.sides = [Side(cluster, "w1", "w1"), Side(cluster, stock.NODE, stock.HOST)]
        self.pairs: list[list[Plugged]] = []
        # The differences that each scene has shown. Later steps do not wait for them to go.
        self.known: set[tuple[int, str]] = set()

    def run(self, seed: int) -> None:
        while not self.is_over(self.walk_count):
            count = min(plots.SCENES_AT_ONCE - seed % plots.SCENES_AT_ONCE, self.limits.steps - self.walk_count)
            scenes = [plots.scene(seed + number) for number in range(count)]
            for scene in scenes:
                self.client.require("POST", "/apis/storage.k8s.io/v1/csidrivers", plots.driver(scene))
            self.pairs = [[Plugged(side, scene) for side in self.sides] for scene in scenes]
            self._round([each for pair in self.pairs for each in pair])
            seed, self.walk_count = seed + count, self.walk_count + count
            self.codes[201] += count

    def _round(self, everyone: list[Plugged]) -> None:
        for each in everyone:
            each.start()
        self._settle("the plugins start", _is_registered)
        for each in everyone:
            each.create("one")
        self._settle("pod one is created", _have_begun)
        self._trouble(everyone)
        for each in everyone:
            (each.folder / "hold").unlink()
        self._settle("the trouble is over", _have_begun)
        for each in everyone:
            if "two" in each.scene["ends"]:
                each.create("two")
        self._settle("pod two is created", _have_begun)
        for role in ("one", "two"):
            for each in everyone:
                each.order(role, each.scene["ends"].get(role, "delete"))
            self._settle(f"pod {role} ends", _has_ended(role))
        for each in everyone:
            each.order("one", "delete")
            each.order("two", "delete")
        self._settle("the pods are deleted", lambda _, view: not view["pods"] and not view["node"]["volumesInUse"])
        for each in everyone:
            each.stop()
        self._settle("the plugins end", _is_collected)

    def _trouble(self, everyone: list[Plugged]) -> None:
        restarting = [each for each in everyone if each.scene["trouble"] == "restart"]
        for each in restarting:
            each.stop()
        for each in everyone:
            if each.scene["trouble"] == "sick":
                (each.folder / "sick").touch()
        self._settle("the trouble begins",
                     lambda each, view: (_has_left if each in restarting else _is_registered)(each, view))
        if everyone[0].scene["restartsNode"]:
            self.cluster.restart_nodes()
        for each in restarting:
            each.start()

    def _attach(self) -> None:
        """Does the work of the drivers' controllers."""
        status = {"status": {"attached": True, "attachmentMetadata": {"device": "/dev/a"}}}
        for each in self.client.require("GET", ATTACHMENTS)["items"]:
            if not each["status"]["attached"]:
                at = f"{ATTACHMENTS}/{each['metadata']['name']}/status"
                self.client.send("PATCH", at, status, "merge-patch+json")

    def _settle(self, step: str, goal: Goal) -> None:
        began, earlier, changed = time.monotonic(), {}, {}
        waiting = {pair[0].name: pair for pair in self.pairs}
        while waiting:
            time.sleep(LOOK_SECONDS)
            self._attach()
            looks, now = [Look.at(side) for side in self.sides], time.monotonic()
            for name, pair in list(waiting.items()):
                views, scene = [each.view(look) for each, look in zip(pair, looks, strict=True)], pair[0].scene
                if views != earlier.get(name):
                    earlier[name], changed[name] = views, now
                found = [each for each in inside(views[1], nodes(Aspect.OBJECT, *views, ""))
                         if (scene["seed"], each.signature) not in self.known]
                are_done = all(map(goal, pair, views))
                rest = EQUAL_SECONDS if all(self._excuse(scene, each) for each in found) else DIFFERENT_SECONDS
                if are_done and now - changed[name] >= rest or now - began > PATIENCE_SECONDS:
                    stuck = Difference(Aspect.STATUS, f"no rest after {step}", *map(text, views))
                    self._record(scene, step, found or [stuck] * (not are_done))
                    del waiting[name]

    def _excuse(self, scene: JSON, difference: Difference) -> str:
        return next((each.reason for each in self.accepted if each.covers("drivers", difference, text(scene))), "")

    def _record(self, scene: JSON, step: str, found: list[Difference]) -> None:
        self.excused.update({reason for each in found if (reason := self._excuse(scene, each))})
        found = [each for each in found if not self._excuse(scene, each)]
        if new := [each for each in found if each.signature not in self.findings]:
            replay = f"  # replay: make test-system NAME=twin WHAT=drivers SEED={scene['seed']} STEPS=1"
            print("\n".join([*report([text(scene), f"after {step}"], new), replay]), flush=True)
        for each in found:
            self.known.add((scene["seed"], each.signature))
            self.findings.setdefault(each.signature, Finding(scene["seed"], Counter())).kinds["Pod"] += 1
