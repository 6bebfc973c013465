"""The faults and the routine work that the database must survive. Each step returns when its machines are back on."""

import json
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from Tests.Support.Harness import Failure
from Tests.Support.Harness.commands import attempt, run
from Tests.Support.Harness.waiting import Patience

from .database import Client, home, kubectl

WORK_SECONDS_MAX: int = 3600
wait = Patience(900, pause_seconds=2, tolerated=(Failure,)).wait


@dataclass(frozen=True)
class Machines:
    program: str  # README.md has its commands
    addresses: dict[str, str]  # by the node's name

    def do(self, verb: str, name: str, *arguments: str) -> str:
        return run(self.program, verb, name, *arguments, seconds=WORK_SECONDS_MAX)

    def answers(self, name: str) -> bool:
        return attempt(self.program, "run", name, "true", seconds=10).returncode == 0

    def others(self, name: str) -> list[str]:
        return [other for other in self.addresses if other != name]


def node_fields(field: Callable[[dict[str, Any]], str]) -> dict[str, str]:
    nodes = json.loads(kubectl("get", "nodes", "-o", "json"))["items"]
    return {node["metadata"]["name"]: field(node["status"]) for node in nodes}


def _boots() -> dict[str, str]:
    return node_fields(lambda status: status["nodeInfo"]["bootID"])


def _await_move(victim: str, machines: Machines, client: Client) -> None:
    began = time.monotonic()
    old = machines.addresses[victim] + " "
    wait("the database writes on another machine", lambda: any(
        write.sent > began and not write.writer.startswith(old) for write in client.writes))


def power(machines: Machines, client: Client) -> None:
    victim = home()
    machines.do("stop", victim)
    try:
        _await_move(victim, machines, client)
    finally:
        machines.do("start", victim)


def partition(machines: Machines, client: Client) -> None:
    """The other machines drop the packets, so the partition outlasts a reset. The client reaches all."""
    victim = home()
    chains = "".join(
        f"chain {hook} {{ type filter hook {hook} priority -400; ip {side} {machines.addresses[victim]} drop; }}; "
        for hook, side in [("prerouting", "saddr"), ("postrouting", "daddr")])
    try:
        for other in machines.others(victim):
            machines.do("run", other, f"nft 'table ip storage-test {{ {chains} }}'")
        _await_move(victim, machines, client)
    finally:
        for other in machines.others(victim):
            machines.do("run", other, "nft 'add table ip storage-test; delete table ip storage-test'")


def reboot(machines: Machines, _: Client) -> None:
    before, master = _boots(), min(machines.addresses)
    # The command reboots its own machine last, so it runs as a unit, and the boot IDs show its effect.
    machines.do("run", master, "systemd-run --unit=storage-test tern reboot --all --yes")

    def has_rebooted() -> bool:
        return all(boot != before[name] for name, boot in _boots().items())

    def has_failed() -> bool:
        return attempt(machines.program, "run", master, "systemctl is-failed storage-test", seconds=10).returncode == 0

    wait("every machine has booted again", lambda: has_failed() or has_rebooted(), WORK_SECONDS_MAX)
    if has_failed():
        said = machines.do("run", master, "journalctl -n 30 -u storage-test; systemctl reset-failed storage-test")
        raise Failure(f"tern reboot has failed:\n{said}")
    wait("the maintenance lock is free", lambda: "is free" in machines.do("run", master, "tern turn"))


def upgrade(machines: Machines, _: Client) -> None:
    for name in machines.addresses:
        machines.do("update", name)
    machines.do("run", min(machines.addresses), "tern backup /var/backups/tern && tern upgrade apply")


def poweroff(machines: Machines, _: Client) -> None:
    machines.do("run", min(machines.addresses), "systemd-run --unit=storage-test --collect tern poweroff --yes")
    wait("every machine is off", lambda: not any(map(machines.answers, machines.addresses)))
    # A machine takes no commands for some time before it halts.
    time.sleep(30)
    for name in machines.addresses:
        machines.do("stop", name)
        machines.do("start", name)


def replace(machines: Machines, client: Client) -> None:
    victim = home()
    machines.do("stop", victim)
    _await_move(victim, machines, client)
    advice = machines.do("run", machines.others(victim)[0], f"tern replace {victim}")
    machines.do("reinstall", victim, next(line.strip() for line in advice.splitlines() if "tern join" in line))


STEPS: dict[str, Callable[[Machines, Client], None]] = {
    step.__name__: step for step in [power, partition, reboot, upgrade, poweroff, replace]}
