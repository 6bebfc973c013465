"""What the operator does in each step, by the manual and by what the commands print."""

import re
import time
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path

from Tests.Support.Harness.machines import together
from Tests.Support.standing.history import Acceptance, Destruction, Drain, Group, Removal

from ..machines import SHARED, WORK, Machine, add_package, clear_packets, copy_disk, host, watch_switch
from . import data, load, outages, planned, volumes
from .api import API, CORE
from .cluster import SHARED_ADDRESS, Cluster, Law, Moment, eventually, join_command
from .laws import is_named, one_master_at_a_time, require, setting_holds, settle, turn_is_free
from .plan import MASTERS, NAMES, WORKERS, Kind, Mishap, Start, Step

STORE: str = "/var/lib/tern/store"


def install(cluster: Cluster, package: Path) -> None:
    """Keeps the disks of the new cluster, so that further runs with the same package only boot them."""
    folder = WORK / f"installed-{package.stat().st_size}-{package.stat().st_mtime_ns}"
    kept = folder / cluster.start
    cluster.machines = {name: cluster.new_hardware(name) for name in NAMES}
    machines = list(cluster.machines.values())
    if not (kept / "commands").exists():
        host('[ -d "$1" ] || rm -rf "$work"/installed-*; rm -rf "$2"; mkdir -p "$2"', folder, kept)
    add_package(package, kept / "package")
    if not (kept / "commands").exists():
        together(Machine.insert_disk, machines)
        cluster.boot(machines)
        flags = " -- --encrypt-pod-traffic" if cluster.start is Start.ENCRYPTED else ""
        join = join_command(cluster.run(cluster["m1"], f"tern init --api-address {SHARED_ADDRESS}{flags}"))
        for name in NAMES[1:]:
            cluster.enrol(name, join if name in MASTERS else cluster.invitation(False))
        cluster.power_off(machines)
        together(lambda machine: copy_disk(machine.disk, kept / machine.name), machines)
        (kept / "commands").write_text("\n".join(cluster.commands))
    cluster.commands = (kept / "commands").read_text().splitlines()
    together(lambda machine: machine.insert_disk(kept / machine.name), machines)
    cluster.boot(machines)


def found(cluster: Cluster, package: Path) -> None:
    """Leaves a backup and a snapshot that are out of date already."""
    watch_switch()
    install(cluster, package)
    cluster.learn_abilities()
    eventually(cluster.clients.write)
    cluster.record("# the Deployment web, the fenced StatefulSet db, a writing client and an informer start")
    eventually(lambda: load.deploy(cluster.api))
    cluster.clients.start()
    data.start(cluster)
    settle(cluster)
    backup(cluster, Step(Kind.BACKUP))
    snapshot(cluster, Step(Kind.SNAPSHOT))
    take(cluster, Step(Kind.DEPLOY))


def take(cluster: Cluster, step: Step) -> None:
    cluster.step = step
    cluster.record(f"## {step}")
    if step.kind.needs_turn and not cluster.has_turn:
        cluster.record("# this release has no turn, so the step is left out")
        return
    if step.kind.needs_transfers and not cluster.has_transfers:
        cluster.record("# this release copies no volumes, so the step is left out")
        return
    if step.kind in (Kind.RESTORE, Kind.REBUILD, Kind.RECOVER, Kind.REMOVE, Kind.ADDRESS):
        cluster.snapshot = None
    # The newer program carries out an upgrade, also that of a release without the turn.
    is_watched = step.kind.is_planned and (cluster.has_turn or step.kind is Kind.UPGRADE)
    with one_master_at_a_time(cluster) if is_watched else nullcontext():
        ACTIONS[step.kind](cluster, step)
    settle(cluster)
    data.settle(cluster)
    count = clear_packets()
    if cluster.start is Start.ENCRYPTED:
        require(count == 0, Law.SECRECY, f"the switch has seen {count} packets in clear text")
    else:
        require(count > 0, Law.SECRECY, "the switch's counter misses the packets of a plain network")
    if cluster.has_settings:
        if step.kind in (Kind.RESTORE, Kind.REBUILD, Kind.ROLLBACK):
            eventually(lambda: cluster.run(cluster[cluster.desk], "tern config apply"), 30)
        eventually(lambda: setting_holds(cluster), 60)
    if cluster.has_turn:
        eventually(lambda: is_named(cluster), 30)
        eventually(lambda: turn_is_free(cluster), 10)


