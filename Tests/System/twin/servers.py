"""Starts and ends the control planes. Each has a folder and an address of loopback, and knows the user `twin`."""
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from Tests.Support.Harness import upstream
from Tests.Support.Harness.api import Connection, Credentials
from Tests.Support.Harness.processes import Processes
from Tests.Support.Harness.waiting import UNANSWERED, Patience

from . import references
from .client import GO_SETTINGS, Client

USER = "twin"
START_SECONDS_MAX = 180
# The index of the master that lags.
LAGGARD = 2
# The simulated nodes send no heartbeats, and the failed nodes of one walk must not hold back those of another.
CONTROLLER_OPTIONS = ["--node-monitor-grace-period=24h", "--node-monitor-period=1s", "--node-eviction-rate=100",
                      "--unhealthy-zone-threshold=1", "--horizontal-pod-autoscaler-sync-period=1s"]
# Features that are off by default in an older reference, and on in the version that Tern serves.
LATER_GATES = """ClearingNominatedNodeNameAfterBinding
    ContainerRestartRules DRAConsumableCapacity DRADeviceBindingConditions DRADeviceTaints DRAExtendedResource
    DRAPartitionableDevices DeploymentReplicaSetTerminatingReplicas EnvFiles HPAConfigurableTolerance HostnameOverride
    ImageVolume MutableCSINodeAllocatableCount PodTopologyLabelsAdmission RelaxedServiceNameValidation
    ResourceHealthStatus StrictIPCIDRValidation""".split()
# Features that Tern offers although Kubernetes has them off by default.
GATES = ["ClusterTrustBundle", "ClusterTrustBundleProjection", "ContainerStopSignals", "PodCertificateRequest"]


class ControlPlane:
    """The processes of one cluster. `client` exists after `start`."""
    name: str
    client: Client
    # The key of the CA for clients, within `folder`.
    authority_key: str
    # Whether a change of a right or a rule may take effect after it was acknowledged.
    has_caches = False

    def __init__(self, reference: Path, folder: Path, address: str) -> None:
        self.reference, self.folder, self.address = reference, folder, address
        self.addresses = [address]
        self.processes = Processes(folder, GO_SETTINGS)
        folder.mkdir()

    def launch(self) -> Credentials:
        raise NotImplementedError

    def start(self) -> None:
        self.client = Client(self.addresses, self.launch(), self.reference / "kubectl", self.folder)
        self.client.may_panic = isinstance(self, Kubernetes)
        self.wait("it is ready", lambda: all(self.client.send("GET", "/readyz").code == 200 for _ in self.addresses),
                  pause=0.25)
        self.add_defaults()

    def lag(self, seconds: float) -> None:
        """Sets by how much one master lags. Like the next two, it does nothing where there is only one server."""

    def stop_laggard(self) -> None:
        """Returns when that master has exited."""

    def start_laggard(self) -> None:
        """Returns when that master takes requests, and before it has heard from the others."""

    def add_defaults(self) -> None:
        """Adds the objects with which a cluster of Tern begins."""

    def start_controllers(self) -> None:
        """Returns when the controllers run."""
        account = "/api/v1/namespaces/default/serviceaccounts/default"
        self.wait("the controllers run", lambda: self.client.send("GET", account).code == 200)

    def spawn(self, program: Path, *options: str) -> None:
        self.processes.start(program.name, program, *options)

    def wait(self, condition: str, holds: Callable[[], bool], pause: float = 0.05) -> None:
        self.processes.wait(Patience(START_SECONDS_MAX, pause, UNANSWERED), f"{condition} ({self.name})", holds)

    def end(self) -> None:
        self.processes.end()


class Kubernetes(ControlPlane):
    """kube-apiserver on one member of etcd, and on demand the controller manager and the scheduler."""
    name = "Kubernetes"
    authority_key = upstream.KEY
    has_caches = True

    def launch(self) -> Credentials:
        upstream.make_certificate(self.folder, f"/CN={USER}/O=system:masters", [self.address])
        store, peers = f"http://{self.address}:2379", {"default": f"http://{self.address}:2380"}
        self.spawn(self.reference / "etcd", "--data-dir=data", "--unsafe-no-fsync",
                   *upstream.member_flags("default", store, peers))
        # kube-apiserver asks once, at its start, what this version of etcd can do.
        self.wait("etcd is healthy", self._is_store_healthy)
        is_older = references.is_older(self.reference / "kube-apiserver")
        self.spawn(
            self.reference / "kube-apiserver", f"--bind-address={self.address}", f"--advertise-address={self.address}",
            "--endpoint-reconciler-type=none", f"--etcd-servers={store}", *upstream.KEY_FLAGS,
            "--client-ca-file=certificate.pem", "--authorization-mode=Node,RBAC",
            "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
            "--service-cluster-ip-range=10.96.0.0/16", "--allow-privileged",
            "--enable-admission-plugins=NodeRestriction",
            "--runtime-config=certificates.k8s.io/v1beta1=true" + ",certificates.k8s.io/v1alpha1=true" * is_older,
            "--feature-gates=" + ",".join(f"{gate}=true" for gate in GATES + LATER_GATES * is_older))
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
        with closing(Connection(self.address, 2379, None, 5)) as connection:
            return connection.call("GET", "/health")[0] == 200
