"""plug.py FAULT PROBE...: runs the fault, and prints for each probe the seconds until it succeeds again.

A probe starts anew ten times a second, later twice, so that TCP's pauses between its attempts do not count.
"""

import shlex
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor


def start(probe):
    return subprocess.Popen(["timeout", "3", *shlex.split(probe)], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def first_answer(probe, began):
    attempts, due = [], 0
    while not any(attempt.poll() == 0 for attempt in attempts):
        elapsed = time.monotonic() - began
        if elapsed > 180:
            sys.exit(f"no answer: {probe}")
        if elapsed >= due:
            attempts.append(start(probe))
            due = elapsed + (0.1 if elapsed < 2 else 0.5)
        time.sleep(0.01)
    return f"{time.monotonic() - began:.2f}"


def main(fault, *probes):
    for probe in probes:
        first_answer(probe, time.monotonic())
    began = time.monotonic()
    subprocess.run(fault, shell=True, check=True)
    with ThreadPoolExecutor(len(probes)) as pool:
        print("\t".join(pool.map(lambda probe: first_answer(probe, began), probes)))


main(*sys.argv[1:])
