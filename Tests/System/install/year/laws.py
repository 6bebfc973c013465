"""The laws that hold after each step, and an operator who follows the verdict when the cluster does not serve."""

import itertools
import json
import re
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from ..machines import SHARED, Machine
from .api import API, CORE, VERDICT, Object, Unanswered, fetch, is_ready
from .cluster import Broken, Cluster, Law, eventually, slowness
from .load import ENTRIES, REPLICAS
from .plan import MASTERS, NAMES, WORKERS, Kind

# For the cluster to heal by itself, and for each remedy. Fencing takes 35 s.
PATIENCE_SECONDS: int = 50
ROUNDS: int = 4
RAFT_PORT: int = 2380
KEY_FILES: tuple[str, ...] = ("ca.crt", "store-ca.crt", "front-proxy-ca.crt", "sa.key")


def require(holds: object, law: Law, evidence: str) -> None:
    if not holds:
        raise Broken(law, evidence)


def beats() -> list[str]:
    return (SHARED / "beats").read_text().split("\n")[:-1]


def one_writer() -> None:
    """A container that writes again after another one has written ran beside it. This needs no clock."""
    turns = [writer for writer, _ in itertools.groupby(beats())]
    twice = sorted(writer for writer in set(turns) if turns.count(writer) > 1)
    require(not twice, Law.ONE_WRITER, f"{twice} took {len(turns) - len(set(turns))} turns with another writer")


def masters_agree(cluster: Cluster) -> None:
    clients = cluster.clients
    with clients.writing:
        clients.write()
        for name in MASTERS:
            api = API(cluster[name], cluster[name].address)
            list(api.lines("GET", "/readyz"))
            listed = api.named(ENTRIES)
            lost = sorted(clients.owed - listed.keys())
            require(not lost, Law.WRITES, f"{name} is ready, and lacks {len(lost)} writes, such as {lost[:3]}")
        eventually(lambda: are_equal(dict(clients.cache), listed), 3)


def are_equal(cache: dict[str, Object], listed: dict[str, Object]) -> None:
    cached, fresh = ({(key, side[key]["metadata"]["resourceVersion"]) for key in side} for side in (cache, listed))
    require(cached == fresh, Law.INFORMER, f"only one of them has {sorted(cached ^ fresh)[:3]}")


def application_runs(cluster: Cluster) -> None:
    api = API(cluster[cluster.desk])
    nodes, pods = api.named("/api/v1/nodes"), api.named(f"{CORE}/pods")
    ready = sorted(name for name, node in nodes.items() if is_ready(node) and not node["spec"].get("unschedulable"))
    require(ready == sorted(WORKERS), Law.SERVICE, f"only the nodes {ready} take pods")
    silent = [name for name, node in nodes.items() if "tern.local/unreported" in node["metadata"]["labels"]]
    require(not silent, Law.SERVICE, f"{silent} have not reported since the restore")
    pods = {name: pod for name, pod in pods.items() if pod["status"]["phase"] not in ("Failed", "Succeeded")}
    waiting = [name for name, pod in pods.items() if not is_ready(pod) or "deletionTimestamp" in pod["metadata"]]
    require(len(pods) == REPLICAS + 1 and not waiting, Law.SERVICE, f"of {list(pods)}, {waiting} are not ready")
    for name in WORKERS:
        addresses = [each["address"] for each in nodes[name]["status"].get("addresses", [])]
        require(cluster[name].address in addresses, Law.TRUTH, f"the Node of {cluster[name]} has {addresses}")
        said = {pod["metadata"]["uid"] for pod in pods.values() if pod["spec"]["nodeName"] == name}
        running = cluster[name].running_pods()
        require(said == running, Law.TRUTH, f"{name} runs {sorted(running)}, not {sorted(said)}")
    service = api.call("GET", f"{CORE}/services/web")["spec"]["clusterIP"]
    for worker in WORKERS:
        for name in pods.keys() - {"db-0"}:
            address = pods[name]["status"]["podIP"]
            answer = fetch(cluster[worker], address)
            require(answer == name, Law.TRUTH, f"{name} has {address}, where {worker} gets {answer}")
            answer = fetch(cluster[worker], service)
            require(answer in pods, Law.SERVICE, f"the Service answers {worker} with {answer}")
    require(time.time() - (SHARED / "beats").stat().st_mtime < 3, Law.SERVICE, "db-0 does not write")


def setting_holds(cluster: Cluster) -> None:
    for name, node in cluster.api.named("/api/v1/nodes").items():
        found = int(node["status"]["capacity"]["pods"])
        require(found == cluster.pods_max, Law.WRITES, f"{name} has --max-pods {found}, not {cluster.pods_max}")


@contextmanager
def one_master_at_a_time(cluster: Cluster) -> Iterator[None]:
    """Looks five times a second whether two masters are down together."""
    ended, seen = threading.Event(), []

    def is_down(name: str) -> bool:
        return not cluster[name].listens(RAFT_PORT) and name != cluster.excused

    def watch() -> None:
        while not seen and not ended.wait(0.2):
            down = [name for name in MASTERS if is_down(name)]
            # The first one may have returned before the second one went.
            if len(down) > 1 and is_down(down[0]):
                seen.append(f"{down} are down together at {time.strftime('%T')}")

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()
        # This replaces the failure of a command, which the lost majority may have caused.
        require(not seen, Law.TURN, "".join(seen))


