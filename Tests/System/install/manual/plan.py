"""The order in which a reader follows the operators' pages, on the masters m1 to m3 and the worker w2."""

from collections.abc import Callable

from .pages import Holds, NotRun, Own, Page, Step

MASTERS: str = "m1 m2 m3"
RECEIVER: str = "http://10.99.0.254:8000"
NEWEST: str = "$(ls /var/backups/tern/tern-* | tail -n 1)"
PRINTED_JOIN: str = "eval \"$(grep -m 1 '^ *tern join.*--identity-key' /shared/printed)\""
PRINTED_WORKER_JOIN: str = "eval \"$(grep '^ *tern join' /shared/printed | grep -m 1 -v -e --identity-key)\""
READY: Holds = Holds("kubectl wait nodes m1 m2 m3 w2 --for=condition=Ready --timeout=1s && tern doctor")
RESET: str = "if ls /etc/tern | grep env; then tern stop; tern remove $(hostname) --local --yes; fi"
RESTORE_TIME: dict[str, str] = {"2026-01-31T13:00:00Z": "$(cat /shared/now)"}
END_TYPED: str = "systemctl stop typed || true; systemctl reset-failed"


def found() -> list[Step]:
    machines, workers = Page("machines.md"), Page("workers.md")
    return [
        Own("tern init --worker"),
        machines("tern token create --join master"),
        Own(f"{PRINTED_JOIN}' --worker'", on="m2"),
        Own(f"{PRINTED_JOIN}' --worker'", on="m3"),
        machines("tern token create --join worker"),
        Own(PRINTED_WORKER_JOIN, on="w2"),
        READY,
        machines("kubectl taint node m1"),
        Holds("! kubectl get node m1 -o yaml | grep 'effect: NoSchedule'"),
        workers.not_run("docker save", "it needs Docker's engine"),
        workers("tern image load myapp", on=f"{MASTERS} w2", own={"myapp.tar": "/shared/hello.tar"}),
        Own("kubectl create deployment web --image=example.com/hello:1 --replicas=2"),
        Own("kubectl expose deployment web --port 80 --target-port 8080 --type NodePort"),
        Holds("kubectl rollout status deployment/web --timeout=5s"),
    ]


def monitoring() -> list[Step]:
    page, prometheus = Page("monitoring.md"), Page("prometheus.md")
    own_group, master = {"GROUP": "readers"}, {"MASTER": "10.99.0.1"}
    reader = "kubectl --as somebody --as-group readers"
    return [
        prometheus("cp /usr/share/tern/monitoring/prometheus.yml", 2),
        Holds("kubectl -n kube-system get secret prometheus-token -o yaml | grep ' token: '"),
        prometheus("kubectl -n kube-system get secret prometheus-token -o go-template='{{.data.token", 2),
        Holds("curl -fsS --cacert ca.crt -H \"Authorization: Bearer $(cat token)\" https://10.99.0.1:6443/tern/targets"
              " | grep 10.99.0.4:10250"),
        Holds("curl -fsS --cacert ca.crt -H \"Authorization: Bearer $(cat token)\" https://10.99.0.4:10250/metrics"),
        page("curl --cacert ca.crt https", own=master, says="at risk"),
        page("curl --cacert ca.crt -H", own=master, says="no-backups"),
        page("kubectl annotate namespace default"),
        Holds("kubectl get namespace default -o yaml | grep 'tern.local/health: ignore'"),
        page("tern doctor --accept single-master", own={"single-master": "no-backups"}),
        Holds("curl -fsS --cacert ca.crt https://10.99.0.1:6443/tern/health"),
        page("tern doctor --accept node-down", 3, own={"--for 7d": "--for 7d --subject w2"}, says="node-down.*spare"),
        page("tern doctor --unaccept"),
        Holds("! tern doctor --accepted | grep node-down"),
        page("tern notify enable https", 3, own={f"https://{name}.example": RECEIVER for name in ("ntfy", "deadman")}),
        Holds("grep 'POST /TOPIC' /shared/received && grep 'GET /ping/ID' /shared/received"),
        Own("systemctl stop tern-worker", on="w2"),
        Holds("grep 'began: node-down' /shared/received"),
        Own("systemctl start tern-worker", on="w2"),
        READY,
        page("tern notify disable", answers=True),
        page("tern history", 3, says="node-down"),
        page("tern history --follow", serves=True),
        Holds("journalctl -u typed | grep node-down"),
        Own(END_TYPED),
        page("kubectl get events", says="FindingBegan"),
        page("kubectl create clusterrole tern-history", 2, own=own_group),
        Holds(f"{reader} get --raw /tern/history"),
        page("kubectl create clusterrole tern-dashboard", 3, own=own_group),
        Holds(f"{reader} get --raw /dashboard/ && {reader} get pods"),
        page("tern dashboard", serves=True),
        Holds("curl -fsSL -b '' $(journalctl -u typed | grep -o 'http://127[^ ]*' | tail -n 1) | grep -i '<html'"),
        Own(END_TYPED),
        Own("kubectl run web --image=example.com/hello:1 && kubectl wait pod/web --for=condition=Ready --timeout=2m"),
        page("tern trace pod web", says="Running, ready after"),
        prometheus("tern config set masters -- --store-metrics-port", 2),
        Holds("curl -fsS http://10.99.0.2:2381/metrics && curl -fsS http://10.99.0.4:10249/metrics"),
    ]


