"""The steps whose work holds the cluster's turn (decision 0080): alone, beside a rival, and without its operator."""

import functools
import hashlib
import re
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from Tests.Support.Harness.machines import together
from Tests.Support.standing.applications import NAMESPACE
from Tests.Support.standing.history import UNAVAILABLE_MAX, Drain, Group

from ..machines import LAYERS, SHARED, WORK, Machine, add_package, host
from . import data
from .cluster import Cluster, Law, eventually, slowness
from .laws import build_of, is_named, refuses_external_addresses, require, turn_is_free, verdict_has
from .plan import MASTERS, NAMES, WORKERS, Mishap, Step

KEYS: tuple[str, ...] = ("cluster", "store", "service-accounts", "front-proxy")
# A command may give way to a rival with one of these reasons.
GIVES_WAY: str = "holds the (maintenance lock|cluster's turn)|tern upgrade|could not bear a fault now"


@dataclass(frozen=True)
class Work:
    command: str
    # A shell pattern for the lines that the command prints while it has the turn and goes over the machines.
    progress: str = ""
    # The proof that the work is done, with what the manual asks for afterwards. It gets the master that ended the work.
    conclude: Callable[[Machine], None] = lambda _: None
    # The proof that it has left nothing behind. Work that has none is repeated when it gives way.
    is_undone: Callable[[], None] | None = lambda: None


def operators(cluster: Cluster, step: Step) -> list[Machine]:
    """All masters, beginning with that of the step."""
    first = MASTERS.index(step.name)
    return [cluster[name] for name in MASTERS[first:] + MASTERS[:first]]


@contextmanager
def firmware(cluster: Cluster) -> Iterator[None]:
    """systemd-nspawn ends when its machine reboots, so this starts the machine again."""
    ended = threading.Event()

    def tend() -> None:
        while not ended.wait(0.3):
            for machine in cluster.machines.values():
                if machine.has_halted:
                    cluster.record(f"# {machine} reboots")
                    cluster.reboots.append(machine.name)
                    machine.power_off()
                    machine.boot()

    cluster.reboots.clear()
    thread = threading.Thread(target=tend)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def install_later_build(cluster: Cluster) -> None:
    """The same program, with the stamp of another commit of one second later."""
    cluster.record("# every machine gets the program of a later commit")
    program = bytearray((LAYERS[0] / "usr/bin/tern").read_bytes())
    commit = re.findall(r"commit ([0-9a-f]+)", host('"$1" version', LAYERS[0] / "usr/bin/tern"))
    if not commit or not (stamp := re.search(commit[0].encode() + rb"[0-9a-f]* (\d+)", program)):
        raise SystemExit("an upgrade needs a program that make has built in a git clone")
    program[stamp.start() : stamp.end()] = f"{hashlib.sha1(stamp[0]).hexdigest()} {int(stamp[1]) + 1}".encode()
    LAYERS.insert(0, SHARED / f"build-{len(LAYERS)}")
    (LAYERS[0] / "usr/bin").mkdir(parents=True)
    (LAYERS[0] / "usr/bin/tern").write_bytes(program)
    (LAYERS[0] / "usr/bin/tern").chmod(0o755)
    command = f"cp /shared/{LAYERS[0].name}/usr/bin/tern /usr/bin/tern.new && mv /usr/bin/tern.new /usr/bin/tern"
    together(lambda machine: cluster.run(machine, command), cluster.machines.values())


def upgrade_work(cluster: Cluster, masters: list[Machine]) -> Work:
    """Installs the newer program. Each of `masters` gets the backup that the command asks for."""
    cluster.snapshot = None
    together(lambda master: cluster.run(master, "tern backup /var/backups/tern --keep 14"), masters)
    if cluster.newer:
        add_package(cluster.newer, WORK / "pc-newer")
        host('cp "$1" "$shared/newer.deb"', cluster.newer)
        together(lambda machine: cluster.run(machine, "dpkg -i /shared/newer.deb"), cluster.machines.values())
        cluster.newer = None
        cluster.learn_abilities()
    else:
        install_later_build(cluster)

    def conclude(master: Machine) -> None:
        commit = re.findall(r"commit ([0-9a-f]+)", cluster.run(master, "tern version"))[0]
        for name in MASTERS:
            require(build_of(cluster[name]).startswith(commit), Law.MANUAL, f"master {name} does not run {commit}")
        for name in WORKERS:
            metrics = b"".join(cluster.api.lines("GET", f"/api/v1/nodes/{name}/proxy/metrics"))
            require(commit.encode() in metrics, Law.MANUAL, f"worker {name} does not run {commit}")

    return Work("tern upgrade apply", "restarting*", lambda master: eventually(lambda: conclude(master), 20), None)