def build_of(master: Machine) -> str:
    return str(API(master, master.address).call("GET", "/version")["gitCommit"])


def refuses_external_addresses(master: Machine) -> bool:
    """Whether the master runs with the admission plugin DenyServiceExternalIPs."""
    service = {"metadata": {"name": "probe"}, "spec": {"externalIPs": ["10.99.0.251"], "ports": [{"port": 80}]}}
    try:
        API(master, master.address).call("POST", f"{CORE}/services?dryRun=All", service)
    except Unanswered as error:
        if "external IPs" not in str(error):
            raise
        return True
    return False


def keys_of(master: Machine) -> frozenset[str]:
    texts = ((master.root / "var/lib/tern/pki" / file).read_text() for file in KEY_FILES)
    return frozenset(block for text in texts for block in re.findall(r"-----BEGIN[^-]*-----([^-]*)", text))


def turn_of(cluster: Cluster) -> Object | None:
    turn: Object | None = API(cluster[cluster.desk]).call("GET", "/tern/turn")["turn"]
    return turn


def turn_is_free(cluster: Cluster) -> None:
    turn = turn_of(cluster)
    require(not turn, Law.TURN, f"the work has ended, and still has the turn: {turn}")


def verdict_has(master: Machine, names: set[str], state: str = "a command has stopped") -> None:
    try:
        findings = API(master, master.address).call("GET", VERDICT).get("findings", [])
    except json.JSONDecodeError as error:
        raise Unanswered(f"{master} has no verdict yet") from error
    found = {finding["name"] for finding in findings}
    require(found & names, Law.TURN, f"{state}, and the verdict of {master} has only {sorted(found)}")


def is_named(cluster: Cluster) -> None:
    """Every master's verdict names a taken turn, and masters that differ. The masters' own comparison is not used."""
    masters = [cluster[name] for name in MASTERS]
    looks = {"build": build_of, "flags": refuses_external_addresses, "keys": keys_of}
    if turn := turn_of(cluster):
        names, state = {"planned-work", "turn-overdue"}, f"'{turn['reason']}' has the turn"
    elif parts := [part for part, look in looks.items() if len({look(master) for master in masters}) > 1]:
        names, state = {"masters-differ"}, f"the masters differ in {parts}"
    else:
        return
    for master in masters:
        verdict_has(master, names, state)


def follow_verdict(cluster: Cluster, tried: set[str]) -> None:
    """Types the commands that doctor prints, each once. Only a machine that was rolled back may be given up."""
    places = cluster.machines | {machine.address: machine for machine in cluster.machines.values()}
    earlier = set(tried)
    for name in NAMES:
        output = cluster[name].run("tern doctor --quiet -o json 2>/dev/null").output
        for finding in json.loads(output or "{}").get("findings", []):
            remedy = finding.get("remedy", "")
            print(f"    doctor on {name}: {finding['subject']}: {finding.get('trouble')} -> {remedy}", file=cluster.log)
            place = re.match(r"on ([\w.]+): ", remedy)
            machine = places.get(place[1]) if place else cluster[name]
            command = re.search(r"systemctl restart tern-\w+|tern init --advertise-address [\d.]+", remedy)
            if machine and command and (key := f"on {machine.name}: {command[0]}") not in tried:
                tried.add(key)
                print(f"      remedy {key}", flush=True)
                cluster.attempt(machine, f"timeout 90 {command[0]}")
            lost = cluster.step.name
            is_given_up = re.search(rf"tern replace {lost}", remedy)
            is_last_resort = earlier or not command
            if is_given_up and is_last_resort and cluster.step.kind is Kind.ROLLBACK and lost not in tried:
                tried.add(lost)
                print(f"      remedy: replace {lost}", flush=True)
                cluster.replace(lost)
                return


def settle(cluster: Cluster) -> None:
    """Returns as soon as all laws hold."""
    tried: set[str] = set()
    for number in range(1, ROUNDS + 1):
        end = time.monotonic() + PATIENCE_SECONDS * slowness()
        while time.monotonic() < end:
            trouble = None
            try:
                application_runs(cluster)
                masters_agree(cluster)
            except Unanswered as error:
                trouble = Broken(Law.SERVICE, str(error))
            except Broken as error:
                # Reads are linearizable, so no wait excuses a missing write.
                if error.law is Law.WRITES:
                    raise
                trouble = error
            one_writer()
            if not trouble:
                return
            print(f"    not yet: {trouble}", file=cluster.log, flush=True)
            time.sleep(slowness())
        assert trouble
        before = len(tried)
        if trouble.law is Law.SERVICE and number < ROUNDS:
            follow_verdict(cluster, tried)
        if number > 1 and len(tried) == before:
            raise trouble
