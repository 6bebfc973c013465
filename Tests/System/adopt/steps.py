"""The steps of the test. Each begins where the one before has ended."""

import json
import os
import random
import re
import signal
import subprocess
import threading
import time
from functools import partial

from Tests.Support.Harness.machines import together

from . import aged, kubeadm, shop
from .machines import Lab, Machine, wait
from .observe import etcdctl, require_plane, undisturbed

# A command waits for the other machines, and they may have been killed first.
KILL_SECONDS_MAX = 100
# Meanwhile the kubelets of the killed commands have no API server, and after 50 s their nodes would not be ready.
SECONDS_AFTER_FIRST_KILL = 5


def kill_late(process: subprocess.Popen[str], any_killed: threading.Event, is_decided: threading.Event) -> None:
    any_killed.wait(KILL_SECONDS_MAX)
    if not is_decided.wait(SECONDS_AFTER_FIRST_KILL):
        os.killpg(process.pid, signal.SIGKILL)


def adopt(
    machine: Machine, command: str, kill_at: str = "", delay: float = 0, any_killed: threading.Event | None = None
) -> str:
    """Runs `tern adopt`. With `kill_at`, kills it `delay` seconds after its output matches.

    Commands that wait for each other share `any_killed`. Each is also killed if its output has not matched in time.
    """
    lines = []
    with (
        subprocess.Popen(
            machine.command("tern", "adopt", *re.sub(r"^(run|revert)\b", r"\1 --yes", command).split()),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        ) as process,
        (machine.folder / "adopt.log").open("a") as log,
    ):
        is_decided = threading.Event()
        if any_killed:
            threading.Thread(target=kill_late, args=[process, any_killed, is_decided], daemon=True).start()
        for line in process.stdout:
            lines.append(line)
            print(time.strftime("%T"), command, line, end="", file=log, flush=True)
            if kill_at and re.search(kill_at, "".join(lines), re.DOTALL):
                is_decided.set()
                time.sleep(delay)
                os.killpg(process.pid, signal.SIGKILL)
                if any_killed:
                    any_killed.set()
                return "".join(lines)
        is_decided.set()
    if any_killed and process.returncode == -signal.SIGKILL:
        return "".join(lines)
    if process.returncode or kill_at:
        raise RuntimeError(f"tern adopt {command} on {machine.name}:\n{''.join(lines)}")
    return "".join(lines)


def everywhere(lab: Lab, command: str) -> None:
    together(lambda machine: adopt(machine, command), lab.machines)


def refuses(machine: Machine, command: str, reason: str) -> None:
    output = machine.sh(f"! echo yes | tern adopt {command} 2>&1")
    assert reason in output, output


def crowd(lab: Lab) -> None:
    """the cluster has 10,000 more objects, half of them encrypted"""
    first = lab.machines[0]
    template = kubeadm.get(first, "-n shop deployment web")["spec"]["template"]
    kinds = [{"kind": "PodTemplate", "template": template}, {"kind": "ConfigMap", "data": {"text": "x" * 1000}}]
    items = [{"apiVersion": "v1", "metadata": {"name": f"n{number}"}, **kinds[number % 2]} for number in range(10_000)]
    first.sh("kubectl create --validate=false -f -", "\n".join(map(json.dumps, items)))


def check(lab: Lab) -> None:
    """`check` refuses self-signed kubelets and foreign keys, and changes nothing"""
    first = lab.machines[0]
    etcdctl(first, "put /calico/a b")
    refuses(first, "check", "etcd's key /calico/a")
    etcdctl(first, "del /calico/a")
    refuses(first, "run", "serverTLSBootstrap")
    kubeadm.sign_kubelets(lab)
    listing = "find /etc/kubernetes /etc/tern /var/lib/tern -type f -exec sha256sum {} + 2>&1 | sort"
    before = first.sh(listing)
    assert "all are equal" in adopt(first, "check")
    assert first.sh(listing) == before


def take_aged_objects(lab: Lab) -> None:
    """`check` reads objects of old versions as kube-apiserver does"""
    first = lab.machines[0]
    for key, value in aged.OBJECTS.items():
        (first.folder / "value").write_bytes(value)
        etcdctl(first, f"put {key} <{first.folder}/value")
    served = kubeadm.get(first, "ingresses,endpointslices -l aged=yes")["items"]
    assert len(served) == len(aged.OBJECTS), served
    assert "all are equal" in adopt(first, "check --rehearsal-seconds 1")
    first.sh("kubectl delete ingresses,endpointslices -l aged=yes")


