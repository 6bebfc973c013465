"""Steps in which masters or machines fail. They begin and end with kubeadm's control plane."""

import contextlib
import json
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor

from Tests.Support.Harness.machines import together

from . import kubeadm
from .machines import Lab, Machine, wait
from .observe import etcdctl, require_plane, require_writes, traffic
from .steps import adopt, everywhere, refuses

RUN = "run --rehearsal-seconds 1"
FAULT = "/etc/lab/tern-master.service.d/fault.conf"
ATTEMPTS_MAX = 3
MANIFESTS, PARKED = "etc/kubernetes/manifests", "etc/kubernetes/manifests.before-tern"
# The steps that every machine passes, each as the phase or the file that shows it.
MOMENTS = {
    RUN: [
        "var/lib/tern/adoption.scratch/rehearsal/log",
        "leavingKubeadm",
        f"{PARKED}/kube-scheduler.yaml",
        f"{PARKED}/kube-apiserver.yaml",
        "tern",
        f"{PARKED}/etcd.yaml",
        "etc/tern/master.env",
        "var/lib/tern/store/state.sqlite",
    ],
    "revert": [
        "leavingTern",
        "etc/tern/master.env.disabled",
        "returning",
        f"{MANIFESTS}/etcd.yaml",
        f"{MANIFESTS}/kube-apiserver.yaml",
    ],
}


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
    first.sh("sync -f /var")
    with traffic(lab) as seen:
        everywhere(lab, RUN)
        refuses(others[0], f"revert --lost {first.name}", "is not lost")
        refuses(others[0], "revert --lost cp9 --wait-seconds 10", "cp9 is none of cp1, cp2, cp3")
        first.cut_power()
        together(lambda each: adopt(each, f"revert --lost {first.name}"), others)
        first.boot_again()
        adopt(first, "revert")
    require_plane(lab, is_tern=False)
    require_writes(lab.machines, seen)


def lose_converter(lab: Lab) -> None:
    """the others go back without the machine that has converted, from their own data directory, and it joins later"""
    with traffic(lab) as seen:
        everywhere(lab, f"{RUN} --data-dir /var/lib/tern/elsewhere")
    with ThreadPoolExecutor() as pool:
        for machine in lab.machines:
            pool.submit(adopt, machine, "revert")
        wait("one has converted", lambda: "returning" in map(phase, lab.machines))
        converter = next(each for each in lab.machines if phase(each) == "returning")
        others = [each for each in lab.machines if each is not converter]
        for machine in others:
            machine.sh("kill -KILL $(pidof tern)")
        wait("it serves", lambda: converter.sh(f"kubectl --server https://{converter.address}:6443 get --raw /readyz"))
        time.sleep(3)
        assert phase(converter) == "returning", "it has forgotten that the others could go back without it"
        converter.cut_power()
    together(lambda each: adopt(each, f"revert --lost {converter.name}"), others)
    converter.boot_again()
    adopt(converter, "revert")
    assert len(etcdctl(converter, "member list").splitlines()) == len(lab.machines)
    require_writes(lab.machines, seen)


def lose_only_master(lab: Lab) -> None:
    """the only machine that had a master converts and is lost; the others keep etcd's data, and it joins them later"""
    first, others = lab.machines[0], lab.machines[1:]
    with ThreadPoolExecutor() as pool:
        stopped = [pool.submit(adopt, each, RUN, "until Tern is ready") for each in others]
        said = adopt(first, RUN, "has joined|Tern serves the cluster")
    assert all(each.result() for each in stopped) and "has joined" in said, "one master alone counts as a success"
    adopt(first, "revert", "has joined|serves the cluster")
    first.cut_power()
    together(lambda each: adopt(each, f"revert --lost {first.name}"), others)
    first.boot_again()
    adopt(first, "revert")
    members = {etcdctl(each, "member list") for each in lab.machines}
    assert len(members) == 1 and len(members.pop().splitlines()) == len(lab.machines), "there are two clusters"


def restore_on_one(lab: Lab) -> None:
    """a restored master that goes back waits for the others, and they give up later writes only when told to"""
    first, restored, last = lab.machines
    everywhere(lab, RUN)
    restored.sh("tern config set masters -- --event-ttl 2h; rm -rf /var/tmp/saved; tern backup /var/tmp/saved")
    for machine in lab.machines:
        machine.sh("systemctl stop tern-master")
    restored.sh("tern restore /var/tmp/saved/*.gz --yes; tern init")
    said = adopt(restored, "revert", "has joined|serves the cluster")
    assert "cp1 has joined" in said and "flags of 'tern config' end" in said, said
    assert "middle of a swap" in restored.sh("! tern doctor")
    for machine in [first, last]:
        machine.sh("systemctl start tern-master")
    late = f"kubectl --server https://{first.address}:6443 annotate --overwrite namespace default late=yes"
    wait("the old masters serve", lambda: first.sh(late))
    refuses(first, "revert", f"revert --lost {first.name}")
    adopt(first, f"revert --lost {first.name}")
    everywhere(lab, "revert")
    assert len(etcdctl(restored, "member list").splitlines()) == len(lab.machines)
    for machine in lab.machines:
        machine.sh("test ! -e /var/lib/tern/cluster-flags")


