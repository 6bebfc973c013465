"""Seeded pods for the mode "node". Each container prints what it sees, and notes its steps in a file of the node."""
from random import Random

from .schema import Schema
from .tree import JSON

JOURNALS = "/run/journals"
LAST_LINE = "end of report"
# The objects of the pods' namespace. Their names are those that `values` makes up.
DATA = {"a": "1", "b": "two\nlines", "c.d": "$(A)"}
# A volume shows it, and the environment does not.
BINARY_DATA = {"binary": "MQ=="}
# Without `$(`, which a kubelet would try to expand.
REPORT = """
tr '\\0\\n' '\\n~' </proc/self/environ | sed 's/^/environment /; s/=/\t/'; echo "arguments $*"; echo "folder `pwd`"
grep -E '^(Umask|Uid|Gid|Groups|Cap...|NoNewPrivs|Seccomp):' /proc/self/status; echo "name `hostname`"
for f in /etc/hosts /etc/resolv.conf /proc/self/oom_score_adj /proc/self/limits /proc/sys/kernel/shm_rmid_forced
do echo "$f\t`tr '\\n' '~' <$f`"; done
awk '{ print "mount", $5 "\t" $6, $(NF - 2) }' /proc/self/mountinfo
find /v /var/run/secrets /etc/hosts /dev/termination-log -exec stat -c '%F %N\t%a %u:%g' {} +
find /v -type f ! -name token -exec grep -H . {} +
cd /sys/fs/cgroup
grep -sH . cpu/cpu.shares cpu/cpu.cfs_quota_us memory/memory.limit_in_bytes cpu.weight cpu.max memory.max
"""
# Fields that the schema does not vary: they need what this machine lacks, reach beyond it, or make the report.
FIXED = set("""affinity nodeName nodeSelector schedulingGates topologySpreadConstraints activeDeadlineSeconds image
    imagePullPolicy command lifecycle livenessProbe readinessProbe startupProbe restartPolicy restartPolicyRules
    ephemeralContainers initContainers resourceClaims claims hostUsers hostPort privileged appArmorProfile
    seLinuxOptions windowsOptions os volumeDevices mountPath podCertificate clusterTrustBundle tty""".split())
SOURCES = {"configMap", "secret", "downwardAPI", "projected", "emptyDir"}


def _some(chance: Random, share: float, **choices: list[JSON]) -> JSON:
    return {key: chance.choice(values) for key, values in choices.items() if chance.random() < share}


def _field(chance: Random, more: list[str]) -> JSON:
    if chance.random() < 0.5:
        paths = ["metadata.name", "metadata.uid", "metadata.labels['a']", "metadata.annotations['none']", *more]
        return {"fieldRef": {"fieldPath": chance.choice(paths)}}
    resource, unit = chance.choice([("cpu", "1m"), ("memory", "1Mi")])
    return {"resourceFieldRef": {"containerName": "main", "divisor": chance.choice(["1", unit]),
                                 "resource": f"{chance.choice(['requests', 'limits'])}.{resource}"}}


def _object(chance: Random) -> JSON:
    return {"name": "none", "optional": True} if chance.random() < 0.15 else {"name": "a"}


def _volume(chance: Random) -> JSON:
    items = _some(chance, 0.5, items=[[{"key": "a", "path": "d/e", "mode": 0o400}], [{"key": "b", "path": "./a"}]])
    mode = _some(chance, 0.4, defaultMode=[0o400, 0o640, 0o777])
    facts = {"items": [{"path": "f", **_field(chance, ["metadata.labels"])}]}
    parts = [{"secret": _object(chance) | items}, {"downwardAPI": facts}, {"serviceAccountToken": {"path": "token"}}]
    return chance.choice([
        {"configMap": _object(chance) | items | mode}, {"secret": {"secretName": "a"} | items | mode},
        {"downwardAPI": facts | mode}, {"projected": {"sources": chance.sample(parts, 2)} | mode},
        {"emptyDir": _some(chance, 0.5, medium=["Memory"], sizeLimit=["1Mi"])}])


def _variable(chance: Random) -> JSON:
    reference = {chance.choice(["configMapKeyRef", "secretKeyRef"]): {**_object(chance), "key": chance.choice([*DATA])}}
    field = _field(chance, ["spec.nodeName", "status.podIPs", "status.hostIP", "spec.serviceAccountName"])
    return {"name": chance.choice("ABCa"), **chance.choice([
        {"value": chance.choice(["1", "", "$(A)-$$(B)", "$(a", "$(KUBERNETES_PORT)"])}, {"valueFrom": reference},
        {"valueFrom": field}])}


