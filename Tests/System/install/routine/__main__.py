"""`make test-install WHAT=routine`: installed machines carry the standing workload through routine work."""

import argparse
import time
from pathlib import Path

from Tests.Support.Harness import Failure
from Tests.Support.Harness.program import exit_with, ignore_signals
from Tests.Support.Harness.receiver import receive

from .. import machines
from ..work import PATIENCE, PHASES, Cluster


def listen(cluster: Cluster) -> list[str]:
    """The list gets the messages of `tern notify` from now on."""
    messages: list[str] = []
    cluster.run(cluster.desk, "tern doctor --accept no-backups")
    PATIENCE.retry(lambda: cluster.kubectl("get --raw /tern/health"))
    url = receive(f"/run/netns/{machines.TAG}", machines.SWITCH_ADDRESS, messages.append)
    cluster.run(cluster.desk, f"tern notify enable {url}")
    if not messages:
        raise Failure("the test message of 'tern notify enable' has not arrived")
    messages.clear()
    return messages


def run_once(cluster: Cluster, phases: list[str], messages: list[str]) -> bool:
    # A new key takes minutes, so only the first run replaces both, and the later ones take turns.
    keys = [name for name in phases if name.endswith("-keys")]
    left_out = keys[cluster.round % 2] if cluster.round > 1 and len(keys) == 2 else None
    for name in (each for each in phases if each != left_out):
        began = time.monotonic()
        cluster.workload.begin(name)
        PHASES[name](cluster)
        print(f"  {name} took {time.monotonic() - began:.0f} s", flush=True)
    verdict = cluster.workload.verdict()
    sent = [f"planned work has sent a message: {message}" for message in messages]
    messages.clear()
    holds = verdict.holds and not sent
    print(verdict, *sent, f"run {cluster.round}: the law {'holds' if holds else 'is BROKEN'}", sep="\n", flush=True)
    return holds


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--package", type=Path, required=True)
    parser.add_argument("--runs", type=int, default=1, help="how often the one cluster goes through all phases")
    parser.add_argument("--phases", nargs="+", choices=PHASES, default=list(PHASES))
    options = parser.parse_args()
    if options.runs < 1:
        parser.error("there must be at least one run")
    passed = 0
    with machines.test_run("routine") as (folder, log):
        cluster = Cluster(folder, log)
        try:
            cluster.found(options.package)
            messages = listen(cluster)
            for cluster.round in range(1, options.runs + 1):
                passed += run_once(cluster, options.phases, messages)
        finally:
            ignore_signals()
            cluster.workload.end()
            machines.save_journals(folder, cluster.machines)
    print(f"the law held in {passed} of {options.runs} runs")
    return 0 if passed == options.runs else 1


exit_with(main, "make test-install: ")
