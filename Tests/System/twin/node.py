"""The mode "node": runs the same pods on a worker of Tern and on a stock kubelet.

It compares what the containers see, the order of their steps, status and events, and what each node holds while the
pod exists and afterwards. A difference counts if a second run shows it too.
"""
import itertools
import re
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from random import Random

from . import obstacles, pods, stock
from .accepted import Accepted
from .compare import Aspect, Difference, inside, nodes
from .normalise import CHOSEN, TIME
from .schema import Schema
from .search import Finding, Limits, Tally, report
from .tree import JSON, get, text

PODS_AT_ONCE = 8
# The time between two looks at a pod.
QUIET_SECONDS = 4
PATIENCE_SECONDS = 60
ALIASES = [(CHOSEN["token volume"], "<token>"), (TIME, "<time>"), *(
    (re.compile(pattern), alias) for pattern, alias in [
        (r"[0-9a-f]{8}(-[0-9a-f]{4}){4}[0-9a-f]{8}", "<uid>"), (r"/\w+_run\d+_", "/<run>_"),
        (r"\.\.\d{4}[\d_.]+", "<version>"), (r"\b10\.244\.\d+\.\d+", "<pod>"), (r"\b10\.89\.0\.[23]\d", "<node>"),
        (r"\b(w1|m3|stock)\b", "<name>"), (r"\b[0-9a-f]{64}\b", "<id>"), (r"\brun\d+\b", "<run>"),
        (r"\brun\d+_\w+\(", "<run>("), (r"\beyJ[\w-]+\.[\w-]+\.[\w-]+", "<token>")])]
# The events after which a pod gets no further.
FAILURES = {"Warning Failed", "Warning FailedMount", "Warning FailedCreatePodSandBox"}
HOLDINGS = """
cd /var/lib/kubelet/pods; for each in {uid}/volumes/*/*; do [ ! -e "$each" ] || echo "volume $each"; done
awk '/ .var.lib.*{uid}/ {{ print "mount", $2, $3 }}' /proc/mounts
ls -d {uid} /var/log/pods/*{uid}/*/* /sys/fs/cgroup/memory/*/*/*{uid} /sys/fs/cgroup/*/*/*{uid} 2>/dev/null || true
"""


def plain(value: JSON) -> JSON:
    if isinstance(value, dict):
        return {plain(key): plain(each) for key, each in value.items()}
    if isinstance(value, list):
        return [plain(each) for each in value]
    for pattern, alias in ALIASES if isinstance(value, str) else []:
        value = pattern.sub(alias, value)
    return value


def facts(log: str) -> dict[str, str]:
    """Each line is a fact. What follows a tab is its value."""
    found: dict[str, str] = {}
    for name, _, value in (line.partition("\t") for line in log.split("\n")):
        found[name] = found.get(name, "") + value
    return found


class Side:
    """A node, with a namespace of its name."""

    def __init__(self, cluster: stock.Cluster, node: str, host: str) -> None:
        self.cluster, self.client, self.node, self.host = cluster, cluster.client, node, host
        self.root = f"/api/v1/namespaces/{node}"
        self.client.require("POST", "/api/v1/namespaces", {"metadata": {"name": node}})
        for name, (kind, field) in itertools.product("ab", [("configmaps", "data"), ("secrets", "stringData")]):
            binary = {"binaryData": pods.BINARY_DATA} if kind == "configmaps" else {}
            self.client.require("POST", f"{self.root}/{kind}", {"metadata": {"name": name}, field: pods.DATA, **binary})
        cluster.on(host, f"mkdir -m 777 {pods.JOURNALS}")
        account = f"{self.root}/serviceaccounts/default"
        cluster.wait("the namespace has its account", lambda: self.client.send("GET", account).code == 200)

    def create(self, pod: JSON) -> JSON:
        return self.client.require("POST", f"{self.root}/pods", {**pod, "spec": {**pod["spec"], "nodeName": self.node}})

    def state(self, pod: JSON) -> JSON:
        at = f"{self.root}/pods/{pod['metadata']['name']}"
        status = self.client.require("GET", at)["status"]
        status["conditions"] = {each["type"]: each for each in status.get("conditions", [])}
        names = [each["name"] for each in status.get("initContainerStatuses", []) + status.get("containerStatuses", [])
                 if "waiting" not in each["state"]]
        logs = {name: self.client.send("GET", f"{at}/log?container={name}").body["message"] for name in names}
        return {"status": status, "sees": {name: facts(log) for name, log in logs.items()},
                "events": self._events(pod), "holds": self._holdings(pod)}

    def remains(self, pod: JSON) -> JSON:
        name = pod["metadata"]["name"]
        steps = self.cluster.on(self.host, f"cd {pods.JOURNALS}; touch {name}; cat {name}")
        return {"exists": self.client.send("GET", f"{self.root}/pods/{name}").code != 404, "steps": steps,
                "keeps": {line: True for line in self._holdings(pod) if not line.startswith("/var/log/")}}

    def _events(self, pod: JSON) -> JSON:
        at = f"{self.root}/events?fieldSelector=involvedObject.uid={pod['metadata']['uid']}"
        return {f"{each['type']} {each['reason']}": True for each in self.client.require("GET", at)["items"]}

    def _holdings(self, pod: JSON) -> JSON:
        return dict.fromkeys(self.cluster.on(self.host, HOLDINGS.format(uid=pod["metadata"]["uid"])).splitlines(), True)


