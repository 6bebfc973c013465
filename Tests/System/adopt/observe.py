"""What must hold while a control plane is swapped."""

import base64
import json
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager

from Tests.Support.Harness import module_command

from . import shop
from .machines import Lab, Machine

# Kubernetes' controller of EndpointSlices tries again after a second if its cache was behind.
REST_SECONDS = 3
REST_TRIES = 5

# What a control plane changes by itself. A pattern must match `Kind namespace/name.path`.
EXPECTED = "|".join(
    [
        r"Pod kube-system/(etcd|kube-apiserver|kube-controller-manager|kube-scheduler)-cp\d.*",
        r"(Endpoints|EndpointSlice) default/kubernetes\..*",
        r"(Endpoints|EndpointSlice) .*/last-change-trigger-time",
        r"(Deployment|ReplicaSet) .*\.status\.terminatingReplicas",
        r"Secret shop/old-token\.metadata\.labels",  # the day of its last use
        r"ClusterRole /system:.*\.rules",
        r"ClusterRoleBinding /kubeadm:.*\.(subjects|labels|annotations)",
        r"ConfigMap kube-system/extension-apiserver-authentication\.data\.requestheader-uid-headers",
        r"APIService /v1\.extra\.example\.com\.status\.conditions",
        r"Namespace /kube-system\.metadata\.annotations",
        # Changed by Tern, and changed back
        r"((Deployment|ReplicaSet|Endpoints|EndpointSlice) .*|Namespace /kube-system)"
        r"\.metadata\.(resourceVersion|managedFields)",
        # Tern's own objects
        r"ClusterRole(Binding)? /tern:[a-z-]+|StorageClass /local|ClusterTrustBundle /kubernetes\.io:.*",
        r"ConfigMap kube-system/(network-policy\.cp\d|tern-control-plane|tern-adopt-(run|revert).*)",
        r"APIService /v1beta1\.certificates\.k8s\.io",
    ]
)


def require_plane(lab: Lab, is_tern: bool) -> None:
    for machine in lab.machines:
        version = machine.sh(f"kubectl --server https://{machine.address}:6443 get --raw /version")
        assert ("+tern." in version) == is_tern, version


def etcdctl(machine: Machine, words: str) -> str:
    folder = "/etc/kubernetes/pki/etcd"
    return machine.sh(
        f"etcdctl --cacert {folder}/ca.crt --cert {folder}/peer.crt --key {folder}/peer.key "
        f"--endpoints https://{machine.address}:2379 --command-timeout 60s {words}"
    )


def require_no_plain_text(lab: Lab) -> None:
    for machine in lab.machines:
        found = machine.sh("grep -rlsa -e correct-horse -e Y29ycmVjdC1ob3JzZQ /var/lib/tern /var/lib/etcd || true")
        assert not found, f"plain text in {found}"


@contextmanager
def traffic(lab: Lab) -> Iterator[dict]:
    """Runs traffic.py. Its findings are in the dictionary afterwards."""
    first, seen = lab.machines[0], {}
    user = json.loads(first.sh("kubectl config view --raw -o json"))["users"][0]["user"]
    (lab.folder / "user.pem").write_bytes(b"".join(map(base64.b64decode, sorted(user.values()))))
    process = subprocess.Popen(
        [
            "ip",
            "netns",
            "exec",
            lab.switch,
            *module_command("Tests.System.adopt.traffic"),
            lab.folder / "user.pem",
            first.folder / "etc/kubernetes/pki/ca.crt",
            *(each.address for each in lab.machines),
        ],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )
    try:
        yield seen
    finally:
        seen.update(json.loads(process.communicate()[0]))


def require_writes(machines: list[Machine], seen: dict) -> None:
    assert seen["written"], "no write was acknowledged"
    for machine in machines:
        path = "/apis/coordination.k8s.io/v1/namespaces/default/leases"
        stored = json.loads(machine.sh(f"kubectl --server https://{machine.address}:6443 get --raw {path}"))["items"]
        missing = set(seen["written"]) - {each["metadata"]["name"] for each in stored}
        assert not missing, f"{machine.name} lacks {len(missing)} writes, the first is {min(missing)}"


def unexpected_changes(old: dict[str, dict], new: dict[str, dict]) -> list[str]:
    unexpected = []
    for name in sorted(old):
        paths = shop.differences(old[name], new.get(name))
        # Another change explains a new resourceVersion.
        causes = [path for path in paths if path not in [".metadata.resourceVersion", ".metadata.managedFields"]]
        unexpected += [name + path for path in causes or paths if not re.fullmatch(EXPECTED, name + path)]
    return unexpected


def objects_at_rest(machine: Machine) -> dict[str, dict]:
    """The objects, once the controllers have finished the work of earlier steps."""
    old = shop.objects(machine)
    for _ in range(REST_TRIES):
        time.sleep(REST_SECONDS)
        new = shop.objects(machine)
        if not (changes := unexpected_changes(old, new)):
            return new
        print(f"  before the step, still changing: {', '.join(changes)}")
        old = new
    raise AssertionError("the objects do not come to rest")


@contextmanager
def undisturbed(lab: Lab, keeps_writes: bool = True) -> Iterator[None]:
    """No container restarts, no request to the Service fails, no write is lost, and the objects stay as they are."""
    first = lab.machines[0]
    objects, containers = objects_at_rest(first), shop.containers(lab)
    with traffic(lab) as seen:
        yield
        for machine in lab.machines:
            shop.use(machine)
        now = shop.objects(first)
    print(
        f"  {len(seen['failures'])} of {seen['requests']} requests failed; "
        f"{len(seen['written'])} writes, at most {seen['gap']:.1f} s apart"
    )
    require_writes(lab.machines if keeps_writes else [], seen)
    unexpected = unexpected_changes(objects, now)
    equal = sum(objects[name] == now.get(name) for name in objects)
    print(f"  {equal} of {len(objects)} objects are equal; {len(containers)} containers")
    assert seen["requests"] and not seen["failures"], seen["failures"] or "no request was sent"
    assert shop.containers(lab) == containers, shop.containers(lab) ^ containers
    changed = [name for name in objects if unexpected_changes({name: objects[name]}, now)]
    assert not unexpected, "\n".join(unexpected + [json.dumps([objects[name], now.get(name)]) for name in changed])
    require_no_plain_text(lab)