def deploy(cluster: Cluster, step: Step) -> None:
    """The pods are replaced, those with data only at times. The fenced one moves, and so does the leadership."""
    eventually(lambda: cluster.run(cluster[step.name], f"tern member transfer {step.name}"))
    home = eventually(lambda: cluster.api.call("GET", f"{CORE}/pods/db-0"))["spec"]["nodeName"]
    cluster.patch_node(home, {"spec": {"unschedulable": True}}, f"kubectl cordon {home}")
    cluster.delete(f"{CORE}/pods")
    if step.choice % 2:
        data.replace_pods(cluster)

    def has_moved() -> None:
        node = cluster.api.call("GET", f"{CORE}/pods/db-0")["spec"].get("nodeName", home)
        require(node != home, Law.SERVICE, f"db-0 does not leave {home}")

    eventually(has_moved)
    cluster.patch_node(home, {"spec": {"unschedulable": None}}, f"kubectl uncordon {home}")


def backup(cluster: Cluster, step: Step) -> None:
    moment = cluster.moment()
    folder = f"backup-{len(cluster.backups)}"
    cluster.fumble(cluster[step.name], f"tern backup /shared/{folder}", 1, cluster["w1"], done="exists already")
    cluster.backups.append((f"/shared/{folder}/{min((SHARED / folder).glob('tern-*.gz')).name}", moment))


def chosen_backup(cluster: Cluster, step: Step) -> tuple[str, Moment]:
    return cluster.backups[step.choice % len(cluster.backups)]


def stop_masters(cluster: Cluster, machines: list[Machine]) -> None:
    together(lambda machine: cluster.run(machine, "systemctl stop tern-master"), machines)


def has_worker(machine: Machine) -> bool:
    return (machine.root / "etc/tern/worker.env").exists()


def regather(cluster: Cluster, name: str) -> None:
    """The other masters join the only one."""
    cluster.desk = name
    join = join_command(cluster.run(cluster[name], "tern init")) + f" --replace{cluster.yes}"
    for machine in cluster.others(name):
        if (machine.root / "etc/tern/master.env").exists():
            cluster.fumble(machine, join, 8, cluster[name])
        else:
            cluster.enrol(machine.name, join)


def restore(cluster: Cluster, step: Step) -> None:
    """On one of the masters, or for a rebuild on a new machine after the loss of all three."""
    (file, moment), before = chosen_backup(cluster, step), cluster.moment()
    command = f"tern restore {file}{cluster.yes}"
    if step.mishap is Mishap.MISPLACED:
        cluster.attempt(cluster.others(step.name)[0], command)
    if step.kind is Kind.REBUILD:
        cluster.discard([cluster[name] for name in MASTERS])
        cluster.provide(MASTERS)
        command += f" --name {step.name}" + (" --original-is-gone" if cluster.has_generations else "")
    else:
        stop_masters(cluster, [cluster[name] for name in MASTERS])
    cluster.go_back(moment)
    master = cluster[step.name]
    said = cluster.fumble(master, command, 2, None, done="a master runs on")
    if "This is a copy" in said:
        said += eventually(lambda: cluster.run(master, f"tern restore --original-is-gone{cluster.yes}"), 30)
    workers = [cluster[name] for name in WORKERS if has_worker(cluster[name])]
    for line in dict.fromkeys(re.findall(r"^  ((?:sed|systemctl) .*)", said, re.MULTILINE)):
        for worker in workers:
            cluster.run(worker, line)
    regather(cluster, step.name)
    if step.name in WORKERS and not has_worker(master):
        cluster.enrol(step.name, cluster.invitation(False))
    if moment.authority != before.authority:
        together(lambda worker: join_again(cluster, worker), workers)


def join_again(cluster: Cluster, worker: Machine) -> None:
    """For a worker whose CA the restored cluster does not have."""
    if worker.name in MASTERS or not cluster.has_generations:
        join = cluster.invitation(False)
    else:
        replace = f"echo yes | tern replace {worker.name}"
        join = join_command(eventually(lambda: cluster.run(cluster[cluster.desk], replace)))
    if advice := re.search(r"\((systemctl .*)\) and remove (\S+) and (\S+)", cluster.run(worker, join, "and remove")):
        cluster.run(worker, advice.expand(r"\1; rm -r \2 \3"))
        cluster.enrol(worker.name, join)


def erase(cluster: Cluster, machine: Machine, name: str) -> None:
    if cluster.has_generations:
        cluster.run(machine, "tern stop")
        cluster.fumble(machine, f"tern remove {name} --local --yes", 2, cluster[name], done="has no settings")
        is_erased(machine)
    cluster.discard([machine])


def is_erased(machine: Machine) -> None:
    left = machine.run(
        """grep -rlsE -D skip 'PRIVATE KEY|client-key-data|^eyJ' /etc/tern /var/lib/tern /var/lib/kubelet /tmp \
            /var/tmp /var/cache/tern*
        pgrep -a '^tern|d-shim'"""
    ).output
    require(not left, Law.MANUAL, f"the removed {machine} still has:\n{left}")


