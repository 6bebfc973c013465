"""Two control planes of three machines each. Both run in the network namespaces of one development cluster."""

import enum
import json
import os
import signal
import time
from collections.abc import Callable
from pathlib import Path

from Tests.Support.Harness import Failure, balancers
from Tests.Support.Harness.devcluster import DevCluster, address, new_folder
from Tests.Support.Harness.faults import drop, signal_host, stop_dropping
from Tests.Support.Harness.processes import Processes
from Tests.Support.Harness.upstream import (
    CERTIFICATE,
    KEY_FLAGS,
    TOKEN_FLAG,
    make_administrator,
    make_certificate,
    member_flags,
)
from Tests.Support.Harness.waiting import Patience

ADDRESSES: dict[str, str] = {host: address(host) for host in ("m1", "m2", "m3")}
SECONDS_MAX: int = 300
wait = Patience(SECONDS_MAX, tolerated=(Failure,)).wait


class Fault(enum.Enum):
    KILLED = "killed"
    FROZEN = "frozen"
    CUT_OFF = "cut off"


class Balancer(enum.StrEnum):
    """The way of the clients to the masters. docs/operate/api-balancer.md describes all but `OWN`."""

    HAPROXY = "haproxy"
    # The development cluster's gateway, which is the balancer that every worker has for its pods.
    OWN = "own"
    NGINX = "nginx"
    CLOUD = "cloud"
    DNS = "dns"


PROGRAMS: dict[Balancer, Callable[[Path, Path], list[str]]] = {
    Balancer.HAPROXY: balancers.haproxy, Balancer.NGINX: balancers.nginx, Balancer.CLOUD: balancers.cloud}


class Plane(DevCluster):
    """Tern's masters behind a balancer."""

    system: str = "Tern"
    # What a member of the store logs when it has won an election.
    victory: bytes = b"role=leading"

    def __init__(self, tern: Path, upstream: Path, balancer: Balancer) -> None:
        super().__init__(tern, new_folder("tern-ha-"), SECONDS_MAX)
        self.upstream, self.balancer = upstream, balancer
        self.name: str = f"{self.system}, {'own balancer' if balancer is Balancer.OWN else balancer}"
        self.config: str = ".tern/kubeconfig"
        self.authority: Path = self.pki / "ca.crt"
        self.front: Processes = Processes(self.folder)

    def client(self) -> list[str]:
        return [f"{self.upstream}/kubectl", f"--kubeconfig={self.config}", "--cache-dir=cache"]

    def balanced(self) -> list[str]:
        if self.balancer is Balancer.OWN:
            return self.client()
        if self.balancer is Balancer.DNS:
            resolving = ["unshare", "--mount", "sh", "-ec", 'mount --bind hosts /etc/hosts; exec "$@"', "sh"]
            return [*self.inside("sw"), *resolving, *self.client(), "--server=https://kubernetes.default:6443"]
        return [*self.inside("sw"), *self.client(), "--server=https://127.0.0.1:6443"]

    def direct(self, host: str) -> list[str]:
        return [*self.inside("sw"), *self.client(), f"--server=https://{ADDRESSES[host]}:6443"]

    def resolve_first(self, host: str) -> None:
        """Orders the addresses of the DNS name. Clients take the first one."""
        hosts = sorted(ADDRESSES, key=lambda each: each != host)
        (self.folder / "hosts").write_text("".join(f"{ADDRESSES[each]} kubernetes.default\n" for each in hosts))

    def start_balancer(self) -> None:
        self.resolve_first("m1")
        if program := PROGRAMS.get(self.balancer):
            self.front.start("balancer", *self.inside("sw"), *program(self.folder, self.authority))

    def stop_balancer(self) -> None:
        self.front.end(signal.SIGTERM)
        self.front.clear()

    def signal_gateway(self, number: signal.Signals) -> None:
        """Its probes tell a cut-off master about the new leader, which would help the clients of another balancer."""
        if self.balancer is not Balancer.OWN and (file := self.state / "run/gateway.pid").exists():
            os.kill(int(file.read_text().split()[0]), number)

    def store_log(self, host: str) -> Path:
        return self.folder / f".tern/log/{host}.log"

    def start(self) -> None:
        self.up("--workers", 0)

    def revive(self, host: str) -> None:
        self.tern("start", host)

    def end(self) -> None:
        self.stop_balancer()
        self.signal_gateway(signal.SIGCONT)
        for host in ADDRESSES:
            if Path(self.network(host)).exists():
                signal_host(self, host, signal.SIGKILL)
        self.remove()

    def term(self) -> int:
        return int(json.loads(self.run(*self.balanced(), "get", "--raw=/tern/status"))["term"])

    def settle(self) -> None:
        wait("all are ready", lambda: all(self.run(*self.direct(host), "get", "--raw=/readyz") for host in ADDRESSES))
        # The balancer needs two good checks, and nginx tries a failed master again after 10 s.
        time.sleep({Balancer.OWN: 1, Balancer.NGINX: 11, Balancer.CLOUD: 6}.get(self.balancer, 2))
        self.front.check()

    def strike(self, fault: Fault, host: str) -> None:
        self.signal_gateway(signal.SIGSTOP)
        if fault is not Fault.CUT_OFF:
            signal_host(self, host, signal.SIGKILL if fault is Fault.KILLED else signal.SIGSTOP)
            return
        others = ", ".join(address for name, address in ADDRESSES.items() if name != host)
        drop(self, host, 0, input=f"ip saddr {{ {others} }}", output=f"ip daddr {{ {others} }}")

    def heal(self, fault: Fault, host: str) -> None:
        self.signal_gateway(signal.SIGCONT)
        if fault is Fault.CUT_OFF:
            stop_dropping(self, host)
        elif fault is Fault.FROZEN:
            signal_host(self, host, signal.SIGCONT)
        else:
            self.revive(host)


