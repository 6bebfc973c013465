"""The mode "charts": Helm installs, upgrades, rolls back and uninstalls each chart on both control planes.

After each command, Helm's exit status and the release's objects are compared, with the fields that Helm owns. No pod
runs, so hooks are off, and the status of the objects is left to the mode "states".
"""
import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

from .accepted import Accepted
from .client import Answer
from .compare import Outcome, differences
from .normalise import Normaliser
from .search import Finding, Limits, Tally, report
from .servers import ControlPlane
from .tree import JSON, without

COMMAND_SECONDS_MAX = 300
# Whether Helm applies on the server, at the installation and after it.
WAYS = [("true", "true"), ("false", "false"), ("false", "true")]
# Controllers write these some time after Helm has returned.
WRITTEN_LATER = [("status",), ("metadata", "generation"),
                 ("metadata", "annotations", "deployment.kubernetes.io/revision")]


class Release:
    """One release on one control plane."""

    def __init__(self, plane: ControlPlane, namespace: str) -> None:
        self.plane, self.namespace = plane, namespace
        self.normaliser = Normaliser(datetime.now(UTC))
        self.manifests: set[str] = set()  # of every revision, so that an object that should be gone is looked for

    def _run(self, program: str, *arguments: str, given: str = "") -> subprocess.CompletedProcess[str]:
        folder = self.plane.folder
        return subprocess.run(
            [self.plane.reference / program, *arguments], input=given, capture_output=True, text=True,
            timeout=COMMAND_SECONDS_MAX, env={"HOME": str(folder), "KUBECONFIG": str(folder / "kubeconfig")})

    def perform(self, arguments: list[str]) -> tuple[Answer, dict[str, JSON]]:
        self._run("kubectl", "config", "set-context", "--current", f"--namespace={self.namespace}").check_returncode()
        result = self._run("helm", *arguments)
        if result.returncode:
            return Answer(1, {"kind": "Status", "message": self.normaliser.text(result.stderr)}), {}
        if arguments[0] != "uninstall":
            self.manifests.add(self._run("helm", "get", "manifest", arguments[1]).stdout)
        read = self._run("kubectl", "get", "--ignore-not-found", "--show-managed-fields", "-o=json", "-f", "-",
                         given="\n---\n".join(self.manifests))
        if read.returncode:
            raise RuntimeError(f"{self.plane.name}: {read.stderr}")
        found = json.loads(read.stdout or '{"items": []}')
        objects = {f"{each['kind']} {each['metadata']['name']}": each for each in found.get("items", [found])
                   if "deletionTimestamp" not in each["metadata"]}
        return Answer(0), {name: self._seen(objects[name]) for name in sorted(objects)}

    def _seen(self, document: JSON) -> JSON:
        for place in WRITTEN_LATER:
            document = without(document, place)
        metadata = document["metadata"]
        metadata["managedFields"] = [each for each in metadata.get("managedFields", []) if each["manager"] == "helm"]
        return self.normaliser.document(document)


class Charts(Tally):
    def __init__(self, planes: list[ControlPlane], folder: Path | None, accepted: list[Accepted], limits: Limits):
        super().__init__(limits)
        self.planes, self.accepted = planes, accepted
        self.charts = sorted(each.parent for each in folder.absolute().glob("*/old")) if folder else []
        if not self.charts:
            raise RuntimeError("--charts must name a folder with NAME/old and NAME/new: two versions of each chart")
        for plane in planes:
            plane.start_controllers()

    def run(self, seed: int) -> None:
        for chart in self.charts:
            for first, later in WAYS:
                if not self.is_over(self.codes.total()):
                    self._walk(seed, chart.name, _commands(chart, first, later))

    def _walk(self, seed: int, chart: str, commands: list[list[str]]) -> None:
        self.walk_count += 1
        releases = [Release(plane, chart) for plane in self.planes]
        for index, command in enumerate(commands):
            with ThreadPoolExecutor() as pool:
                (answer, ours), (reference, theirs) = pool.map(Release.perform, releases, [command] * 2)
            self.codes[reference.code] += 1
            if reference.code:
                print(f"Kubernetes refuses helm {' '.join(command)}: {reference.body['message']}", flush=True)
            for name in sorted({*ours, *theirs}) if answer.code == reference.code == 0 else [""]:
                found = differences(Outcome(answer, ours.get(name), True), Outcome(reference, theirs.get(name), True))
                for difference in found:
                    kind = name.partition(" ")[0]
                    if reasons := [entry.reason for entry in self.accepted if entry.covers(kind, difference)]:
                        self.excused[reasons[0]] += 1
                        continue
                    if difference.signature not in self.findings:
                        steps = [f"helm {' '.join(each)}" for each in commands[:index + 1]]
                        print("\n".join(report([*steps, f"# {name}"], [difference])), flush=True)
                    self.findings.setdefault(difference.signature, Finding(seed)).kinds[chart] += 1


def _commands(chart: Path, first: str, later: str) -> list[list[str]]:
    values = [f"--values={file}" for file in chart.glob("values.yaml")]
    commands = [["install", chart.name, f"{chart}/old", "--create-namespace", f"--server-side={first}", *values],
                ["upgrade", chart.name, f"{chart}/new", f"--server-side={later}", *values],
                ["rollback", chart.name, f"--server-side={later}"], ["uninstall", chart.name]]
    return [[*command, "--no-hooks"] for command in commands]
