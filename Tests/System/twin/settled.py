"""The mode "states": compares where the controllers and the scheduler end after each move.

Controllers race and break ties by chance, in Kubernetes too. So a difference counts only if every replay shows it.
"""
import itertools
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from random import Random

from . import sight
from .accepted import Accepted
from .answers import DEFINITIONS
from .compare import Aspect, Difference
from .moves import HERE, VERSIONS, Move, path
from .scenes import HOLD, NODES, PRIORITIES, RELEASE, SCENES
from .search import Finding, Limits, Tally, report
from .servers import ControlPlane
from .stage import Key, Stage, node
from .tree import JSON

WALKS_AT_ONCE = 12
# The rounds of replays: most differences by chance end in the first.
REPLAYS = [1, 2, 6]
# Equal states are settled after so long without a write. A difference must outlast the timers of Kubernetes: it
# collects pods every 20 s, and a Job waits for 160 s after its fifth failure.
EQUAL_SECONDS = 1.0
DIFFERENT_SECONDS = 23
JOB_DIFFERENT_SECONDS = 165
MOVE_SECONDS_MAX = 240
OWNERS = ["HorizontalPodAutoscaler", "CronJob", "Deployment", "ReplicaSet", "ReplicationController", "StatefulSet",
          "DaemonSet", "Job", "Service"]
KEPT = ["Namespace", "ServiceAccount"]


class Play:
    """One run of a walk on both control planes."""

    def __init__(self, stages: list[Stage], namespace: str, kind: str, accepted: list[Accepted]) -> None:
        self.stages, self.namespace, self.kind, self.accepted = stages, namespace, kind, accepted
        self.codes: list[int] = []
        self.excused: set[str] = set()
        self.command, self.has_diverged = "", False
        self.views: dict[tuple[str, str], JSON] = {}

    def run(self, moves: list[Move]) -> list[Difference]:
        """Stops at the first move after which the states differ. `codes` has an entry for each move that was made."""
        for stage in self.stages:
            stage.client.require("POST", path("Namespace"), {"metadata": {"name": self.namespace}})
            for name in (each.replace(HERE, self.namespace) for each in NODES):
                labels = {"walk": self.namespace, "topology.kubernetes.io/zone": name[-1]}
                stage.client.require("POST", path("Node"), node(name, labels))
        found = self._settle()
        for move in moves:
            if found or self.has_diverged:
                break
            self.command = move.command
            found = self._make(move) or self._settle(move.is_compared)
        for stage in self.stages:
            self._clear(stage)
        return found

    def _make(self, move: Move) -> list[Difference]:
        ours, theirs = (self._perform(move, stage) for stage in self.stages)
        self.codes.append(theirs)
        place = f"{ours}, not {theirs}: {move.deed} {move.kind}"
        return [Difference(Aspect.STATUS, place, str(ours), str(theirs))] * (ours != theirs)

    def _perform(self, move: Move, stage: Stage) -> int:
        uids = {"/".join(key): each["metadata"]["uid"] for key, each in stage.state(self.namespace)[0].items()}
        return move.perform(stage.client, self.namespace, sight.running_pods(self._view(stage)), uids)

    def _view(self, stage: Stage) -> dict[Key, JSON]:
        view = {}
        for key, document in stage.state(self.namespace)[0].items():
            version = (document["metadata"]["uid"], document["metadata"]["resourceVersion"])
            if version not in self.views:
                self.views[version] = sight.seen(document, self.namespace)
            view[key] = self.views[version]
        return view

    def _settle(self, is_compared: bool = True) -> list[Difference]:
        began, compared, found = time.monotonic(), 0.0, []
        found_since, patience = began, JOB_DIFFERENT_SECONDS if self.kind.endswith("Job") else DIFFERENT_SECONDS
        while time.monotonic() < began + MOVE_SECONDS_MAX:
            time.sleep(0.2)
            changed = max(began, *(stage.state(self.namespace)[1] for stage in self.stages))
            if time.monotonic() < changed + EQUAL_SECONDS:
                continue
            if not is_compared:
                return []
            if compared != changed:
                earlier, compared, found = found, changed, self._unlisted()
                found_since = found_since if found == earlier else changed
            if not found or time.monotonic() > found_since + patience:
                return found
        ages = [f"last write {time.monotonic() - stage.state(self.namespace)[1]:.0f} s ago" for stage in self.stages]
        return [Difference(Aspect.WRITE, "the writes do not end", *ages)]

    def _unlisted(self) -> list[Difference]:
        found = []
        for difference in dict.fromkeys(sight.differences(*map(self._view, self.stages))):
            entries = [entry for entry in self.accepted if entry.covers(self.kind, difference, self.command)]
            self.excused |= {entry.reason for entry in entries}
            # The states now differ for a known reason, so later moves would tell nothing.
            self.has_diverged |= any(entry.command for entry in entries)
            found += [] if entries else [difference]
        for entry in self.accepted:
            if entry.wakes and any(entry.matches(self.kind, each, self.command) for each in found):
                self._wake(entry)
        return found

    def _wake(self, entry: Accepted) -> None:
        """Makes the change for which a controller of the reference waits. Tern gets none, and must be right already."""
        reference = self.stages[1]
        # Each comparison wakes it anew, because the controller may not have seen the move yet.
        touch = {"metadata": {"annotations": {sight.WOKEN: str(time.monotonic())}}}
        self.excused.add(entry.reason)
        for kind, name in reference.state(self.namespace)[0]:
            if kind == entry.wakes:
                reference.client.send("PATCH", path(kind, self.namespace, name), touch, "merge-patch+json")

    def _clear(self, stage: Stage) -> None:
        """Deletes owners before what they own. The namespace stays: deleting it costs Kubernetes more than a walk."""
        for kind in [*OWNERS, *(each for each in VERSIONS if each not in [*OWNERS, *KEPT])]:
            for (other, name), document in stage.state(self.namespace)[0].items():
                at = path(other, self.namespace, name)
                if other == kind and HOLD in document["metadata"].get("finalizers", []):
                    stage.client.send("PATCH", at, RELEASE, "merge-patch+json")
                if other == kind and name != "kube-root-ca.crt":
                    # A controller may have been faster.
                    stage.client.send("DELETE", at, {"gracePeriodSeconds": 0, "propagationPolicy": "Background"})


