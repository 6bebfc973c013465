"""traffic.py USER CA ADDRESS...: requests the Service's node port, and creates Leases, on each address.

When its input ends, it prints the requests' failures, the acknowledged Leases, and the longest time between two.
"""

import itertools
import json
import ssl
import sys
import threading
import time
from collections.abc import Callable
from contextlib import closing

from Tests.Support.Harness.api import PORT, Connection
from Tests.Support.Harness.waiting import UNANSWERED

LEASES = "/apis/coordination.k8s.io/v1/namespaces/default/leases"
user, authority, *addresses = sys.argv[1:]
tls = ssl.create_default_context(cafile=authority)
tls.load_cert_chain(user)
seen = {"requests": 0, "failures": [], "written": [], "gap": 0}
has_ended = threading.Event()


def status(connection: Connection, method: str, path: str, body: object = None) -> object:
    try:
        with closing(connection):
            return connection.send(method, path, body).status
    except UNANSWERED as error:
        return error


def read(address: str) -> None:
    seen["requests"] += 1
    if (answer := status(Connection(address, 30080, None, 10), "GET", "/")) != 200:
        seen["failures"].append(f"{time.strftime('%T')} {address}: {answer}")


def write(address: str) -> None:
    global last_write
    name = f"write-{time.time_ns()}"
    if status(Connection(address, PORT, tls, 10), "POST", LEASES, {"metadata": {"name": name}}) == 201:
        seen["written"].append(name)
        seen["gap"], last_write = max(seen["gap"], time.monotonic() - last_write), time.monotonic()


def repeat(action: Callable[[str], None], targets: list[str]) -> None:
    for address in itertools.cycle(targets):
        if has_ended.wait(0.25 * len(addresses) / len(targets)):
            return
        action(address)


last_write = time.monotonic()
# Each address has its own writer, so that a dead machine does not delay the writes to the others.
tasks = [(read, addresses), *((write, [address]) for address in addresses)]
threads = [threading.Thread(target=repeat, args=task) for task in tasks]
for thread in threads:
    thread.start()
sys.stdin.read()
has_ended.set()
for thread in threads:
    thread.join()
print(json.dumps(seen))
