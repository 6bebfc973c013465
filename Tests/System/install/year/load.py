"""What uses the cluster all year: an application, a fenced writer, a client that writes, and an informer."""

import json
import threading
from collections.abc import Callable

from .api import API, CORE, Object, Unanswered

ENTRIES: str = f"{CORE}/configmaps"
REPLICAS: int = 3
# It ignores SIGTERM, so it writes through its grace period. Each container has its own line.
BEAT: str = "read id </proc/sys/kernel/random/uuid; while :; do echo $NODE $id >>/data/beats; sleep 0.3; done"


def workload(name: str, replicas: int, pod: Object, container: Object) -> Object:
    variables = {"YEAR_POD": "metadata.uid", "NODE": "spec.nodeName"}
    environment = [{"name": key, "valueFrom": {"fieldRef": {"fieldPath": path}}} for key, path in variables.items()]
    common = {"name": name, "image": "example.com/hello:1", "imagePullPolicy": "Never", "env": environment}
    toleration = {"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}
    spec = pod | {"containers": [common | container], "tolerations": [toleration]}
    template = {"metadata": {"labels": {"app": name}}, "spec": spec}
    return {
        "metadata": {"name": name},
        "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template},
    }


def create(api: API, path: str, item: Object) -> None:
    if item["metadata"]["name"] not in api.named(path):
        api.call("POST", path, item)


def deploy(api: API) -> None:
    apps = "/apis/apps/v1/namespaces/default"
    create(api, f"{apps}/deployments", workload("web", REPLICAS, {"terminationGracePeriodSeconds": 1}, {}))
    service = {"selector": {"app": "web"}, "ports": [{"port": 8080}]}
    create(api, f"{CORE}/services", {"metadata": {"name": "web"}, "spec": service})
    pod = {
        "nodeSelector": {"tern.local/fencing": "true"},
        "terminationGracePeriodSeconds": 5,
        "volumes": [{"name": "data", "hostPath": {"path": "/shared"}}],
    }
    writer = {"command": ["/bin/busybox", "sh", "-c", BEAT], "volumeMounts": [{"name": "data", "mountPath": "/data"}]}
    create(api, f"{apps}/statefulsets", workload("db", 1, pod, writer))


class Clients:
    def __init__(self, api: Callable[[], API]) -> None:
        self.api: Callable[[], API] = api
        self.owed: frozenset[str] = frozenset()  # the acknowledged writes whose loss no command has announced
        self.cache: dict[str, Object] = {}  # the informer's
        self.count: int = 0
        self.writing: threading.RLock = threading.RLock()
        self.ended: threading.Event = threading.Event()

    def start(self) -> None:
        for loop in (self.keep_writing, self.keep_watching):
            threading.Thread(target=loop, daemon=True).start()

    def write(self) -> str:
        with self.writing:
            self.count += 1
            name = f"entry-{self.count}"
            self.api().call("POST", ENTRIES, {"metadata": {"name": name}})
            self.owed |= {name}
            return name

    def go_back(self, owed: frozenset[str]) -> None:
        """For a loss that was announced. No master may serve meanwhile."""
        with self.writing:
            self.owed = owed

    def keep_writing(self) -> None:
        while not self.ended.wait(1):
            try:
                self.write()
            except Unanswered:
                continue  # not acknowledged, so not owed

    def keep_watching(self) -> None:
        """Resumes from its last version, and lists again only when the server ends the watch with an error."""
        version = ""
        while not self.ended.wait(0.2):
            try:
                if not version:
                    listed = self.api().call("GET", ENTRIES)
                    self.cache = {item["metadata"]["name"]: item for item in listed["items"]}
                    version = listed["metadata"]["resourceVersion"]
                for line in self.api().lines("GET", f"{ENTRIES}?watch=true&resourceVersion={version}"):
                    event = json.loads(line)
                    if event["type"] == "ERROR":
                        version = ""
                        break
                    metadata = event["object"]["metadata"]
                    version = metadata["resourceVersion"]
                    if event["type"] == "DELETED":
                        self.cache.pop(metadata["name"], None)
                    else:
                        self.cache[metadata["name"]] = event["object"]
            except (Unanswered, json.JSONDecodeError):
                continue  # the connection broke, perhaps within a line
