"""Starts and ends the control planes. Each has a folder and an address of loopback, and knows the user `twin`."""
import base64
import http.client
import re
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from client import Client, Credentials

USER = "twin"
START_SECONDS_MAX = 180
# The simulated nodes send no heartbeats, and the failed nodes of one walk must not hold back those of another.
CONTROLLER_OPTIONS = ["--node-monitor-grace-period=24h", "--node-monitor-period=1s", "--node-eviction-rate=100",
                      "--unhealthy-zone-threshold=1", "--horizontal-pod-autoscaler-sync-period=1s"]
# Features that are off by default in the reference's version, and on in the version that Tern serves.
GATES = """ClearingNominatedNodeNameAfterBinding
    ContainerRestartRules DRAConsumableCapacity DRADeviceBindingConditions DRADeviceTaints DRAExtendedResource
    DRAPartitionableDevices DeploymentReplicaSetTerminatingReplicas EnvFiles HPAConfigurableTolerance HostnameOverride
    ImageVolume MutableCSINodeAllocatableCount PodTopologyLabelsAdmission RelaxedServiceNameValidation
    ResourceHealthStatus StrictIPCIDRValidation""".split()
# Features that Tern offers although Kubernetes has them off by default.
GATES += ["ClusterTrustBundle", "ClusterTrustBundleProjection", "ContainerStopSignals", "PodCertificateRequest"]


