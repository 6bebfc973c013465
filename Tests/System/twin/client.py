"""The administrator's two ways to an API server: bare HTTP requests in some manner, and kubectl."""
import http.client
import itertools
import json
import re
import ssl
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from Tests.Support.Harness.api import PORT, Credentials, kubeconfig

from . import transports
from .manners import PLAIN, Manner, Transport
from .transports import REQUEST_SECONDS_MAX, Reply
from .tree import JSON, text

# The programs of Kubernetes collect their garbage less often, which saves CPU time.
GO_SETTINGS = {"GOGC": "400"}


@dataclass(frozen=True)
class Answer:
    """`code` is an HTTP status, or the exit status of kubectl."""
    code: int
    body: JSON = None
    warnings: tuple[str, ...] = ()


class Client:
    """The servers of one cluster. Each thread has its own connections, and sends each request to the next server."""

    def __init__(self, addresses: list[str], credentials: Credentials, kubectl: Path, folder: Path,
                 port: int = PORT) -> None:
        context = ssl.create_default_context(cafile=credentials.authority)
        context.load_cert_chain(credentials.certificate, credentials.key)
        self.addresses, self.context, self.local = addresses, context, threading.local()
        self.token_context = ssl.create_default_context(cafile=credentials.authority)
        self.first_turns, self.restarts = itertools.count(), dict.fromkeys(addresses, 0)
        self.folder, self.port, self.credentials = folder, port, credentials
        self.may_panic = False
        self.command = [str(kubectl), f"--kubeconfig={folder}/kubeconfig", f"--cache-dir={folder}/cache"]
        user = {"client-certificate": str(credentials.certificate), "client-key": str(credentials.key)}
        (folder / "kubeconfig").write_text(kubeconfig(f"https://{addresses[0]}:{port}", credentials.authority, user))

    def turn_to(self, master: int) -> None:
        """This thread's next request goes to that server."""
        self.local.turns = itertools.count(master)

    def forget(self, master: int) -> None:
        """No thread uses its present connections to that server again."""
        self.restarts[self._address(master)] += 1

    def _address(self, master: int | None = None) -> str:
        if not hasattr(self.local, "turns"):
            self.turn_to(next(self.first_turns))
        return self.addresses[(next(self.local.turns) if master is None else master) % len(self.addresses)]

    def _connect(self, address: str, timeout: float | None, has_token: bool = False) -> http.client.HTTPSConnection:
        context = self.token_context if has_token else self.context
        return http.client.HTTPSConnection(address, self.port, context=context, timeout=timeout)

    def _connection(self, address: str, has_token: bool) -> http.client.HTTPSConnection:
        kept = vars(self.local).setdefault("connections", {})
        connection, restarts = kept.get((address, has_token), (None, None))
        if restarts != self.restarts[address]:
            connection = self._connect(address, REQUEST_SECONDS_MAX, has_token)
            kept[address, has_token] = (connection, self.restarts[address])
        return connection

    def watch(self, collection: str) -> Iterator[JSON]:
        """The events of a collection, without end. The existing objects come first."""
        version = "0"
        while True:
            connection = self._connect(self._address(), None)
            connection.request("GET", f"{collection}?watch=true&timeoutSeconds=86400&resourceVersion={version}")
            for event in map(json.loads, connection.getresponse()):
                if event.get("type") not in ("ADDED", "MODIFIED", "DELETED"):
                    raise RuntimeError(f"the watch of {collection}: {text(event)}")
                version = event["object"]["metadata"]["resourceVersion"]
                yield event

    def send(self, method: str, path: str, body: JSON = None, form: str = "json", user: str = "",
             master: int | None = None, token: str = "", manner: Manner = PLAIN) -> Answer:
        """`form` is the media type after `application/`. `user` is a user to impersonate.

        `master` chooses a server out of turn. `token` takes the place of the administrator's certificate.
        """
        headers, content = manner.request(body, form)
        if user:
            headers |= {"impersonate-user": user, "impersonate-group": "system:masters"}
        if token:
            headers["authorization"] = f"Bearer {token}"
        try:
            reply = self.exchange(method, path, headers, content, manner.transport, master)
        except http.client.RemoteDisconnected:
            # Go's server hangs up on a request whose handler panics, and serves on.
            if self.may_panic and method in ("PATCH", "POST"):
                return Answer(500, {"kind": "Status", "message": "the server hung up"})
            raise
        return Answer(reply.code, reply.document(), tuple(map(_warning, reply.headers.get_all("warning") or [])))

    def exchange(self, method: str, path: str, headers: dict[str, str], content: bytes | None, transport: Transport,
                 master: int | None = None) -> Reply:
        address, has_token = self._address(master), "authorization" in headers
        match transport:
            case Transport.HTTP1:
                return transports.http1(self._connection(address, has_token), method, path, headers, content)
            case Transport.HTTP2:
                files = self.credentials
                identity = [] if has_token else ["--cert", str(files.certificate), "--key", str(files.key)]
                return transports.http2(["--cacert", str(files.authority), *identity], method,
                                        f"https://{address}:{self.port}{path}", headers, content)
            case Transport.WEBSOCKET:
                return transports.websocket(self._connect(address, REQUEST_SECONDS_MAX, has_token), path, headers)

    def require(self, method: str, path: str, body: JSON = None) -> JSON:
        """Sends a request that must succeed."""
        answer = self.send(method, path, body)
        if answer.code >= 300:
            raise RuntimeError(f"{self.folder.name}: {method} {path}: {answer.code} {text(answer.body)}")
        return answer.body

    def kubectl(self, arguments: list[str], manifest: JSON) -> Answer:
        """Runs kubectl with `manifest` as its input. What it prints becomes the message of a Status."""
        server = f"--server=https://{self._address()}:{self.port}"
        result = subprocess.run(
            [*self.command, server, *arguments], input=text(manifest), capture_output=True, text=True,
            timeout=REQUEST_SECONDS_MAX, env={"HOME": str(self.folder), **GO_SETTINGS})
        lines = (result.stdout + result.stderr).splitlines()
        # kubectl prints the refusal of its second request as a warning.
        warned = [line for line in lines if re.match("Warning: (?!failed to re-apply)", line)]
        warnings = tuple(line.removeprefix("Warning: ") for line in warned)
        message = "\n".join(line for line in lines if line not in warned)
        return Answer(result.returncode, {"kind": "Status", "message": message}, warnings)


def _warning(header: str) -> str:
    """The text of a header `299 - "text"`. Python reads headers as Latin-1."""
    quoted = header.encode("latin-1").decode(errors="replace").removeprefix('299 - "').removesuffix('"')
    return re.sub(r"\\(.)", r"\1", quoted)
