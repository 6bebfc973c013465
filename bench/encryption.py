"""Measures the TCP throughput between pods on two workers of a development cluster, with and without encryption.

Needs root. This machine's iperf3 runs in the pods' network namespaces. Both workers share this machine's processors.
"""
import argparse
import json
import os
import statistics
import subprocess
from pathlib import Path

from Tests.Support.Harness.devcluster import DevCluster, new_folder
from Tests.Support.Harness.program import ENDINGS, exit_on_signal, exit_with
from Tests.Support.Harness.waiting import Patience

wait = Patience(120).wait


def start_pod(cluster: DevCluster, node: str) -> tuple[str, list[str]]:
    """Returns the new pod's address, and the words that run a command in its network."""
    spec = {"spec": {"nodeName": node, "terminationGracePeriodSeconds": 0}}
    cluster.kubectl("run", node, "--image=tern.local/tools:1", f"--overrides={json.dumps(spec)}")
    cluster.kubectl("wait", f"pod/{node}", "--for=condition=Ready", "--timeout=300s")
    namespace = cluster.kubectl("exec", node, "--", "readlink", "/proc/self/ns/net").strip()
    process = cluster.run("lsns", "--noheadings", "--output=PID", "--type=net", "--list", namespace[5:-1]).split()[0]
    address = cluster.kubectl("get", "pod", node, "-o", "jsonpath={.status.podIP}")
    return address, ["nsenter", f"--net=/proc/{process}/ns/net"]


def busy_seconds() -> float:
    """Of all processors, because the kernel's share belongs to no process."""
    user, nice, system, _, _, interrupts, soft = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + interrupts + soft) / os.sysconf("SC_CLK_TCK")


def measure(cluster: DevCluster, label: str, pods: list[tuple[str, list[str]]], options: argparse.Namespace) -> None:
    (_, client), (address, server) = pods
    rates, costs = [], []
    with subprocess.Popen([*server, "iperf3", "--server"], stdout=subprocess.DEVNULL) as listener:
        try:
            wait("iperf3 listens", lambda: cluster.run(*server, "ss", "-Hlnt", "sport = 5201"))
            for _ in range(options.runs):
                before = busy_seconds()
                report = cluster.run(*client, "iperf3", "--json", "--client", address, "--time", options.seconds)
                received = json.loads(report)["end"]["sum_received"]
                rates.append(received["bits_per_second"] / 1e6)
                costs.append((busy_seconds() - before) / (received["bytes"] / 1e9))
        finally:
            listener.terminate()
    mtu = json.loads(cluster.run(*client, "ip", "--json", "link", "show", "eth0"))[0]["mtu"]
    print(
        f"{label}, MTU {mtu}: {statistics.median(rates):.0f} Mbit/s ({min(rates):.0f} to {max(rates):.0f}),",
        f"{statistics.median(costs):.1f} s of CPU time for 1 GB", flush=True)


def is_encrypted(cluster: DevCluster) -> bool:
    nodes = json.loads(cluster.kubectl("get", "nodes", "-o", "json"))["items"]
    offers = [node["metadata"].get("annotations", {}).get("tern.dev/wireguard", "") for node in nodes]
    return all(offer.startswith("required") for offer in offers)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path)
    parser.add_argument("--runs", type=int, default=5, help="for each row (default: 5)")
    parser.add_argument("--seconds", type=int, default=5, help="of each run (default: 5)")
    options = parser.parse_args()
    if min(options.runs, options.seconds) < 1:
        parser.error("--runs and --seconds are at least 1")
    if os.geteuid():
        raise SystemExit("root is needed for the cluster's hosts: run this with sudo")
    exit_on_signal(1, ENDINGS)
    # With this, hosts take the flags of `tern config`, as the package's services do.
    os.environ["TERN_HOST_VARIABLES"] = "TERN_SUPERVISED=1"
    with DevCluster(options.program, new_folder("tern-bench-")) as cluster:
        cluster.up("--masters", "1", "--timeout", "10m")
        pods = [start_pod(cluster, node) for node in ("w1", "w2")]
        measure(cluster, "clear text", pods, options)
        cluster.tern("config", "set", "workers", "--", "--encrypt-pod-traffic")
        wait("both workers encrypt", lambda: is_encrypted(cluster))
        kind = "the kernel's WireGuard" if cluster.on("w1", "ip link show type wireguard") else "wireguard-go"
        measure(cluster, f"{kind}, pods from before the switch", pods, options)
        cluster.kubectl("delete", "pod", "w1", "w2")
        measure(cluster, f"{kind}, new pods", [start_pod(cluster, node) for node in ("w1", "w2")], options)


if __name__ == "__main__":
    exit_with(main)
