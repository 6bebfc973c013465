"""The rows of the worker's and the node proxy's agents, on the worker of a development cluster."""
from functools import partial

from .client import PATIENCE, Item
from .row import Change, Crowd, Place, Row, Stage, briefly, reading
from .samples import address, crowd_of, node, sample

LEFT_OUT = {
    **dict.fromkeys(["WorkerNode", "Kubelet", "ProxyNode"], "it runs the agents that have rows of their own"),
    **dict.fromkeys(["NodeJoin", "NodeReturn", "CloneCheck", "ShutdownManager", "CertificateRotation"],
                    "it works when a worker starts or stops, or when its certificates expire"),
    **dict.fromkeys(["ManifestURL", "NodeFence", "GuardTrial"], "a development cluster does not run it")}
_WORKER = "w1"
_KUBELET = f"/api/v1/nodes/{_WORKER}/proxy"


def _pod(number: int, name: str = "", host_port: int | None = None) -> Item:
    ports = [{"containerPort": 80, "hostPort": host_port}] if host_port else []
    containers = [{"name": "a", "image": "tern.local/tools:1", "ports": ports}]
    return Item("Pod", name or f"g{number}", sample("Pod", number, "", nodeName=_WORKER, containers=containers).body)


def _wait_for_pods(place: Place) -> None:
    path = f"/api/v1/pods?fieldSelector=spec.nodeName%3D{_WORKER},status.phase%3DPending"
    PATIENCE.wait("the pods run", lambda: not place.system.client.read(path)["items"])


def _wait_for_silence(place: Place) -> None:
    """Nodes without a kubelet soon become unready. The writes for that would count as the cost of a row."""
    def are_judged() -> bool:
        nodes = place.system.client.read("/api/v1/nodes?labelSelector=topology.kubernetes.io/zone%3Da")["items"]
        return all(each["spec"].get("taints") and each["status"]["conditions"][0]["status"] != "True" for each in nodes)
    PATIENCE.wait("the nodes are unready", are_judged)


def _start_and_end(place: Place, host_port: int | None = None) -> None:
    """Waits by a watch, because the cost of polling would count."""
    client, pod = place.system.client, _pod(next(place.numbers), host_port=host_port)
    connection = client.connect()
    place.create(pod)
    selector = f"metadata.name%3D{pod.name},status.phase%3DRunning"
    connection.stream(f"/api/v1/namespaces/{place.namespace}/pods?watch=1&fieldSelector={selector}").readline()
    connection.close()
    place.delete(pod)


def _service(number: int, namespace: str) -> list[Item]:
    body = {"metadata": {"labels": {"kubernetes.io/service-name": f"g{number}"}}, "addressType": "IPv4",
            "ports": [{"name": "a", "port": 80}], "endpoints": [{"addresses": [address(number)]}]}
    return [sample("Service", number, namespace), Item("EndpointSlice", f"g{number}", body)]


def _log(place: Place) -> None:
    """Waits for its own pod alone, because a list would cost more beside many."""
    path = f"/api/v1/namespaces/{place.namespace}/pods/logged"
    PATIENCE.wait("the pod runs", lambda: place.system.client.read(path)["status"]["phase"] == "Running")
    reading("/api/v1/namespaces/NAMESPACE/pods/logged/log")(place)


_PODS = Crowd("pods of the worker", lambda number, _: [_pod(number)], size_max=10, wait=_wait_for_pods)
_NODES = Crowd("silent nodes", lambda number, _: [node(f"g{number}")], is_namespaced=False, wait=_wait_for_silence)
_SERVICES = Crowd("Services with an endpoint", _service)
_row = partial(Row, stage=Stage.CLUSTER, has_peer=False)
_with_host_port: Change = partial(_start_and_end, host_port=18080)
ROWS: list[Row] = [
    _row("agent/pod", _PODS, _start_and_end, ("KubeletLoop", "PodSource", "RuntimeEvents", "Correspondent")),
    _row("agent/pod-with-host-port", _PODS, _with_host_port, ("HostPortAgent",)),
    _row("agent/pod-under-policy", _PODS, _start_and_end, ("PolicyAgent",), (sample("NetworkPolicy", 0, ""),)),
    _row("agent/pod-among-Services", _SERVICES, _start_and_end),
    _row("agent/log", _PODS, _log, ("LogStreamer",), (_pod(0, "logged"),), is_read=True),
    *(_row(f"agent{path}", _PODS, reading(_KUBELET + path), linear="the answer lists each pod", is_namespaced=False,
           is_read=True) for path in ("/pods", "/stats/summary", "/metrics/resource", "/metrics/cadvisor")),
    _row("agent/Service", _SERVICES, briefly(_service), ("ServiceAgent", "OwnServiceAgent")),
    _row("agent/node", _NODES, briefly(lambda number, _: [node(f"g{number}")]), ("NetworkAgent",), is_namespaced=False),
    _row("agent/rest-among-pods", _PODS, None, (
        "NodeAgent", "NodeLease", "EvictionLoop", "Housekeeping", "ManifestFolder", "PodResources", "SpareImageKeeper",
        "DevicePlugins", "DriverRegistry", "ContainerdKeeper", "NodeProxyKeeper", "HeapRelease"),
        linear="the worker checks each pod periodically", is_namespaced=False),
    _row("agent/rest-among-Services", _SERVICES, None,
         ("NetworkUpkeep", "TrialAgent", "FirewallAgent", "WorkerFiles", "NameServerWatch"), is_namespaced=False),
    _row("agent/rest-among-nodes", _NODES, None, ("MachineWatch", "MasterList"), is_namespaced=False),
    _row("agent/rest-among-volumes", crowd_of("PersistentVolume", is_namespaced=False), None, ("LocalVolumeCleaner",),
         is_namespaced=False)]