def interrupt(lab: Lab) -> None:
    """`revert` undoes a `run` that was killed while no API server ran"""
    first = lab.machines[0]
    with undisturbed(lab):
        together(
            lambda each: adopt(each, "run", "Stopping kube.*Converted" if each is first else "Tern is ready"),
            lab.machines,
        )
        everywhere(lab, "revert")
        require_plane(lab, is_tern=False)


def fail_to_start(lab: Lab) -> None:
    """`run` goes back by itself when the first master does not start"""
    first, fault = lab.machines[0], "/etc/lab/tern-master.service.d/fault.conf"
    first.write(fault, "[Service]\nExecStartPre=/bin/false\n")
    first.sh("systemctl daemon-reload")
    with undisturbed(lab):
        together(lambda each: refuses(each, "run --rehearsal-seconds 1", "adoption was undone"), lab.machines)
        require_plane(lab, is_tern=False)
    first.sh(f"rm {fault}; systemctl daemon-reload")


def take_over(lab: Lab) -> None:
    """`run` swaps the control plane, and can be repeated"""
    with undisturbed(lab):
        everywhere(lab, "run")
        everywhere(lab, "run")
        require_plane(lab, is_tern=True)


def kill_leader(lab: Lab) -> None:
    """the cluster survives its leader"""
    name = json.loads(lab.machines[0].sh("kubectl get --raw /tern/status"))["leader"]
    leader = next(each for each in lab.machines if each.name == name)
    with undisturbed(lab):
        leader.sh("systemctl kill --signal KILL tern-master; systemctl stop tern-master")
        if len(lab.machines) > 1:
            wait("the others write", lambda: leader.sh("kubectl create configmap after-the-kill"))
        leader.sh("systemctl start tern-master")


def change(lab: Lab) -> None:
    """Tern's controllers go on with the workloads"""
    first = lab.machines[0]
    first.sh(
        """kubectl -n shop create secret generic newer --from-literal password=correct-horse
        kubectl -n shop create service nodeport newer --tcp 80
        kubectl -n shop delete cronjob never
        kubectl -n shop create -f -
        helm upgrade site ~/site -n shop --set replicaCount=0 --set service.port=81
        kubectl -n shop rollout restart deployment/web
        kubectl -n shop rollout status deployment/web --timeout 300s
        pod=$(kubectl -n shop get pod -l batch.kubernetes.io/job-completion-index=1 -o name)
        kubectl -n shop exec $pod -- touch /go
        kubectl -n shop wait --for condition=Complete job/long --timeout 300s""",
        shop.widget("b"),
    )
    wait("the old pods are gone", lambda: len(kubeadm.get(first, "-n shop pods -l app=web")["items"]) == 2)


def refuse_revert(lab: Lab) -> None:
    """`revert` refuses a kind that kube-apiserver does not have, and a missing image"""
    first = lab.machines[0]
    policy = json.dumps(
        {
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "MutatingAdmissionPolicyBinding",
            "metadata": {"name": "newer"},
            "spec": {"policyName": "none"},
        }
    )
    first.sh("kubectl create -f -", policy)
    refuses(first, "revert", "does not serve this kind")
    first.sh("kubectl delete -f -", policy)
    image = f"lab.test/kube-scheduler:{first.sh('kubeadm version -o short').strip()}"
    first.sh(f"ctr -n k8s.io images remove {image}; systemctl restart tern-master")
    refuses(first, "revert", f"crictl pull {image}")
    wait("the verdict says so", lambda: f"crictl pull {image}" in first.sh("tern doctor || true"))
    first.sh(f"ctr -n k8s.io images import {lab.folder}/images.tar")
    assert "nothing forbids" in adopt(first, "check")


def interrupt_revert(lab: Lab) -> None:
    """`run` undoes a `revert` that was killed while the masters stopped"""
    with undisturbed(lab):
        together(lambda each: adopt(each, "revert", "Stopping the master", 0.05), lab.machines)
        everywhere(lab, "run")
        require_plane(lab, is_tern=True)