def trial(cluster: Cluster, step: Step) -> None:
    """A restore on a spare machine, where the operator feels free to delete things."""
    file, moment = chosen_backup(cluster, step)
    if cluster.has_generations:
        cluster.fumble(cluster[step.name], f"tern restore {file} --rehearse", 1, cluster["w1"])
    spare = cluster.new_machine("spare")
    command = f"tern restore {file} --name {step.name}{cluster.yes}"
    cluster.fumble(spare, command, 2, cluster[step.name], done="a master runs on")
    cluster.run(spare, "tern init")
    copy = API(spare, seconds=60)
    require(moment.owed <= copy.named(load.ENTRIES).keys(), Law.WRITES, f"{file} lacks writes")
    cluster.record(f"{spare}$ kubectl delete configmap {min(moment.owed)}")
    copy.call("DELETE", f"{load.ENTRIES}/{min(moment.owed)}")
    settle(cluster)
    erase(cluster, spare, step.name)


def recover(cluster: Cluster, step: Step) -> None:
    """The other masters are lost with their machines, or only stopped."""
    survivor, others = cluster[step.name], cluster.others(step.name)
    received = cluster.clients.owed
    API(survivor, survivor.address, seconds=20).named(load.ENTRIES)
    command = f"tern member recover --data-dir {STORE} --name {step.name} --accept-data-loss"
    if step.mishap is Mishap.MISPLACED:
        cluster.attempt(others[0], command)
    if step.choice % 2:
        cluster.discard(others)
        cluster.provide(machine.name for machine in others)
    else:
        stop_masters(cluster, others)
    stop_masters(cluster, [survivor])
    cluster.clients.go_back(received)
    cluster.fumble(survivor, command, 1, cluster["w1"])
    cluster.run(survivor, "systemctl start tern-master")
    regather(cluster, step.name)


def remove_by_hand(cluster: Cluster, name: str) -> None:
    cluster.run(cluster[name], "systemctl disable --now tern-master tern-worker && tern stop")
    if name in MASTERS:
        member = f"$(tern member list | grep -w {name} | cut -f1)"
        eventually(lambda: cluster.run(cluster[cluster.desk], f"tern member remove {member}{cluster.yes}"))
    if name in WORKERS:
        cluster.delete(f"/api/v1/nodes/{name}")
    cluster.discard([cluster[name]])
    cluster.provide([name])


def remove(cluster: Cluster, step: Step) -> None:
    """A running or a lost machine leaves, and one of its name joins."""
    machine, desk = cluster[step.name], cluster.others(step.name)[0]
    cluster.desk = desk.name
    command, done = f"tern remove {step.name} --accept-data-loss --yes", "has no machine|run this on one"
    cluster.data.tell(Removal(step.name))
    cluster.data.tell(Drain(step.name))
    if not cluster.has_generations:
        remove_by_hand(cluster, step.name)
    elif step.choice % 3 == 2:
        cluster.discard([machine])
        cluster.provide([step.name])
        eventually(lambda: cluster.fumble(desk, f"{command} --lost", 1, cluster["w1"], done))
    else:
        right, wrong = (machine, desk) if step.name in MASTERS else (desk, machine)
        if "add --lost" in cluster.fumble(right, command, 12, wrong, f"{done}|add --lost"):
            eventually(lambda: cluster.run(desk, f"{command} --lost", done))
        eventually(lambda: is_erased(machine), 60)
    cluster.enrol(step.name, cluster.invitation(step.name in MASTERS))


def setting(cluster: Cluster, step: Step) -> None:
    value = 20 + step.choice
    cluster.has_settings = cluster.has_generations
    if not cluster.has_generations:
        for name in MASTERS:
            edit = f"""echo 'TERN_MASTER_OPTIONS="--event-ttl {value}h"' >>/etc/tern/master.env"""
            cluster.run(cluster[name], f"{edit}; systemctl restart tern-master")
    elif step.choice % 2:
        cluster.fumble(cluster[step.name], f"tern config set masters -- --event-ttl {value}h", 15, cluster["w1"])
    else:
        cluster.fumble(cluster[step.name], f"tern config set workers -- --max-pods {value}", 15, cluster["w1"])
        cluster.pods_max = value


def address(cluster: Cluster, step: Step) -> None:
    machine = cluster[step.name]
    cluster.power_off([machine])
    machine.address = cluster.new_address()
    cluster.boot([machine])
    if step.name in MASTERS:
        cluster.fumble(machine, f"tern init --advertise-address {machine.address}", 8, cluster.others(step.name)[0])


