"""`make test-install WHAT=manual`: runs the commands of the operators' pages on installed machines."""

import argparse
import re
import shutil
import ssl
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import TextIO

from Tests.Support.Harness import Failure
from Tests.Support.Harness.commands import run
from Tests.Support.Harness.machines import together
from Tests.Support.Harness.network import entered
from Tests.Support.Harness.program import exit_with
from Tests.Support.Harness.waiting import Patience

from .. import machines
from ..machines import SHARED, TAG, WORK, Machine
from ..work import Cluster
from . import plan
from .pages import Holds, NotRun, Own, Step, Typed

PATIENCE: Patience = Patience(120, pause_seconds=1, tolerated=(Failure,))
SWITCH: str = "10.99.0.254"
IMAGE_SCRIPT: str = "Tests/System/install/image.sh"
PROFILE: str = "cd; export PATH=$PATH:/shared KUBECONFIG=/etc/tern/kubeconfig"
SSH_KEYS: str = """mkdir -p -m 700 .ssh; cp /shared/id_ed25519 .ssh; cp /shared/id_ed25519.pub .ssh/authorized_keys
    echo 'StrictHostKeyChecking no' >.ssh/config"""


class Receiver(BaseHTTPRequestHandler):
    """Takes the messages of `tern notify` and the pulls of images, and writes them to /shared/received."""

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
        with open(SHARED / "received", "a") as file:
            print(self.command, self.path, body, file=file)
        self.send_response(204)
        self.end_headers()

    do_POST = do_HEAD = do_GET

    def log_message(self, *_: object) -> None:
        pass


def registry_identity() -> ssl.SSLContext:
    certificate, key = SHARED / "registry.crt", SHARED / "registry.key"
    run("openssl", "req", "-x509", "-nodes", "-subj", "/CN=registry", "-addext", f"subjectAltName=IP:{SWITCH}",
        "-keyout", key, "-out", certificate)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    return context


def receive(port: int, tls: ssl.SSLContext | None = None) -> None:
    with entered(f"/run/netns/{TAG}"):
        server = ThreadingHTTPServer((SWITCH, port), Receiver)
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()


class Reader(Cluster):
    def __init__(self, folder: Path, log: TextIO) -> None:
        super().__init__(folder, log)
        self.machines.append(Machine("pc4", "w2", "10.99.0.4"))

    def install(self, package: Path) -> None:
        machines.LAYERS[:] = [Path(machines.host('echo "$base-manual"'))]
        machines.add_package(package, WORK / "pc-package")
        shutil.copy(shutil.which("kubectl") or "kubectl", SHARED)
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", SHARED / "id_ed25519")
        run("env", "IMAGE=example.com/unused:1", 'START=["/bin/unused"]', "sh", IMAGE_SCRIPT, SHARED / "unused.tar")
        receive(8000)
        receive(8443, registry_identity())
        together(lambda machine: machines.mount(machine.disk, machine.root), self.machines)
        together(Machine.boot, self.machines)
        together(lambda machine: self.shell(machine, SSH_KEYS), self.machines)

    def named(self, names: str) -> list[Machine]:
        return [machine for machine in self.machines if machine.name in names.split()]

    def shell(self, machine: Machine, script: str) -> str:
        """The pages' machines are in 10.0.0.0/24."""
        return self.run(machine, f"{PROFILE}\n{script.replace('10.0.0.', '10.99.0.')}")

    def follow(self, step: Step) -> None:
        match step:
            case NotRun():
                print(f"  not run, because {step.reason}: {step.commands[0].text.splitlines()[0]}", flush=True)
            case Own():
                for machine in self.named(step.on):
                    self.shell(machine, step.script)
            case Holds():
                together(lambda machine: PATIENCE.retry(lambda: self.shell(machine, step.script)), self.named(step.on))
            case Typed() if step.reboots:
                ended: list[bool] = []
                self.start_again(self.named(step.reboots), lambda: ended.append(self.type(step, self.desk)))
                PATIENCE.wait("the command has succeeded", lambda: ended)
            case Typed():
                for machine in self.named(step.on):
                    self.type(step, machine)

    def type(self, step: Typed, machine: Machine) -> bool:
        script = "\n".join(command.text for command in step.commands)
        for example, own in step.own.items():
            if example not in script:
                raise Failure(f"{step.commands[0].page} no longer has '{example}' in: {script}")
            script = script.replace(example, own)
        self.note(f"{machine.name} types: {script}")
        (machine.root / "root/typed.sh").write_text(f"{PROFILE}\n{script.replace('10.0.0.', '10.99.0.')}\n")
        start = "sh -e /root/typed.sh"
        if step.serves:
            start = f"systemd-run --unit typed -E HOME=/root {start}"
        elif step.answers:
            start = f"echo yes | script -qec '{start}' /dev/null"
        output = self.shell(machine, f"status=0; {start} || status=$?; [ $status = {step.status} ]")
        (SHARED / "printed").write_text(output)
        for command in step.commands:
            command.require_output(output)
        if not re.search(step.says, output):
            raise Failure(f"the output of '{script}' lacks '{step.says}':\n{output}")
        return True


def main() -> None:
    chapters = {chapter.__name__.replace("_", "-"): chapter for chapter in plan.ON_CLUSTER + plan.ALONE}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--package", type=Path, required=True)
    parser.add_argument("--phases", nargs="+", choices=chapters, default=list(chapters))
    options = parser.parse_args()
    chosen = [chapter for name, chapter in chapters.items() if name in options.phases]
    with machines.test_run("manual") as (folder, log):
        reader = Reader(folder, log)
        try:
            reader.install(options.package)
            for chapter in [plan.found] * (chosen[0] in plan.ON_CLUSTER) + chosen:
                began = time.monotonic()
                for step in chapter():
                    reader.follow(step)
                print(f"{chapter.__name__} passed in {time.monotonic() - began:.0f} s", flush=True)
        finally:
            machines.save_journals(folder, reader.machines)


exit_with(main, "make test-install: ")