def settings() -> list[Step]:
    page, access, workers = Page("settings.md"), Page("access.md"), Page("workers.md")
    runtimes = Page("runtimes.md")
    policy = access.text.split("apiVersion: audit.k8s.io/v1")[1].split("```")[0]
    pods = "kubectl get node {} -o jsonpath='{{.status.capacity.pods}}' | grep -x {}"
    return [
        page("tern config set masters -- --event-ttl", 3, own={"w7": "w2"}, says="The flags are stored and in force"),
        Holds(f"{pods.format('m2', 60)} && {pods.format('w2', 20)}"),
        page("tern config unset", 2, own={"w7": "w2"}, says="event-ttl"),
        Holds(pods.format("w2", 60)),
        Own(f"cat >/etc/tern/audit.yaml <<'END'\napiVersion: audit.k8s.io/v1{policy}END"),
        access("tern config set masters -- --audit"),
        Holds("kubectl get --raw /readyz && kubectl label namespace default at=$$ --overwrite", on="m2"),
        Holds("grep '\"verb\":\"patch\"' /var/log/tern/audit.log", on="m2"),
        Page("api-balancer.md")("tern config set masters -- --shutdown-delay"),
        Own("tern config unset masters shutdown-delay-duration"),
        Own("cp /shared/registry.crt ca.crt"),
        workers("cat >/etc/tern/registries", 2, own={"registry.example.com:5000": "10.99.0.254:8443"}),
        # The pull fails, because the machines have no name server. Its error names the mirror.
        Own("kubectl run far --image=docker.io/library/far:1 --overrides='{\"spec\": {\"nodeName\": \"w2\"}}'"),
        Holds("kubectl describe pod far | grep mirror.example.com"),
        Own("kubectl delete pod far"),
        Own("kubectl run far --image=10.99.0.254:8443/far:1 --overrides='{\"spec\": {\"nodeName\": \"w2\"}}'"),
        Holds("grep /v2/far/manifests/1 /shared/received"),
        Own("kubectl delete pod far"),
        Own("tern image load /shared/unused.tar", on="w2"),
        workers("ctr=", 3, on="w2", own={"DIGEST": "$($ctr images ls | awk '/unused/ { print $3 }')"}, says="unused"),
        Holds("tern image list >images; grep hello images && ! grep unused images", on="w2"),
        Own("kubectl create namespace guarded"),
        access("kubectl label namespace shop", own={"shop": "guarded"}),
        Holds("kubectl -n guarded run root --image=example.com/hello:1 --privileged 2>&1 | grep PodSecurity"),
        Own("kubectl create namespace team"),
        access("(umask 077; tern kubeconfig --user", own={"shop": "team"}),
        Holds("export KUBECONFIG=developer.conf; kubectl -n team get pods && ! kubectl get pods"),
        access("kubectl -n shop delete rolebinding", own={"shop": "team"}),
        Holds("! kubectl --kubeconfig developer.conf -n team get pods"),
        runtimes.not_run("tern join 10", "`make test-install WHAT=all` joins workers with other runtimes"),
        runtimes.not_run("cri-dockerd", "Debian has no package of it"),
    ]


