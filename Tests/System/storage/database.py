"""PostgreSQL on one volume, and a client outside the cluster that writes to it through every machine."""

import itertools
import json
import subprocess
import threading
import time
from collections.abc import Iterator

from Tests.Support.Harness import Failure
from Tests.Support.Harness.commands import attempt, run

from .ledger import Write

NAMESPACE: str = "tern-storage-test"
PORT: int = 15432
START: str = """
PATH=$PATH:$(echo /usr/lib/postgresql/*/bin)
if [ ! -d /data/db ]; then
  rm -rf /data/new; initdb -D /data/new -U postgres -A trust --locale C
  echo 'host all all all trust' >>/data/new/pg_hba.conf; mv /data/new /data/db; sync
fi
chmod 700 /data/db
exec postgres -D /data/db -h '*' -k /tmp -c recovery_init_sync_method=syncfs
"""


def kubectl(*words: str, stdin: str = "") -> str:
    return run("kubectl", "--request-timeout=10s", "--namespace", NAMESPACE, *words, stdin=stdin, seconds=600)


def deploy(storage_class: str, image: str) -> None:
    """A host port lets the client reach the pod also on a machine that the others have lost."""
    container = {
        "name": "postgres", "image": image, "command": ["/bin/sh", "-ec", START],
        "ports": [{"containerPort": 5432, "hostPort": PORT}], "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        "readinessProbe": {"tcpSocket": {"port": 5432}, "periodSeconds": 2}}
    user = {"runAsUser": 999, "runAsGroup": 999, "fsGroup": 999, "fsGroupChangePolicy": "OnRootMismatch"}
    pod = {
        "nodeSelector": {"tern.local/fencing": "true"}, "terminationGracePeriodSeconds": 10, "containers": [container],
        "securityContext": user}
    claim = {
        "storageClassName": storage_class, "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}}}
    spec = {
        "selector": {"matchLabels": {"app": "db"}}, "template": {"metadata": {"labels": {"app": "db"}}, "spec": pod},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}]}
    kubectl("create", "namespace", NAMESPACE)
    workload = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": spec}
    kubectl("create", "-f", "-", stdin=json.dumps(workload))


def home() -> str:
    return kubectl("get", "pod", "db-0", "-o", "jsonpath={.spec.nodeName}")


def _ask(address: str, statement: str) -> subprocess.CompletedProcess[str]:
    # A write may stall while the storage gives up a replica, and its late acknowledgement counts too.
    server = f"host={address} port={PORT} user=postgres connect_timeout=3"
    return attempt("psql", "-XqAt", server, "-c", statement, seconds=30)


class Client:
    """Sends a write to each address twice a second, and records the acknowledged ones."""

    def __init__(self, addresses: list[str]) -> None:
        self.addresses = addresses
        self.writes: list[Write] = []
        self._rows: Iterator[int] = itertools.count(1)

    def query(self, statement: str) -> str:
        answers = [_ask(address, statement) for address in self.addresses]
        for answer in answers:
            if answer.returncode == 0:
                return answer.stdout
        raise Failure("the database does not answer:\n" + "".join(answer.stderr for answer in answers))

    def rows(self) -> set[int]:
        return set(map(int, self.query("select n from rows").split()))

    def start(self) -> None:
        for address in self.addresses:
            threading.Thread(target=self._write, args=[address], daemon=True).start()

    def _write(self, address: str) -> None:
        while True:
            row, sent = next(self._rows), time.monotonic()
            answer = _ask(address, f"insert into rows values ({row}) returning pg_postmaster_start_time()")
            if answer.returncode == 0:
                self.writes.append(Write(row, f"{address} {answer.stdout.strip()}", sent, time.monotonic()))
            time.sleep(0.5)
