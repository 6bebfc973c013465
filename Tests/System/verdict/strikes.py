"""Applies the parts of a fault to the cluster. Entering a context strikes, and leaving it heals.

Every strike stays inside the cluster's own namespaces, cgroups and disks. A context gives a function that looks at the
effect just before the healing, without asking Tern.
"""

import errno
import os
import re
import resource
import shutil
import signal
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from enum import IntEnum
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

from Tests.Support.Harness import Failure
from Tests.Support.Harness.devcluster import address
from Tests.Support.Harness.faults import frozen_disk
from Tests.Support.Harness.network import entered
from Tests.Support.Harness.waiting import Patience
from Tests.Support.standing import objects

from .cluster import INODES, OUTSIDE_SERVERS, SWITCH_ADDRESS, Cluster
from .parts import NODES, OUTSIDE, PODS, Admit, Break, Delete, Drop, Part, Resource, Setup, Wipe

POD_RANGE: str = "10.244.0.0/16"


class Effect(IntEnum):
    NONE = 0
    PASSED = 1  # It has struck, and the cluster may have ended it.
    LASTS = 2


Strike = Iterator[Callable[[], Effect]]
Context = AbstractContextManager[Callable[[], Effect]]


def lasts(is_true: bool, otherwise: Effect = Effect.NONE) -> Effect:
    return Effect.LASTS if is_true else otherwise


def address_of(end: str) -> str:
    return SWITCH_ADDRESS if end == OUTSIDE else address(end)


def rules(part: Drop, receiver: str) -> list[str]:
    """The receiver drops the packets, because a sender would learn of its own drops."""
    size = f"meta length > {part.above_bytes}" if part.above_bytes else ""
    share = f"numgen random mod 100 < {part.percent}" if part.percent < 100 else ""
    sides = ["dport"] if PODS in part.peers else ["dport", "sport"]
    ports = [f"meta l4proto {{ tcp, udp }} th {side} {part.port.numbers}" for side in sides]
    sources = [
        f'iifname != "eth0" ip saddr {POD_RANGE}' if sender == PODS else f"ip saddr {address_of(sender)}"
        for sender, each in part.flows if each == receiver]
    own = f"ip daddr {SWITCH_ADDRESS}" if receiver == OUTSIDE else ""  # The switch also sees what it only carries.
    return [
        f"{source} {own} {port} {size} {share} counter drop"
        for source in sources for port in (ports if part.port.numbers else [""])]


@contextmanager
def drop(cluster: Cluster, part: Drop) -> Strike:
    table, receivers = f"table ip fault{os.urandom(3).hex()}", sorted({receiver for _, receiver in part.flows})

    def effect() -> Effect:
        # A spare path may be idle, so these datagrams show whether it would lose a load.
        for sender, receiver in part.spare_flows:
            with entered(cluster.network(sender)), socket.socket(type=socket.SOCK_DGRAM) as link:
                for _ in range(10):
                    link.sendto(bytes(1450), (address(receiver), int(part.port.numbers or 9)))
        return lasts(any(re.search(r"packets [1-9]", cluster.nft(host, f"list {table}")) for host in receivers))

    with ExitStack() as healing:
        for host in receivers:
            lines = "\n".join(["type filter hook prerouting priority -300", *rules(part, host)])
            cluster.nft(host, f"{table} {{\nchain prerouting {{\n{lines}\n}}\n}}")
            healing.callback(cluster.nft, host, f"delete {table}")
        yield effect


@contextmanager
def stop(cluster: Cluster, host: str, words: list[str], remedy: str) -> Strike:
    cluster.tern(*words, host)
    try:
        yield lambda: Effect.LASTS
    finally:
        cluster.tern(remedy, host)


@contextmanager
def no_descriptors(cluster: Cluster, host: str) -> Strike:
    def server() -> int | None:
        return next((process for process, each in cluster.servers().items() if each == host), None)

    if (process := server()) is None:
        raise Failure(f"{host} runs no server")
    limits = resource.prlimit(process, resource.RLIMIT_NOFILE)
    resource.prlimit(process, resource.RLIMIT_NOFILE, (8, limits[1]))
    try:
        # A server that crashes returns with its usual limit.
        yield lambda: lasts(server() == process, Effect.PASSED)
    finally:
        if server() == process:
            with suppress(ProcessLookupError):
                resource.prlimit(process, resource.RLIMIT_NOFILE, limits)


@contextmanager
def no_process_ids(cluster: Cluster, host: str) -> Strike:
    top = Path("/sys/fs/cgroup")
    group = (top if (top / "cgroup.controllers").exists() else top / "pids") / f"{cluster.prefix}-{host}"
    # Below the present use, so that a thread that ends frees none.
    (group / "pids.max").write_text("1")
    try:
        yield lambda: Effect.LASTS
    finally:
        (group / "pids.max").write_text("max")


