"""The load balancers of docs/operate/api-balancer.md, for three masters at the addresses of a development cluster."""

import shutil
from pathlib import Path

from . import Failure, manual
from .devcluster import address

PAGE: str = "operate/api-balancer.md"
MASTERS: dict[str, str] = {f"10.0.0.{each}:": f"{address(f'm{each}')}:" for each in (1, 2, 3)}


def haproxy(folder: Path, authority: Path) -> list[str]:
    """Like `nginx` and `cloud`, it writes a configuration into `folder`, and returns the words that serve port 6443."""
    return _haproxy(folder, manual.block(PAGE, "haproxy", MASTERS | {"/etc/haproxy/tern-ca.crt": str(authority)}))


def haproxy_for_kubernetes(folder: Path, authority: Path) -> list[str]:
    """It closes the connections of a server that is not ready: a cut-off kube-apiserver sends no client away."""
    changes = {"/etc/haproxy/tern-ca.crt": str(authority), "expect error-status L7OKC": "expect"}
    return _haproxy(folder, manual.block(PAGE, "haproxy", MASTERS | changes))


def cloud(folder: Path, authority: Path) -> list[str]:
    """haproxy stands in for a cloud's balancer with the page's settings."""
    interval, failures = manual.number(PAGE, "interval of the check"), manual.number(PAGE, "failures until unhealthy")
    return _haproxy(folder, "\n ".join([
        "listen cloud", "bind :6443", "mode tcp", "balance roundrobin", "timeout connect 5s", "timeout client 1h",
        "timeout server 1h", "retries 0", "option httpchk GET /readyz",
        f"default-server check check-ssl ca-file {authority} inter {interval}s fall {failures} rise 1",
        *(f"server {each[:-1]} {each}6443 on-marked-down shutdown-sessions" for each in MASTERS.values())]) + "\n")


def nginx(folder: Path, _authority: Path) -> list[str]:
    program = shutil.which("nginx")
    if not program:
        raise Failure("there is no nginx on PATH")
    module = Path(program).resolve().parents[1] / "lib/nginx/modules/ngx_stream_module.so"
    package = f"load_module {module};\ndaemon off;\npid nginx.pid;\nevents {{}}\n"
    (folder / "nginx.conf").write_text(package + manual.block(PAGE, "nginx", MASTERS))
    return [program, "-p", str(folder), "-c", "nginx.conf", "-e", "stderr"]


def _haproxy(folder: Path, sections: str) -> list[str]:
    (folder / "haproxy.cfg").write_text(f"global\n maxconn 1000\n{sections}")
    return ["haproxy", "-db", "-f", str(folder / "haproxy.cfg")]
