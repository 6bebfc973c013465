"""Steps in which masters or machines fail. They begin and end with kubeadm's control plane."""

import contextlib
import json
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor

import kubeadm
from machines import Lab, Machine, wait
from observe import require_plane, require_writes, traffic
from steps import adopt, everywhere, refuses

RUN = "run --rehearsal-seconds 1"
FAULT = "/etc/lab/tern-master.service.d/fault.conf"
ATTEMPTS_MAX = 3


def phase(machine: Machine) -> str | None:
    try:
        return json.loads((machine.folder / "etc/kubernetes/tern-adoption.json").read_text())["phase"]
    except FileNotFoundError:
        return None


def break_master(machine: Machine) -> None:
    machine.write(FAULT, "[Service]\nExecStartPre=/bin/false\n")
    machine.sh("systemctl daemon-reload; systemctl kill --signal KILL tern-master")


def lose_masters(lab: Lab) -> None:
    """`revert` finds the newest store when no master starts"""
    with traffic(lab) as seen:
        everywhere(lab, RUN)
        first, last = lab.machines[0], lab.machines[-1]
        if first is not last:
            break_master(first)
        late = f"kubectl --server https://{last.address}:6443 annotate --overwrite namespace default late=yes"
        wait("the others write", lambda: last.sh(late))
        for machine in lab.machines[1:] or [first]:
            break_master(machine)
        everywhere(lab, "revert")
    require_writes(lab.machines, seen)
    assert kubeadm.get(first, "namespace default")["metadata"]["annotations"]["late"] == "yes"
    first.sh("kubectl annotate namespace default late-")
    for machine in lab.machines:
        machine.sh(f"rm {FAULT}; systemctl daemon-reload")


def lose_machine(lab: Lab) -> None:
    """`revert --lost` goes back without the first machine, which joins when it returns"""
    first, others = lab.machines[0], lab.machines[1:]
    assert others, "this step needs three machines"
    with traffic(lab) as seen:
        everywhere(lab, RUN)
        refuses(others[0], f"revert --lost {first.name}", "is not lost")
        first.end()
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda each: adopt(each, f"revert --lost {first.name}"), others))
        first.boot_again()
        adopt(first, "revert")
    require_plane(lab, is_tern=False)
    require_writes(lab.machines, seen)


def follow_advice(machine: Machine, command: str) -> None:
    for _ in range(ATTEMPTS_MAX - 1):
        try:
            adopt(machine, command)
            return
        except RuntimeError as error:
            if "Repeat the command" not in str(error):
                raise
    adopt(machine, command)


def cut_power_once(lab: Lab, seed: int, to_tern: bool) -> str:
    chance = random.Random(seed)
    victim = chance.choice(lab.machines)
    moment = chance.choice(["leavingKubeadm", "tern"] if to_tern else ["leavingTern", "returning"])
    delay, command = chance.expovariate(0.4), RUN if to_tern else "revert"
    with ThreadPoolExecutor() as pool:
        others = [pool.submit(follow_advice, each, command) for each in lab.machines if each is not victim]
        doomed = pool.submit(adopt, victim, command)
        while phase(victim) != moment and not doomed.done():
            time.sleep(0.02)
        time.sleep(delay)
        if doomed.done():
            doomed.result()
        victim.end()
        reached = phase(victim)
        # The power cut has killed the command.
        with contextlib.suppress(RuntimeError):
            doomed.result()
        victim.boot_again()
        follow_advice(victim, command)
        for each in others:
            each.result()
    return f"{command.split()[0]}: {victim.name} lost its power {delay:.1f} s after {moment}, in {reached}"


def cut_power(lab: Lab) -> None:
    """a power cut in either direction loses no write, and the repeated command finishes"""
    start = int(os.environ.get("SEED", random.randrange(10**6)))
    for turn in range(int(os.environ.get("CUTS", "4"))):
        to_tern = turn % 2 == 0
        with traffic(lab) as seen:
            story = cut_power_once(lab, start + turn, to_tern)
            wait("all serve", lambda goal=to_tern: require_plane(lab, goal) is None)
        wait("all have the writes", lambda writes=seen: require_writes(lab.machines, writes) is None, 60)
        print(f"  seed {start + turn}, {story}; {len(seen['written'])} writes, at most {seen['gap']:.0f} s apart")
    everywhere(lab, "revert")


MISHAPS = [lose_masters, lose_machine, cut_power]
