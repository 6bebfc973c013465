"""Makes the workload's image from this machine's Python, with only the files that the pods load."""

import hashlib
import io
import json
import os
import re
import sys
import tarfile
from pathlib import Path

from Tests.Support.Harness.commands import Commands, attempt

NAME: str = "example.com/standing:1"
PYTHON: str = os.path.realpath(sys.executable)
HERE: Path = Path(__file__).resolve().parent
# Python loads runpy and the codec for host names only when it needs them, and finds its library by os.py.
LISTING: str = """
import encodings.idna, os, runpy, sys, standing.pods
for module in list(sys.modules.values()):
    print(getattr(module, "__file__", None) or "", getattr(module, "__cached__", None) or "", sep="\\n")
"""


def layer() -> bytes:
    listed = Commands(HERE.parent).run(PYTHON, "-S", "-B", "-c", LISTING).splitlines()
    files = {PYTHON, *(name for name in listed if os.path.isfile(name) and not name.startswith(f"{HERE}/"))}
    libraries = attempt("ldd", PYTHON, *(name for name in files if name.endswith(".so"))).stdout
    files.update(re.findall(r"(/\S+) \(0x", libraries))
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", dereference=True) as archive:
        for name in sorted(files):
            archive.add(name)
        for source in HERE.glob("*.py"):
            archive.add(source, f"standing/{source.name}")
    return buffer.getvalue()


def write(path: Path) -> None:
    """Writes an archive as `docker save` would."""
    content = layer()
    config = {
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine],
        "os": "linux",
        "config": {"Entrypoint": [PYTHON, "-S", "-m", "standing.pods"], "WorkingDir": "/"},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(content).hexdigest()}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [NAME], "Layers": ["layer.tar"]}]
    members = {"manifest.json": json.dumps(manifest).encode(), "config.json": json.dumps(config).encode()}
    with tarfile.open(path, "w") as archive:
        for name, data in {**members, "layer.tar": content}.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