def give_back(lab: Lab) -> None:
    """`revert` gives the current objects to kubeadm's components, and keeps etcd's old data"""
    first = lab.machines[0]
    old = [each.sh("cd /var/lib/etcd/member; sha256sum */*") for each in lab.machines]
    with undisturbed(lab):
        everywhere(lab, "revert")
        everywhere(lab, "revert")
        require_plane(lab, is_tern=False)
        wait(
            "the controllers act",
            lambda: "_" in kubeadm.get(first, "-n kube-system lease kube-controller-manager")["spec"]["holderIdentity"],
        )
    kept = [
        each.sh("cd $(ls -d /var/lib/etcd/member.before-revert-* | tail -1); sha256sum */*") for each in lab.machines
    ]
    assert kept == old
    members = etcdctl(first, "member list").splitlines()
    assert len(members) == len(lab.machines) and all(line.endswith("false") for line in members), members
    first.sh(
        "kubectl -n shop scale deployment/web --replicas 3; "
        "kubectl -n shop rollout status deployment/web --timeout 300s"
    )


def kill_anywhere(lab: Lab) -> None:
    """commands that are killed at random moments can be repeated or undone"""
    seed = int(os.environ.get("SEED", random.randrange(10**6)))
    print(f"  SEED={seed}")
    chance, is_tern = random.Random(seed), False
    commands = {False: "revert", True: "run --rehearsal-seconds 1"}
    with undisturbed(lab):
        for _ in range(int(os.environ.get("ROUNDS", "4"))):
            kill_at = "Stopping" if is_tern else "Stopping kube"
            # The others stop earlier, and have their next steps after the first machine's swap.
            delays = [chance.expovariate(1 if is_tern else 0.4)] + [chance.uniform(0, 20) for _ in lab.machines[1:]]
            kill = partial(adopt, command=commands[not is_tern], kill_at=kill_at, any_killed=threading.Event())
            together(lambda each, delay, kill=kill: kill(each, delay=delay), lab.machines, delays)
            phases = [
                json.loads(each.sh("cat /etc/kubernetes/tern-adoption.json || echo {}")).get("phase")
                for each in lab.machines
            ]
            is_undone = not {"returning", None} & set(phases) and chance.random() < 0.5
            is_tern = is_tern if is_undone else not is_tern
            print(f"  killed in {phases}; then '{commands[is_tern]}'")
            everywhere(lab, commands[is_tern])
            require_plane(lab, is_tern)
        everywhere(lab, "revert")


def restore(lab: Lab) -> None:
    """`tern restore` makes a master from a snapshot of etcd"""
    first = lab.machines[0]
    # A machine's name comes from its pods in the snapshot, which return some seconds after a `revert`.
    wait(
        "each machine has its pods",
        lambda: len(kubeadm.get(first, "-n kube-system pods -l tier=control-plane")["items"]) == 4 * len(lab.machines),
    )
    etcdctl(first, "snapshot save /var/tmp/etcd.db")
    command = "tern restore /var/tmp/etcd.db --kubeadm-pki /etc/kubernetes/pki --yes"
    assert "manifests away" in first.sh(f"! {command} 2>&1")
    with undisturbed(lab, keeps_writes=False):
        for machine in lab.machines:
            machine.sh("mkdir /var/tmp/manifests; mv /etc/kubernetes/manifests/*.yaml /var/tmp/manifests")
        for machine in lab.machines:
            wait(
                "kubeadm's components have ended",
                lambda each=machine: not each.sh("ss -Htlnp | grep -e etcd -e kube-api || true"),
            )
        assert "is not configured" in first.sh(f"! {command} 2>&1")
        first.sh(f"{command} --encryption-provider-config {kubeadm.ENCRYPTION}")
        for machine in lab.machines[1:]:
            join = next(line for line in first.sh("tern init").splitlines() if "tern join" in line)
            machine.sh(f"{join} --name {machine.name} --advertise-address {machine.address}")
        wait("masters serve", lambda: require_plane(lab, is_tern=True) is None)


STEPS = [
    kubeadm.create,
    shop.fill,
    check,
    take_aged_objects,
    interrupt,
    fail_to_start,
    take_over,
    kill_leader,
    change,
    refuse_revert,
    interrupt_revert,
    give_back,
    kill_anywhere,
    restore,
]