@contextmanager
def full_disk(cluster: Cluster, host: str, of_inodes: bool) -> Strike:
    """The blocks are only reserved, so the image of the disk does not grow."""
    store = cluster.store(host)
    if not os.path.ismount(store):
        raise Failure(f"{store} has no disk of its own")
    (filler := store / "filler").mkdir()
    try:
        if of_inodes:
            touch_until_full(filler)
            yield lambda: lasts(os.statvfs(store).f_favail < 8, Effect.PASSED)
        else:
            cluster.run("fallocate", "--length", shutil.disk_usage(store).free - (1 << 20), filler / "blocks")
            yield lambda: lasts(shutil.disk_usage(store).free < 8 << 20, Effect.PASSED)
    finally:
        shutil.rmtree(filler)


def touch_until_full(folder: Path) -> None:
    for number in range(4 * INODES):
        try:
            (folder / str(number)).touch()
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise
            return
    raise Failure(f"the inodes of {folder} do not run out")


@contextmanager
def hung_disk(cluster: Cluster, host: str) -> Strike:
    if not os.path.ismount(cluster.store(host)):
        raise Failure(f"{cluster.store(host)} has no disk of its own")
    with frozen_disk(cluster, cluster.store(host)):
        yield lambda: Effect.LASTS


@contextmanager
def changed(cluster: Cluster, host: str, script: str, remedy: str) -> Strike:
    """A mount cannot turn read-only while a file is being written, so the script is repeated."""
    Patience(20, tolerated=(Failure,)).retry(lambda: cluster.on(host, script))
    try:
        yield lambda: Effect.LASTS
    finally:
        cluster.on(host, remedy)


@contextmanager
def hung_runtime(cluster: Cluster, host: str) -> Strike:
    def runtimes() -> Iterator[int]:
        for process in cluster.processes(host):
            with suppress(FileNotFoundError, ProcessLookupError):
                if Path(f"/proc/{process}/comm").read_text() == "containerd\n":
                    yield process

    stopped = set(runtimes())
    for process in stopped:
        os.kill(process, signal.SIGSTOP)
    try:
        yield lambda: Effect.PASSED if stopped else Effect.NONE
    finally:
        # The worker may have replaced it.
        for process in stopped & set(runtimes()):
            os.kill(process, signal.SIGCONT)


@contextmanager
def node_spec(cluster: Cluster, host: str, field: str, value: object) -> Strike:
    cluster.insist("PATCH", f"{NODES}/{host}", {"spec": {field: value}})
    try:
        yield lambda: Effect.LASTS
    finally:
        cluster.insist("PATCH", f"{NODES}/{host}", {"spec": {field: None}})


@contextmanager
def firewall(cluster: Cluster, host: str, rule: str, *hooks: str) -> Strike:
    table = f"table ip fault{os.urandom(3).hex()}"
    chains = "".join(f"chain at{number} {{ type {hook}; {rule}; }}; " for number, hook in enumerate(hooks))
    cluster.nft(host, f"{table} {{ {chains}}}")
    try:
        yield lambda: Effect.LASTS
    finally:
        cluster.nft(host, f"delete {table}")


def no_way_out(cluster: Cluster, at: str, source: str) -> Context:
    """The machine `at` drops the packets."""
    rule = f"ip saddr {source} ip daddr {{ {', '.join(OUTSIDE_SERVERS)} }} drop"
    return firewall(cluster, at, rule, "filter hook prerouting priority 0")


def covered(cluster: Cluster, host: str, path: str, source: str) -> Context:
    """Only the host sees `source`, the words of `mount`, in place of the path."""
    return changed(cluster, host, f"mount {source} {path}", f"umount --lazy {path}")


def moved(cluster: Cluster, host: str) -> Context:
    def move(old: str, new: str) -> str:
        return (f"ip address del {old}/24 dev eth0; ip address add {new}/24 dev eth0; "
                f"ip route replace default via {SWITCH_ADDRESS}")

    other = str(IPv4Address(address(host)) + 100)
    return changed(cluster, host, move(address(host), other), move(other, address(host)))


@contextmanager
def slow_disk(cluster: Cluster, host: str) -> Strike:
    servers = [f"--attach={process}" for process, each in cluster.servers().items() if each == host]
    calls = "fsync,fdatasync"
    words = ["strace", "-qq", "-f", "-o", os.devnull, "-e", f"trace={calls}", "-e", f"inject={calls}:delay_enter=7s"]
    with subprocess.Popen([*words, *servers]) as tracer:
        try:
            yield lambda: lasts(tracer.poll() is None)
        finally:
            tracer.terminate()


