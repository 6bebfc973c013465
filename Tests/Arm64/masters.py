"""Three masters of two architectures on loopback: masters.py AMD64-PROGRAM ARM64-PROGRAM.

Each architecture leads, sends the other a snapshot, opens the other's data directory, and restores the other's file.
"""
import http.client
import json
import shutil
import ssl
import subprocess
import sys
import tempfile
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from contextlib import chdir
from pathlib import Path

from Harness.commands import Commands
from Harness.waiting import UNANSWERED, Patience

AMD64, ARM64 = sys.argv[1:]
NAMES = {AMD64: "amd64", ARM64: "arm64"}
MAPS = "/api/v1/namespaces/default/configmaps"
# A leader keeps between 4,096 and 8,192 entries of its log.
WRITES, WRITE_BYTES, WRITERS = 8_400, 1000, 20
STORE_TLS = ["--cacert=ca.crt", "--cert=client.crt", "--key=client.key"]
processes = []
run = Commands(seconds=600).run
wait = Patience(600, pause_seconds=1, tolerated=(*UNANSWERED, RuntimeError)).wait


def spawn(name, *words):
    with Path(f"{name}.log").open("ab") as log:
        processes.append(subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log))
    return processes[-1]


class Master:
    def __init__(self, number, program):
        self.name, self.address, self.program = f"m{number}", f"127.0.0.{number}", program

    def start(self):
        members = ",".join(f"{each.name}=https://{each.address}:2380" for each in MASTERS)
        self.process = spawn(
            self.name, self.program, "master", f"--name={self.name}", f"--data-dir={self.name}",
            f"--bind-address={self.address}", f"--advertise-address={self.address}", f"--initial-cluster={members}")

    def kill(self):
        self.process.kill()
        self.process.wait()

    def connect(self):
        context = ssl.create_default_context(cafile="certificate-authority")
        context.load_cert_chain("client-certificate", "client-key")
        return http.client.HTTPSConnection(self.address, 6443, context=context, timeout=120)

    def call(self, method, path, body=None, connection=None):
        connection = connection or self.connect()
        connection.request(method, path, body and json.dumps(body), {"content-type": "application/json"})
        response = connection.getresponse()
        content = response.read().decode()
        if response.status >= 300:
            raise RuntimeError(f"{self.name}: {method} {path}: {response.status} {content}")
        return content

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


MASTERS = [Master(1, AMD64), Master(2, ARM64), Master(3, AMD64)]


def form():
    MASTERS[0].start()
    config = wait("there is an identity", lambda: run(AMD64, "kubeconfig", "--pki-dir=m1/pki", "--server=https://m1"))
    for name, _, value in (line.strip().partition("-data: ") for line in config.splitlines()):
        if value:
            Path(name).write_bytes(b64decode(value))
    run(ARM64, "member", "certificate", "--pki-dir=m1/pki")
    for master in MASTERS[1:]:
        shutil.copytree("m1/pki", f"{master.name}/pki")
        master.start()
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
    master.call("POST", MAPS, {"metadata": {"name": name}}, connection)
    for number in range(WRITES // WRITERS):
        body = {"metadata": {"name": name}, "data": {"a": str(number).ljust(WRITE_BYTES)}}
        master.call("PUT", f"{MAPS}/{name}", body, connection)


def send_snapshot(leader, follower):
    wait(f"{leader.name} leads", leader.lead)
    term = leader.status()["raftTerm"]
    follower.kill()
    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(write, [leader] * WRITERS, [f"from-{leader.name}-{number}" for number in range(WRITERS)]))
    wait("the log lacks some of these writes", lambda: leader.log_bytes() < WRITES * WRITE_BYTES)
    follower.start()
    require_agreement()
    assert leader.status()["raftTerm"] == term, "another master may have sent the snapshot"
    print(f"ok {NAMES[leader.program]} sends {NAMES[follower.program]} a snapshot", flush=True)


def swap_programs():
    for master, program in zip(MASTERS, [ARM64, AMD64], strict=False):
        master.kill()
        master.program = program
        master.start()
        require_agreement()
    print("ok each architecture opens the other's data after a kill", flush=True)


def restore(source, program):
    name = f"saved-{source.name}"
    run(source.program, "snapshot", "save", f"{name}.db", f"--endpoint=https://{source.address}:2379", *STORE_TLS)
    run(program, "snapshot", "restore", f"{name}.db", f"--data-dir={name}",
        "--initial-cluster=default=http://127.0.0.9:2380")
    store = spawn(name, program, "kv", f"--data-dir={name}", "--listen-client-urls=http://127.0.0.9:2379",
                  "--advertise-client-urls=http://127.0.0.9:2379", "--listen-peer-urls=http://127.0.0.9:2380",
                  "--initial-advertise-peer-urls=http://127.0.0.9:2380", "--initial-cluster=default=http://127.0.0.9:2380")
    query = ["get", "--prefix", "/registry/core/configmaps/default/", "-w", "json"]
    restored = wait("the restored store serves", lambda: run("etcdctl", "--endpoints=127.0.0.9:2379", *query))
    assert json.loads(restored)["kvs"] == json.loads(source.etcdctl(*query))["kvs"]
    store.kill()
    store.wait()
    print(f"ok {NAMES[program]} restores a file of {NAMES[source.program]}", flush=True)


with tempfile.TemporaryDirectory(prefix="tern-arm64-") as folder, chdir(folder):
    try:
        form()
        send_snapshot(MASTERS[0], MASTERS[1])
        send_snapshot(MASTERS[1], MASTERS[2])
        swap_programs()
        restore(MASTERS[0], AMD64)
        restore(MASTERS[1], ARM64)
    except BaseException:
        for log in sorted(Path().glob("*.log")):
            print(f"--- {log}\n{log.read_text(errors='replace')[-3000:]}", file=sys.stderr)
        raise
    finally:
        for process in processes:
            process.kill()
            process.wait()