def network() -> list[Step]:
    page, machines, balancer = Page("network.md"), Page("machines.md"), Page("api-balancer.md")
    stages = "kubectl get nodes -o 'jsonpath={..annotations.tern\\.dev/wireguard}'"
    names = "openssl s_client -connect 10.99.0.2:6443 </dev/null | openssl x509 -noout -text"
    return [
        page.not_run("apt install", "the machines have no mirror, and have the package already"),
        page("tern config set workers -- --encrypt-pod-traffic"),
        Holds(f"[ $({stages} | grep -o required | wc -l) = 4 ]"),
        page("kubectl get nodes -o", says="w2 +required"),
        page("tern config set workers -- --no-encrypt"),
        Holds(f'[ -z "$({stages})" ]'),
        page.not_run("tern up", "it is for a development cluster"),
        page.not_run("kubectl apply -f /usr/share/tern/coredns.yaml", "it needs the image of CoreDNS", 3),
        page("tern config set masters -- --cloud-provider"),
        Own("kubectl expose deployment web --name public --port 80 --target-port 8080 --type LoadBalancer"),
        Holds("curl -fsS -m 2 http://10.99.0.200/", on="m3"),
        Own("echo 10.99.0.1 lb.example.com >>/etc/hosts", on=MASTERS),
        machines("tern init --control-plane-endpoint"),
        Holds(f"{names} | grep api.example.com | grep 192.0.2.7"),
        balancer("tern init --control-plane-endpoint", 2),
        Holds("grep lb.example.com kubeconfig && kubectl --kubeconfig kubeconfig get nodes"),
        Own("tern init --control-plane-endpoint '' --tls-san ''"),
        NotRun(tuple(Page("ingress.md").commands), "the system test `tutorial` runs the page"),
    ]


def failover() -> list[Step]:
    page, drills, maintenance = Page("failover.md"), Page("drills.md"), Page("maintenance.md")
    own_url = {"http://192.0.2.10/health": "http://10.99.0.1:$(cat port)/"}
    return [
        page("tern init --api-address 10"),
        page("tern init", on="m2 m3"),
        Holds("grep 10.99.0.10 /etc/tern/kubeconfig && kubectl get nodes", on=MASTERS),
        page("tern doctor --what-if", says="if w2 dies: the control plane survives"),
        Own("kubectl get service web -o 'jsonpath={.spec.ports[0].nodePort}' >port"),
        Own("kubectl scale deployment web --replicas 4 && kubectl rollout status deployment/web --timeout=2m"),
        Own("printf '#!/bin/sh\\nkubectl get --raw /version\\n' >place-an-order.sh; chmod +x place-an-order.sh"),
        READY,
        drills("tern drill", status=1, says="Type 'yes'"),
        drills.not_run("tern drill --yes --worker w2 --report", "the next command has the same steps"),
        drills("tern drill --yes --worker w2 --url", own=own_url),
        Holds("grep '<testcase' drill.xml"),
        READY,
        drills.not_run("tern drill --faults isolate", "the system test `tutorial` has such a drill on ingress.md"),
        drills.not_run("tern drill --faults kill", "it is for a development cluster"),
        maintenance("tern turn take", 2, says="a new disk"),
        maintenance("tern turn release m2"),
        Holds("tern turn | grep 'is free'"),
        maintenance("tern reboot w1", own={"w1": "w2"}, reboots="w2", says="w2 is back", answers=True),
        maintenance.not_run("tern reboot --all", "`make test-install WHAT=reboot` runs it"),
        Own("touch /run/reboot-required", on="m3"),
        maintenance("tern reboot --all --if-required", reboots="m3", says="m3 is back", answers=True),
        READY,
    ]


