"""The rows of the matrix. Each is a context: entering it causes the fault, and leaving it applies the remedy."""

import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path

from Tests.Support.Harness import Failure
from Tests.Support.Harness.devcluster import address
from Tests.Support.Harness.faults import dropped, frozen_disk, killed

from .cluster import MASTERS, TRAP, Cluster, pod, wait_for


@dataclass
class Fault:
    # A signal must name one of these. Without any, it need only leave `ok`.
    subjects: list[str]
    # Shows, without any signal of health, that the fault acts.
    acts: Callable[[], bool]
    # Whether a cluster that repairs the fault by itself passes too.
    may_be_repaired: bool = False
    # No master is left to answer, and an uptime monitor takes that as an alarm.
    silences_masters: bool = False
    # The fault is an application's, so the cluster's verdict owes nothing.
    concerns_verdict: bool = True
    # The alert that must show it. Without one, an alert of the verdict must name a subject.
    alert: str = ""
    # The finding that every signal of the verdict must name, where another could pass for it.
    finding: str = ""


@dataclass
class Row:
    cause: Callable[[Cluster], AbstractContextManager[Fault]]
    seconds: int
    programs: tuple[str, ...]


ROWS: dict[str, Row] = {}


def row(seconds: int = 30, programs: tuple[str, ...] = ()) -> Callable:
    """Registers a fault, with the time in which every signal must show it and the programs that it needs."""

    def register(cause: Callable[[Cluster], Iterator[Fault]]) -> None:
        ROWS[cause.__name__.replace("_", "-")] = Row(contextmanager(cause), seconds, programs)

    return register


def copy(cluster: Cluster, source: Path, target: Path) -> None:
    """The copy is synced, because the next cut of the power would otherwise empty its files."""
    cluster.run("cp", "-aT", source, target)
    cluster.run("sync", target, *target.rglob("*"))


@contextmanager
def own_disk(cluster: Cluster, master: str) -> Iterator[Path]:
    """Moves a master's store to a small file system, so that no fault strikes the machine's own disk."""
    store, aside, image = cluster.state / master / "store", cluster.folder / "aside", cluster.folder / "disk.img"
    cluster.run("truncate", "--size=2G", image)
    cluster.run("mkfs.ext4", "-q", "-F", "-m", "0", image)
    with killed(cluster, master):
        copy(cluster, store, aside)
        cluster.run("mount", "-o", "loop", image, store)
        copy(cluster, aside, store)
        shutil.rmtree(aside)
    try:
        if not os.path.ismount(store):
            raise Failure(f"{store} has no disk of its own")
        wait_for("the master runs on its new disk", cluster.works)
        wait_for("its restart is no finding", lambda: all(cluster.ask(m, "/tern/health")[0] == 200 for m in MASTERS))
        yield store
        wait_for("the master works without a restart", cluster.works)
    finally:
        with killed(cluster, master):
            copy(cluster, store, aside)
            cluster.run("umount", store)
            shutil.rmtree(store)
            store.with_suffix(".mount").unlink(missing_ok=True)
            shutil.rmtree(aside / "lost+found")
            aside.rename(store)
            image.unlink()


def runtimes(cluster: Cluster) -> list[str]:
    """The process IDs of containerd, as w2 sees them."""
    files = cluster.on("w2", "grep -lsx containerd /proc/[0-9]*/comm || true")
    return [file.split("/")[2] for file in files.split()]


def runtime_answers(cluster: Cluster) -> bool:
    version = ("ctr", "--address", "/run/tern/containerd.sock", "version")
    return cluster.attempt("tern", "host", "w2", "--", "timeout", "5", *version).returncode == 0


@row()
def dead_follower(cluster: Cluster) -> Iterator[Fault]:
    follower = cluster.roles()[1]
    with killed(cluster, follower):
        yield Fault([follower], lambda: not cluster.is_ready(follower))


