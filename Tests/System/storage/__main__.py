"""Tests a storage class: a database on one of its volumes must keep every acknowledged row, and have one writer."""

import argparse
import json
import threading
import time

from Tests.Support.Harness import Failure
from Tests.Support.Harness.commands import attempt
from Tests.Support.Harness.program import exit_on_signal, exit_with

from .database import NAMESPACE, Client, deploy, kubectl
from .ledger import longest_pause, lost_rows, stale_writes
from .steps import STEPS, Machines, node_fields, wait

USUAL_STEPS: list[str] = ["power", "partition", "reboot", "poweroff"]


def replica_count(machines: Machines) -> int | None:
    """The volume's good replicas, or `None` if they are unknown, as while the API is down."""
    said = attempt(machines.program, "replicas", NAMESPACE, "data-db-0", seconds=20)
    return int(said.stdout) if said.returncode == 0 and said.stdout.strip().isdigit() else None


def is_whole(machines: Machines, client: Client, replicas: int) -> bool:
    pods = json.loads(kubectl("get", "pods", "--all-namespaces", "-o", "json"))["items"]
    for pod in pods:
        conditions = pod["status"].get("conditions", [])
        is_ready = any(each["type"] == "Ready" and each["status"] == "True" for each in conditions)
        if not is_ready and pod["status"]["phase"] not in ("Succeeded", "Failed"):
            raise Failure(f"the pod {pod['metadata']['name']} is not ready")
    if (count := replica_count(machines)) != replicas:
        raise Failure(f"the volume has {count} good replicas instead of {replicas}")
    return bool(client.writes) and client.writes[-1].sent > time.monotonic() - 5


def take_step(name: str, machines: Machines, client: Client, replicas: int) -> bool:
    """Prints a row of the table, and returns whether the step has passed."""
    counts, has_ended = [replicas], threading.Event()

    def count() -> None:
        while not has_ended.wait(3):
            if (found := replica_count(machines)) is not None:
                counts.append(found)

    threading.Thread(target=count, daemon=True).start()
    began, lost_before = time.monotonic(), set(lost_rows(list(client.writes), client.rows()))
    STEPS[name](machines, client)
    wait("the cluster is whole again", lambda: is_whole(machines, client, replicas))
    has_ended.set()
    ended, writes = time.monotonic(), list(client.writes)
    own = [write for write in writes if write.acknowledged > began]
    lost = set(lost_rows(writes, client.rows())) - lost_before
    stale = [write for write in stale_writes(writes) if write.acknowledged > began]
    pause = longest_pause(writes, began, ended)
    cells = [name, f"{pause:.0f} s", f"{ended - began:.0f} s", len(own), len(lost), len(stale), min(counts)]
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)
    for write in writes:
        if write.row in lost:
            print(f"  lost: row {write.row}, acknowledged at {write.acknowledged - began:.1f} s by {write.writer}")
    return not lost and not stale and (min(counts) > 0 or name == "poweroff")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, epilog="Tests/System/storage/README.md explains the test.")
    parser.add_argument("--class", dest="storage_class", required=True, help="the StorageClass")
    parser.add_argument("--image", required=True, help="an image with Debian's PostgreSQL 14 or later and the user 999")
    parser.add_argument("--machines", required=True, help="the program that reaches and switches your machines")
    parser.add_argument("--replicas", type=int, default=3, help="the replicas of a healthy volume (default: 3)")
    parser.add_argument("steps", nargs="*", help=f"some of: {' '.join(STEPS)} (default: {' '.join(USUAL_STEPS)})")
    options = parser.parse_args()
    if unknown := set(options.steps) - set(STEPS):
        parser.error(f"there is no step {min(unknown)}")
    exit_on_signal(2)
    addresses = node_fields(
        lambda status: next(each["address"] for each in status["addresses"] if each["type"] == "InternalIP"))
    machines, client = Machines(options.machines, addresses), Client(list(addresses.values()))
    deploy(options.storage_class, options.image)
    table = "create table if not exists rows (n bigint primary key); select 1"
    wait("the database starts", lambda: client.query(table))
    client.start()
    wait("the cluster is whole", lambda: is_whole(machines, client, options.replicas))
    print("| step | longest pause | whole again | rows | lost | by a second writer | fewest replicas |")
    print("|---" * 7 + "|", flush=True)
    results = [take_step(name, machines, client, options.replicas) for name in options.steps or USUAL_STEPS]
    if not all(results):
        raise Failure(f"a step has failed; the database stays in the namespace {NAMESPACE}")
    kubectl("delete", "namespace", NAMESPACE)
    return 0


exit_with(main, "FAILED: ")