def secrets() -> list[Step]:
    page, security = Page("encryption.md"), Page("security.md")
    copy = "scp /var/lib/tern/pki/encryption.yaml root@10.0.0.2:/var/lib/tern/pki/"
    copies = [page(copy), page(copy, own={"10.0.0.2": "10.99.0.3"})]
    restart = page("systemctl restart tern-master", on=MASTERS)
    set_flag, offsite = "tern config set workers -- --max-pods 70", Page("backup.md").find("tern offsite enable far")[0]
    keys, secret = "/var/lib/tern/pki/encryption.yaml", "kubectl get secret kept"
    delete = page.find("kubectl delete --raw")[0].text.replace("NAMESPACE", "${key%/*}").replace("NAME", "${key#*/}")
    return [
        Own(f"kubectl create secret generic kept --from-literal a=b; {set_flag}"),
        page("tern encryption status", says="secrets"),
        page("tern encryption rotate"),
        *copies,
        Holds("tern encryption status | grep 'all values are stored as configured'"),
        # One master loses the keys, and takes them from a backup.
        Own(f"tern backup /var/backups/tern; rm {keys}; systemctl restart --no-block tern-master", on="m2"),
        Holds("journalctl -u tern-master --since -1min | grep -i 'key' | grep -i 'lacks\\|missing\\|cannot'", on="m2"),
        Own("[ ! -e backup.key ] || cp backup.key /shared/"),
        Own(f"file={NEWEST}\n"
            "case $file in *.age) age -d -i /shared/backup.key $file ;; *) cat $file ;; esac >clear", on="m2"),
        page("(umask 077; tar", on="m2", own={"/var/backups/tern/FILE": "clear"}),
        page("systemctl restart tern-master", on="m2"),
        Holds(f"{secret} --server https://10.99.0.2:6443"),
        # No copy is left.
        Own(f"systemctl stop tern-master; rm {keys}", on=MASTERS),
        page("tern encryption enable"),
        *copies,
        Own("echo TERN_MASTER_OPTIONS=--accept-unreadable-values >>/etc/tern/master.env", on=MASTERS),
        restart,
        Holds("kubectl get nodes"),
        page("kubectl get secrets -A", status=1, says="unable to transform key"),
        page("kubectl delete --raw", own={"NAMESPACE": "default", "NAME": "kept"}),
        Own(f"""while ! kubectl get secrets -A 2>error; do
            key=$(grep -o 'secrets/[a-z0-9.-]*/[a-z0-9.-]*' error | cut -d/ -f2-); {delete}
        done"""),
        Own("sed -i /accept-unreadable-values/d /etc/tern/master.env", on=MASTERS),
        restart,
        Holds("kubectl create secret generic kept --from-literal a=b", on="m3"),
        page("etcdctl --endpoints"),
        Own(f"{set_flag}; [ ! -e backup.key ] || {offsite.text}; tern doctor --accept no-backups"),
        READY,
        Own("cp /etc/tern/kubeconfig leaked; rm /etc/tern/super-admin.conf"),
        security("(umask 077; tern kubeconfig --group", 5),
        Holds("kubectl get nodes && ! kubectl --kubeconfig leaked get nodes"),
        security("tern kubeconfig --group admins-2 --user NAME", says="client-certificate-data"),
        Own("kubectl create clusterrolebinding old --clusterrole cluster-admin --group tern:cluster-admins"),
        security("kubectl label --overwrite node w1", says="node/w1 labeled"),
    ]


def safe_mode() -> list[Step]:
    page = Page("troubleshooting.md")
    restart = page("systemctl restart tern-master", on=MASTERS)
    return [
        Own("kubectl create configmap poison"),
        Own("echo TERN_MASTER_OPTIONS=--safe-mode >>/etc/tern/master.env", on=MASTERS),
        restart,
        Holds("tern doctor | grep master-safe-mode"),
        page("tern backup /var/backups/tern"),
        page('store="etcdctl', 4, own={"NAME": "poison", "KEY": "/registry/core/configmaps/default/poison"}),
        Holds("kubectl get configmap poison 2>&1 | grep NotFound"),
        Own("sed -i /safe-mode/d /etc/tern/master.env", on=MASTERS),
        restart,
        READY,
    ]


