"""The programs of Kubernetes with which Tern is compared: the fetched ones, or others from a folder."""
import re
from functools import cache
from pathlib import Path

from Tests.Support.Harness.commands import attempt

# The minor version of Kubernetes that Tern serves.
SERVED_MINOR = 36
PROGRAMS = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy", "kubectl", "etcd",
            "helm"]


def gathered(fetched: Path, chosen: Path | None, empty: Path) -> Path:
    """A folder with all programs. Those of `chosen` take the place of the fetched ones; `empty` gets the links."""
    if chosen is None:
        return fetched
    if not any((chosen / name).exists() for name in PROGRAMS):
        raise RuntimeError(f"{chosen} has none of the programs {', '.join(PROGRAMS)}")
    for name in PROGRAMS:
        (empty / name).symlink_to(((chosen if (chosen / name).exists() else fetched) / name).absolute())
    return empty


@cache
def is_older(program: Path) -> bool:
    """Whether it is of an earlier version than the one that Tern serves."""
    said = attempt(program, "--version").stdout
    if not (version := re.search(r"\bv1\.(\d+)\.", said)):
        raise RuntimeError(f"{program.name} --version names no version of Kubernetes: {said}")
    return int(version[1]) < SERVED_MINOR
