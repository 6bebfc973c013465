"""Carries the standing workload through routine work on Kubernetes' own programs, as a reference for Tern's law."""

import re
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from Tests.Support.Harness.machines import together
from Tests.Support.standing.workload import Workload

from .machines import Lab, Machine, run, wait

# Every kube-apiserver has this address in its certificate, so the balancer listens on it.
BALANCER: str = "10.96.0.1"
HAPROXY: str = f"""
defaults
  mode tcp
  timeout connect 1s
  timeout client 4h
  timeout server 4h
  retries 3
  option redispatch 1
listen api
  bind {BALANCER}:6443
  option httpchk GET /readyz
  default-server check check-ssl verify none inter 1s fall 2 rise 2
"""
MANIFEST: str = "/etc/kubernetes/manifests/kube-apiserver.yaml"


def kubectl(machine: Machine, words: str) -> str:
    return machine.sh(f"kubectl --server https://{machine.address}:6443 {words}")


def add_flag(machine: Machine, flag: str) -> None:
    """Returns when the machine's kube-apiserver runs with the flag and is ready."""
    machine.sh(f"sed 's/^    - kube-apiserver$/&\\n    - {flag}/' {MANIFEST} >/run/new; cp /run/new {MANIFEST}")
    wait("the new server runs", lambda: machine.sh(f"pgrep -f '^kube-apiserver.* {flag}'"))
    wait("the new server is ready", lambda: kubectl(machine, "get --raw /readyz"))
    time.sleep(3)  # The balancer takes it back after two checks.


def restart_masters(lab: Lab) -> None:
    for machine in lab.machines:
        add_flag(machine, "--event-ttl=2h")


def restart_workers(lab: Lab) -> None:
    for machine in lab.machines:
        machine.sh("systemctl restart kubelet")
        wait("the kubelet serves", lambda each=machine: each.sh("curl -fs --noproxy '*' localhost:10248/healthz"))
    kubectl(lab.machines[0], "-n kube-system rollout restart daemonset kube-proxy")
    kubectl(lab.machines[0], "-n kube-system rollout status daemonset kube-proxy")


def drain(lab: Lab) -> None:
    """These machines cannot shut down in order, so each is only drained."""
    for machine in lab.machines:
        kubectl(machine, f"drain {machine.name} --ignore-daemonsets")
        kubectl(machine, "wait deployments --all --all-namespaces --for condition=Available --timeout 300s")
        kubectl(machine, f"uncordon {machine.name}")


PHASES: dict[str, Callable[[Lab], None]] = {
    "masters-flags": restart_masters,
    "workers-flags": restart_workers,
    "drain": drain,
}


def start_balancer(lab: Lab) -> subprocess.Popen[bytes]:
    run("ip", "-n", lab.switch, "link", "set", "lo", "up")
    run("ip", "-n", lab.switch, "route", "replace", "local", BALANCER, "dev", "lo", "src", "10.77.0.1")
    servers = "".join(f"  server {each.name} {each.address}:6443\n" for each in lab.machines)
    (lab.folder / "haproxy.cfg").write_text(HAPROXY + servers)
    return subprocess.Popen(["ip", "netns", "exec", lab.switch, "haproxy", "-db", "-f", lab.folder / "haproxy.cfg"])


def routine(lab: Lab) -> None:
    """the standing workload has run on Kubernetes"""

    def load_image(archive: Path) -> None:
        together(lambda machine: machine.sh(f"ctr -n k8s.io images import {archive}"), lab.machines)

    # Without this delay, a balancer sends requests to a server that has stopped.
    for machine in lab.machines:
        add_flag(machine, "--shutdown-delay-duration=5s")
    # The pods send their observations to the switch, and nothing translates their addresses.
    for machine in lab.machines:
        pods = kubectl(machine, f"get node {machine.name} -o jsonpath={{.spec.podCIDR}}")
        run("ip", "-n", lab.switch, "route", "replace", pods, "via", machine.address)
    kubeconfig = lab.folder / "kubeconfig"
    own = lab.machines[0].sh("cat /etc/kubernetes/admin.conf")
    kubeconfig.write_text(re.sub(r"server: \S+", f"server: https://{BALANCER}:6443", own))
    workload = Workload(kubeconfig, load_image, f"/run/netns/{lab.switch}", lab.folder, has_add_ons=False)
    balancer = start_balancer(lab)
    try:
        wait("the balancer serves", lambda: workload.get("/version"))
        workload.start()
        for name, phase in PHASES.items():
            workload.begin(name)
            phase(lab)
            workload.wait_until_ready()
        print(workload.verdict())
    finally:
        workload.end()
        balancer.terminate()
        balancer.wait()