@contextmanager
def leaked_addresses(cluster: Cluster, host: str) -> Strike:
    """The plugin host-local keeps a file for each address that it has given to a container."""
    pod_range = IPv4Network(cluster.insist("GET", f"{NODES}/{host}")["spec"]["podCIDR"])
    folder, leaked = cluster.state / host / "cni-addresses" / "tern", []
    lease = f"{os.urandom(32).hex()}\r\neth0".encode()
    for each in list(pod_range.hosts())[1:]:
        with suppress(FileExistsError), (folder / str(each)).open("xb") as file:
            leaked.append(folder / str(each))
            file.write(lease)
    try:
        yield lambda: lasts(all(path.exists() for path in leaked), Effect.PASSED)
    finally:
        for path in leaked:
            # The worker may have freed it, and given it to a pod.
            with suppress(FileNotFoundError):
                if path.read_bytes() == lease:
                    path.unlink()


@contextmanager
def failing_upstream(cluster: Cluster, host: str) -> Strike:
    cluster.refused_clients.add(address(host))
    try:
        yield lambda: Effect.LASTS
    finally:
        cluster.refused_clients.remove(address(host))


@contextmanager
def no_local_ports(cluster: Cluster, host: str) -> Strike:
    """The range shrinks to one port, which is taken."""
    setting = Path("/proc/sys/net/ipv4/ip_local_port_range")
    with entered(cluster.network(host)):
        usual, taken = setting.read_text(), socket.create_server(("", 0))
        setting.write_text(f"{taken.getsockname()[1]} {taken.getsockname()[1]}")
    try:
        yield lambda: Effect.LASTS
    finally:
        with taken, entered(cluster.network(host)):
            setting.write_text(usual)


VPN: str = """ip link add vpn0 type veth peer name vpn1; ip link set vpn0 up arp off; ip link set vpn1 up
ip route add default dev vpn0 table 52; ip route add throw 10.89.0.0/24 table 52; ip rule add pref 5270 lookup 52"""
# A pod may end meanwhile, and its link with it.
POD_LINKS: str = """for link in $(ip -br link show type veth | grep -o '^veth[^@]*'); do
ip link set $link {} || ! ip link show $link; done"""

BREAKS: dict[Resource, Callable[[Cluster, str], Context]] = {
    Resource.POWER: lambda cluster, host: stop(cluster, host, ["kill", "--power"], "start"),
    Resource.PROCESSOR: lambda cluster, host: stop(cluster, host, ["pause"], "resume"),
    Resource.DESCRIPTORS: no_descriptors,
    Resource.PROCESS_IDS: no_process_ids,
    Resource.BLOCKS: lambda cluster, host: full_disk(cluster, host, of_inodes=False),
    Resource.INODES: lambda cluster, host: full_disk(cluster, host, of_inodes=True),
    Resource.DISK: hung_disk,
    Resource.POD_FOLDER: lambda cluster, host: changed(
        cluster, host, "mount -o remount,bind,ro /var/lib/kubelet", "mount -o remount,bind,rw /var/lib/kubelet"),
    # Open logs keep their own mount writable, so a second one covers it.
    Resource.LOG_FOLDER: lambda cluster, host: covered(cluster, host, "/var/log/pods", "-o bind,ro /var/log/pods"),
    Resource.RUNTIME: hung_runtime,
    Resource.SCHEDULING: lambda cluster, host: node_spec(
        cluster, host, "taints", [{"key": "mistake", "effect": "NoSchedule"}]),
    Resource.CORDON: lambda cluster, host: node_spec(cluster, host, "unschedulable", True),
    Resource.DEFAULT_ROUTE: lambda cluster, host: changed(
        cluster, host, "ip route del default", f"ip route replace default via {SWITCH_ADDRESS}"),
    Resource.GATEWAY: lambda cluster, host: no_way_out(cluster, OUTSIDE, address(host)),
    Resource.EGRESS: lambda cluster, host: no_way_out(cluster, host, POD_RANGE),
    Resource.ROUTING_RULE: lambda cluster, host: changed(
        cluster, host, VPN, "ip rule del pref 5270; ip route flush table 52; ip link del vpn0"),
    Resource.LOCAL_PORTS: no_local_ports,
    Resource.SLOW_DISK: slow_disk,
    Resource.FORWARDED: lambda cluster, host: firewall(cluster, host, "drop", "filter hook forward priority 0"),
    Resource.MASQUERADING: lambda cluster, host: firewall(
        cluster, host, f"ip saddr {POD_RANGE} ip daddr {{ {', '.join(OUTSIDE_SERVERS)} }} snat to ip saddr",
        "nat hook postrouting priority 10"),
    # This stands for a full conntrack table, whose limit all namespaces share.
    Resource.CONNECTIONS: lambda cluster, host: firewall(
        cluster, host, "ct state new ct status & confirmed == 0 numgen random mod 10 < 9 drop",
        "filter hook prerouting priority -190", "filter hook output priority -190"),
    Resource.ADDRESS: moved,
    Resource.POD_LINKS: lambda cluster, host: changed(cluster, host, POD_LINKS.format("down"), POD_LINKS.format("up")),
    Resource.POD_ADDRESSES: leaked_addresses,
    Resource.RESOLVER: lambda cluster, host: changed(
        cluster, host, "echo nameserver 127.0.0.53 >/run/dead.conf; mount --bind /run/dead.conf /etc/resolv.conf",
        "umount --lazy /etc/resolv.conf"),
    Resource.UPSTREAM: failing_upstream,
    Resource.RUNC: lambda cluster, host: covered(cluster, host, '"$(command -v runc)"', "--bind /bin/false"),
    Resource.PLUGINS: lambda cluster, host: covered(cluster, host, "/opt/cni/bin", "-t tmpfs empty"),
}


