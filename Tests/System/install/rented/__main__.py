"""`make test-install WHAT=rented`: machines without a shared Ethernet become a cluster with nobody at a terminal."""

import argparse
import json
import os
import shutil
import subprocess
import time
from collections.abc import Callable
from itertools import permutations
from pathlib import Path

from Tests.Support.Harness import Failure
from Tests.Support.Harness.commands import run
from Tests.Support.Harness.machines import together
from Tests.Support.Harness.program import exit_with, ignore_signals

from .. import machines, work
from ..machines import SHARED, TAG, Machine
from .capture import readable_pairs
from .servers import Servers, server

MASTER_FLAGS: str = "--encrypt-pod-traffic --shutdown-delay-duration 5s"


def ansible(servers: Servers) -> None:
    """Three masters and a worker, without encryption. That shows that the capture can see a payload."""
    worker = server(4, "w1")
    everyone = [*servers.machines, worker]
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", servers.folder / "key")
    keys = {"disable_root": False, "ssh_authorized_keys": [(servers.folder / "key.pub").read_text().strip()]}
    for machine in everyone:
        servers.install(machine, f"#cloud-config\n{json.dumps(keys)}")
    try:
        together(Machine.boot, everyone)
        servers.wait_for_cloud_init(everyone)
        variables = {"tern_secret": servers.new_secret(), "tern_master_flags": ""}
        if list(servers.play([worker], variables).values()) != [3] * len(everyone):
            raise Failure("the play's first run must download, install and join on each machine")
        servers.fetch_kubeconfig()
        servers.wait_for_nodes(everyone)

        def state() -> list[str]:
            command = "systemctl show -P InvocationID tern-master tern-worker; sha256sum /etc/tern/*"
            tokens = servers.run(servers.desk, "tern token list")
            return [*(servers.run(machine, command) for machine in everyone), tokens]

        before = state()
        if list(servers.play([worker], variables).values()) != [0] * len(everyone) or state() != before:
            raise Failure("the play's second run has changed something")
        if any(variables["tern_secret"] in machine.run("journalctl").output for machine in everyone):
            raise Failure("a journal has the secret")
        if readable_pairs(servers) != set(permutations((machine.name for machine in servers.machines), 2)):
            raise Failure("the capture does not see payloads that are not encrypted")
    finally:
        machines.save_journals(servers.folder, everyone, "ansible-")
        together(Machine.power_off, everyone)


def cloud_init(servers: Servers) -> None:
    """The first master boots last, and another one loses its power while it waits."""
    first, second, third = servers.machines
    servers.seed = servers.user_data(servers.new_secret(), MASTER_FLAGS)
    for machine in servers.machines:
        servers.install(machine, servers.seed)
    together(Machine.boot, [third, second])
    servers.wait_for_output(second, f"{first.address}:6443 does not answer")
    second.power_off()
    together(Machine.boot, [second, first])
    servers.wait_for_cloud_init(servers.machines)
    servers.start_haproxy()
    servers.wait_for_nodes(servers.machines)


def capture(servers: Servers) -> None:
    if readable := readable_pairs(servers):
        raise Failure(f"a pod's payload is readable between {sorted(readable)}")


def stop(servers: Servers) -> None:
    """A command over SPDY must not look like a success when its master stops behind haproxy."""
    run("sh", "Tests/System/install/image.sh", servers.folder / "hello.tar")
    servers.load_image(servers.folder / "hello.tar")
    servers.kubectl("run idle --image=example.com/hello:1")
    servers.kubectl("wait pod/idle --for=condition=Ready --timeout=120s")
    words = ["ip", "netns", "exec", TAG, "kubectl", f"--kubeconfig={servers.kubeconfig}"]
    words += [f"--cache-dir={servers.folder}/cache", "exec", "idle", "--", "/bin/busybox", "sh", "-c"]
    with subprocess.Popen(
        [*words, "echo begun; /bin/busybox sleep 600"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        env=os.environ | {"KUBECTL_REMOTE_COMMAND_WEBSOCKETS": "false"},
    ) as command:
        try:
            if not command.stdout or command.stdout.readline() != "begun\n":
                raise Failure("the command has not begun")
            work.set_masters(servers)
            said = command.communicate(timeout=30)[0]
        finally:
            command.kill()
    if command.returncode == 0 or "was lost" not in said:
        raise Failure(f"the command that was cut ends with {command.returncode}: {said}")
    servers.kubectl("delete pod/idle --now")


def workload(servers: Servers) -> None:
    try:
        servers.workload.start()
        for name in ("reboot", "upgrade"):
            servers.workload.begin(name)
            work.PHASES[name](servers)
        verdict = servers.workload.verdict()
    finally:
        servers.workload.end()
    print(verdict, flush=True)
    servers.kubectl("delete validatingwebhookconfigurations --all")
    if not verdict.holds:
        raise Failure("the standing workload's law is broken")


def drill(servers: Servers) -> None:
    """A fault lasts longer than the check may fail, so haproxy must leave the master that is struck."""
    shutil.copy(shutil.which("kubectl") or "kubectl", SHARED)
    check = "/shared/kubectl --kubeconfig /shared/kubeconfig annotate --overwrite namespace default at=$(date +%s%N)"
    limits = "--fault-time 20s --pause-max 12s --outage-max 12s --check-timeout 5s"
    print(servers.run(servers.desk, f"tern drill --yes {limits} --check '{check}'"), flush=True)


def reinstall(servers: Servers) -> None:
    """The first master gets a new system and the same file. The secret has ended, so it gets no keys, and waits."""
    first, second = servers.machines[:2]
    servers.install(first, servers.seed)
    first.boot()
    servers.wait_for_output(first, f"{second.address}:6443 runs a master that does not know this secret")
    if (first.root / "var/lib/tern/pki/ca.crt").exists():
        raise Failure("the reinstalled machine has got the keys, or has founded a second cluster")


# The phases after `cloud-init` use its cluster.
PHASES: dict[str, Callable[[Servers], None]] = {
    "ansible": ansible,
    "cloud-init": cloud_init,
    "capture": capture,
    "stop": stop,
    "drill": drill,
    "workload": workload,
    "reinstall": reinstall,
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--package", type=Path, required=True)
    parser.add_argument("--phases", nargs="+", choices=PHASES, default=list(PHASES))
    options = parser.parse_args()
    phases = [name for name in PHASES if name in options.phases]
    if phases != ["ansible"] and "cloud-init" not in phases:
        parser.error("these phases need the phase cloud-init")
    with machines.test_run("rented") as (folder, log):
        servers = Servers(folder, log, options.package.resolve())
        try:
            machines.LAYERS[:] = [Path(machines.host('echo "$base-rented"'))]
            servers.prepare()
            for name in phases:
                began = time.monotonic()
                PHASES[name](servers)
                print(f"{name} passed in {time.monotonic() - began:.0f} s", flush=True)
        finally:
            ignore_signals()
            servers.processes.end()
            machines.save_journals(folder, servers.machines)
    return 0


exit_with(main, "make test-install: ")
