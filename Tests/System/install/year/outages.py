"""The steps in which machines are away for a while, and come back with their disks."""

import time

from Tests.Support.standing.outages import seconds

from ..machines import Machine, host
from .cluster import Cluster, eventually
from .plan import NAMES, Mishap, Step


def start(cluster: Cluster, machines: list[Machine]) -> None:
    """With a mishap, the power fails again while they start."""
    cluster.boot(machines)
    if cluster.step.mishap in (Mishap.INTERRUPTED, Mishap.REPEATED):
        cluster.power_off(machines)
        cluster.boot(machines)


def last(cluster: Cluster, step: Step, is_served: bool = True) -> None:
    end = time.monotonic() + seconds(step.choice)
    cluster.record(f"# {seconds(step.choice)} s pass")
    if is_served:
        eventually(cluster.clients.write)
    time.sleep(max(0, end - time.monotonic()))


def power(cluster: Cluster, step: Step) -> None:
    """One machine, all but one, or all lose their power."""
    names = ([step.name], [name for name in NAMES if name != step.name], list(NAMES))[step.choice % 3]
    machines = [cluster[name] for name in names]
    cluster.power_off(machines)
    last(cluster, step, is_served=len(machines) == 1)
    start(cluster, machines)


def cable(cluster: Cluster, step: Step) -> None:
    machine = cluster[step.name]
    cluster.record(f"# the cable of {machine} is pulled")
    host('ip -n "$tag" link set dev "$1" nomaster', machine.label)
    last(cluster, step, is_served=False)
    cluster.record(f"# the cable of {machine} is back")
    host('ip -n "$tag" link set dev "$1" master switch', machine.label)


def stall(cluster: Cluster, step: Step) -> None:
    """The worker's process is frozen or stopped, while its machine and its pods go on."""
    kill = "kill --kill-whom=main -s"
    away, back = ("stop", "start") if step.choice % 2 else (f"{kill} STOP", f"{kill} CONT")
    cluster.run(cluster[step.name], f"systemctl {away} tern-worker")
    last(cluster, step)
    cluster.run(cluster[step.name], f"systemctl {back} tern-worker")