def snapshot(cluster: Cluster, _: Step) -> None:
    cluster.record("# a snapshot of each machine's disk")
    cluster.snapshot = cluster.moment()
    for machine in cluster.machines.values():
        machine.snapshots.append(WORK / f"{machine.label}-snapshot-{len(machine.snapshots)}")
        cluster.snapshot_times[machine.snapshots[-1]] = time.time()
    together(lambda machine: machine.save_disk(machine.snapshots[-1]), cluster.machines.values())


def put_back(cluster: Cluster, machine: Machine, choice: int) -> None:
    """Nothing on a disk shows that it is older, so the operator's act accepts the loss of the later writes."""
    index = choice % len(machine.snapshots)
    cluster.data.tell(Destruction(time.time(), machine.name, after=cluster.snapshot_times[machine.snapshots[index]]))
    cluster.data.tell(Acceptance(time.time(), Group.DATABASE))
    cluster.record(f"# {machine} gets the disk of its snapshot {index}, and the present package")
    machine.insert_disk(machine.snapshots[index])


def rollback(cluster: Cluster, step: Step) -> None:
    """One machine goes back to any of its snapshots, or two or three masters go back to the last one."""
    machine = cluster[step.name]
    is_alone = step.choice % 2 == 0
    if not (machine.snapshots if is_alone else cluster.snapshot):
        snapshot(cluster, step)
        settle(cluster)
    if is_alone:
        cluster.desk = cluster.others(step.name)[0].name
        cluster.power_off([machine])
        put_back(cluster, machine, step.choice // 2)
        outages.start(cluster, [machine])
        return
    assert cluster.snapshot
    # An earlier release cannot notice a new history that has overtaken the old one (decision 0069).
    cluster.record("# 300 more writes")
    for _ in range(300):
        eventually(cluster.clients.write)
    back = cluster.others(step.name)
    cluster.power_off([cluster[name] for name in MASTERS])
    cluster.go_back(cluster.snapshot)
    cluster.desk = back[0].name
    together(lambda each: put_back(cluster, each, -1), back)
    outages.start(cluster, back)
    eventually(cluster.clients.write)
    if step.name in MASTERS:
        cluster.boot([machine])
        if eventually(lambda: has_forked(machine)):
            cluster.run(machine, f"rm -rf {STORE}.forked; mv {STORE} {STORE}.forked; systemctl start tern-master")
    settle(cluster)
    cluster.snapshot = None


def has_forked(master: Machine) -> bool:
    if master.run(f"test -e {STORE}/forked").ok:
        return True
    API(master, master.address).named(load.ENTRIES)
    return False


def clone(cluster: Cluster, step: Step) -> None:
    """A copy of a disk boots at another address beside its original."""
    twin = cluster.new_machine(step.name, clone_of=cluster[step.name])
    if step.name in MASTERS:
        cluster.attempt(twin, f"tern init --advertise-address {twin.address}")
    if step.name in WORKERS:
        log = "journalctl -b -u tern-worker -o cat | grep -e 'worker started' -e 'is a clone'"
        said = eventually(lambda: cluster.run(twin, log))
        require("worker started" not in said, Law.TRUTH, f"the clone {twin} acts as the node {step.name} too")
    erase(cluster, twin, step.name)


ACTIONS: dict[Kind, Callable[[Cluster, Step], None]] = {
    Kind.DEPLOY: deploy,
    Kind.BACKUP: backup,
    Kind.RESTORE: restore,
    Kind.REBUILD: restore,
    Kind.TRIAL: trial,
    Kind.RECOVER: recover,
    Kind.REPLACE: lambda cluster, step: cluster.replace(step.name),
    Kind.REMOVE: remove,
    Kind.KEYS: planned.keys,
    Kind.UPGRADE: planned.upgrade,
    Kind.SETTING: setting,
    Kind.ADDRESS: address,
    Kind.SNAPSHOT: snapshot,
    Kind.ROLLBACK: rollback,
    Kind.CLONE: clone,
    Kind.POWER: outages.power,
    Kind.CABLE: outages.cable,
    Kind.STALL: outages.stall,
    Kind.UNDELETE: data.undelete,
    Kind.REBOOT: planned.reboot,
    Kind.BUDGET: planned.budget,
    Kind.RIVALS: planned.rivals,
    Kind.HANGUP: planned.hangup,
    Kind.ORPHAN: planned.orphan,
    Kind.COPY: volumes.copy,
    Kind.REWIND: volumes.rewind,
    Kind.MOVE: volumes.move,
}
