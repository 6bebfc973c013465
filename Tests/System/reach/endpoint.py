"""The balancers of docs/operate/api-balancer.md on the cluster's switch, and what `tern doctor` says about them."""

import json
import re
import signal
import socket
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from Tests.Support.Harness import Failure, balancers
from Tests.Support.Harness.devcluster import DevCluster, address
from Tests.Support.Harness.faults import dropped, killed, signal_host
from Tests.Support.Harness.network import entered
from Tests.Support.Harness.processes import Processes
from Tests.Support.Harness.waiting import UNANSWERED, Patience

MASTERS: list[str] = ["m1", "m2", "m3"]
ENDPOINT: str = "10.89.0.1:6443"
wait = Patience(90, tolerated=(Failure, *UNANSWERED)).wait


@contextmanager
def serving(cluster: DevCluster, words: list[str]) -> Iterator[None]:
    processes = Processes(cluster.folder, cluster.environment)
    try:
        processes.start("balancer", *cluster.inside("sw"), *words)
        yield
        processes.check()
    except Failure as failure:
        raise Failure(f"{failure}{processes.logs()}") from None
    finally:
        processes.end(signal.SIGTERM)


@contextmanager
def frozen(cluster: DevCluster, host: str) -> Iterator[None]:
    signal_host(cluster, host, signal.SIGSTOP)
    try:
        yield
    finally:
        signal_host(cluster, host, signal.SIGCONT)


def kubectl(cluster: DevCluster, *words: str) -> str:
    flags = ["--server=https://127.0.0.1:6443", "--request-timeout=5s"]
    return cluster.run(*cluster.inside("sw"), "kubectl", *flags, *words)


def await_all(cluster: DevCluster) -> None:
    reached: set[str] = set()

    def reaches_all() -> bool:
        reached.add(json.loads(kubectl(cluster, "get", "--raw=/tern/status"))["name"])
        return reached == set(MASTERS)

    wait("the balancer has led to every master", reaches_all)


def await_write(cluster: DevCluster) -> None:
    wait("a write passes", lambda: kubectl(cluster, "annotate", "--overwrite", "namespace/default", "reached=true"))


def connect(cluster: DevCluster, port: int) -> socket.socket:
    with entered(cluster.network("sw")):
        return socket.create_connection(("127.0.0.1", port), timeout=30)


def connection_to(cluster: DevCluster, master: str) -> ssl.SSLSocket | None:
    """A new connection through the balancer, if it has led to this master."""
    context = ssl.create_default_context(cafile=cluster.pki / "ca.crt")
    connection = context.wrap_socket(connect(cluster, 6443), server_hostname="127.0.0.1")
    if ("IP Address", address(master)) in (connection.getpeercert() or {})["subjectAltName"]:
        return connection
    connection.close()
    return None


def agent_word(cluster: DevCluster, master: str) -> str:
    with connect(cluster, 6442) as connection, connection.makefile() as answer:
        connection.sendall(f"GET /livez HTTP/1.1\r\nhost: {master}\r\n\r\n".encode())
        return answer.readline().strip().rpartition(" ")[2]


def await_agent(cluster: DevCluster, down: str | None) -> None:
    expected = ["down" if each == down else "up" for each in MASTERS]
    wait(f"haproxy's agent says {expected}", lambda: [agent_word(cluster, each) for each in MASTERS] == expected)


def await_close(connection: ssl.SSLSocket) -> None:
    try:
        if connection.recv(1):
            raise Failure("a frozen master has sent something")
    except TimeoutError:
        raise Failure("haproxy keeps its connection to a frozen master") from None
    except ConnectionResetError:
        return


def haproxy(cluster: DevCluster) -> None:
    with serving(cluster, balancers.haproxy(cluster.folder, cluster.pki / "ca.crt")):
        for leads in (True, False):
            await_all(cluster)
            await_agent(cluster, None)
            leader = cluster.leader()
            victim = leader if leads else min(set(MASTERS) - {leader})
            held = wait(f"a connection leads to {victim}", lambda victim=victim: connection_to(cluster, victim))
            with held, frozen(cluster, victim):
                await_close(held)
                await_write(cluster)
                if leads:
                    await_agent(cluster, victim)
        await_all(cluster)
        leader = cluster.leader()
        with dropped(cluster, leader, f"ip saddr {{ {', '.join(map(address, MASTERS))} }}"):
            await_agent(cluster, leader)
            await_write(cluster)
        await_agent(cluster, None)
        survive_kill(cluster)


def nginx(cluster: DevCluster) -> None:
    with serving(cluster, balancers.nginx(cluster.folder, cluster.pki / "ca.crt")):
        survive_kill(cluster)


def survive_kill(cluster: DevCluster) -> None:
    await_all(cluster)
    with killed(cluster, cluster.leader()):
        await_write(cluster)
    await_all(cluster)


def doctor(cluster: DevCluster) -> None:
    def register(endpoint: str) -> None:
        cluster.kubectl("apply", "-f", "-", stdin=json.dumps({
            "apiVersion": "v1", "kind": "ConfigMap", "data": {"controlPlaneEndpoint": endpoint},
            "metadata": {"name": "tern-control-plane", "namespace": "kube-system"}}))

    def expect(line: str, *named: str) -> None:
        """For the doctor alone, the name api.test has the addresses of the masters in `named`."""
        (cluster.folder / "hosts").write_text("".join(f"{address(each)} api.test\n" for each in named))
        (cluster.folder / "nsswitch.conf").write_text("hosts: files\n")
        script = 'for file in hosts nsswitch.conf; do mount --bind $file /etc/$file; done; exec "$0" doctor'

        def is_printed() -> bool:
            said = cluster.attempt("unshare", "--mount", "sh", "-ec", script, cluster.program, merged=True).stdout
            if not (found := re.search(f"^{line}.*", said, re.MULTILINE)):
                raise Failure(said)
            print(found[0], flush=True)
            return True

        wait(f"the doctor prints '{line}'", is_printed)

    def balancer_without(masters: str) -> list[str]:
        words = balancers.haproxy(cluster.folder, cluster.pki / "ca.crt")
        file = Path(words[-1])
        file.write_text(re.sub(rf" *server ({masters}) .*\n", "", file.read_text()))
        return words

    register(ENDPOINT)
    expect(f"trouble API endpoint {ENDPOINT}: it leads from this machine to no master")
    for masters, line in {
        "none": f"ok      API endpoint {ENDPOINT}$",
        "m3": f"trouble API endpoint {ENDPOINT}: it leads to m1, m2, but not to m3$",
        "m2|m3": f"note    API endpoint {ENDPOINT}: it leads to m1, but not to m2, m3",
    }.items():
        with serving(cluster, balancer_without(masters)):
            expect(line)
    register("api.test")
    expect("trouble API endpoint api.test:6443: .* its name does not resolve")
    expect("trouble API endpoint api.test:6443: it leads to m2, but not to m1, m3$", "m2")
    expect("ok      API endpoint api.test:6443$", *MASTERS)
    register("")
