"""The operator's machines, what the operator knows about them, and how a command is typed: badly, at times."""

import os
import re
import shlex
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import TextIO, TypeVar

from Tests.Support.Harness import Failure
from Tests.Support.Harness.machines import together
from Tests.Support.Harness.waiting import Patience
from Tests.Support.standing.client import Access
from Tests.Support.standing.data import DataWorkload
from Tests.Support.standing.history import Destruction, Restore
from Tests.Support.standing.invariant import Clause

from ..machines import SHARED, TAG, Machine, Result, delete, mount
from .api import API, Unanswered, credentials
from .load import Clients
from .plan import MASTERS, WORKERS, Kind, Mishap, Start, Step

Value = TypeVar("Value")
SHARED_ADDRESS: str = "10.99.0.250"
# The machines have no watchdog. They share the host's disk, and must not evict pods because others have filled that.
WORKER_FLAGS: str = "--fencing-watchdog none --eviction-hard memory.available<100Mi,nodefs.available<1%"


class Law(StrEnum):
    WRITES = "no acknowledged write is lost"
    ONE_WRITER = "there are never two writers"
    TRUTH = "the API says what runs"
    INFORMER = "the informer equals a fresh list"
    SERVICE = "the cluster serves, or the verdict's remedy works"
    MANUAL = "the manual's commands work"
    TURN = "planned work never takes a second master, or leaves a state that the verdict does not name"
    SECRECY = "an encrypted network shows no pod's packet"


class Broken(Exception):
    def __init__(self, law: Law | Clause, evidence: str) -> None:
        super().__init__(f"'{law}' is broken: {evidence}")
        self.law: Law | Clause = law


def slowness() -> float:
    """The factor by which waits and commands take longer on an overloaded host."""
    return max(1, os.getloadavg()[0] / (8 * (os.cpu_count() or 1)))


def eventually(attempt: Callable[[], Value], seconds: float = 90) -> Value:
    return Patience(seconds * slowness(), pause_seconds=1, tolerated=(Broken, Unanswered)).retry(attempt)


@dataclass(frozen=True)
class Moment:
    """What a backup or a snapshot has."""

    owed: frozenset[str]
    pods_max: int
    authority: str
    time: float


