"""The firewall rules of docs/operate/network.md. The switch stands for a machine outside the cluster."""

import json
import re
import socket
from collections.abc import Iterable

from Tests.Support.Harness import Failure, manual
from Tests.Support.Harness.devcluster import DevCluster, address
from Tests.Support.Harness.network import entered
from Tests.Support.Harness.waiting import Patience

HOSTS: list[str] = ["m1", "m2", "m3", "w1", "w2"]
OUTSIDE: str = "sw"
# VXLAN and WireGuard.
TUNNEL_PORTS: list[int] = [8472, 8473]
SILENCE_SECONDS: int = 1
wait = Patience(120, tolerated=(Failure,)).wait
Target = tuple[str, int]


def listening(cluster: DevCluster, host: str) -> set[Target]:
    """Taken from the kernel, so that a new port of Tern fails the test until the rules have it."""
    sockets = cluster.run(*cluster.inside(host), "ss", "-Hltn")
    ports = re.findall(rf"^LISTEN +\d+ +\d+ +(?:0\.0\.0\.0|\*|\[::\]|{address(host)}):(\d+)", sockets, re.MULTILINE)
    return {(address(host), int(port)) for port in ports}


def reachable(cluster: DevCluster, source: str, targets: Iterable[Target]) -> set[Target]:
    def connects(target: Target) -> bool:
        with entered(cluster.network(source)), socket.socket() as probe:
            probe.settimeout(SILENCE_SECONDS)
            return probe.connect_ex(target) == 0

    return set(filter(connects, targets))


def await_open(cluster: DevCluster, source: str, targets: set[Target]) -> None:
    closed = set(targets)

    def attempt() -> bool:
        closed.difference_update(reachable(cluster, source, closed))
        if closed:
            raise Failure(f"{sorted(closed)} are closed")
        return True

    wait(f"{source} reaches {len(targets)} ports", attempt)


def arrives(cluster: DevCluster, source: str, port: int) -> bool:
    """Sends a datagram to a master, which has no tunnel and so leaves the port to this test."""
    with entered(cluster.network("m1")), socket.socket(type=socket.SOCK_DGRAM) as receiver:
        receiver.bind(("", port))
        receiver.settimeout(SILENCE_SECONDS)
        with entered(cluster.network(source)), socket.socket(type=socket.SOCK_DGRAM) as sender:
            sender.sendto(b"x", (address("m1"), port))
        try:
            return receiver.recv(1) == b"x"
        except TimeoutError:
            return False


def application(cluster: DevCluster) -> tuple[set[Target], set[Target]]:
    """Starts a pod on each worker. Returns their node ports, and their addresses inside the cluster."""
    for node in ("w1", "w2"):
        placed = json.dumps({"spec": {"nodeName": node}})
        cluster.kubectl("run", node, "--image=tern.local/web:1", "--labels=app=web", f"--overrides={placed}")
    cluster.kubectl("create", "service", "nodeport", "web", "--tcp=80:8080", "--node-port=30080")
    cluster.kubectl("wait", "--for=condition=Ready", "pod/w1", "pod/w2", "--timeout=200s")
    pod = cluster.kubectl("get", "pod/w1", "-ojsonpath={.status.podIP}")
    service = cluster.kubectl("get", "service/web", "-ojsonpath={.spec.clusterIP}")
    inner = {(pod, 8080), (service, 80)}
    for target, _ in inner:
        cluster.run(*cluster.inside(OUTSIDE), "ip", "route", "add", target, "via", address("w1"))
    return {(address(node), 30080) for node in ("w1", "w2")}, inner


def check(cluster: DevCluster) -> None:
    node_ports, inner = application(cluster)
    ports = set().union(*(listening(cluster, host) for host in HOSTS))
    public = node_ports | {each for each in ports if each[1] == 6443}
    everything = ports | node_ports | inner
    await_open(cluster, OUTSIDE, everything)
    assert all(arrives(cluster, OUTSIDE, port) for port in TUNNEL_PORTS)

    rules = manual.block("operate/network.md", "nft", {"10.0.0.1, 10.0.0.2, 10.0.0.3": ", ".join(map(address, HOSTS))})
    # An operator loads them again for each new machine.
    for host in 2 * HOSTS:
        cluster.run(*cluster.inside(host), "nft", "-f", "-", stdin=rules)

    exposed = reachable(cluster, OUTSIDE, everything - public)
    assert not exposed, f"the rules leave {sorted(exposed)} open"
    await_open(cluster, OUTSIDE, public)
    await_open(cluster, "w2", ports)
    for port in TUNNEL_PORTS:
        assert arrives(cluster, "w2", port) and not arrives(cluster, OUTSIDE, port), port

    def pod_reaches_both() -> bool:
        script = "for i in $(seq 20); do timeout 5 wget -qO- http://web.default.svc.cluster.local; done"
        answers = cluster.kubectl("exec", "w1", "--", "sh", "-c", script)
        return "w1" in answers and "w2" in answers

    wait("a pod resolves a Service, and reaches its pods on both workers", pod_reaches_both)
    # As a monitoring pod does.
    for node in ("w1", "w2"):
        cluster.kubectl("exec", "w1", "--", "timeout", "20", "wget", "-qO-", f"http://{address(node)}:10256/healthz")
    wait("the doctor finds no trouble", lambda: cluster.tern("doctor"))
