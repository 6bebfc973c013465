"""The section "Life with kubeadm's nodes" of docs/start/moving.md. The steps begin with kubeadm's control plane."""

import json
import os
import shutil

from . import kubeadm
from .machines import Lab, Machine, wait
from .mishaps import RUN
from .observe import etcdctl, require_plane, require_writes, traffic
from .steps import adopt, everywhere, refuses

RESET = "kubeadm reset --force --ignore-preflight-errors all"


def running_program(machine: Machine) -> str:
    return machine.sh("/proc/$(systemctl show --value -p MainPID tern-master)/exe version")


def upgrade(lab: Lab) -> None:
    """`tern upgrade apply` restarts the masters with the program that NEXT names, and the way back stays open"""
    first = lab.machines[0]
    everywhere(lab, RUN)
    shutil.copy(os.environ["NEXT"], lab.folder / "bin/next")
    (lab.folder / "bin/next").rename(lab.folder / "bin/tern")
    wanted = first.sh("tern version")
    assert running_program(first) != wanted, "NEXT must be another build"
    with traffic(lab) as seen:
        first.sh("tern backup /var/backups/tern; tern upgrade apply")
        assert {running_program(each) for each in lab.machines} == {wanted}
        everywhere(lab, "revert")
    require_plane(lab, is_tern=False)
    require_writes(lab.machines, seen)


def remove_machines(lab: Lab) -> None:
    """machines leave without keys, also after `kubeadm reset` by habit, and the last one can be given back"""
    kept, leaving, careless = lab.machines
    with traffic(lab) as seen:
        everywhere(lab, RUN)
        careless.sh(RESET)
        refuses(careless, "revert", f"'tern remove {careless.name}' on this machine")
        wait("the API answers", lambda: kept.sh(f"kubectl delete --ignore-not-found node {careless.name}"))
        careless.sh(f"tern remove {careless.name} --yes")
        leaving.sh(f"tern remove {leaving.name} --yes --accept-data-loss; {RESET}")
        for machine in [leaving, careless]:
            left = machine.sh("find /etc/kubernetes /etc/tern /var/lib/tern /var/lib/etcd -type f")
            assert left.split() == [kubeadm.ENCRYPTION], left
        assert json.loads(kept.sh("kubectl get --raw /tern/status"))["leader"] == kept.name
        assert [each["metadata"]["name"] for each in kubeadm.get(kept, "nodes")["items"]] == [kept.name]
        adopt(kept, "revert")
    assert len(etcdctl(kept, "member list").splitlines()) == 1
    require_writes([kept], seen)


LIFE = [upgrade, remove_machines]