class Cluster:
    def __init__(self, log: TextIO, newer: Path | None, start: Start) -> None:
        self.start: Start = start
        self.log: TextIO = log
        self.newer: Path | None = newer
        self.commands: list[str] = []
        self.step: Step = Step(Kind.DEPLOY)
        self.machines: dict[str, Machine] = {}
        self.addresses: list[int] = list(range(1, 250))
        self.desk: str = "m1"  # the master whose kubeconfig the clients have
        self.clients: Clients = Clients(lambda: API(self[self.desk], SHARED_ADDRESS, seconds=3 * slowness()))
        self.data: DataWorkload = DataWorkload(self.access, f"/run/netns/{TAG}", Path(log.name).with_name("data.log"))
        self.backups: list[tuple[str, Moment]] = []
        self.snapshot: Moment | None = None  # the last one, while members, addresses and keys are the same
        self.snapshot_times: dict[Path, float] = {}
        self.pods_max: int = 110
        self.has_settings: bool = False
        self.has_generations: bool = True  # releases without them lack `tern config`, `remove` and `replace` too
        self.yes: str = " --yes"  # empty for a release whose commands lack the flag
        self.has_turn: bool = True  # releases without it lack `tern reboot` too
        self.has_transfers: bool = True  # whether the release backs up, restores and moves volumes
        self.reboots: list[str] = []  # the machines that have rebooted in this step
        self.excused: str = ""  # a master that has lost its power so recently that planned work cannot know

    def __getitem__(self, name: str) -> Machine:
        return self.machines[name]

    @property
    def api(self) -> API:
        return API(self[self.desk], self[self.desk].address, seconds=70)

    def access(self) -> Access:
        try:
            return Access(SHARED_ADDRESS, 6443, credentials((self[self.desk].root / "etc/tern/kubeconfig").read_text()))
        except Failure as error:
            raise ValueError(f"the kubeconfig of {self.desk} is being written") from error

    def others(self, name: str) -> list[Machine]:
        return [self[each] for each in MASTERS if each != name]

    def learn_abilities(self) -> None:
        """Asks the installed program what its release can do."""
        self.has_generations = "--original-is-gone" in self["m1"].run("tern restore --help").output
        self.yes = " --yes" if "--yes" in self["m1"].run("tern restore --help").output else ""
        self.has_turn = "resume" in self["m1"].run("tern turn --help").output
        self.has_transfers = "--stop-first" in self["m1"].run("tern volume move --help").output

    def moment(self) -> Moment:
        authority = (self[self.desk].root / "var/lib/tern/pki/ca.crt").read_text()
        return Moment(self.clients.owed, self.pods_max, authority, time.time())

    def go_back(self, moment: Moment) -> None:
        """For a loss that was announced. No master may serve meanwhile."""
        self.clients.go_back(moment.owed)
        self.data.tell(Restore(moment.time))
        self.pods_max = moment.pods_max

    def record(self, line: str) -> None:
        print(time.strftime("%T"), line, file=self.log, flush=True)
        if line.startswith("#"):
            self.data.note(line)
        if self.commands[-1:] != [line]:
            self.commands.append(line)

    def attempt(self, machine: Machine, command: str) -> Result:
        self.record(f"{machine}$ " + re.sub(r"(--token|--ca-hash|--identity-key) \S+", r"\1 ...", command))
        result = machine.run(command)
        lines = result.output.splitlines() + ([] if result.ok else ["(failed)"])
        print("".join(f"    {machine.name}: {line}\n" for line in lines), end="", file=self.log, flush=True)
        return result

    def run(self, machine: Machine, command: str, done: str = "") -> str:
        """`done` matches a refusal which says that the work is done already."""
        result = self.attempt(machine, command)
        if not result.ok and "is not ready; repeat" in result.output:
            result = self.attempt(machine, command)
        if not result.ok and (request := re.search(r"run 'kubectl delete csr (\S+)' first", result.output)):
            self.delete(f"/apis/certificates.k8s.io/v1/certificatesigningrequests/{request[1]}")
            result = self.attempt(machine, command)
        if not result.ok and not (done and re.search(done, result.output)):
            raise Broken(Law.MANUAL, f"on {machine}, {command}:\n{result.output}")
        return result.output

    def fumble(self, machine: Machine, command: str, seconds: float, wrong: Machine | None, done: str = "") -> str:
        """Runs a command of about `seconds` with the step's mishap. On `wrong` it may fail, but must do no harm."""
        match self.step.mishap:
            case Mishap.INTERRUPTED:
                delay = seconds * slowness() * (self.step.choice + 1) / 100
                said = self.attempt(machine, f"timeout --foreground -s KILL {delay:.2f} {command}").output
            case Mishap.REPEATED:
                said = self.run(machine, command)
            case Mishap.MISPLACED if wrong:
                self.attempt(wrong, command)
                said = ""
            case _:
                return self.run(machine, command)
        return said + self.run(machine, command, done)

    def new_address(self) -> str:
        return f"10.99.0.{self.addresses.pop(0)}"

    def new_hardware(self, name: str) -> Machine:
        address = self.new_address()
        return Machine(f"pc{address.rpartition('.')[2]}", name, address)

    def new_machine(self, name: str, clone_of: Machine | None = None) -> Machine:
        machine = self.new_hardware(name)
        self.record(f"# {machine} is " + (f"a clone of {clone_of}" if clone_of else "a new machine with the package"))
        if clone_of:
            clone_of.save_disk(machine.disk)
        mount(machine.disk, machine.root)
        machine.boot()
        return machine

    def provide(self, names: Iterable[str]) -> None:
        together(lambda name: self.machines.update({name: self.new_machine(name)}), names)

    def power_off(self, machines: list[Machine]) -> None:
        self.record(f"# power off: {' '.join(map(str, machines))}")
        together(Machine.power_off, machines)

    def boot(self, machines: list[Machine]) -> None:
        self.record(f"# power on: {' '.join(map(str, machines))}")
        together(Machine.boot, machines)

    def discard(self, machines: list[Machine]) -> None:
        self.power_off(machines)
        for machine in machines:
            if machine is self.machines.get(machine.name):
                self.data.tell(Destruction(time.time(), machine.name))
        delete(*(path for machine in machines for path in (machine.root, machine.disk, *machine.snapshots)))

    def invitation(self, as_master: bool) -> str:
        role = "master --ttl 2h" if as_master else "worker"
        return join_command(eventually(lambda: self.run(self[self.desk], f"tern token create --join {role}")))

    def enrol(self, name: str, join: str) -> None:
        """Runs a join command on a machine that has no role yet."""
        if "--identity-key" not in join:
            join += f" -- {shlex.join(WORKER_FLAGS.split())}"
        elif name in WORKERS:
            join = f"{join.removesuffix(' --worker')} --worker --worker-options '{WORKER_FLAGS}'"
        # On a master without a worker, a command with --worker is no mistake: it adds one.
        is_wrong = "--identity-key" in join and (self.desk in WORKERS or name not in WORKERS)
        self.fumble(self[name], join, 10, self[self.desk] if is_wrong else None)
        for archive in sorted(SHARED.glob("*.tar")) if name in WORKERS else []:
            self.load_image(name, archive.name)

    def load_image(self, name: str, archive: str) -> None:
        eventually(lambda: self.run(self[name], f"tern image load /shared/{archive}"))

    def delete(self, path: str) -> None:
        self.record(f"kubectl delete --raw '{path}'")
        eventually(lambda: self.api.call("DELETE", path))

    def patch_node(self, name: str, patch: dict[str, object], command: str) -> None:
        self.record(command)
        eventually(lambda: self.api.call("PATCH", f"/api/v1/nodes/{name}", patch))

    def replace(self, name: str) -> None:
        self.desk, self.snapshot = self.others(name)[0].name, None
        self.discard([self[name]])
        self.provide([name])
        if self.has_generations:
            join = join_command(eventually(lambda: self.run(self[self.desk], f"echo yes | tern replace {name}")))
        elif name in MASTERS:
            join = f"{self.invitation(True)} --name {name} --replace{self.yes}"
        else:
            self.delete(f"/api/v1/nodes/{name}")
            join = self.invitation(False)
        self.enrol(name, join)


def join_command(output: str) -> str:
    if not (found := re.search(r"tern join .*--token.*", output)):
        raise Broken(Law.MANUAL, f"no join command in:\n{output}")
    return found[0]
