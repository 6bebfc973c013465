"""The tests of a built bundle, and what each of them needs in order to run.

The need follows from a test's target and from the words of its source file, so a new test needs no entry here.
"""

import enum
import json
import re
import subprocess
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any


class Need(enum.Enum):
    """What a group of tests needs. Each need has a lane of its own."""

    CLUSTER = "cluster"  # a development cluster
    DEBIAN = "debian"  # a machine with systemd, for the package
    MACHINE = "machine"  # mounts, cgroups, loop devices, network namespaces
    RUNTIME = "runtime"  # a private containerd
    SERVERS = "servers"  # ports of loopback
    SEEDS = "seeds"  # minutes of processor time
    PURE = "pure"  # nothing


# A file without these words waits for nothing, starts no program and can run on every machine.
WAITS = re.compile(
    r"\bawait\b|\.wait\(\)|blockUntil|usleep|popen|Shell\.|Subprocess|ChildProcess|InstalledCluster|\.enabled\("
)
# The variable in which `Tests/Support/Tools/containerd.sh` passes its socket.
RUNTIME_VARIABLE = "TERN_TEST_RUNTIME"
MACHINE_TARGETS = {"DurabilityTests", "SystemTests", "WorkerTests"}


@dataclass(frozen=True)
class Test:
    id: str  # Target.Suite/`name`()/File.swift:line:column
    name: str
    file: Path

    @property
    def target(self) -> str:
        return self.id.partition(".")[0]

    @property
    def suite(self) -> str:
        """The outermost suite; the file's name for a test outside every suite."""
        found = re.match(r"\w+\.(\w+)/", self.id)
        return found[1] if found else self.file.name

    @property
    def place(self) -> str:
        """File.swift:line:column"""
        return self.id.rpartition("/")[2]

    @property
    def title(self) -> str:
        return f"{self.target}.{self.suite}/{self.name}"


@dataclass(frozen=True)
class Group:
    """Tests that run in one process, because they share a suite's set-up."""

    need: Need
    tests: list[Test]


def records(path: Path) -> Iterator[tuple[str, dict[str, Any]]]:
    """Kind and payload of each record of Swift Testing's event stream, without a line that a crash has cut short."""
    with path.open(encoding="utf-8", errors="replace") as lines:
        for line in lines:
            if line.endswith("\n"):
                record = json.loads(line)
                yield record["kind"], record["payload"]


def bundle_command(bundle: Path, events: Path) -> list[str]:
    stream = ["--event-stream-version", "0", "--event-stream-output-path", str(events)]
    return [str(bundle), "--testing-library", "swift-testing", *stream]


def listed(bundle: Path) -> list[Test]:
    """Every test function of the bundle, in the order of the sources."""
    with tempfile.TemporaryDirectory() as folder:
        events = Path(folder, "events")
        subprocess.run([*bundle_command(bundle, events), "--list-tests"], stdout=subprocess.DEVNULL, check=True)
        functions = [test for kind, test in records(events) if kind == "test" and test["kind"] == "function"]
    functions.sort(key=lambda test: (test["sourceLocation"]["fileID"], test["sourceLocation"]["line"]))
    return [
        Test(test["id"], test.get("displayName", test["name"]), Path(test["sourceLocation"]["_filePath"]))
        for test in functions
    ]


def need_of(target: str, source: str) -> Need:
    if target == "SimulationTests":
        return Need.SEEDS
    if not WAITS.search(source):
        return Need.PURE
    if RUNTIME_VARIABLE in source:
        return Need.RUNTIME
    if target == "ClusterTests":
        return Need.CLUSTER
    return Need.MACHINE if target in MACHINE_TARGETS else Need.SERVERS


def groups(tests: list[Test]) -> list[Group]:
    suites: dict[tuple[str, str], list[Test]] = defaultdict(list)
    for test in tests:
        suites[test.target, test.suite].append(test)
    found = []
    for (target, _), members in suites.items():
        source = "".join(file.read_text(encoding="utf-8") for file in {test.file for test in members})
        found.append(Group(need_of(target, source), members))
    return found
