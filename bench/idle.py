"""Measures the CPU time of an idle development cluster, and what its masters write to their disks. Needs root.

The cluster has no pods, and a worker's time includes its node proxy's, but not containerd's. Each master's data is on
an ext4 of its own, and the bytes are those of its loop device. So they include the file system's journal. /proc/PID/io
can show more.
"""
import argparse
import contextlib
import os
import tempfile
import time
from pathlib import Path

from Tests.Support.Harness.devcluster import DevCluster
from Tests.Support.Harness.processes import cpu_seconds
from Tests.Support.Harness.program import ENDINGS, exit_on_signal, exit_with, ignore_signals

MASTERS: list[str] = ["m1", "m2", "m3"]
HOSTS: list[str] = [*MASTERS, "w1", "w2"]
SECTOR_BYTES: int = 512
SETTLE_SECONDS: int = 120


def mount_disk(cluster: DevCluster, master: str, cleanup: contextlib.ExitStack) -> Path:
    """Gives the master a new disk, and returns the file with that disk's counters."""
    image, data = f"{master}.img", f".tern/{master}"
    (cluster.folder / data).mkdir(parents=True)
    # By default, ext4 goes on writing its empty tables for minutes.
    cluster.run("mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0", image, "4G")
    cluster.run("mount", "-o", "loop", image, data)
    cleanup.callback(cluster.run, "umount", data)
    device = cluster.run("findmnt", "--noheadings", "--output", "SOURCE", data).strip()
    return Path("/sys/class/block", Path(device).name, "stat")


def written(counters: list[Path]) -> list[int]:
    return [int(file.read_text().split()[6]) * SECTOR_BYTES for file in counters]


def own_processes(cluster: DevCluster, host: str) -> list[int]:
    commands = {each: Path(f"/proc/{each}/cmdline").read_bytes().split(b"\0") for each in cluster.processes(host)}
    return [each for each, words in commands.items() if {b"master", b"worker", b"node-proxy"} & set(words[1:2])]


def used(processes: list[list[int]]) -> list[float]:
    return [sum(map(cpu_seconds, of_host)) for of_host in processes]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--minutes", type=int, default=20, help="how long to measure (default: 20)")
    options = parser.parse_args()
    if options.minutes < 1:
        parser.error("--minutes is at least 1")
    if os.geteuid():
        raise SystemExit("root is needed for the cluster's hosts and disks: run this with sudo")
    exit_on_signal(1, ENDINGS)
    with contextlib.ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="tern-bench-")))
        cluster = DevCluster(Path(options.program), folder)
        counters: list[Path] = [mount_disk(cluster, master, cleanup) for master in MASTERS]
        cleanup.callback(cluster.tern, "down")
        cleanup.callback(ignore_signals)
        cluster.up("--timeout", "5m")
        time.sleep(SETTLE_SECONDS)
        processes = [own_processes(cluster, host) for host in HOSTS]
        before, used_before = written(counters), used(processes)
        time.sleep(60 * options.minutes)
        after, used_after = written(counters), used(processes)
        # A cluster that has failed writes little too.
        print(cluster.tern("status").strip(), end="\n\n")
        for master, first, last in zip(MASTERS, before, after, strict=True):
            print(f"{master}: {(last - first) / options.minutes * 1440 / 1e9:.2f} GB a day")
        for host, earlier, later in zip(HOSTS, used_before, used_after, strict=True):
            print(f"{host}: {(later - earlier) / options.minutes / 60 * 1000:.1f} ms of CPU a second")


if __name__ == "__main__":
    exit_with(main)