@row()
def no_majority(cluster: Cluster) -> Iterator[Fault]:
    leader, *followers = cluster.roles()
    with killed(cluster, *followers):
        yield Fault(followers, lambda: not cluster.is_ready(leader))


@row()
def all_masters_dead(cluster: Cluster) -> Iterator[Fault]:
    def are_dead() -> bool:
        return not any(map(cluster.is_ready, MASTERS))

    with killed(cluster, *MASTERS):
        yield Fault([], are_dead, silences_masters=True, alert="TernMajorityLost")


@row()
def api_port_blocked(cluster: Cluster) -> Iterator[Fault]:
    leader = cluster.roles()[0]
    with dropped(cluster, leader, "iifname eth0 tcp dport 6443"):
        yield Fault([leader], lambda: not cluster.is_ready(leader))


@row()
def followers_cut_apart(cluster: Cluster) -> Iterator[Fault]:
    _, one, other = cluster.roles()

    def is_cut() -> bool:
        return cluster.get(address(one), 6443, "/livez", origin=other)[0] == 0

    with dropped(cluster, one, f"ip saddr {address(other)}"):
        yield Fault([one, other], is_cut, finding="link-down")


@row(programs=("mkfs.ext4", "fsfreeze"))
def hung_disk(cluster: Cluster) -> Iterator[Fault]:
    follower = cluster.roles()[1]
    with own_disk(cluster, follower) as store, frozen_disk(cluster, store):
        # Only a write meets the frozen disk.
        cluster.attempt("kubectl", "annotate", "--overwrite", "namespace", TRAP, f"hung={os.getpid()}", seconds=5)
        yield Fault([follower], lambda: not cluster.is_ready(follower))


@row(seconds=40, programs=("mkfs.ext4", "fsfreeze"))
def hung_disk_no_spare(cluster: Cluster) -> Iterator[Fault]:
    def write_fails() -> bool:
        write = ("kubectl", "annotate", "--overwrite", "namespace", TRAP, f"hung={os.urandom(4).hex()}")
        return cluster.attempt(*write, seconds=5).returncode != 0

    _, one, other = cluster.roles()
    with own_disk(cluster, one) as store, killed(cluster, other), frozen_disk(cluster, store):
        wait_for("a write meets the frozen disk", write_fails)
        yield Fault([], write_fails, finding="no-majority")


@row(programs=("mkfs.ext4",))
def full_disk(cluster: Cluster) -> Iterator[Fault]:
    follower = cluster.roles()[1]
    with own_disk(cluster, follower) as store:
        try:
            cluster.run("fallocate", "--length", shutil.disk_usage(store).free - (1 << 20), store / "filler")
            yield Fault([follower], lambda: shutil.disk_usage(store).free < 8 << 20, finding="master-disk-low")
        finally:
            (store / "filler").unlink(missing_ok=True)


@row(seconds=40)
def stuck_loop(cluster: Cluster) -> Iterator[Fault]:
    """The scheduler of a master with TERN_PLANTED_TRAP never returns from this pod."""
    leader = cluster.roles()[0]
    cluster.kubectl("run", "stall", "--namespace", TRAP, "--image=tern.local/tools:1")
    try:
        yield Fault([leader], lambda: cluster.ask(leader, "/readyz/loops")[0] == 500)
    finally:
        cluster.kubectl("delete", "pod", "stall", "--namespace", TRAP)
        cluster.tern("kill", leader)
        cluster.tern("heal")


