"""Two control planes of three machines each. Both run in the network namespaces of one development cluster."""

import enum
import json
import os
import signal
import time
from pathlib import Path

from Harness import Failure
from Harness.devcluster import DevCluster, address, new_folder
from Harness.faults import drop, signal_host, stop_dropping
from Harness.processes import Processes
from Harness.upstream import KEY_FLAGS, TOKEN_FLAG, make_administrator, make_certificate, member_flags
from Harness.waiting import Patience

ADDRESSES: dict[str, str] = {host: address(host) for host in ("m1", "m2", "m3")}
SECONDS_MAX: int = 300
wait = Patience(SECONDS_MAX, tolerated=(Failure,)).wait


class Fault(enum.Enum):
    KILLED = "killed"
    FROZEN = "frozen"
    CUT_OFF = "cut off"


class Plane(DevCluster):
    """Tern's masters behind their gateway, which is the balancer that every worker has for its pods."""

    name: str = "Tern"
    # What a member of the store logs when it has won an election.
    victory: bytes = b"role=leading"

    def __init__(self, tern: Path, upstream: Path) -> None:
        super().__init__(tern, new_folder("tern-ha-"), SECONDS_MAX)
        self.upstream = upstream
        self.config: str = ".tern/kubeconfig"

    def balanced(self) -> list[str]:
        return [f"{self.upstream}/kubectl", f"--kubeconfig={self.config}", "--cache-dir=cache"]

    def direct(self, host: str) -> list[str]:
        return [*self.inside("sw"), *Plane.balanced(self), f"--server=https://{ADDRESSES[host]}:6443"]

    def store_log(self, host: str) -> Path:
        return self.folder / f".tern/log/{host}.log"

    def start(self) -> None:
        self.up("--workers", 0)

    def revive(self, host: str) -> None:
        self.tern("start", host)

    def end(self) -> None:
        for host in ADDRESSES:
            if Path(self.network(host)).exists():
                signal_host(self, host, signal.SIGKILL)
        self.remove()

    def term(self) -> int:
        return int(json.loads(self.run(*self.balanced(), "get", "--raw=/tern/status"))["term"])

    def settle(self) -> None:
        wait("all are ready", lambda: all(self.run(*self.direct(host), "get", "--raw=/readyz") for host in ADDRESSES))
        # The balancer needs two good probes.
        time.sleep(1)

    def strike(self, fault: Fault, host: str) -> None:
        if fault is not Fault.CUT_OFF:
            signal_host(self, host, signal.SIGKILL if fault is Fault.KILLED else signal.SIGSTOP)
            return
        others = ", ".join(address for name, address in ADDRESSES.items() if name != host)
        drop(self, host, 0, input=f"ip saddr {{ {others} }}", output=f"ip daddr {{ {others} }}")

    def heal(self, fault: Fault, host: str) -> None:
        if fault is Fault.CUT_OFF:
            stop_dropping(self, host)
        elif fault is Fault.FROZEN:
            signal_host(self, host, signal.SIGCONT)
        else:
            self.revive(host)


class Kubernetes(Plane):
    """As kubeadm arranges it, each machine's components use its own API server and etcd. haproxy is in front."""

    name: str = "Kubernetes"
    victory: bytes = b"became leader at term"

    def __init__(self, tern: Path, upstream: Path) -> None:
        super().__init__(tern, upstream)
        self.config = "config"
        self.running = Processes(self.folder, {"PATH": f"{upstream}:{os.environ['PATH']}"})

    def balanced(self) -> list[str]:
        return [*self.inside("sw"), *super().balanced()]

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
        (self.folder / "haproxy.cfg").write_text(
            "global\n maxconn 1000\nlisten api\n bind 127.0.0.1:6443\n mode tcp\n balance roundrobin\n"
            " option redispatch 1\n timeout connect 5s\n option httpchk GET /readyz\n"
            + "".join(f" server {host} {ip}:6443 check check-ssl verify none\n" for host, ip in ADDRESSES.items()))
        self.keep_running("sw", "haproxy", "-db", "-f", "haproxy.cfg")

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
