"""The steps that back up, restore and move the volume of the database while it takes writes."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from Tests.Support.Harness.processes import Processes
from Tests.Support.standing.applications import NAMESPACE
from Tests.Support.standing.history import Deletion, Group, Rewind
from Tests.Support.standing.invariant import REWOUND

from ..machines import SHARED, SWITCH_ADDRESS, TAG
from . import data
from .cluster import Cluster, Law, eventually
from .laws import require
from .plan import WORKERS, Step

CLAIM: str = f"{NAMESPACE}/{Group.DATABASE}"
REMOTE: str = f"{SWITCH_ADDRESS}:9000"


@contextmanager
def offsite_backups(cluster: Cluster, step: Step) -> Iterator[None]:
    """They end with the step, because the other steps read local backups without a key. The remote keeps its files."""
    master, servers = cluster[step.name], Processes(Path(cluster.log.name).parent)
    (SHARED / "far").mkdir(exist_ok=True)
    (SHARED / "rclone.conf").write_text(f"[far]\ntype = webdav\nurl = http://{REMOTE}\n")
    servers.start("far", "ip", "netns", "exec", TAG, "rclone", "serve", "webdav", "--addr", REMOTE, SHARED / "far")
    try:
        cluster.run(master, "[ -e /shared/backup.key ] || age-keygen -o /shared/backup.key")
        eventually(lambda: cluster.run(master, "rclone --config /shared/rclone.conf lsf far:"), 30)
        access = '--rclone-config /shared/rclone.conf --recipient "$(age-keygen -y /shared/backup.key)"'
        cluster.run(master, f"tern offsite enable far:year {access} --volumes --keep 2")
        yield
        cluster.run(master, "tern offsite disable --yes")
    finally:
        servers.end()


def home(cluster: Cluster) -> str:
    return next(pod.node for pod in cluster.data.checker.look.pods if pod.group is Group.DATABASE)


def elsewhere(cluster: Cluster, step: Step) -> str:
    return [name for name in WORKERS if name != home(cluster)][step.choice % 2]


def arrive(cluster: Cluster, node: str) -> None:
    data.settle(cluster)
    require(home(cluster) == node, Law.MANUAL, f"the database runs on {home(cluster)}, and not on {node}")


def come_home(cluster: Cluster, step: Step, node: str) -> None:
    """A backup of the objects expects the volume on the node that it had then, and later steps restore any backup."""
    if home(cluster) != node:
        cluster.data.tell(Deletion(Group.DATABASE))
        cluster.run(cluster[step.name], f"tern volume move {CLAIM} --to {node} --yes")
        arrive(cluster, node)


def copy(cluster: Cluster, step: Step) -> None:
    """The backup has the mishap. The restore shows that its copy is whole."""
    node = home(cluster)
    with offsite_backups(cluster, step):
        began = time.time()
        cluster.fumble(cluster[step.name], "tern offsite run", 12, cluster["w1"])
        go_back(cluster, began)
        cluster.run(cluster[step.name], f"tern volume restore {CLAIM} --yes")
        has_gone_back(cluster, node)


def rewind(cluster: Cluster, step: Step) -> None:
    """The restore has the mishap. It is in place, or onto another node."""
    former, began = home(cluster), time.time()
    node = elsewhere(cluster, step) if step.choice % 3 else former
    with offsite_backups(cluster, step):
        go_back(cluster, began)
        cluster.fumble(cluster[step.name], f"tern volume restore {CLAIM} --to {node} --yes", 8, cluster["w1"])
        has_gone_back(cluster, node)
    come_home(cluster, step, former)


def go_back(cluster: Cluster, began: float) -> None:
    """Waits for a write that the newest copy lacks. That copy is from after `began`."""
    data.settle(cluster)
    cluster.data.checker.counts.pop(REWOUND, None)
    cluster.data.tell(Deletion(Group.DATABASE))
    cluster.data.tell(Rewind(began))


def has_gone_back(cluster: Cluster, node: str) -> None:
    arrive(cluster, node)
    require(cluster.data.checker.counts[REWOUND], Law.MANUAL, "the restored database has writes from after its copy")


def move(cluster: Cluster, step: Step) -> None:
    former, node = home(cluster), elsewhere(cluster, step)
    command = f"tern volume move {CLAIM} --to {node} --yes" + " --stop-first" * (step.choice % 3 == 0)
    cluster.data.tell(Deletion(Group.DATABASE))
    cluster.fumble(cluster[step.name], command, 5, cluster["w1"])
    arrive(cluster, node)
    come_home(cluster, step, former)