def deleted_volume() -> list[Step]:
    page, shop = Page("storage.md"), "kubectl -n shop"
    manifest = """kind: PersistentVolumeClaim
apiVersion: v1
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
kind: Pod
apiVersion: v1
metadata: {name: user}
spec:
  containers: [{name: c, image: example.com/hello:1, volumeMounts: [{name: v, mountPath: /v}]}]
  volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]"""
    return [
        Own(f"echo '{manifest}' | {shop} create -f -"),
        Holds(f"{shop} wait pod/user --for=condition=Ready --timeout=1s"),
        Own(f"sleep 1; date +%s >then; sleep 2; {shop} delete pod/user pvc/data --now"),
        page("tern undelete pvc/data", own={"3h": "$(($(date +%s) - $(cat then)))s"}, says="with its data"),
        Holds(f"{shop} get pvc data | grep Bound"),
        Own(f"{shop} delete pvc/data"),
        page("tern volume erase shop/data", answers=True, says="erased pvc-"),
        page("tern volume list"),
        page.not_run("tern volume copies", "WHAT=volumes runs them on databases", 4),
        page.not_run("tern volume move", "WHAT=volumes runs it on databases"),
    ]


def backup() -> list[Step]:
    page = Page("backup.md")
    file, shop = {"/var/backups/tern/FILE": NEWEST}, "kubectl -n shop"
    return [
        Own(f"kubectl create namespace shop; {shop} create configmap prices"),
        Own(f"{shop} create deployment web --image=example.com/hello:1; {shop} expose deployment web --port 80"),
        page("tern backup /var/backups/tern --keep"),
        page("age-keygen -o"),
        page.not_run("rclone config", "it asks questions"),
        Own("printf '[far]\\ntype = alias\\nremote = /shared/far\\n' >rclone.conf; mkdir -p -m 777 /shared/far"),
        Own("mkdir -p /etc/systemd/system/tern-master.service.d; cd /etc/systemd/system/tern-master.service.d\n"
            "printf '[Service]\\nReadWritePaths=/shared/far\\n' >far.conf\n"
            "systemctl daemon-reload; systemctl restart tern-master", on=MASTERS),
        READY,
        page("tern offsite enable far"),
        page("tern backup list"),
        Own(f"sleep 1; date -u +%FT%TZ >then; sleep 1; {shop} delete deployment/web service/web configmap/prices"),
        page("tern undelete deployment/web", 2, own={"2026-01-31T13:00:00Z": "$(cat then)"} | file),
        Holds(f"{shop} get deployment/web service/web configmap/prices"),
        Own("sleep 1; date +%s >then; sleep 2; kubectl delete namespace shop"),
        page("tern undelete namespace/shop --ago 5m --dry-run", 2, own={"5m": "$(($(date +%s) - $(cat then)))s"}),
        Holds(f"{shop} get deployment/web"),
        *deleted_volume(),
        page("tern restore /var/backups/tern/FILE --rehearse", own=file),
        # Two masters are lost.
        page("systemctl stop tern-master", on=MASTERS),
        page("tern member recover --data-dir /var/lib/tern/store --name m1 --dry-run", 2),
        page("systemctl start tern-master"),
        page("tern init"),
        Own(f"{PRINTED_JOIN}' --replace --yes'", on="m2"),
        Own(f"{PRINTED_JOIN}' --replace --yes'", on="m3"),
        page("tern offsite resume"),
        READY,
        # The data is wrong.
        Own("tern offsite run; kubectl create configmap wrong"),
        page("systemctl stop tern-master", on=MASTERS),
        page("tern restore far:backups/shop --rclone-config rclone.conf --identity-file backup.key", answers=True),
        page("tern init"),
        Own(f"{PRINTED_JOIN}' --replace --yes'", on="m2"),
        Own(f"{PRINTED_JOIN}' --replace --yes'", on="m3"),
        page("tern config apply"),
        page("tern offsite resume"),
        READY,
        Holds(f"{shop} get deployment/web && kubectl get configmap wrong 2>&1 | grep NotFound"),
        page("kubectl get nodes -l"),
        page.not_run("kubectl label node", "it needs a fencing worker, which `make test-install WHAT=fencing` has"),
    ]


