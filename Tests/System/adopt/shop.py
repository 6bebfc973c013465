"""The workloads of the cluster, what users do with them, and what must not change."""

import base64
import json

from .kubeadm import get
from .machines import HERE, Lab, Machine, wait

KUBECTL = "kubectl -n shop --request-timeout 60s"
FROM_POD = """import ssl, urllib.request as web
folder = "/var/run/secrets/kubernetes.io/serviceaccount/"
headers = {"Authorization": "Bearer " + open(folder + "token").read()}
request = web.Request("https://kubernetes.default.svc/api", headers=headers)
print(web.urlopen(request, context=ssl.create_default_context(cafile=folder + "ca.crt")).read())"""


def widget(name: str) -> str:
    return json.dumps(
        {
            "apiVersion": "example.com/v1",
            "kind": "Widget",
            "metadata": {"name": name},
            "spec": {"size": 3, "text": "<correct-horse&>"},
        }
    )


def fill(lab: Lab) -> None:
    first = lab.machines[0]
    first.sh(f"""cd; kubectl create namespace shop
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.crt \\
          -subj /CN=hook -addext subjectAltName=DNS:hook.shop.svc
        {KUBECTL} create secret generic hook --from-file tls.key --from-file tls.crt --from-file {HERE}/extension.py
        helm create site; helm install site site -n shop --set replicaCount=0""")
    wait("pods can be created", lambda: first.sh(f"{KUBECTL} get serviceaccount default"))
    authority = base64.b64encode((first.folder / "tls.crt").read_bytes()).decode()
    first.sh(f"{KUBECTL} apply -f -", (HERE / "shop.yaml").read_text().replace("@CA@", authority))
    wait(
        "a widget is stored",
        lambda: first.sh(f"{KUBECTL} apply --server-side --field-manager gitops -f -", widget("a")),
    )
    first.sh(f"""{KUBECTL} patch widget.v1.example.com a --subresource status --type merge -p '{{"status":{{"ok":1}}}}'
        kubectl -n kube-system rollout status deployment/coredns --timeout 300s
        for each in deployment/web statefulset/db daemonset/agent; do
          kubectl -n shop rollout status $each --timeout 300s; done""")
    wait(
        "the Job runs",
        lambda: get(first, "-n shop job long")["status"].get("ready") == 1
        and get(first, "-n shop job long")["status"].get("succeeded") == 1,
    )


def use(machine: Machine) -> None:
    """Each command must print its text."""
    token = f"$({KUBECTL} get secret old-token -o jsonpath='{{.data.token}}' | base64 -d)"
    for text, script, stdin in [
        ("hello", f"{KUBECTL} logs daemonset/agent", ""),
        ("correct-horse", "kubectl -n shop exec deployment/web -- env", ""),
        ("[started]", "echo [$(kubectl -n shop exec db-0 -- cat /data/log)]", ""),
        (
            "one",
            "timeout 15 kubectl -n shop port-forward service/web 18080:80 >/dev/null & "
            "curl -s --retry 10 --retry-delay 1 --retry-connrefused 127.0.0.1:18080; kill $!",
            "",
        ),
        ("one", "kubectl get --raw /api/v1/namespaces/shop/services/web:80/proxy/", ""),
        ("webhook called", f"{KUBECTL} create --dry-run=server -f - 2>&1", widget("dry")),
        ("gitops", f"{KUBECTL} get widget.v2.example.com a -o yaml --show-managed-fields", ""),
        ("kubernetes-admin", "kubectl get --raw /apis/extra.example.com/v1", ""),
        ("10.244.", "busybox nslookup -type=a db-0.db.shop.svc.cluster.local 10.96.0.10", ""),
        ("APIVersions", "kubectl -n shop exec -i hook -- python3", FROM_POD),
        (
            "robot",
            f"kubectl --kubeconfig /dev/null --server https://{machine.address}:6443 auth whoami "
            f"--certificate-authority /etc/kubernetes/pki/ca.crt --token {token}",
            "",
        ),
        ("deployed", "helm -n shop list", ""),
        ("already allocated", f"! {KUBECTL} create service nodeport second --tcp 80 --node-port 30080 2>&1", ""),
    ]:
        wait(
            f"'{script}' prints '{text}'",
            lambda text=text, script=script, stdin=stdin: text in machine.sh(script, stdin),
            120,
        )


def containers(lab: Lab) -> set[str]:
    """The running containers, apart from those of the control plane."""
    found = set()
    for machine in lab.machines:
        own = machine.sh("""ctr -n k8s.io containers ls -q \\
            'labels."io.kubernetes.pod.name"~="^(etcd|kube-(apiserver|controller-manager|scheduler))-"'""").split()
        tasks = [line.split() for line in machine.sh("ctr -n k8s.io tasks ls").splitlines()]
        found |= {
            f"{machine.name} {task[0]} {task[1]}" for task in tasks if task[2] == "RUNNING" and task[0] not in own
        }
    return found


def objects(machine: Machine) -> dict[str, dict]:
    """Every object but Events and Leases."""
    kinds = [
        kind
        for kind in machine.sh("kubectl api-resources --verbs watch -o name").split()
        if kind.split(".")[0] not in ["events", "leases"]
    ]
    items = get(machine, f"{','.join(kinds)} -A --show-managed-fields")["items"]
    for node in (each for each in items if each["kind"] == "Node"):
        # A kubelet rewrites these every five minutes.
        del node["metadata"]["resourceVersion"], node["metadata"]["managedFields"]
        for condition in node["status"]["conditions"]:
            del condition["lastHeartbeatTime"]
    return {
        f"{each['kind']} {each['metadata'].get('namespace', '')}/{each['metadata']['name']}": each for each in items
    }


def differences(old: object, new: object, path: str = "") -> list[str]:
    if isinstance(old, dict) and isinstance(new, dict):
        return [
            each for key in sorted({*old, *new}) for each in differences(old.get(key), new.get(key), f"{path}.{key}")
        ]
    return [] if old == new else [path]
