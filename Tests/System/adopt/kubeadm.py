"""Makes a cluster with `kubeadm init` and `kubeadm join`: encrypted Secrets, kube-proxy, CoreDNS, and a bridge with
routes in the place of a network plugin."""

import base64
import json
import os

from .machines import Lab, Machine, images, wait

API = "kubeadm.k8s.io/v1beta4"
TOKEN = "abcdef.0123456789abcdef"
ENCRYPTION = "/etc/kubernetes/keys/encryption.yaml"
COMPONENTS = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"]
# The machines share a few cores, so nothing may be restarted for being slow.
PATIENT = {
    "extraArgs": [
        {"name": "leader-elect-lease-duration", "value": "90s"},
        {"name": "leader-elect-renew-deadline", "value": "80s"},
        {"name": "leader-elect-retry-period", "value": "5s"},
    ]
}
NO_PROBES = dict.fromkeys(["livenessProbe", "readinessProbe", "startupProbe"])
OTHERS = [
    {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "cgroupDriver": "cgroupfs",
        "failSwapOn": False,
        "oomScoreAdj": 0,
        "imageGCHighThresholdPercent": 100,
        "resolvConf": "/etc/resolv.conf",
        "evictionHard": {"nodefs.available": "0%", "imagefs.available": "0%"},
    },
    {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        "mode": "nftables",
        "oomScoreAdj": 0,
        "conntrack": {"maxPerCore": 0},
    },
]


def get(machine: Machine, words: str) -> dict:
    return json.loads(machine.sh(f"kubectl get {words} -o json"))


def _cluster(version: str, etcd: str) -> dict:
    keys = {"name": "keys", "hostPath": os.path.dirname(ENCRYPTION), "mountPath": os.path.dirname(ENCRYPTION)}
    timings = [{"name": "heartbeat-interval", "value": "500"}, {"name": "election-timeout", "value": "5000"}]
    return {
        "apiVersion": API,
        "kind": "ClusterConfiguration",
        "kubernetesVersion": version,
        "imageRepository": "lab.test",
        "controlPlaneEndpoint": "api.test:6443",
        "dns": {"imageTag": "1"},
        "networking": {"podSubnet": "10.244.0.0/16"},
        "controllerManager": PATIENT,
        "scheduler": PATIENT,
        "etcd": {"local": {"imageTag": etcd, "extraArgs": timings}},
        "apiServer": {
            "extraArgs": [{"name": "encryption-provider-config", "value": ENCRYPTION}],
            "extraVolumes": [keys],
        },
    }


def _encryption() -> str:
    def entry(resource: str, provider: str) -> dict:
        key = {"name": "key1", "secret": base64.b64encode(os.urandom(32)).decode()}
        return {"resources": [resource], "providers": [{provider: {"keys": [key]}}, {"identity": {}}]}

    return json.dumps(
        {
            "apiVersion": "apiserver.config.k8s.io/v1",
            "kind": "EncryptionConfiguration",
            "resources": [
                entry("secrets", "aescbc"),
                entry("widgets.example.com", "aesgcm"),
                entry("podtemplates", "secretbox"),
            ],
        }
    )


def create(lab: Lab) -> None:
    first = lab.machines[0]
    version, etcd = first.sh("kubeadm version -o short").strip(), first.sh("etcd --version").split()[2]
    names = [f"lab.test/{name}:{version}" for name in [*COMPONENTS[1:], "kube-proxy"]]
    (lab.folder / "images.tar").write_bytes(images([*names, f"lab.test/etcd:{etcd}", "lab.test/box:1"]))
    encryption, key = _encryption(), os.urandom(32).hex()
    for machine in lab.machines:
        machine.sh(f"ctr -n k8s.io images import {lab.folder}/images.tar")
        machine.write(ENCRYPTION, encryption)
        for name in COMPONENTS:
            machine.write(
                f"/etc/patches/{name}.json", json.dumps({"spec": {"containers": [{"name": name, **NO_PROBES}]}})
            )
        own = {"localAPIEndpoint": {"advertiseAddress": machine.address}, "certificateKey": key}
        common = {
            "apiVersion": API,
            "patches": {"directory": "/etc/patches"},
            "timeouts": {"etcdAPICall": "5m", "kubernetesAPICall": "5m"},
            "nodeRegistration": {"taints": [], "ignorePreflightErrors": ["all"], "imagePullPolicy": "Never"},
        }
        if machine is first:
            documents = [
                {**common, **own, "kind": "InitConfiguration", "bootstrapTokens": [{"token": TOKEN}]},
                _cluster(version, etcd),
                *OTHERS,
            ]
        else:
            token = {"apiServerEndpoint": "api.test:6443", "token": TOKEN, "unsafeSkipCAVerification": True}
            documents = [
                {**common, "kind": "JoinConfiguration", "controlPlane": own, "discovery": {"bootstrapToken": token}}
            ]
        machine.write("/etc/kubeadm.yaml", "\n---\n".join(map(json.dumps, documents)))
        machine.sh(f"kubeadm {'init --upload-certs' if machine is first else 'join'} --config /etc/kubeadm.yaml")
    _connect_pods(lab)


def _connect_pods(lab: Lab) -> None:
    first = lab.machines[0]
    # conda-forge's CoreDNS is older than kubeadm's Corefile.
    corefile = ".:53 {\n errors\n health\n ready\n kubernetes cluster.local in-addr.arpa\n}\n"
    first.sh(
        "kubectl -n kube-system patch configmap coredns --patch-file /dev/stdin",
        json.dumps({"data": {"Corefile": corefile}}),
    )
    wait("nodes have ranges", lambda: all("podCIDR" in node["spec"] for node in get(first, "nodes")["items"]))
    ranges = {node["metadata"]["name"]: node["spec"]["podCIDR"] for node in get(first, "nodes")["items"]}
    for machine in lab.machines:
        bridge = {
            "type": "bridge",
            "isDefaultGateway": True,
            "hairpinMode": True,
            "ipam": {"type": "host-local", "subnet": ranges[machine.name]},
        }
        machine.write(
            "/etc/cni/net.d/10-lab.conflist", json.dumps({"cniVersion": "0.4.0", "name": "lab", "plugins": [bridge]})
        )
        others = [other for other in lab.machines if other is not machine]
        machine.write("/etc/routes", "".join(f"ip route add {ranges[o.name]} via {o.address}\n" for o in others))
        machine.sh("sh -e /etc/routes")
    first.sh("kubectl wait --for condition=Ready node --all --timeout 300s")


def sign_kubelets(lab: Lab) -> None:
    """The commands of docs/start/moving.md."""
    first = lab.machines[0]
    for machine in lab.machines:
        machine.sh("echo 'serverTLSBootstrap: true' >>/var/lib/kubelet/config.yaml; systemctl restart kubelet")
    first.sh(
        r"""kubectl -n kube-system get configmap kubelet-config -o yaml |
        sed 's/^    kind: KubeletConfiguration$/&\n    serverTLSBootstrap: true/' | kubectl replace -f -"""
    )
    listing = "kubectl get csr --field-selector spec.signerName=kubernetes.io/kubelet-serving -o name"
    wait("kubelets ask for certificates", lambda: len(first.sh(listing).split()) >= len(lab.machines))
    first.sh(f"kubectl certificate approve $({listing})")
    for machine in lab.machines:
        wait(
            "the kubelet is signed", lambda each=machine: each.sh("ls /var/lib/kubelet/pki/kubelet-server-current.pem")
        )