def machines() -> list[Step]:
    page = Page("machines.md")
    return [
        Own("kubectl delete pod web --ignore-not-found --now; tern stop", on="m3"),
        Holds("tern replace m3"),
        page("tern replace m3"),
        Own("cp /shared/printed /shared/replacement"),
        page("tern stop && tern remove m3 --local", on="m3", answers=True),
        Own(f"cp /shared/replacement /shared/printed; {PRINTED_JOIN}", on="m3"),
        READY,
        Own("kubectl drain w2 --ignore-daemonsets; mkdir /shared/disk"),
        Page("storage.md")("tern stop", 5, on="w2", own={"/mnt/disk": "/shared/disk"}),
        Own("kubectl uncordon w2"),
        Own("kubectl run moved --image=example.com/hello:1 --overrides='{\"spec\": {\"nodeName\": \"w2\"}}'"),
        Holds("kubectl wait pod/moved --for=condition=Ready --timeout=1s && [ -d /shared/disk/tern/worker ]"),
        Own("kubectl delete pod moved --now"),
        page("tern remove w7", own={"w7": "w2"}, answers=True, says="w2 is removed"),
        page("tern remove m3", on="m3", answers=True),
        Holds("[ ! -e /var/lib/tern/pki ] && [ ! -e /etc/tern/worker.env ]", on="m3"),
        Holds("[ $(kubectl get nodes -o name | wc -l) = 2 ]"),
        page("tern token create --join master"),
        Own(PRINTED_JOIN, on="m3"),
        Own("tern stop", on="m3"),
        Holds("tern remove m3 --lost --dry-run"),
        page("tern remove m3 --lost", answers=True, says="m3 is removed"),
    ]


def by_hand() -> list[Step]:
    page = Page("by-hand.md")
    kubectl = "kubectl --kubeconfig kubeconfig"
    own = {f"m{n}": {"--name m1": f"--name m{n}", "address 10.0.0.1": f"address 10.99.0.{n}"} for n in (1, 2, 3)}
    start = [page("tern master --name", on=name, own=values, serves=True) for name, values in own.items()]
    return [
        Own(RESET, on=f"{MASTERS} w2"),
        start[0],
        Holds(page.find("ls /var")[0].text),
        page("ls /var", 2),
        page("ssh 10", own={"10.0.0.2": "10.99.0.3"}),
        *start[1:],
        Holds("curl -fsS --cacert /var/lib/tern/pki/ca.crt https://10.99.0.1:6443/readyz"),
        page("tern kubeconfig --pki-dir", 2),
        Own("sed s/ADDRESS/10.99.0.4/ /shared/printed >worker.sh; systemd-run --unit typed sh /root/worker.sh", "w2"),
        Own(f"systemd-run --unit second {page.find('tern worker')[0].text}"),
        NotRun(page.find("tern worker"), "the step before runs it, in a second unit"),
        Holds(f"{kubectl} wait nodes m1 w2 --for=condition=Ready --timeout=1s"),
        page("kubectl create configmap", own={"kubectl": kubectl}),
        Holds("openssl s_client -connect 10.99.0.2:6443 </dev/null | openssl x509 -noout -text | grep api.example.com"),
        page("tern snapshot save backup.db --endpoint https://10.0.0.1:2379 --pki-dir /var/lib/tern/pki"),
        Own(f"mv backup.db /shared; date -u +%FT%TZ >/shared/now; {kubectl} create configmap wrong"),
        Own(END_TYPED, on=MASTERS),
        *(
            page("mv /var", 2, on=name, own={"backup.db --name m1": f"/shared/backup.db --name {name}"} | RESTORE_TIME)
            for name in own
        ),
        *start,
        Holds(f"{kubectl} get configmap wrong 2>&1 | grep NotFound"),
        Own(f"{END_TYPED}; systemctl stop second || true; tern stop", on=f"{MASTERS} w2"),
        Own("rm -rf /var/lib/tern/pki /var/lib/tern/store* /var/lib/tern/worker/pki", on=f"{MASTERS} w2"),
    ]


