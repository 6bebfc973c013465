"""Three masters of two architectures on loopback: masters.py AMD64-PROGRAM ARM64-PROGRAM.

Each architecture leads, sends the other a snapshot, opens the other's data directory, and restores the other's file.
"""
import json
import sys
import tempfile
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from contextlib import chdir
from pathlib import Path

from Tests.Support.Harness import upstream
from Tests.Support.Harness.api import PORT, Connection
from Tests.Support.Harness.commands import Commands
from Tests.Support.Harness.masters import Masters
from Tests.Support.Harness.processes import Processes
from Tests.Support.Harness.waiting import UNANSWERED, Patience

AMD64, ARM64 = (Path(program).absolute() for program in sys.argv[1:])
NAMES = {AMD64: "amd64", ARM64: "arm64"}
MAPS = "/api/v1/namespaces/default/configmaps"
# A leader keeps between 4,096 and 8,192 entries of its log.
WRITES, WRITE_BYTES, WRITERS = 8_400, 1000, 20
STORE_TLS = ["--cacert=ca.crt", "--cert=client.crt", "--key=client.key"]
run = Commands(seconds=600).run
wait = Patience(600, pause_seconds=1, tolerated=(*UNANSWERED, RuntimeError)).wait


class Master:
    def __init__(self, number):
        self.name, self.address = f"m{number}", f"127.0.0.{number}"

    @property
    def program(self):
        return cluster.programs[self.name]

    def connect(self):
        return Connection(self.address, PORT, tls, 120)

    def call(self, method, path, body=None):
        return self.connect().require(method, path, body).decode()

    def etcdctl(self, *words):
        patience = ["--command-timeout=120s", "--dial-timeout=60s"]
        return run("etcdctl", f"--endpoints=https://{self.address}:2379", *patience, *STORE_TLS, *words)

    def status(self):
        return json.loads(self.etcdctl("endpoint", "status", "-w", "json"))[0]["Status"]

    def log_bytes(self):
        lines = self.call("GET", "/metrics").splitlines()
        return float(next(line for line in lines if line.startswith("tern_store_log_bytes")).split()[-1])

    def lead(self):
        own, leading = self.status()["header"]["member_id"], self.status()["leader"]
        leader = next((each for each in MASTERS if each.status()["header"]["member_id"] == leading), None)
        if leader and leader is not self:
            leader.etcdctl("move-leader", f"{own:x}")
        return self.status()["leader"] == own


MASTERS = [Master(1), Master(2), Master(3)]


def furnish():
    run(ARM64, "member", "certificate", "--pki-dir=m1/pki")
    for master in MASTERS:
        wait(f"{master.name} is ready", lambda each=master: each.call("GET", "/readyz"))
    MASTERS[1].call("POST", "/api/v1/namespaces/default/secrets", {"metadata": {"name": "a"}, "stringData": {"a": "ä"}})


def require_agreement():
    for master in MASTERS:
        wait(f"{master.name} is ready", lambda each=master: each.call("GET", "/readyz"))
        secret = json.loads(master.call("GET", "/api/v1/namespaces/default/secrets/a"))
        assert b64decode(secret["data"]["a"]).decode() == "ä"
    lists = [json.loads(each.call("GET", MAPS))["items"] for each in MASTERS]
    assert lists[0] == lists[1] == lists[2]
    revision = min(each.status()["header"]["revision"] for each in MASTERS)
    hashes = [json.loads(each.etcdctl("endpoint", "hashkv", f"--rev={revision}", "-w", "json"))[0]["HashKV"]["hash"]
              for each in MASTERS]
    assert len(set(hashes)) == 1, hashes


def write(master, name):
    connection = master.connect()
    connection.require("POST", MAPS, {"metadata": {"name": name}})
    for number in range(WRITES // WRITERS):
        body = {"metadata": {"name": name}, "data": {"a": str(number).ljust(WRITE_BYTES)}}
        connection.require("PUT", f"{MAPS}/{name}", body)


def send_snapshot(leader, follower):
    wait(f"{leader.name} leads", leader.lead)
    term = leader.status()["raftTerm"]
    processes.stop(follower.name)
    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(write, [leader] * WRITERS, [f"from-{leader.name}-{number}" for number in range(WRITERS)]))
    wait("the log lacks some of these writes", lambda: leader.log_bytes() < WRITES * WRITE_BYTES)
    cluster.start(follower.name)
    require_agreement()
    assert leader.status()["raftTerm"] == term, "another master may have sent the snapshot"
    print(f"ok {NAMES[leader.program]} sends {NAMES[follower.program]} a snapshot", flush=True)


def swap_programs():
    for master, program in zip(MASTERS, [ARM64, AMD64], strict=False):
        processes.stop(master.name)
        cluster.programs[master.name] = program
        cluster.start(master.name)
        require_agreement()
    print("ok each architecture opens the other's data after a kill", flush=True)


def restore(source, program):
    name = f"saved-{source.name}"
    run(source.program, "snapshot", "save", f"{name}.db", f"--endpoint=https://{source.address}:2379", *STORE_TLS)
    run(program, "snapshot", "restore", f"{name}.db", f"--data-dir={name}",
        "--initial-cluster=default=http://127.0.0.9:2380")
    flags = upstream.member_flags("default", "http://127.0.0.9:2379", {"default": "http://127.0.0.9:2380"})
    processes.start(name, program, "kv", f"--data-dir={name}", *flags)
    query = ["get", "--prefix", "/registry/core/configmaps/default/", "-w", "json"]
    restored = wait("the restored store serves", lambda: run("etcdctl", "--endpoints=127.0.0.9:2379", *query))
    assert json.loads(restored)["kvs"] == json.loads(source.etcdctl(*query))["kvs"]
    processes.stop(name)
    print(f"ok {NAMES[program]} restores a file of {NAMES[source.program]}", flush=True)


with tempfile.TemporaryDirectory(prefix="tern-arm64-") as folder, chdir(folder):
    processes = Processes(Path(folder))
    cluster = Masters(AMD64, processes, [each.address for each in MASTERS])
    cluster.programs["m2"] = ARM64
    try:
        tls = cluster.form(Patience(600, pause_seconds=1)).tls()
        furnish()
        send_snapshot(MASTERS[0], MASTERS[1])
        send_snapshot(MASTERS[1], MASTERS[2])
        swap_programs()
        restore(MASTERS[0], AMD64)
        restore(MASTERS[1], ARM64)
    except BaseException:
        print(processes.logs(), file=sys.stderr)
        raise
    finally:
        processes.end()
