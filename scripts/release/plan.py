"""The runs of `make test-release`, derived from the Makefile and Tests/System. A new test needs no entry here.

A test whose line of help has `SEED=` gets the seed, and one whose help says "needs `make up`" gets a cluster.
"""

import re
import shlex
from dataclasses import dataclass
from pathlib import Path

from . import Refusal

TARGET = re.compile(r"^(test|test-[\w-]+|sim|chaos[\w-]*|fuzz|soak):(?!=)(.*)", re.MULTILINE)
SYSTEM_TEST_HELP = re.compile(r"^## (.*)", re.MULTILINE)
CONFORMANCE = "conformance"

# Targets whose variables choose between different tests. Every other target runs once, with its defaults.
VARIANTS = {
    "sim": ["COUNT=50", "CLUSTER=1 COUNT=100"],
    # Its parts `health` and `adopt` are system tests.
    "test-long": ["WHAT=seeds", "WHAT=load", "WHAT=model", "WHAT=twin"],
    # `test-long` and `test-install` run these two.
    "model": [],
    "install": [],
    "tutorial": ["", "PAGE=operate/ingress.md"],
    "test-install": [
        "", "WHAT=survival", "WHAT=volumes", "WHAT=fencing", "WHAT=fleet", "WHAT=reboot", "WHAT=routine", "WHAT=rented",
        "WHAT=manual", "WHAT=year SEED={seed}",
    ],
}
# Targets that cannot run here, with the reason.
OBSTACLES: dict[str, str] = {"storage": "it needs a cluster with a storage driver"}
# Targets that cannot use the release program, with the build of the same commit that they make instead.
OWN_BUILDS = {"readme": "own quick build", "chaos-check": "own quick build", "arm64": "own arm64 build"}
# Variables that shorten a test or give it another program, apart from those that the Makefile expands. `make` would
# pass the command line of `make test-release` on in the first three.
CHOICES = {
    "MAKEFLAGS", "MFLAGS", "MAKEOVERRIDES", "MAKELEVEL", "FILTER", "REPEAT", "REPLAY", "PHASES", "UPDATE", "BUILT",
    "TERN", "PACKAGE", "PROGRAMS", "TERN_TEST_BUILD",
}


@dataclass(frozen=True)
class Run:
    """One row of the table."""

    target: str  # a target of make, or the name of a system test
    name: str  # the arguments of make
    command: str  # a line of shell
    needs_cluster: bool = False
    obstacle: str | None = None  # why it is not run


@dataclass(frozen=True)
class Suite:
    """The programs and image archives of Kubernetes' conformance suite."""

    e2e: Path
    ginkgo: Path
    images: list[Path]


def make(arguments: str) -> str:
    return f"make {arguments} RELEASE=1"


def system_tests(root: Path) -> dict[str, str]:
    """The help of each system test, by its name."""
    scripts = sorted(root.glob("Tests/System/*/run.sh"))
    return {each.parent.name: " ".join(SYSTEM_TEST_HELP.findall(each.read_text(encoding="utf-8"))) for each in scripts}


def target_runs(makefile: str, system: dict[str, str], seed: int) -> list[Run]:
    helps: dict[str, str] = {}
    for target, rest in TARGET.findall(makefile):
        helps[target] = helps.get(target, "") + rest
    helps.pop("test-release", None)
    helps.pop("test-system", None)
    runs = []
    for target, text in (helps | system).items():
        words = f"test-system NAME={target}" if target in system else target
        for variant in VARIANTS.get(target, [""]):
            seeded = f"SEED={seed}" if "SEED=" in text and "SEED=" not in variant else ""
            name = " ".join(filter(None, [words, variant.format(seed=seed), seeded]))
            runs.append(Run(target, name, make(name), "needs `make up`" in text, OBSTACLES.get(target)))
    return runs


def conformance_run(suite: Suite | None) -> Run:
    """The command is that of the README in this folder."""
    if suite is None:
        return Run(CONFORMANCE, CONFORMANCE, "", obstacle="E2E=FILE names no e2e.test")
    lines = [". .tern/env"]
    if suite.images:
        lines.append(shlex.join(["tern", "image", "load", *map(str, suite.images)]))
    ginkgo = [str(suite.ginkgo), "--procs=8", "--timeout=4h", r"--focus=\[Conformance\]", str(suite.e2e)]
    lines.append(shlex.join(ginkgo) + ' -- --provider=skeleton --kubeconfig="$KUBECONFIG"')
    return Run(CONFORMANCE, CONFORMANCE, " && ".join(lines), needs_cluster=True)


def chosen(runs: list[Run], targets: list[str]) -> list[Run]:
    """The runs of these targets, or of all if none is named, without those that have an obstacle."""
    known = list(dict.fromkeys(run.target for run in runs))
    for target in targets:
        if target not in known:
            raise Refusal(f"{target} is no test target; choose among {' '.join(known)}")
    for run in runs:
        if run.obstacle and run.target in targets:
            raise Refusal(f"{run.target} cannot run, because {run.obstacle}")
    return [run for run in runs if not run.obstacle and (not targets or run.target in targets)]


def environment(outer: dict[str, str], makefile: str) -> dict[str, str]:
    """The environment in which each target has its defaults."""
    unwanted = CHOICES | set(re.findall(r"\$\(([A-Z][A-Z0-9_]*)\)", makefile))
    return {name: value for name, value in outer.items() if name not in unwanted}