def _container(chance: Random, pod: str, name: str, code: int | None) -> JSON:
    """It exits with `code`, or else runs until it is stopped."""
    def note(step: str) -> str:
        return f"(umask 0; echo {step} {name} >>/journals/{pod})"

    ending = "echo bye >/dev/termination-log; " + ("sleep 9999 & wait" if code is None else f"exit {code}")
    script = f"trap '{note('stop')}; exit' TERM; {note('start')}; ({REPORT}) 2>&1; echo {LAST_LINE}; {ending}"
    mounts = [{"name": volume, "mountPath": f"/v/{volume}", **_some(chance, 0.2, readOnly=[True], subPath=["a", "d"])}
              for volume in "ab" if chance.random() < 0.8]
    limits = {"cpu": "1500m", "memory": "100Mi"}
    # A sidecar's postStart hook holds the next container back until the sidecar has reported. The preStop hooks of both
    # begin together, so the sidecar's is shorter.
    reported = "until sleep 1; [ -s /dev/termination-log ]; do :; done"
    waits = {"postStart": reported if name == "side" else "sleep 1", "preStop": f"sleep {1 if name == 'side' else 3}"}
    hooks = {step: [{"exec": {"command": ["sh", "-c", f"{wait}; {note(step)}"]}}] for step, wait in waits.items()}
    probe = {"exec": {"command": ["true"]}, "periodSeconds": 2, "timeoutSeconds": 30}
    closed = {"tcpSocket": {"port": 9}, "periodSeconds": 2}
    lasting = {"lifecycle": _some(chance, 1 if name == "side" else 0.3, **hooks),
               **_some(chance, 0.15, startupProbe=[probe], readinessProbe=[probe, closed])}
    return {
        "name": name, "image": "tern.local/tools:1", "command": ["sh", "-c", script, "sh"],
        "env": [_variable(chance) for _ in range(chance.randrange(4))], **(lasting if code is None else {}),
        "volumeMounts": [*mounts, {"name": "journals", "mountPath": "/journals"}],
        "securityContext": _some(chance, 0.15, runAsUser=[0, 7], readOnlyRootFilesystem=[True],
                                 allowPrivilegeEscalation=[False], capabilities=[{"drop": ["ALL"], "add": ["KILL"]}]),
        **_some(chance, 0.3, args=[["$(A)", "$$(A)", "$(none)"]], envFrom=[[{"configMapRef": _object(chance)}]],
                resources=[{"requests": {"cpu": "10m"}}, {"limits": limits, "requests": {"cpu": "5m"}}])}


def pod(chance: Random, name: str) -> JSON:
    code = chance.choice([None, None, None, 0, 3])
    first = [_container(chance, name, "first", chance.choice([0, 0, 0, 0, 1]))] * (chance.random() < 0.25)
    sidecar = [_container(chance, name, "side", None) | {"restartPolicy": "Always"}] * (chance.random() < 0.2)
    resolver = {"searches": ["a.test"], "options": [{"name": "ndots", "value": "2"}]}
    spec = {
        "restartPolicy": "Never", "initContainers": first + sidecar,
        "containers": [_container(chance, name, "main", code)],
        "volumes": [*({"name": each, **_volume(chance)} for each in "ab"),
                    {"name": "journals", "hostPath": {"path": JOURNALS}}],
        "securityContext": _some(chance, 0.25, runAsUser=[1000], fsGroup=[2000], supplementalGroups=[[5, 6]],
                                 sysctls=[[{"name": "kernel.shm_rmid_forced", "value": "1"}]],
                                 seccompProfile=[{"type": "RuntimeDefault"}]),
        **_some(chance, 0.12, subdomain=["a"], setHostnameAsFQDN=[True], hostNetwork=[True], dnsConfig=[resolver],
                hostAliases=[[{"ip": "192.0.2.1", "hostnames": ["a", "b"]}]], dnsPolicy=["Default"])}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"a": "b"}}, "spec": spec}


def varied(chance: Random, document: JSON, schema: Schema) -> JSON:
    """The pod with a generated value in one more field. It may be invalid."""
    parents = {place[:-1] for place in schema.places}
    leaves = [place for place in schema.places if place[0] == "spec" and place not in parents
              and not FIXED & {*place} and (place[1] != "volumes" or place[3] in SOURCES)]
    return schema.varied(chance, document, chance.choice(leaves))
