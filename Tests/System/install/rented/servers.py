"""Machines on routed networks, and what their operator runs on the router: a web server, haproxy and Ansible."""

import hashlib
import json
import re
import shutil
import sys
from pathlib import Path
from typing import TextIO

from Tests.Support.Harness import Failure, manual
from Tests.Support.Harness.commands import Commands, run
from Tests.Support.Harness.machines import together
from Tests.Support.Harness.processes import Processes
from Tests.Support.standing.workload import Workload

from ..machines import SHARED, TAG, WORK, Machine, delete, mount
from ..work import PATIENCE, Cluster

ROUTER: str = "10.99.0.254"
PACKAGE_PORT: int = 8000
# The only data source is a folder, so cloud-init asks no address for metadata. The harness sets up the network, and
# the bare system has no locale.
CLOUD_SETTINGS: str = """\
datasource_list: [NoCloud]
network: {config: disabled}
apt: {preserve_sources_list: true}
locale: false
ssh_genkeytypes: [ed25519]
"""


def server(number: int, name: str) -> Machine:
    return Machine(f"pc{number}", name, f"10.99.{number}.1")


def replaced(text: str, pattern: str, new: str) -> str:
    result, count = re.subn(pattern, lambda _: new, text, flags=re.MULTILINE)
    if count != 1:
        raise Failure(f"'{pattern}' matches {count} times in:\n{text}")
    return result


class Servers(Cluster):
    """Three masters that all run pods. The files for cloud-init and Ansible are those in the package."""

    def __init__(self, folder: Path, log: TextIO, package: Path) -> None:
        super().__init__(folder, log)
        self.machines = [server(number, f"m{number}") for number in (1, 2, 3)]
        self.desk, self.workers = self.machines[0], list(self.machines)
        self.workload = Workload(self.kubeconfig, self.load_image, f"/run/netns/{TAG}", folder, has_add_ons=False)
        self.processes = Processes(folder)
        self.package = package
        self.seed: str = ""  # the file that cloud-init gets

    def prepare(self) -> None:
        files = WORK / "pc-files"
        run("dpkg-deb", "--extract", self.package, files)
        shutil.copy(self.package, files / "tern.deb")
        self.examples = files / "usr/share/doc/tern/examples"
        self.program = files / "usr/bin/tern"
        self.package_url = f"http://{ROUTER}:{PACKAGE_PORT}/tern.deb"
        self.package_hash = hashlib.sha256(self.package.read_bytes()).hexdigest()
        self.serve("web", sys.executable, "-m", "http.server", "--bind", ROUTER, "--directory", files, PACKAGE_PORT)

    def serve(self, name: str, *words: object) -> None:
        self.processes.start(name, "ip", "netns", "exec", TAG, *words)

    def new_secret(self) -> str:
        return run(self.program, "token", "secret").strip()

    def install(self, machine: Machine, user_data: str) -> None:
        """Gives the machine a new system without Tern. Its mirror is empty, since it has what the package needs."""
        machine.power_off()
        delete(machine.root, machine.disk)
        mount(machine.disk, machine.root)
        seed = machine.root / "var/lib/cloud/seed/nocloud"
        seed.mkdir(parents=True)
        (seed / "meta-data").write_text(json.dumps({"instance-id": machine.label, "local-hostname": machine.name}))
        (seed / "user-data").write_text(user_data)
        (machine.root / "etc/cloud/cloud.cfg.d/90_dpkg.cfg").write_text(CLOUD_SETTINGS)
        (machine.root / "etc/apt/sources.list").write_text("")
        (machine.root / "etc/hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {machine.name}\n")

    def user_data(self, secret: str, master_flags: str) -> str:
        text = (self.examples / "cloud-init.yaml").read_text()
        values = {
            "package_url": self.package_url,
            "package_sha256": self.package_hash,
            "masters": ",".join(machine.address for machine in self.machines),
            "secret": secret,
            "options": f"--worker --control-plane-endpoint {ROUTER}:6443",
            "master_flags": master_flags,
        }
        for name, value in values.items():
            text = replaced(text, f"^    {name}='.*'$", f"    {name}='{value}'")
        return text

    def wait_for_output(self, machine: Machine, text: str) -> None:
        log = machine.root / "var/log/cloud-init-output.log"
        PATIENCE.wait(f"{log} has '{text}'", lambda: log.exists() and text in log.read_text())

    def wait_for_cloud_init(self, machines: list[Machine]) -> None:
        command = "cloud-init status --wait >/dev/null || { tail -n 30 /var/log/cloud-init-output.log; exit 1; }"
        together(lambda machine: self.run(machine, command), machines)

    def wait_for_nodes(self, machines: list[Machine]) -> None:
        names = " ".join(machine.name for machine in machines)
        PATIENCE.retry(lambda: self.kubectl(f"wait node {names} --for=condition=Ready"))

    def start_haproxy(self) -> None:
        """With the configuration of the manual. From now on the clients reach the API through it."""
        own = {f"10.0.0.{number}:": f"{machine.address}:" for number, machine in enumerate(self.machines, 1)}
        own["/etc/haproxy/tern-ca.crt"] = str(self.folder / "ca.crt")
        text = manual.block("operate/api-balancer.md", "haproxy", own)
        shutil.copy(self.desk.root / "var/lib/tern/pki/ca.crt", self.folder)
        head = "global\n    log stdout local0\n    maxconn 1000\ndefaults\n    log global\n"
        (self.folder / "haproxy.cfg").write_text(head + text)
        self.serve("haproxy", "haproxy", "-db", "-f", self.folder / "haproxy.cfg")
        self.run(self.desk, "tern kubeconfig >/shared/kubeconfig")
        if f"server: https://{ROUTER}:6443" not in (SHARED / "kubeconfig").read_text():
            raise Failure("the printed kubeconfig does not name haproxy")
        shutil.copy(SHARED / "kubeconfig", self.kubeconfig)

    def play(self, workers: list[Machine], variables: dict[str, str]) -> dict[str, int]:
        """Runs the play over ssh, and returns the number of changes by machine."""
        common = {
            "ansible_user": "root",
            "ansible_ssh_private_key_file": str(self.folder / "key"),
            "ansible_ssh_common_args": "-F /dev/null -o UserKnownHostsFile=/dev/null -o StrictHostKeyChecking=no",
            "ansible_ssh_args": "",
            "ansible_pipelining": True,
        }
        groups = {"masters": self.machines, "workers": workers}
        inventory = {name: {"hosts": {each.address: common for each in group}} for name, group in groups.items()}
        (self.folder / "inventory.json").write_text(json.dumps(inventory))
        package = {"tern_package_url": self.package_url, "tern_package_sha256": self.package_hash}
        environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": str(self.folder), "LC_ALL": "C.UTF-8"}
        output = Commands(self.folder, environment).run(
            "ip", "netns", "exec", TAG, "ansible-playbook", "-i", "inventory.json", "-e",
            json.dumps(package | variables), self.examples / "ansible.yaml")
        self.note(output)
        changes = re.findall(r"^(\S+) +: ok=\d+ +changed=(\d+)", output, re.MULTILINE)
        return {host: int(count) for host, count in changes}
