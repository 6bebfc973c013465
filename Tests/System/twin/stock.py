"""A development cluster with one more node: Kubernetes' kubelet and kube-proxy on a containerd of their own.

They run on the host m3, which has no worker, under a second address. So they end with the cluster.
"""
from collections.abc import Callable
from pathlib import Path

from Tests.Support.Harness.api import Credentials, kubeconfig
from Tests.Support.Harness.devcluster import DevCluster
from Tests.Support.Harness.processes import Processes
from Tests.Support.Harness.waiting import Patience

from .persistent import PersistentClient
from .tree import get, text

NODE, HOST, ADDRESS = "stock", "m3", "10.89.0.30"
START_SECONDS_MAX = 180
RUNTIME = """version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
root = "{folder}/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
restrict_oom_score_adj = true
disable_apparmor = true
cni.bin_dir = "/usr/lib/cni"
"""
# The kubelet would set these for the whole machine, so it gets files that have the values already.
KERNEL = {"vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1,
          "kernel/keys/root_maxkeys": 1000000, "kernel/keys/root_maxbytes": 25000000}
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "cgroupDriver": "cgroupfs",
    "serverTLSBootstrap": True, "clusterDNS": ["10.96.0.10"], "clusterDomain": "cluster.local", "failSwapOn": False,
    "oomScoreAdj": 0, "protectKernelDefaults": True, "imageGCHighThresholdPercent": 100, "eventRecordQPS": 0,
    "volumeStatsAggPeriod": "5s", "nodeStatusUpdateFrequency": "4s",
    "seccompDefault": True, "evictionHard": {"memory.available": "100Mi"}, "featureGates": dict.fromkeys(
        ["ContainerRestartRules", "EnvFiles", "HostnameOverride"], True)}


class Cluster(DevCluster):
    """Lives in the current directory."""

    def __init__(self, program: Path, reference: Path) -> None:
        super().__init__(program, Path.cwd(), START_SECONDS_MAX)
        self.reference, self.running = reference, Processes(self.folder)

    def start(self) -> None:
        self.up()
        credentials = Credentials.extract((self.state / "kubeconfig").read_text(), self.folder)
        self.client = PersistentClient(["127.0.0.1"], credentials, Path("kubectl"), self.folder, self.port())
        self.on(HOST, f"ip address add {ADDRESS}/24 dev eth0")
        self._start_runtime()
        self._start_kubelet()
        self.wait("the node has a range for pods", lambda: self._node("spec", "podCIDR"))
        bridge = {"type": "bridge", "isDefaultGateway": True,
                  "ipam": {"type": "host-local", "subnet": self._node("spec", "podCIDR")}}
        network = {"cniVersion": "0.4.0", "name": NODE, "plugins": [bridge]}
        self.on(HOST, f"echo '{text(network)}' >/etc/cni/net.d/10-stock.conflist")
        self._spawn("kube-proxy", f"{self.reference}/kube-proxy", f"--kubeconfig={self.folder}/kubeconfig",
                    "--master=https://10.89.0.11:6443", "--proxy-mode=nftables", "--conntrack-max-per-core=0",
                    "--oom-score-adj=0", f"--hostname-override={NODE}")
        self.wait("the node is ready", lambda: not self._node("spec", "taints"))
        self._wait_for_kubelet()

    def _start_runtime(self) -> None:
        own = "ctr -n k8s.io -a /run/tern/containerd.sock images"
        images = [name for name in self.on("w1", f"{own} ls -q").split() if "/pause:" in name or "/tools:" in name]
        self.on("w1", f"{own} export {self.folder}/images.tar {' '.join(images)}")
        Path("containerd.toml").write_text(RUNTIME.format(folder=self.folder, pause=images[0]))
        self._spawn("containerd", "containerd", f"--config={self.folder}/containerd.toml")
        self.wait("containerd listens", lambda: self.on(HOST, "find /run -name containerd.sock"))
        self.on(HOST, f"ctr -n k8s.io images import {self.folder}/images.tar")

    def _start_kubelet(self) -> None:
        for number, (name, value) in enumerate(KERNEL.items()):
            self.on(HOST, f"echo {value} >/run/kernel{number}; mount --bind /run/kernel{number} /proc/sys/{name}")
        authority = f"{self.folder}/certificate-authority"
        user = {"token": self.tern("token", "create", "--quiet").strip()}
        Path("bootstrap.json").write_text(kubeconfig("https://10.89.0.11:6443", Path(authority), user))
        Path("kubelet.json").write_text(text({**KUBELET, "authentication": {"x509": {"clientCAFile": authority}}}))
        self._spawn_kubelet()

    def _spawn_kubelet(self) -> None:
        self._spawn("kubelet", "sh", "-c", 'echo $$ >/run/kubelet.pid; exec "$@"', "sh",
                    f"{self.reference}/kubelet", f"--config={self.folder}/kubelet.json",
                    f"--bootstrap-kubeconfig={self.folder}/bootstrap.json", "--kubeconfig=/run/kubelet.conf",
                    f"--hostname-override={NODE}", f"--node-ip={ADDRESS}")

    def restart_nodes(self) -> None:
        """Restarts the worker w1 and the kubelet. Their containers keep running."""
        self.on(HOST, "kill $(cat /run/kubelet.pid)")
        self.running["kubelet"].wait(START_SECONDS_MAX)
        self._spawn_kubelet()
        self.tern("restart", "w1", f"--timeout={START_SECONDS_MAX}")
        self._wait_for_kubelet()

    def _wait_for_kubelet(self) -> None:
        health = f"/api/v1/nodes/{NODE}/proxy/healthz"
        self.wait("masters reach the kubelet", lambda: self.client.send("GET", health).code == 200)

    def _node(self, *path: str) -> object:
        return get(self.client.send("GET", f"/api/v1/nodes/{NODE}").body, *path)

    def _spawn(self, name: str, *words: str) -> None:
        self.running.start(name, self.program, "host", HOST, "--", *words)

    def wait(self, condition: str, holds: Callable[[], object]) -> None:
        self.running.wait(Patience(START_SECONDS_MAX), condition, holds)

    def end(self) -> None:
        if self.state.exists():
            self.tern("down")
        for process in self.running.values():
            process.wait()