def finish_key(cluster: Cluster, master: Machine, key: str) -> None:
    cluster.desk = master.name
    for other in cluster.others(master.name) if key == "cluster" else []:
        cluster.run(other, "tern kubeconfig >/etc/tern/kubeconfig")
    cluster.fumble(master, f"tern keys finish {key}{cluster.yes}", 10, cluster.others(master.name)[0])


def keys_work(cluster: Cluster, key: str) -> Work:
    cluster.snapshot = None
    return Work(f"tern keys replace {key}", "master*", lambda master: finish_key(cluster, master, key))


def flags_work(cluster: Cluster) -> Work:
    """Switches an admission plugin, because a request shows whether a master runs with it."""
    cluster.has_settings = True
    was_on = eventually(lambda: refuses_external_addresses(cluster[cluster.desk]))

    def all_have(is_on: bool) -> None:
        found = {name: refuses_external_addresses(cluster[name]) for name in MASTERS}
        require(set(found.values()) == {is_on}, Law.MANUAL, f"the plugin should be on: {is_on}, and is on: {found}")
        cluster.run(cluster[cluster.desk], "tern config")

    flag = "enable-admission-plugins"
    change = f"unset masters {flag}" if was_on else f"set masters -- --{flag} DenyServiceExternalIPs"
    return Work(
        f"tern config {change}",
        "restarting*",
        lambda _: eventually(lambda: all_have(not was_on), 20),
        lambda: eventually(lambda: all_have(was_on), 20),
    )


def reboot_work(cluster: Cluster, names: tuple[str, ...]) -> Work:
    def have_rebooted(wanted: tuple[str, ...]) -> None:
        # A command that has rebooted its own machine leaves the end of the turn to that machine.
        eventually(lambda: turn_is_free(cluster), 300)
        # An operator who repeats a command that had finished asks for a second reboot.
        is_repeated = cluster.step.mishap in (Mishap.INTERRUPTED, Mishap.REPEATED)
        found = sorted(set(cluster.reboots) if is_repeated else cluster.reboots)
        require(found == sorted(wanted), Law.MANUAL, f"{found} have rebooted, not {wanted}")

    for name in names:
        cluster.data.tell(Drain(name))
    command = f"tern reboot {'--all' if names == NAMES else ' '.join(names)} --yes"
    return Work(command, "moving*|rebooting*", lambda _: have_rebooted(names), lambda: have_rebooted(()))


def announced_work(name: str) -> Work:
    """The operator stops the master only if it has got the turn."""
    pause = "systemctl stop tern-master && sleep 5 && systemctl start tern-master"
    return Work(f"tern turn take {name} --reason 'a new disk' --for 10m && {pause} && tern turn release {name}")