def cut_off_kubelet(lab: Lab) -> None:
    """both swaps finish on a machine whose kubelet has reached no API since its start"""
    last = lab.machines[-1]
    last.sh("sed -i s/:6443/:6444/ /etc/kubernetes/kubelet.conf; systemctl restart kubelet")
    everywhere(lab, RUN)
    everywhere(lab, "revert --wait-seconds 150")
    require_plane(lab, is_tern=False)
    last.sh("sed -i s/:6444/:6443/ /etc/kubernetes/kubelet.conf; systemctl restart kubelet")


def fail_to_import(lab: Lab) -> None:
    """all machines go back by themselves when a key appears that the check has not seen"""
    first, command = lab.machines[0], f"{RUN} --wait-seconds 60"
    with ThreadPoolExecutor() as pool:
        ends = [
            pool.submit(refuses, each, command, "/calico/late" if each is first else "adoption was undone")
            for each in lab.machines
        ]
        while not all(map(phase, lab.machines)) and not any(each.done() for each in ends):
            time.sleep(0.02)
        etcdctl(first, "put /calico/late 1")
    etcdctl(first, "del /calico/late")
    for each in ends:
        each.result()
    require_plane(lab, is_tern=False)


def follow_advice(machine: Machine, command: str) -> None:
    for _ in range(ATTEMPTS_MAX - 1):
        try:
            adopt(machine, command)
            return
        except RuntimeError as error:
            if "Repeat the command" not in str(error):
                raise
    adopt(machine, command)


def has_reached(machine: Machine, moment: str) -> bool:
    return (machine.folder / moment).is_file() if "/" in moment else phase(machine) == moment


def cut_power_once(lab: Lab, seed: int, command: str) -> str:
    chance = random.Random(seed)
    # The first machine does most of the work.
    victim = chance.choice([lab.machines[0], *lab.machines])
    moment, delay = chance.choice(MOMENTS[command]), chance.choice([0, 1, 1]) * chance.expovariate(0.25)
    story = f"seed {seed}, {command.split()[0]}: {victim.name} lost its power {delay:.1f} s after {moment}"
    with ThreadPoolExecutor() as pool:
        others = [pool.submit(follow_advice, each, command) for each in lab.machines if each is not victim]
        doomed = pool.submit(adopt, victim, command)
        while not has_reached(victim, moment) and not doomed.done():
            time.sleep(0.02)
        time.sleep(delay)
        try:
            if doomed.done():
                doomed.result()
            victim.cut_power()
            story += f", in {phase(victim)}"
            # The power cut has killed the command.
            with contextlib.suppress(RuntimeError):
                doomed.result()
            victim.boot_again()
            follow_advice(victim, command)
            for each in others:
                each.result()
        except RuntimeError as error:
            # The other machines' commands may wait for minutes yet.
            print(f"  {story}; replay it with SEED={seed} CUTS=1\n{error}")
            raise
    return story


def cut_power(lab: Lab) -> None:
    """a power cut in either direction loses no write, and the repeated command finishes"""
    start = int(os.environ.get("SEED", 2 * random.randrange(10**6)))
    for machine in lab.machines:
        machine.sh("sync -f /var")
    # An even seed cuts a `run`, and an odd one a `revert`.
    if start % 2:
        everywhere(lab, RUN)
    for seed in range(start, start + int(os.environ.get("CUTS", "4"))):
        to_tern = seed % 2 == 0
        with traffic(lab) as seen:
            story = cut_power_once(lab, seed, RUN if to_tern else "revert")
            wait("all serve", lambda goal=to_tern: require_plane(lab, goal) is None)
        wait("all have the writes", lambda writes=seen: require_writes(lab.machines, writes) is None, 60)
        print(f"  {story}; {len(seen['written'])} writes, at most {seen['gap']:.0f} s apart")
        # Otherwise each swap would take longer than the one before.
        for prefix in [] if to_tern else ["leases/default/write-", "events/"]:
            etcdctl(lab.machines[0], f"del --prefix /registry/{prefix}")
    everywhere(lab, "revert")


MISHAPS = [
    fail_to_import,
    cut_off_kubelet,
    lose_masters,
    lose_machine,
    lose_converter,
    lose_only_master,
    restore_on_one,
    cut_power,
]
