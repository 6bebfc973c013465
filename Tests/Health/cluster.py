"""A development cluster in a folder of its own, with a small application, and the ways to reach both."""

import hashlib
import json
import os
import shutil
import subprocess
import tempfile
from contextlib import closing
from pathlib import Path

from Harness import Failure
from Harness.api import Connection, Credentials
from Harness.network import entered
from Harness.waiting import UNANSWERED, Patience

MASTERS = ("m1", "m2", "m3")
WORKERS = ("w1", "w2")
TRAP = "trap"
wait_for = Patience(120).wait


def address(host: str) -> str:
    return f"10.89.0.{1 if host in MASTERS else 2}{host[1]}"


def pod(name: str, node: str, image: str, **container: object) -> dict:
    """A pod that stays on its node under every fault."""
    spec = {
        "nodeName": node,
        "terminationGracePeriodSeconds": 1,
        "tolerations": [{"operator": "Exists"}],
        "containers": [{"name": "c", "image": f"tern.local/{image}:1", **container}],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}}, "spec": spec}


class Cluster:
    def __init__(self, program: Path) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="tern-health-")).resolve()
        self.state = self.folder / ".tern"
        self.pki = self.state / "pki"
        (self.folder / "bin").mkdir()
        self.program = shutil.copy(program, self.folder / "bin/tern")
        self.prefix = "tern-" + hashlib.sha256(bytes(self.folder)).hexdigest()[:6]
        self.environment = {
            **os.environ,
            "PATH": f"{self.folder}/bin:{os.environ['PATH']}:/usr/sbin:/sbin:{self.state}/bin",
            "KUBECONFIG": str(self.state / "kubeconfig"),
            "TERN_HOST_VARIABLES": f"TERN_PLANTED_TRAP={TRAP}",
        }
        self.service = ""

    def start(self) -> None:
        """The application is a Service whose only pod is on w2, and a client's pod there."""
        self.tern("up", seconds=600)
        self.tls = Credentials(self.pki / "ca.crt", self.pki / "admin.crt", self.pki / "admin.key").tls()
        self.kubectl("create", "namespace", TRAP)
        self.create(pod("web", "w2", "web"))
        self.create(pod("client", "w2", "tools"))
        self.kubectl("expose", "pod", "web", "--port=80", "--target-port=8080")
        self.service = self.kubectl("get", "service", "web", "-o", "jsonpath={.spec.clusterIP}")
        wait_for("the cluster works", self.works)

    def remove(self) -> None:
        if self.state.exists():
            self.tern("down", "--remove", seconds=300)
        shutil.rmtree(self.folder)

    def attempt(self, *words: object, stdin: str = "", seconds: float = 120) -> subprocess.CompletedProcess:
        """Runs a program in the cluster's folder. One that takes too long ends with 124."""
        command = ["timeout", "--kill-after=5", str(seconds), *map(str, words)]
        return subprocess.run(
            command, input=stdin, capture_output=True, text=True, cwd=self.folder, env=self.environment, check=False
        )

    def run(self, *words: object, stdin: str = "", seconds: float = 120) -> str:
        result = self.attempt(*words, stdin=stdin, seconds=seconds)
        if result.returncode:
            raise Failure(f"{' '.join(map(str, words))}: exit {result.returncode}: {result.stdout}{result.stderr}")
        return result.stdout.strip()

    def tern(self, *words: object, seconds: float = 120) -> str:
        return self.run(self.program, *words, seconds=seconds)

    def kubectl(self, *words: object, stdin: str = "") -> str:
        return self.run("kubectl", *words, stdin=stdin)

    def create(self, manifest: dict) -> None:
        self.kubectl("create", "-f", "-", stdin=json.dumps(manifest))

    def on(self, host: str, script: str) -> str:
        """Runs a line of shell inside a host, where only its own processes, mounts and network are seen."""
        return self.tern("host", host, "--", "sh", "-ec", script)

    def network(self, host: str) -> str:
        """The network namespace of a host, or of the switch `sw`."""
        return f"/run/netns/{self.prefix}-{host}"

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
        leader = self.tern("leader")
        return [leader, *(master for master in MASTERS if master != leader)]