@contextmanager
def break_hosts(cluster: Cluster, part: Break) -> Strike:
    with ExitStack() as healing:
        effects = [healing.enter_context(BREAKS[part.resource](cluster, host)) for host in part.hosts]
        yield lambda: max(effect() for effect in effects)


# Each script prints what it deletes.
WIPES: dict[Setup, str] = {
    Setup.RULES: 'nft list tables | while read -r table; do nft "delete $table"; echo "$table"; done',
    Setup.TUNNEL: "for link in $(ip -br link show type vxlan | cut -d' ' -f1); do ip link del $link; echo $link; done",
    Setup.ROUTES: f"ip route show root {POD_RANGE}; ip route flush root {POD_RANGE}",
    Setup.FORWARDING: "grep 1 /proc/sys/net/ipv4/ip_forward; echo 0 >/proc/sys/net/ipv4/ip_forward",
}


@contextmanager
def wipe(cluster: Cluster, part: Wipe) -> Strike:
    """Only the worker can make these again."""
    deleted = [cluster.run(*cluster.inside(host), "sh", "-ec", WIPES[part.setup]) for host in part.hosts]
    yield lambda: Effect.PASSED if any(deleted) else Effect.NONE


@contextmanager
def delete(cluster: Cluster, part: Delete) -> Strike:
    """The healing creates the objects that have not returned."""

    def listed() -> dict[str, objects.Object]:
        return {item["metadata"]["name"]: item for item in cluster.insist("GET", part.collection)["items"]}

    items, path = listed(), part.collection
    if items and part.position is not None:
        name = sorted(items)[part.position % len(items)]
        items, path = {name: items[name]}, f"{path}/{name}"
    cluster.insist("DELETE", path, allow=404)
    yield lambda: Effect.PASSED if items else Effect.NONE
    for name in sorted(set(items) - set(listed())):
        del items[name]["metadata"]["uid"], items[name]["metadata"]["resourceVersion"]
        cluster.insist("POST", part.collection, items[name], allow=409)


@contextmanager
def admit(cluster: Cluster, part: Admit) -> Strike:
    calls: list[socket.socket] = []
    with entered(cluster.network(OUTSIDE)):
        server = socket.create_server((SWITCH_ADDRESS, 0), backlog=512)

    def serve() -> None:
        with suppress(OSError):  # The healing shuts the server down.
            while True:
                calls.append(server.accept()[0])
                # Only the latest calls hang, so that this program keeps its own descriptors.
                for call in calls[-501:-500] if part.hang_seconds else calls[-1:]:
                    call.close()

    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE", "UPDATE"], "resources": part.resources}
    webhook = {
        "name": "fault.example.test", "admissionReviewVersions": ["v1"], "sideEffects": "None", "rules": [rule],
        "failurePolicy": "Fail" if part.fails_closed else "Ignore", "timeoutSeconds": part.hang_seconds or 10,
        "clientConfig": {"url": f"https://{SWITCH_ADDRESS}:{server.getsockname()[1]}/"}}
    name = f"fault-{os.urandom(3).hex()}"
    item = objects.make("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", name, webhooks=[webhook])
    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    try:
        cluster.insist("POST", objects.path(item), item, allow=409)
        yield lambda: lasts(bool(calls))
        cluster.insist("DELETE", f"{objects.path(item)}/{name}", allow=404)
    finally:
        server.shutdown(socket.SHUT_RDWR)
        thread.join()
        for each in [server, *calls]:
            each.close()


def strike(cluster: Cluster, part: Part) -> Context:
    match part:
        case Drop():
            return drop(cluster, part)
        case Break():
            return break_hosts(cluster, part)
        case Wipe():
            return wipe(cluster, part)
        case Delete():
            return delete(cluster, part)
        case Admit():
            return admit(cluster, part)