def store() -> list[Step]:
    page = Page("store.md")
    options = page.find("--endpoint")[0].text
    etcdctl, dots = f"etcdctl {options.replace('--endpoint', '--endpoints')}", {"...": options}
    names = ",".join(f"IP:10.99.0.{number}" for number in (1, 2, 3, 4))

    def member(name: str, number: int, folder: str, more: str = "") -> Step:
        own = {"--name a": f"--name {name}{more}", "/var/lib/tern": folder}
        own |= {f"urls {scheme}://10.0.0.1": f"urls {scheme}://10.99.0.{number}" for scheme in ("https", "http")}
        if more:
            own["c=https://10.0.0.3"] = "d=https://10.99.0.4"
        machine = f"m{number}" if number < 4 else "w2"
        return page("tern kv --name a --data-dir /var", on=machine, own=own, serves=True)

    return [
        Own(RESET, on=f"{MASTERS} w2"),
        page("tern kv --name a --data-dir a.tern", serves=True),
        Holds("etcdctl put a b"),
        Own(END_TYPED),
        Own("cd /shared; new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'\n"
            "$new -subj /CN=ca -keyout ca.key -out ca.crt\n"
            f"$new -subj /CN=all -CA ca.crt -CAkey ca.key -keyout all.key -out all.crt -addext subjectAltName={names} "
            "-addext basicConstraints=CA:FALSE"),
        Own("cp /shared/ca.crt .; cp ca.crt peer-ca.crt\n"
            "for name in server client peer; do cp /shared/all.crt $name.crt; cp /shared/all.key $name.key; done",
            on=f"{MASTERS} w2"),
        NotRun(page.find("--endpoint"), "these are the options of the commands below"),
        *(member(name, number, "/var/lib/tern/kv") for number, name in enumerate("abc", 1)),
        Holds(f"{etcdctl} put kept yes"),
        page("tern snapshot save backup.db ...", 2, own=dots),
        Own(f"mv backup.db /shared; date -u +%FT%TZ >/shared/now; {etcdctl} put kept no"),
        Own(END_TYPED, on=MASTERS),
        *(
            page("tern snapshot restore backup.db", on=f"m{number}", own={
                "backup.db --name a": f"/shared/backup.db --name {name}"} | RESTORE_TIME)
            for number, name in enumerate("abc", 1)
        ),
        *(member(name, number, "/var/lib/tern-new") for number, name in enumerate("abc", 1)),
        Holds(f"{etcdctl} get kept | grep yes"),
        Own(END_TYPED, on="m3"),
        Holds(f"{etcdctl} put without c"),
        page("tern member list ...", own=dots, says="10.99.0.3"),
        Own("grep 10.99.0.3 /shared/printed | grep -o '[0-9a-f]\\{8,16\\}' | head -n 1 >lost"),
        page("tern member remove 8e", 2, own={"8e9e05c52164694d": "$(cat lost)"} | dots, answers=True),
        member("d", 4, "/var/lib/tern/kv", " --initial-cluster-state existing"),
        Holds(f"{etcdctl.replace('10.0.0.1', '10.99.0.4')} get kept | grep yes"),
        Own(f"{END_TYPED}; rm -rf /var/lib/tern/kv", on=f"{MASTERS} w2"),
    ]


def other_networks() -> list[Step]:
    page = Page("network.md")
    families = "kubectl get servicecidr kubernetes -o 'jsonpath={.spec.cidrs}'"
    return [
        Own(RESET, on=f"{MASTERS} w2"),
        page("tern init -- --encrypt-pod-traffic"),
        Holds("grep -r encrypt-pod-traffic /etc/tern/master.env"),
        page("tern init -- --cluster-cidr 172", on="w2"),
        Holds("kubectl get service kubernetes | grep 172.21.0.1", on="w2"),
        page("tern init -- --cluster-cidr 10", on="m2"),
        Holds(f"{families} | grep '10.96.0.0/16.*fd00:10:96::/112'", on="m2"),
        Own("ip address add fd00::1/64 dev eth0 nodad", on="m3"),
        page("tern init --advertise-address", on="m3"),
        Holds(f"{families} | grep -F '[\"fd00:10:96::/112\"]'", on="m3"),
    ]


# These chapters use the cluster of `found`. The last one takes it apart.
ON_CLUSTER: list[Callable[[], list[Step]]] = [
    monitoring, settings, network, failover, safe_mode, backup, secrets, machines,
]
# These erase the machines first.
ALONE: list[Callable[[], list[Step]]] = [store, by_hand, other_networks]