def _has_begun(view: JSON) -> bool:
    """Whether the pod has come as far as it will. Two pods that are still starting are equal too."""
    reports = view["sees"].values()
    return view["status"]["phase"] != "Pending" and all(pods.LAST_LINE in each for each in reports) or (
        view["status"]["phase"] == "Failed" or not FAILURES.isdisjoint(view["events"]))


class Nodes(Tally):
    def __init__(self, cluster: stock.Cluster, accepted: list[Accepted], limits: Limits) -> None:
        super().__init__(limits)
        self.client, self.accepted = cluster.client, accepted
        self.sides = [Side(cluster, "w1", "w1"), Side(cluster, stock.NODE, stock.HOST)]
        types = self.client.require("GET", "/openapi/v3/api/v1")["components"]["schemas"]
        self.schema = Schema(types["io.k8s.api.core.v1.Pod"], types)
        self.lock, self.numbers, self.is_stopped = threading.Lock(), itertools.count(1), False

    def run(self, seed: int) -> None:
        with ThreadPoolExecutor(PODS_AT_ONCE) as pool:
            try:
                list(pool.map(self._walks, [seed] * PODS_AT_ONCE))
            finally:
                self.is_stopped = True

    def _walks(self, first_seed: int) -> None:
        while True:
            with self.lock:
                if self.is_stopped or self.is_over(self.walk_count):
                    return
                seed, self.walk_count = first_seed + self.walk_count, self.walk_count + 1
                self.codes[201] += 1
            pod = self._pod(seed)
            found = self._play(pod)
            is_new = any(each.signature not in self.findings for each in found)
            self._record(seed, pod, found, self._play(self._pod(seed)) if is_new else found)

    def _pod(self, seed: int) -> JSON:
        chance = Random(seed)
        pod = pods.pod(chance, f"run{next(self.numbers)}")
        for _ in range(4):
            other = pods.varied(chance, pod, self.schema)
            is_valid = self.client.send("POST", f"{self.sides[0].root}/pods?dryRun=All", other).code == 201
            if is_valid and (reason := obstacles.find(other)):
                self.excused[f"a varied field was taken back: {reason}"] += 1
            elif is_valid:
                pod = other
        return pod

    def _play(self, pod: JSON) -> list[Difference]:
        pairs = [(side, side.create(pod)) for side in self.sides]
        found = self._settle(lambda: [side.state(each) for side, each in pairs], _has_begun, text(pod))
        for side, each in pairs:
            self.client.require("DELETE", f"{side.root}/pods/{get(each, 'metadata', 'name')}")
        return found + self._settle(
            lambda: [side.remains(each) for side, each in pairs], lambda view: not view["exists"], text(pod))

    def _settle(self, look: Callable[[], JSON], is_done: Callable[[JSON], bool], pod: str) -> list[Difference]:
        """Equal views count when they stay for one more look. Different ones must stay for six, since a kubelet
        reports a failed start only after its back-off."""
        deadline, earlier, repeats = time.monotonic() + PATIENCE_SECONDS, None, 0
        while True:
            time.sleep(QUIET_SECONDS)
            views = plain(look())
            earlier, repeats = views, repeats + 1 if views == earlier else 0
            reasons = {each: [entry.reason for entry in self.accepted if entry.covers("node", each, pod)]
                       for each in inside(views[1], nodes(Aspect.OBJECT, views[0], views[1], ""))}
            found = [each for each, listed in reasons.items() if not listed]
            is_late, are_done = time.monotonic() > deadline, all(map(is_done, views))
            if is_late or are_done and repeats >= (6 if found else 1):
                self.excused.update({reason for listed in reasons.values() for reason in listed})
                stuck = Difference(Aspect.STATUS, "the pod does not settle", text(views[0]), text(views[1]))
                return found or [stuck] * (not are_done)

    def _record(self, seed: int, pod: JSON, found: list[Difference], again: list[Difference]) -> None:
        with self.lock:
            self.unrepeated.update(each.signature for each in found if each not in again)
            found = [each for each in found if each in again]
            if new := [each for each in found if each.signature not in self.findings]:
                replay = f"  # replay: make test-system NAME=twin WHAT=node SEED={seed} STEPS=1"
                print("\n".join([*report([text(pod)], new), replay]), flush=True)
            for each in found:
                self.findings.setdefault(each.signature, Finding(seed, Counter())).kinds["Pod"] += 1