def chosen_work(cluster: Cluster, step: Step, kind: str, master: Machine) -> Work:
    """The first two masters of `operators` may type commands, so a reboot takes another machine."""
    desks = operators(cluster, step)[:2]
    match kind:
        case "flags":
            return flags_work(cluster)
        case "keys":
            return keys_work(cluster, KEYS[step.choice // 16 % len(KEYS)])
        case "upgrade":
            return upgrade_work(cluster, desks)
        case "reboot":
            return reboot_work(cluster, (next(name for name in WORKERS if cluster[name] not in desks),))
        case "drill":
            # The year asks for the drill's turn, and not for the speed of a busy host.
            return Work("tern drill --yes --fault-time 1s --pause-max 60s")
        case _:
            return announced_work(master.name)


def keys(cluster: Cluster, step: Step) -> None:
    work, master = keys_work(cluster, KEYS[step.choice % len(KEYS)]), cluster[step.name]
    cluster.desk = step.name
    cluster.fumble(master, work.command, 20, cluster["w1"])
    work.conclude(master)


def upgrade(cluster: Cluster, step: Step) -> None:
    master = cluster[step.name]
    work = upgrade_work(cluster, [master])
    cluster.fumble(master, work.command, 20, cluster["w1"])
    work.conclude(master)


def reboot(cluster: Cluster, step: Step) -> None:
    """One machine reboots, or all do. A command that reboots its own machine cannot be typed again at once."""
    names = (*((name,) for name in NAMES), NAMES, NAMES)[step.choice % 6]
    work, master = reboot_work(cluster, names), cluster[step.name]
    with firmware(cluster):
        if step.name in names:
            cluster.run(master, work.command)
        else:
            cluster.fumble(master, work.command, 20, cluster["w1"])
        work.conclude(master)


def set_budgets(cluster: Cluster, unavailable_max: int) -> None:
    def is_current(path: str) -> None:
        item = cluster.api.call("GET", path)
        is_seen = item["status"].get("observedGeneration") == item["metadata"]["generation"]
        require(is_seen, Law.SERVICE, f"{path} has an old status")

    cluster.record(f"# the disruption budgets get maxUnavailable: {unavailable_max}")
    for group in (each for each in Group if each.has_budget):
        path = f"/apis/policy/v1/namespaces/{NAMESPACE}/poddisruptionbudgets/{group}"
        cluster.data.call("PATCH", path, {"spec": {"maxUnavailable": unavailable_max}})
        eventually(functools.partial(is_current, path))


def budget(cluster: Cluster, step: Step) -> None:
    """Budgets forbid every eviction, so the reboot of a node with such a replica must stop."""
    nodes = sorted({pod.node for pod in cluster.data.checker.look.pods if pod.group.has_budget})
    node = nodes[step.choice % len(nodes)]
    master = next(each for each in operators(cluster, step) if each.name != node)
    set_budgets(cluster, 0)
    cluster.data.tell(Drain(node, unavailable_max=0))
    with firmware(cluster):
        result = cluster.attempt(master, f"tern reboot {node} --yes --timeout {30 * slowness():.0f}s")
    data.settle(cluster)
    is_refused = not result.ok and not cluster.reboots and "budget" in result.output
    require(is_refused, Law.MANUAL, f"the budget has not stopped the reboot of {node}:\n{result.output}")
    set_budgets(cluster, UNAVAILABLE_MAX)


def rivals(cluster: Cluster, step: Step) -> None:
    """Two operators start different work at once. A command that gives way must say why, and change nothing."""
    kinds = ["flags", "keys", "upgrade", "reboot", "drill", "announced"]
    pair = kinds.pop(step.choice % 6), kinds[step.choice // 6 % 5]
    masters = operators(cluster, step)[:2]
    works = [chosen_work(cluster, step, kind, master) for kind, master in zip(pair, masters, strict=True)]
    done: set[Machine] = set()
    start = threading.Barrier(2)

    def compete(master: Machine, work: Work) -> None:
        start.wait()
        result = cluster.attempt(master, work.command)
        if result.ok:
            done.add(master)
        else:
            require(re.search(GIVES_WAY, result.output), Law.MANUAL, f"on {master}, {work.command}:\n{result.output}")

    with firmware(cluster):
        together(compete, masters, works)
        # A command may take the turn first, and only then see that an upgrade waits.
        require(done or "upgrade" in pair, Law.MANUAL, "both commands have given way")
        for master, work in sorted(zip(masters, works, strict=True), key=lambda each: each[1].is_undone is not None):
            if master not in done and work.is_undone:
                work.is_undone()
                continue
            if master not in done:
                cluster.run(master, work.command)
            work.conclude(master)


def watched(work: Work, step: Step, then: str) -> str:
    """A script that reads the command's output up to its first or second line of progress, and then closes it."""
    return (
        f"rm -f /tmp/terminal; mkfifo /tmp/terminal; {work.command} >/tmp/terminal 2>&1 & "
        f'left={1 + step.choice // 8 % 2}; while [ $left != 0 ] && read -r line; do echo "$line"; '
        f"case $line in {work.progress}) left=$((left - 1));; esac; done </tmp/terminal; [ $left = 0 ] && {then}"
    )


def rolling_work(cluster: Cluster, step: Step) -> Work:
    return chosen_work(cluster, step, ("flags", "keys", "upgrade", "reboot")[step.choice % 4], cluster[step.name])


def hangup(cluster: Cluster, step: Step) -> None:
    """The connection of a rolling command drops. The command may report its lost output, but must finish the work."""
    work, master = rolling_work(cluster, step), cluster[step.name]
    with firmware(cluster):
        cluster.run(master, watched(work, step, "kill -HUP $! && { wait $!; [ $? -le 1 ]; }"))
        eventually(lambda: turn_is_free(cluster), 10)
        work.conclude(master)


def orphan(cluster: Cluster, step: Step) -> None:
    """A rolling command is killed, or its machine loses power. Another master finishes the work, or undoes flags."""
    work, (holder, heir, _) = rolling_work(cluster, step), operators(cluster, step)
    is_power_cut = step.choice // 4 % 2 == 1
    cluster.desk = heir.name
    with firmware(cluster):
        cluster.run(holder, watched(work, step, "true" if is_power_cut else "kill -KILL $!"))
        if is_power_cut:
            # The master that has the last order may go down after the power cut.
            cluster.excused = holder.name
            cluster.power_off([holder])
        eventually(lambda: verdict_has(heir, {"planned-work", "turn-overdue"}))
        eventually(lambda: verdict_has(heir, {"turn-overdue"}))
        if is_power_cut:
            cluster.excused = ""
            cluster.boot([holder])
        eventually(lambda: is_named(cluster))
        cluster.run(heir, "tern turn resume")
        if work.command.startswith("tern config") and work.is_undone:
            work.is_undone()
        else:
            work.conclude(heir)
