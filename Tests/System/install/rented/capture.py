"""Lets pods on different machines talk, and reads every packet that the router forwards meanwhile."""

import json
import socket
import threading
import uuid
from collections import Counter
from itertools import permutations

from Tests.Support.Harness import Failure
from Tests.Support.Harness.commands import run
from Tests.Support.Harness.network import entered

from ..machines import SHARED, TAG
from ..work import PATIENCE
from .servers import Servers

ALL_PROTOCOLS: int = 3  # ETH_P_ALL of packet(7)
REQUESTS: int = 5
Pair = tuple[str, str]


def kubectl(servers: Servers, *words: str) -> str:
    options = (f"--kubeconfig={servers.kubeconfig}", f"--cache-dir={servers.folder}/cache")
    return run("ip", "netns", "exec", TAG, "kubectl", *options, *words, seconds=120)


def start_pods(servers: Servers) -> dict[str, str]:
    """Returns the address of each machine's pod. The scheduler places them, so a taint would keep them off."""
    servers.load_image(SHARED / "hello.tar")
    names = [machine.name for machine in servers.machines]
    for name in names:
        spec = {"spec": {"nodeSelector": {"kubernetes.io/hostname": name}, "terminationGracePeriodSeconds": 0}}
        kubectl(servers, "run", name, "--image=example.com/hello:1", f"--overrides={json.dumps(spec)}")
    PATIENCE.retry(lambda: servers.kubectl(f"wait pod {' '.join(names)} --for=condition=Ready"))
    return {name: kubectl(servers, "get", "pod", name, "-o", "jsonpath={.status.podIP}") for name in names}


def readable_pairs(servers: Servers) -> set[Pair]:
    """The ordered pairs of machines between which a packet showed a pod's payload."""
    pods, marker, ended = start_pods(servers), uuid.uuid4().hex, threading.Event()
    names = {socket.inet_aton(machine.address): machine.name for machine in servers.machines}
    packets: Counter[Pair] = Counter()
    readable: set[Pair] = set()

    def read(tap: socket.socket) -> None:
        # The masters never fall silent, so a further packet always comes.
        while not ended.is_set():
            packet = tap.recv(1 << 16)
            pair = (names.get(packet[12:16], "another"), names.get(packet[16:20], "another"))
            packets[pair] += 1
            if marker.encode() in packet:
                readable.add(pair)

    def ask(source: str, target: str) -> None:
        script = f"for _ in {'x ' * REQUESTS}; do /bin/busybox wget -qO- http://{pods[target]}:8080/?{marker}; done"
        if kubectl(servers, "exec", source, "--", "/bin/busybox", "sh", "-ec", script).split() != [target] * REQUESTS:
            raise Failure(f"the pod on {target} does not answer the one on {source}")

    with entered(f"/run/netns/{TAG}"):
        tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ALL_PROTOCOLS))
    with tap:
        reader = threading.Thread(target=read, args=[tap], daemon=True)
        reader.start()
        for source, target in permutations(pods, 2):
            PATIENCE.retry(lambda source=source, target=target: ask(source, target))
        servers.kubectl(f"delete pod {' '.join(pods)}")
        ended.set()
        reader.join()
    if unseen := [pair for pair in permutations(pods, 2) if packets[pair] < REQUESTS]:
        raise Failure(f"the capture has missed the traffic of {unseen}")
    print(f"  {packets.total()} packets were read; pairs with a readable payload: {len(readable)}", flush=True)
    return readable
