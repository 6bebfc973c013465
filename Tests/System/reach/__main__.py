"""Tries the manual's load balancers and firewall rules on a development cluster. Needs root."""

import argparse
from collections.abc import Callable
from pathlib import Path

from Tests.Support.Harness.devcluster import DevCluster, new_folder
from Tests.Support.Harness.program import exit_on_signal, exit_with

from . import endpoint, firewall

COMMAND_SECONDS_MAX: int = 300
PARTS: dict[str, Callable[[DevCluster], None]] = {
    "haproxy": endpoint.haproxy, "nginx": endpoint.nginx, "doctor": endpoint.doctor, "firewall": firewall.check}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, default=Path(".build/debug/tern"), help="the tern to test")
    parser.add_argument("parts", nargs="*", help=f"some of: {' '.join(PARTS)}")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"there is no part {min(unknown)}")
    if not options.program.is_file():
        parser.error(f"there is no program {options.program}")
    exit_on_signal(2)
    with DevCluster(options.program, new_folder("tern-reach-"), COMMAND_SECONDS_MAX) as cluster:
        cluster.copy_program()
        cluster.up()
        for name in options.parts or PARTS:
            PARTS[name](cluster)
            print(f"passed: {name}", flush=True)


exit_with(main, "FAILED: ")
