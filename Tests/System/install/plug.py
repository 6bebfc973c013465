"""plug.py FAULT SERVICE PROBE...: runs the fault, and prints for each probe the seconds until it succeeds again.

The last column is the time at which the last failed request to the HOST:PORT of SERVICE began.
A probe starts anew ten times a second, later twice, so that TCP's pauses between its attempts do not count.
"""

import http.client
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


def is_answered(service):
    connection = http.client.HTTPConnection(service, timeout=0.9)
    try:
        connection.request("GET", "/")
        return connection.getresponse().status == 200
    except (OSError, http.client.HTTPException):
        return False
    finally:
        connection.close()


def last_failure(service, began):
    """Starts 25 requests a second for 15 s. Each gives up before TCP would repeat a packet."""
    requests = []
    with ThreadPoolExecutor(32) as pool:
        while (elapsed := time.monotonic() - began) < 15:
            requests.append((elapsed, pool.submit(is_answered, service)))
            time.sleep(0.04)
    return f"{max((start for start, request in requests if not request.result()), default=0):.2f}"


def main(fault, service, *probes):
    if not all(is_answered(service) for _ in range(30)):
        sys.exit(f"{service} fails before the fault")
    for probe in probes:
        first_answer(probe, time.monotonic())
    began = time.monotonic()
    subprocess.run(fault, shell=True, check=True)
    with ThreadPoolExecutor(len(probes) + 1) as pool:
        failing = pool.submit(last_failure, service, began)
        print("\t".join([*pool.map(lambda probe: first_answer(probe, began), probes), failing.result()]))


main(*sys.argv[1:])
