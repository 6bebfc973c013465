#!/usr/bin/python3
"""Measures what the masters of an idle development cluster write to their disks. Needs root.

Each master's data is on an ext4 of its own, and the figure is that of its loop device. So it includes the file system's
journal. /proc/PID/io can show more.
"""
import argparse
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

MASTERS: list[str] = ["m1", "m2", "m3"]
SECTOR_BYTES: int = 512
SETTLE_SECONDS: int = 120


def run(folder: Path, *command: str) -> str:
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"{' '.join(command)}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout.strip()


def handle_signals(handler: Callable[..., None] | signal.Handlers) -> None:
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, handler)


def mount_disk(folder: Path, master: str, cleanup: contextlib.ExitStack) -> Path:
    """Gives the master a new disk, and returns the file with that disk's counters."""
    image, data = f"{master}.img", f".tern/{master}"
    (folder / data).mkdir(parents=True)
    # By default, ext4 goes on writing its empty tables for minutes.
    run(folder, "mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0", image, "4G")
    run(folder, "mount", "-o", "loop", image, data)
    cleanup.callback(run, folder, "umount", data)
    device = run(folder, "findmnt", "--noheadings", "--output", "SOURCE", data)
    return Path("/sys/class/block", Path(device).name, "stat")


def written(counters: list[Path]) -> list[int]:
    return [int(file.read_text().split()[6]) * SECTOR_BYTES for file in counters]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--minutes", type=int, default=20, help="how long to measure (default: 20)")
    options = parser.parse_args()
    if options.minutes < 1:
        parser.error("--minutes is at least 1")
    if os.geteuid():
        raise SystemExit("root is needed for the cluster's hosts and disks: run this with sudo")
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    handle_signals(lambda *_: sys.exit(1))
    program: str = os.path.abspath(options.program)
    with contextlib.ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="tern-bench-")))
        counters: list[Path] = [mount_disk(folder, master, cleanup) for master in MASTERS]
        cleanup.callback(run, folder, program, "down")
        cleanup.callback(handle_signals, signal.SIG_IGN)
        run(folder, program, "up", "--timeout", "5m")
        time.sleep(SETTLE_SECONDS)
        before: list[int] = written(counters)
        time.sleep(60 * options.minutes)
        after: list[int] = written(counters)
        # A cluster that has failed writes little too.
        print(run(folder, program, "status"), end="\n\n")
        for master, first, last in zip(MASTERS, before, after, strict=True):
            print(f"{master}: {(last - first) / options.minutes * 1440 / 1e9:.2f} GB a day")


if __name__ == "__main__":
    main()
