"""A development cluster in a folder of its own, with a small application, and the ways to reach both."""

import json
from contextlib import closing
from pathlib import Path

from Tests.Support.Harness.api import Connection
from Tests.Support.Harness.devcluster import DevCluster, address, new_folder
from Tests.Support.Harness.network import entered
from Tests.Support.Harness.waiting import UNANSWERED, Patience

MASTERS = ("m1", "m2", "m3")
WORKERS = ("w1", "w2")
TRAP = "trap"
wait_for = Patience(120).wait


def pod(name: str, node: str, image: str, **container: object) -> dict:
    """A pod that stays on its node under every fault."""
    spec = {
        "nodeName": node,
        "terminationGracePeriodSeconds": 1,
        "tolerations": [{"operator": "Exists"}],
        "containers": [{"name": "c", "image": f"tern.local/{image}:1", **container}],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}}, "spec": spec}


class Cluster(DevCluster):
    def __init__(self, program: Path) -> None:
        super().__init__(program, new_folder("tern-health-"), seconds=120)
        self.copy_program()
        self.environment["PATH"] = f"{self.folder}/bin:{self.environment['PATH']}:{self.state}/bin"
        self.environment["TERN_HOST_VARIABLES"] = f"TERN_PLANTED_TRAP={TRAP}"
        self.service = ""

    def start(self) -> None:
        """The application is a Service whose only pod is on w2, and a client's pod there."""
        self.up(seconds=600)
        self.tls = self.credentials.tls()
        self.kubectl("create", "namespace", TRAP)
        self.create(pod("web", "w2", "web"))
        self.create(pod("client", "w2", "tools"))
        self.kubectl("expose", "pod", "web", "--port=80", "--target-port=8080")
        self.service = self.kubectl("get", "service", "web", "-o", "jsonpath={.spec.clusterIP}")
        wait_for("the cluster works", self.works)

    def create(self, manifest: dict) -> None:
        self.kubectl("create", "-f", "-", stdin=json.dumps(manifest))

    def get(self, host: str, port: int, path: str, *, secure: bool = True, origin: str = "sw") -> tuple[int, str]:
        """The status and the body of a request from the network of `origin`. The status is 0 without an answer."""
        with entered(self.network(origin)), closing(Connection(host, port, self.tls if secure else None, 3)) as link:
            try:
                status, body = link.call("GET", path)
                return status, body.decode(errors="replace")
            except UNANSWERED as error:
                return 0, repr(error)

    def ask(self, master: str, path: str) -> tuple[int, str]:
        return self.get(address(master), 6443, path)

    def is_ready(self, master: str) -> bool:
        return self.ask(master, "/readyz")[0] == 200

    def serves(self, origin: str) -> bool:
        return self.get(self.service, 80, "/", secure=False, origin=origin)[0] == 200

    def resolves(self) -> bool:
        lookup = ("kubectl", "exec", "client", "--", "nslookup", "-type=a", "web.default.svc.cluster.local")
        return self.service in self.attempt(*lookup, seconds=20).stdout

    def works(self) -> bool:
        return all(map(self.is_ready, MASTERS)) and all(map(self.serves, WORKERS)) and self.resolves()

    def roles(self) -> list[str]:
        """The leader, then the followers."""
        leader = self.leader()
        return [leader, *(master for master in MASTERS if master != leader)]
