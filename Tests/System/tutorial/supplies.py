"""What the reader of a page downloads. A test has no registry, so it makes the images from the machine's programs."""

import hashlib
import io
import json
import os
import platform
import re
import shutil
import tarfile
from collections.abc import Callable
from pathlib import Path

from Tests.Support.Harness import Failure
from Tests.Support.Harness.devcluster import DevCluster

GATEWAY_API: str = "https://github.com/kubernetes-sigs/gateway-api/releases/download/v1.5.1/standard-install.yaml"


def archive(files: dict[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            tar.addfile(entry, io.BytesIO(content))
    return buffer.getvalue()


def load_image(cluster: DevCluster, reference: str, program: str) -> None:
    """The image has the program and its libraries, in the format of `docker save`."""
    path = shutil.which(program)
    if not path:
        raise Failure(f"there is no {program} on PATH")
    # ldd leaves out the loader of a program that has no libraries, so the shell's are added.
    libraries = re.findall(r"(/\S+) \(0x", cluster.attempt("ldd", path, "/bin/sh").stdout)
    layer = archive({program: Path(path).read_bytes()} | {
        os.path.normpath(each)[1:]: Path(each).read_bytes() for each in libraries})
    config = {
        "os": "linux", "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
        "config": {"Entrypoint": [f"/{program}"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}}
    manifest = [{"Config": "config.json", "RepoTags": [reference], "Layers": ["layer.tar"]}]
    documents = {"manifest.json": json.dumps(manifest).encode(), "config.json": json.dumps(config).encode()}
    (cluster.folder / "image.tar").write_bytes(archive(documents | {"layer.tar": layer}))
    cluster.tern("image", "load", "image.tar")


def ingress(cluster: DevCluster) -> None:
    """Without the Internet, the variable GATEWAY_API names a copy of that file."""
    if copy := os.environ.get("GATEWAY_API"):
        shutil.copy(copy, cluster.folder / "standard-install.yaml")
    else:
        cluster.run("curl", "-fsSLO", "--max-time", 120, GATEWAY_API)
    load_image(cluster, "traefik:v3.7.1", "traefik")


# By the page's path in docs. A page that is not listed needs only a running cluster.
SUPPLIES: dict[str, Callable[[DevCluster], None]] = {"operate/ingress.md": ingress}