class Settled(Tally):
    def __init__(self, planes: list[ControlPlane], kinds: list[str], accepted: list[Accepted], limits: Limits) -> None:
        super().__init__(limits)
        if unknown := set(kinds) - set(SCENES):
            raise RuntimeError(f"no such kind: {', '.join(sorted(unknown))}. The kinds are {', '.join(SCENES)}")
        self.kinds, self.accepted = kinds or list(SCENES), accepted
        for plane in planes:
            _prepare(plane)
        self.stages = [Stage(plane.client) for plane in planes]
        self.lock, self.numbers, self.is_stopped = threading.Lock(), itertools.count(1), False
        self.planned = 0

    def run(self, seed: int) -> None:
        with ThreadPoolExecutor(WALKS_AT_ONCE) as pool:
            try:
                list(pool.map(self._walks, [seed] * WALKS_AT_ONCE))
            finally:
                self.is_stopped = True

    def _walks(self, first_seed: int) -> None:
        while True:
            with self.lock:
                if self.is_stopped or self.is_over(self.planned):
                    return
                seed = first_seed + self.walk_count
                kind = self.kinds[seed % len(self.kinds)]
                moves = SCENES[kind](Random(seed))
                self.walk_count, self.planned = self.walk_count + 1, self.planned + len(moves)
            play = self._play(kind)
            found = play.run(moves)
            with self.lock:
                self.codes.update(play.codes)
                self.excused.update(play.excused)
            if found:
                self._record(seed, kind, moves[:len(play.codes)], found)

    def _play(self, kind: str) -> Play:
        return Play(self.stages, f"walk{next(self.numbers)}x", kind, self.accepted)

    def _show(self, kind: str, walks: list[list[Move]], signature: str) -> list[list[Difference]]:
        """The differences of each walk, or none if this signature is not among them."""
        with ThreadPoolExecutor(WALKS_AT_ONCE) as pool:
            results = list(pool.map(lambda moves: self._play(kind).run(moves), walks))
        return [found if any(each.signature == signature for each in found) else [] for found in results]

    def _record(self, seed: int, kind: str, moves: list[Move], found: list[Difference]) -> None:
        signature = found[0].signature
        name = f"{signature} in {kind}"
        if not all(found[0] in each for count in REPLAYS for each in self._show(kind, [moves] * count, signature)):
            self.unrepeated[f"{name} (seed {seed}): Tern {found[0].ours:.300}, Kubernetes {found[0].theirs:.300}"] += 1
            return
        finding = self.findings.setdefault(name, Finding(seed, Counter()))
        finding.kinds[kind] += 1
        if finding.seed != seed:
            return
        moves, found = self._shrunk(kind, moves, found)
        replay = f"  # replay: make test-system NAME=twin SEED={seed} STEPS=1 OPTIONS='--mode states --kinds {kind}'"
        print("\n".join([*report([move.command for move in moves], found), replay]), flush=True)

    def _shrunk(self, kind: str, moves: list[Move], found: list[Difference]) -> tuple[list[Move], list[Difference]]:
        """A run takes half a minute, so each round tries at once to leave out each move, and then several of them."""
        deadline, signature = time.monotonic() + self.limits.shrink_seconds, found[0].signature

        def omissions(choices: list[list[int]]) -> list[tuple[list[int], list[Move], list[Difference]]]:
            walks = [[move for index, move in enumerate(moves) if index not in choice] for choice in choices]
            return [each for each in zip(choices, walks, self._show(kind, walks, signature), strict=True) if each[2]]

        while time.monotonic() < deadline and (single := omissions([[index] for index in range(len(moves) - 1)])):
            spare = [choice[0] for choice, _, _ in single]
            _, moves, found = (single + omissions([spare[:count] for count in range(2, len(spare) + 1)]))[-1]
        return moves, found


def _prepare(plane: ControlPlane) -> None:
    # The definition comes first, because Kubernetes' collector looks for new kinds only every 30 s.
    schema = {"openAPIV3Schema": {"type": "object"}}
    plane.client.require("POST", DEFINITIONS, {"metadata": {"name": "things.example.com"}, "spec": {
        "group": "example.com", "scope": "Namespaced", "names": {"plural": "things", "kind": "Thing"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}})
    plane.wait("it serves the custom kind", lambda: plane.client.send("GET", path("Thing")).code == 200)
    plane.start_controllers()
    for name, value in PRIORITIES.items():
        plane.client.require(
            "POST", "/apis/scheduling.k8s.io/v1/priorityclasses", {"metadata": {"name": name}, "value": value})
    # These outweigh the nodes of the walks, so that no walk changes the health or the size of another one's zone.
    for zone in "ab":
        spare = node(f"spare-{zone}", {"topology.kubernetes.io/zone": zone})
        spare["status"]["capacity"] = {"cpu": "1000000" if zone == "a" else "900000"}
        plane.client.require("POST", path("Node"), spare)