@row(programs=("age", "age-keygen", "rclone"))
def failed_backup(cluster: Cluster) -> Iterator[Fault]:
    folder = cluster.folder / "offsite"
    folder.mkdir()
    remote, key, settings = folder / "far", folder / "key", folder / "rclone.conf"
    settings.write_text("[far]\ntype = local\n")
    cluster.run("age-keygen", "-o", key)
    offsite = (*cluster.inside("sw"), "tern", "offsite")
    master = ("--endpoint", f"https://{address('m1')}:2379", "--pki-dir", cluster.pki, "--data-dir", folder)
    recipient = ("--recipient", cluster.run("age-keygen", "-y", key).strip())
    cluster.run(*offsite, "enable", f"far:{remote}/away", "--rclone-config", settings, *recipient, *master)
    try:
        shutil.rmtree(remote)
        remote.touch()
        has_failed = cluster.attempt(*offsite, "run", *master).returncode != 0
        yield Fault(["backup"], lambda: has_failed)
        remote.unlink()
        cluster.run(*offsite, "run", *master)
    finally:
        cluster.run(*offsite, "disable", "--yes", *master)
        shutil.rmtree(folder)


@row()
def dead_worker(cluster: Cluster) -> Iterator[Fault]:
    with killed(cluster, "w2"):
        yield Fault(["w2"], lambda: not cluster.serves("w1"))


@row(seconds=50)
def runtime_cannot_start(cluster: Cluster) -> Iterator[Fault]:
    program = cluster.on("w2", "command -v containerd").strip()
    cluster.on("w2", f"mount --bind /bin/false {program}")
    try:
        cluster.on("w2", f"kill -KILL {' '.join(runtimes(cluster))}")
        yield Fault(["w2"], lambda: not runtime_answers(cluster))
    finally:
        cluster.on("w2", f"umount --lazy {program}")


@row(seconds=50)
def hung_runtime(cluster: Cluster) -> Iterator[Fault]:
    stopped = runtimes(cluster)
    cluster.on("w2", f"kill -STOP {' '.join(stopped)}")
    try:
        yield Fault(["w2"], lambda: not runtime_answers(cluster))
    finally:
        # The worker may have replaced it.
        for process in set(stopped) & set(runtimes(cluster)):
            cluster.on("w2", f"kill -CONT {process}")


@row()
def tunnel_blocked(cluster: Cluster) -> Iterator[Fault]:
    with dropped(cluster, "w2", "udp dport 8472"):
        yield Fault(["w2"], lambda: not cluster.serves("w1"))


@row()
def dns_blocked(cluster: Cluster) -> Iterator[Fault]:
    with dropped(cluster, "w2", "meta l4proto { tcp, udp } th dport 53"):
        yield Fault(["w2"], lambda: not cluster.resolves())


@row(seconds=70)
def kubelet_port_blocked(cluster: Cluster) -> Iterator[Fault]:
    path = "/api/v1/nodes/w2/proxy/healthz"
    with dropped(cluster, "w2", "tcp dport 10250"):
        yield Fault(["w2"], lambda: cluster.ask("m1", path)[0] != 200, finding="kubelet-unreachable")


@row()
def forwarding_off(cluster: Cluster) -> Iterator[Fault]:
    cluster.on("w2", "echo 0 >/proc/sys/net/ipv4/ip_forward")
    try:
        yield Fault(["w2"], lambda: not cluster.serves("w1"), may_be_repaired=True)
    finally:
        cluster.on("w2", "echo 1 >/proc/sys/net/ipv4/ip_forward")


@row()
def rules_flushed(cluster: Cluster) -> Iterator[Fault]:
    cluster.on("w2", "nft flush ruleset")
    yield Fault(["w2"], lambda: not cluster.serves("w2"), may_be_repaired=True)


@row(seconds=50)
def container_out_of_memory(cluster: Cluster) -> Iterator[Fault]:
    def was_killed() -> bool:
        return "OOMKilled" in cluster.kubectl("get", "pod", "hungry", "-o", "jsonpath={.status}")

    # A counter must have been seen before it can grow, so the first life lasts longer than a scrape.
    command = ["sh", "-c", "sleep 6; exec tail /dev/zero"]
    cluster.create(pod("hungry", "w1", "tools", command=command, resources={"limits": {"memory": "16Mi"}}))
    try:
        yield Fault(["hungry"], was_killed, concerns_verdict=False, alert="TernContainerKilledForMemory")
    finally:
        cluster.kubectl("delete", "pod", "hungry")
