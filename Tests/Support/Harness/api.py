"""Bare HTTP requests to an API server, which cost far less than a start of kubectl, and the credentials for them."""

import base64
import http.client
import json
import re
import ssl
from dataclasses import dataclass
from pathlib import Path

from . import Failure
from .waiting import UNANSWERED

PORT = 6443


def field(kubeconfig: str, name: str) -> str:
    """A value of a kubeconfig that `tern` has written."""
    if not (found := re.search(rf' {name}: *"?([^\s"]+)', kubeconfig)):
        raise Failure(f"the kubeconfig has no {name}")
    return found[1]


def kubeconfig(server: str, authority: Path, user: dict[str, str]) -> str:
    return json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": "test",
        "clusters": [{"name": "test", "cluster": {"server": server, "certificate-authority": str(authority)}}],
        "users": [{"name": "test", "user": user}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]})


@dataclass(frozen=True)
class Credentials:
    """Files in PEM format."""

    authority: Path
    certificate: Path
    key: Path

    @staticmethod
    def extract(kubeconfig: str, folder: Path) -> "Credentials":
        """Writes those of a kubeconfig into the folder."""
        files = [folder / name for name in ("certificate-authority", "client-certificate", "client-key")]
        for file in files:
            file.write_bytes(base64.b64decode(field(kubeconfig, f"{file.name}-data")))
        return Credentials(*files)

    def tls(self) -> ssl.SSLContext:
        """Not the default context, whose demands on certificates depend on the version of Python."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.authority)
        context.load_cert_chain(self.certificate, self.key)
        return context


class Connection:
    """One connection for one thread. It opens with the first request, and again after an error. A body is JSON."""

    def __init__(self, address: str, port: int, tls: ssl.SSLContext | None, seconds: float, token: str = "") -> None:
        self.headers = {"content-type": "application/json"} | ({"authorization": f"Bearer {token}"} if token else {})
        self.http = (
            http.client.HTTPSConnection(address, port, timeout=seconds, context=tls) if tls
            else http.client.HTTPConnection(address, port, timeout=seconds))

    def send(self, method: str, path: str, body: object = None, **headers: str) -> http.client.HTTPResponse:
        self.http.request(method, path, None if body is None else json.dumps(body), self.headers | headers)
        return self.http.getresponse()

    def call(self, method: str, path: str, body: object = None, **headers: str) -> tuple[int, bytes]:
        """The status and the whole body."""
        try:
            response = self.send(method, path, body, **headers)
            return response.status, response.read()
        except UNANSWERED:
            self.close()
            raise

    def require(self, method: str, path: str, body: object = None, **headers: str) -> bytes:
        """The body of a request that must succeed."""
        status, content = self.call(method, path, body, **headers)
        if status not in (200, 201):
            raise Failure(f"{self.http.host}: {method} {path}: {status} {content[:2000]!r}")
        return content

    def stream(self, path: str) -> http.client.HTTPResponse:
        """The beginning of a watch or a log, which must succeed."""
        response = self.send("GET", path)
        if response.status != 200:
            raise Failure(f"{self.http.host}: GET {path}: {response.status} {response.read(2000)!r}")
        return response

    def close(self) -> None:
        self.http.close()
