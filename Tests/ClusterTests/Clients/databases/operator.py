"""The operator of the kind Database, written as users write one: kopf, and Python's official client for Kubernetes.

Each Database gets a ConfigMap with its size and a Deployment; its status follows the Deployment. A finalizer keeps a
deleted Database until its last size is saved in the ConfigMap `<name>-archive`. One webhook fills in the size, another
one refuses to make a database smaller. The environment gives the address and the folder of the webhooks' certificate.
"""

import os
import time

import kopf
import kubernetes

LABEL = "example.com/database"
DEFAULT_SIZE = 10
NUDGE_SECONDS = 10


@kopf.on.startup()
def configure(settings: kopf.OperatorSettings, memo: kopf.Memo, **_):
    address, folder = os.environ["WEBHOOK_ADDRESS"], os.environ["WEBHOOK_FOLDER"]
    settings.admission.managed = "databases.example.com"
    settings.admission.server = kopf.WebhookServer(
        addr=address, host=address, port=8443,
        cafile=f"{folder}/ca.crt", certfile=f"{folder}/webhook.crt", pkeyfile=f"{folder}/webhook.key")
    kubernetes.config.load_kube_config()
    memo.client = kubernetes.dynamic.DynamicClient(kubernetes.client.ApiClient())


def apply(memo: kopf.Memo, manifest: dict) -> None:
    resource = memo.client.resources.get(api_version=manifest["apiVersion"], kind=manifest["kind"])
    metadata = manifest["metadata"]
    resource.server_side_apply(
        body=manifest, name=metadata["name"], namespace=metadata["namespace"], field_manager="databases",
        force_conflicts=True)


def config_map(name: str, namespace: str, size: int) -> dict:
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"size": str(size)}}


def deployment(name: str, namespace: str) -> dict:
    labels = {LABEL: name}
    container = {"name": "server", "image": "tern.local/web:1"}
    template = {
        "metadata": {"labels": labels}, "spec": {"containers": [container], "terminationGracePeriodSeconds": 1}}
    return {
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": name, "namespace": namespace, "labels": labels},
        "spec": {"replicas": 1, "selector": {"matchLabels": labels}, "template": template}}


@kopf.on.resume("databases", backoff=1)
@kopf.on.create("databases", backoff=1)
@kopf.on.update("databases", field="spec", backoff=1)
def deploy(name: str, namespace: str, spec: kopf.Spec, memo: kopf.Memo, **_):
    for manifest in [config_map(name, namespace, spec["size"]), deployment(name, namespace)]:
        kopf.append_owner_reference(manifest)
        apply(memo, manifest)


@kopf.on.delete("databases", backoff=1)
def archive(name: str, namespace: str, spec: kopf.Spec, memo: kopf.Memo, **_):
    apply(memo, config_map(f"{name}-archive", namespace, spec["size"]))


@kopf.index("apps", "v1", "deployments", labels={LABEL: kopf.PRESENT})
def ready(name: str, namespace: str, status: kopf.Status, **_):
    return {(namespace, name): status.get("readyReplicas", 0)}


@kopf.timer("databases", interval=0.5)
def follow(name: str, namespace: str, status: kopf.Status, patch: kopf.Patch, ready: kopf.Index, **_):
    phase = "Ready" if any(ready.get((namespace, name), [])) else "Starting"
    if status.get("phase") != phase:
        patch.status["phase"] = phase
    # If the answer to the patch that adds its finalizer is lost, kopf 1.45 calls no handler until the next change.
    step = int(time.time()) // NUDGE_SECONDS
    if (namespace, name) not in ready and status.get("nudge") != step:
        patch.status["nudge"] = step


@kopf.on.mutate("databases", operations=["CREATE"])
def fill_in(spec: kopf.Spec, patch: kopf.Patch, **_):
    if "size" not in spec:
        patch.spec["size"] = DEFAULT_SIZE


@kopf.on.validate("databases", operations=["UPDATE"])
def refuse_smaller(spec: kopf.Spec, old: kopf.Body, **_):
    if spec["size"] < old["spec"]["size"]:
        raise kopf.AdmissionError(f"a database cannot shrink from {old['spec']['size']} to {spec['size']}", code=422)
