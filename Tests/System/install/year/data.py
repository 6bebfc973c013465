"""The applications with data (Tests/Support/standing), and what the operator does for them after each step."""

import json
import time

from Tests.Support.Harness import Failure
from Tests.Support.Harness.machines import together
from Tests.Support.standing import image
from Tests.Support.standing.applications import NAMESPACE
from Tests.Support.standing.data import CORE
from Tests.Support.standing.history import Acceptance, Deletion, Destruction, Group, Restore

from ..machines import SHARED, SWITCH_ADDRESS
from .api import API, VERDICT, Object, Unanswered
from .cluster import Broken, Cluster, Law, eventually, slowness
from .laws import require
from .plan import WORKERS, Step

# An original that does not become ready keeps its replacement waiting for 3 minutes.
SETTLE_SECONDS: int = 240


def start(cluster: Cluster) -> None:
    cluster.record("# the applications with data start, and their client")
    image.write(SHARED / "standing.tar")
    together(lambda name: cluster.load_image(name, "standing.tar"), WORKERS)
    cluster.data.start(SWITCH_ADDRESS, SHARED / "data", "/shared/data")
    settle(cluster)


def settle(cluster: Cluster) -> None:
    """Returns when every pod has shown its files, and each claim has taken a write."""
    lost: dict[str, Object] = {}
    try:
        breaches = cluster.data.settle(SETTLE_SECONDS * slowness(), lambda: tend(cluster, lost))
    except Failure as error:
        raise Broken(Law.SERVICE, f"{error}{f'; the verdict has said {json.dumps(lost)}' if lost else ''}") from error
    if breaches:
        raise Broken(breaches[0].clause, "\n  and ".join([breaches[0].evidence, *map(str, breaches[1:])]))


def tend(cluster: Cluster, lost: dict[str, Object]) -> None:
    """Acts on each volume that the verdict calls lost, but only if the operator's own step explains the loss."""
    causes = cluster.data.checker.causes
    destroyed = {each.node for each in causes if isinstance(each, Destruction)}
    api = API(cluster[cluster.desk])
    try:
        findings = [each for each in api.call("GET", VERDICT).get("findings", []) if each["name"] == "volume-lost"]
        claims = api.named(f"{CORE}/persistentvolumeclaims") if findings else {}
        volumes = api.named("/api/v1/persistentvolumes") if findings else {}
    except (Unanswered, json.JSONDecodeError):
        return  # The wait goes on, and fails if no answer comes.
    for finding in findings:
        name = finding["subject"].removeprefix(f"{NAMESPACE}/")
        lost[name] = finding
        if name not in claims or not is_missing(claims[name]):
            continue
        volume = volumes.get(claims[name]["spec"].get("volumeName", ""), {})
        owner = next((each["name"] for each in claims[name]["metadata"].get("ownerReferences", [])), None)
        if volume.get("metadata", {}).get("annotations", {}).get("tern.local/node") in destroyed:
            accept_loss(cluster, name)
        elif owner and any(isinstance(each, Restore) for each in causes):
            # A backup brings back a pod whose ephemeral volume has ended. The checker objects if the pod never went.
            cluster.record(f"kubectl delete pod {owner} -n {NAMESPACE}")
            cluster.data.call("DELETE", f"{CORE}/pods/{owner}", done=404)


def is_missing(claim: Object) -> bool:
    """The operator waits for a node that joins again, and for a rolled-back directory that counts as a fresh copy."""
    return any(each.get("reason") == "DataMissing" for each in claim.get("status", {}).get("conditions") or [])


def accept_loss(cluster: Cluster, claim: str) -> None:
    def has_event() -> None:
        messages = [event.get("message", "") for event in cluster.api.named(f"{CORE}/events").values()]
        require(any(f"{NAMESPACE}/{claim}" in each for each in messages), Law.MANUAL, f"no event names {claim} as lost")

    if claim == Group.DATABASE:
        eventually(has_event, 30)
        cluster.data.tell(Acceptance(time.time(), Group.DATABASE))
    # The verdict lags: an earlier acceptance may have taken effect, or an ephemeral claim may have gone with its pod.
    done = "no pod has found the data|there is no claim|is being deleted"
    cluster.run(cluster[cluster.desk], f"tern volume accept-loss {NAMESPACE}/{claim} --yes", done)


def replace_pods(cluster: Cluster) -> None:
    for group in Group:
        cluster.data.tell(Deletion(group))
    cluster.delete(f"{CORE}/pods")


def undelete(cluster: Cluster, step: Step) -> None:
    """A user deletes the database with its claim, as `helm uninstall` does, and wants it back some seconds later."""
    before = time.strftime("%FT%TZ", time.gmtime(time.time() - 1))
    cluster.data.tell(Deletion(Group.DATABASE))
    objects = f"statefulset/{Group.DATABASE} persistentvolumeclaim/{Group.DATABASE} -n {NAMESPACE}"
    cluster.record(f"kubectl delete {objects}")
    cluster.data.delete(f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/{Group.DATABASE}")
    cluster.data.delete(f"{CORE}/persistentvolumeclaims/{Group.DATABASE}")
    time.sleep(step.choice % 20)
    cluster.fumble(cluster[step.name], f"tern undelete {objects} --at {before}", 2, cluster["w1"])