class Kubernetes(Plane):
    """As kubeadm arranges it, each machine's components use its own API server and etcd."""

    system: str = "Kubernetes"
    victory: bytes = b"became leader at term"

    def __init__(self, tern: Path, upstream: Path, balancer: Balancer) -> None:
        super().__init__(tern, upstream, balancer)
        self.config, self.authority = "config", self.folder / CERTIFICATE
        self.running = Processes(self.folder, {"PATH": f"{upstream}:{os.environ['PATH']}"})

    def start_balancer(self) -> None:
        self.front.start("balancer", *self.inside("sw"), *balancers.haproxy_for_kubernetes(self.folder, self.authority))

    def store_log(self, host: str) -> Path:
        return self.folder / f"{host}-etcd.log"

    def keep_running(self, host: str, program: str, *flags: str) -> None:
        name = f"{host}-{program}"
        if name in self.running and self.running[name].poll() is None:
            return
        # A leader's name in its Lease begins with the machine's.
        named = ["unshare", "--uts", "sh", "-c", 'hostname "$0"; exec "$@"', host]
        self.running.start(name, *self.inside(host), *named, program, *flags)

    def start(self) -> None:
        super().start()
        for host in ADDRESSES:
            signal_host(self, host, signal.SIGKILL)
        make_certificate(self.folder, "/CN=bench", ["127.0.0.1", *ADDRESSES.values()])
        make_administrator(self.folder, "https://127.0.0.1:6443", "bench")

    def revive(self, host: str) -> None:
        client, peers = f"http://{ADDRESSES[host]}:2379", {name: f"http://{ip}:2380" for name, ip in ADDRESSES.items()}
        self.keep_running(host, "etcd", *member_flags(host, client, peers))
        self.keep_running(
            host, "kube-apiserver", f"--advertise-address={ADDRESSES[host]}", f"--etcd-servers={client}", *KEY_FLAGS,
            TOKEN_FLAG, "--authorization-mode=Node,RBAC", "--service-account-issuer=https://bench",
            "--service-cluster-ip-range=10.96.0.0/16")
        for program in ["kube-controller-manager", "kube-scheduler"]:
            self.keep_running(host, program, "--kubeconfig=config", "--secure-port=0")

    def settle(self) -> None:
        # A component that has lost its Lease exits a little later, and a kubelet would start it again.
        for _ in range(2):
            for host in ADDRESSES:
                self.revive(host)
            super().settle()
            time.sleep(4)

    def etcdctl(self, *words: str) -> str:
        endpoints = ",".join(f"{address}:2379" for address in ADDRESSES.values())
        flags = [f"--endpoints={endpoints}", "--command-timeout=60s", "-wjson"]
        return self.run(*self.inside("sw"), f"{self.upstream}/etcdctl", *flags, *words)

    def term(self) -> int:
        return max(int(each["Status"]["raftTerm"]) for each in json.loads(self.etcdctl("endpoint", "status")))

    def leader(self) -> str:
        """The machine of the acting controller manager, which also gets etcd's leadership."""
        lease = ["--namespace=kube-system", "lease", "kube-controller-manager", "-ojsonpath={.spec.holderIdentity}"]
        host = self.run(*self.balanced(), "get", *lease).split("_")[0]
        members = json.loads(self.etcdctl("member", "list"))["members"]
        member = next(each["ID"] for each in members if each["name"] == host)
        self.etcdctl("move-leader", f"{member:x}")
        return host

    def end(self) -> None:
        self.running.end()
        super().end()