class ControlPlane:
    """The processes of one cluster. `client` exists after `start`."""
    name: str
    client: Client

    def __init__(self, reference: Path, folder: Path, address: str) -> None:
        self.reference, self.folder, self.address = reference, folder, address
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        folder.mkdir()

    def launch(self) -> Credentials:
        raise NotImplementedError

    def start(self) -> None:
        self.client = Client(self.address, self.launch(), self.reference / "kubectl", self.folder)
        self.client.may_panic = isinstance(self, Kubernetes)
        self.wait("it is ready", lambda: self.client.send("GET", "/readyz").code == 200)
        self.add_defaults()

    def add_defaults(self) -> None:
        """Adds the objects with which a cluster of Tern begins."""

    def start_controllers(self) -> None:
        """Returns when the controllers run."""
        account = "/api/v1/namespaces/default/serviceaccounts/default"
        self.wait("the controllers run", lambda: self.client.send("GET", account).code == 200)

    def spawn(self, program: Path, *options: str) -> None:
        with open(self.folder / f"{program.name}.log", "wb") as log:
            self.processes[program.name] = subprocess.Popen(
                [program, *options], stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.folder, env={})

    def check(self) -> None:
        """Raises, with the end of its log, if a process has exited."""
        for name, process in self.processes.items():
            if process.poll() is not None:
                raise RuntimeError(f"{name} exited with {process.returncode}:\n{self._log_end(name)}")

    def _log_end(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text(errors="replace")[-3000:]

    def wait(self, condition: str, holds: Callable[[], bool]) -> None:
        deadline, cause = time.monotonic() + START_SECONDS_MAX, ""
        while time.monotonic() < deadline:
            self.check()
            try:
                if holds():
                    return
            except (OSError, http.client.HTTPException) as error:
                cause = f": {error}"
            time.sleep(0.05)
        log = self._log_end(list(self.processes)[-1])
        raise RuntimeError(f"{self.name}: waited {START_SECONDS_MAX} s in vain until {condition}{cause}\n{log}")

    def end(self) -> None:
        for process in self.processes.values():
            process.kill()  # Its data is removed anyway.
            process.wait()


class Tern(ControlPlane):
    """One master, with Kubernetes' values for the settings whose defaults differ on purpose."""
    name = "Tern"

    def __init__(self, program: Path, reference: Path, folder: Path, address: str) -> None:
        super().__init__(reference, folder, address)
        self.program = program

    def launch(self) -> Credentials:
        # A released program, on which the twin must find that release's faults, lacks some of the options.
        known = subprocess.run([self.program, "master", "--help"], capture_output=True, text=True, check=True).stdout
        self.spawn(
            self.program, "master", "--name=m1", f"--data-dir={self.folder}/data", f"--bind-address={self.address}",
            f"--advertise-address={self.address}", f"--initial-cluster=m1=https://{self.address}:2380",
            "--controller-manager-port=0", "--scheduler-port=0", "--default-not-ready-toleration-seconds=300",
            "--default-unreachable-toleration-seconds=300",
            *(option for option in CONTROLLER_OPTIONS if option.partition("=")[0] in known))
        self.wait("it has an identity", lambda: self._kubeconfig() != "")
        config = self._kubeconfig()
        files = [self.folder / name for name in ("certificate-authority", "client-certificate", "client-key")]
        for file in files:
            file.write_bytes(base64.b64decode(re.findall(file.name + r'-data: *"?([^\s"]+)', config)[0]))
        return Credentials(*files)

    def _kubeconfig(self) -> str:
        return subprocess.run(
            [self.program, "kubeconfig", f"--pki-dir={self.folder}/data/pki", f"--server=https://{self.address}:6443",
             f"--user={USER}", "--group=system:masters"], capture_output=True, text=True).stdout


class Kubernetes(ControlPlane):
    """kube-apiserver on one member of etcd, and on demand the controller manager and the scheduler."""
    name = "Kubernetes"

    def launch(self) -> Credentials:
        # One certificate is the authority, the server's and the client's.
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={USER}/O=system:masters",
             "-addext", f"subjectAltName=IP:{self.address}", "-keyout", "key.pem", "-out", "certificate.pem"],
            cwd=self.folder, check=True, capture_output=True)
        store, peer = f"http://{self.address}:2379", f"http://{self.address}:2380"
        self.spawn(
            self.reference / "etcd", "--data-dir=data", "--unsafe-no-fsync", f"--listen-client-urls={store}",
            f"--advertise-client-urls={store}", f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}")
        # kube-apiserver asks once, at its start, what this version of etcd can do.
        self.wait("etcd is healthy", self._is_store_healthy)
        self.spawn(
            self.reference / "kube-apiserver", f"--bind-address={self.address}", f"--advertise-address={self.address}",
            "--endpoint-reconciler-type=none", f"--etcd-servers={store}", "--tls-cert-file=certificate.pem",
            "--tls-private-key-file=key.pem", "--client-ca-file=certificate.pem", "--authorization-mode=Node,RBAC",
            "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
            "--service-account-key-file=key.pem", "--service-account-signing-key-file=key.pem",
            "--service-cluster-ip-range=10.96.0.0/16", "--allow-privileged",
            "--enable-admission-plugins=NodeRestriction",
            "--runtime-config=certificates.k8s.io/v1beta1=true,certificates.k8s.io/v1alpha1=true",
            "--feature-gates=" + ",".join(f"{gate}=true" for gate in GATES))
        return Credentials(self.folder / "certificate.pem", self.folder / "certificate.pem", self.folder / "key.pem")

    def add_defaults(self) -> None:
        self.client.require("POST", "/apis/storage.k8s.io/v1/storageclasses", {
            "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            "provisioner": "example.com/none", "volumeBindingMode": "WaitForFirstConsumer"})

    def start_controllers(self) -> None:
        shared = ["--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0", "--kube-api-qps=1000",
                  "--kube-api-burst=1000", "--feature-gates=DeploymentReplicaSetTerminatingReplicas=true"]
        self.spawn(self.reference / "kube-scheduler", *shared)
        self.spawn(
            self.reference / "kube-controller-manager", *shared, *CONTROLLER_OPTIONS, "--root-ca-file=certificate.pem",
            "--service-account-private-key-file=key.pem", "--allocate-node-cidrs", "--cluster-cidr=10.244.0.0/16",
            "--pvclaimbinder-sync-period=2s", f"--flex-volume-plugin-dir={self.folder}/plugins")
        super().start_controllers()

    def _is_store_healthy(self) -> bool:
        connection = http.client.HTTPConnection(self.address, 2379, timeout=5)
        try:
            connection.request("GET", "/health")
            return connection.getresponse().status == 200
        finally:
            connection.close()
