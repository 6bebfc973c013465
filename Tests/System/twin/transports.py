"""Carries one request over HTTP/1.1, HTTP/2 or WebSocket. It sends no header beside the given ones and its own."""
import gzip
import http.client
import io
import json
import select
import socket
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from typing import BinaryIO

from . import protobuf
from .tree import JSON

REQUEST_SECONDS_MAX = 30
READS = ("GET", "HEAD", "OPTIONS")
# The exit status of curl when the server resets a stream of HTTP/2.
STREAM_ERROR = 92
FRAME_TYPES = {1: "text", 2: "binary"}
CLOSE = 8


@dataclass(frozen=True)
class Reply:
    """`messages` has the type and the content of each message of a WebSocket."""
    code: int
    headers: http.client.HTTPMessage
    raw: bytes
    messages: tuple[tuple[str, bytes], ...] = ()

    @property
    def content(self) -> bytes:
        return gzip.decompress(self.raw) if self.headers["content-encoding"] == "gzip" else self.raw

    def document(self) -> JSON:
        return document(self.content)


def document(content: bytes) -> JSON:
    """The object of JSON or protobuf. Any other text becomes the message of a Status."""
    if content.startswith(protobuf.MAGIC):
        return protobuf.unpacked(content)
    words = content.decode(errors="replace")
    try:
        return json.loads(words)
    except ValueError:
        return {"kind": "Status", "message": words}


def http1(connection: http.client.HTTPConnection, method: str, path: str, headers: dict[str, str],
          content: bytes | None) -> Reply:
    """Servers and balancers close kept connections, so this follows Go's client: it leaves a connection that was closed
    while idle, and repeats a read that crossed the close. A write is never repeated, nor a new connection's request."""
    if connection.sock and _has_input(connection.sock):
        connection.close()
    may_repeat = connection.sock is not None and method in READS
    try:
        try:
            connection.request(method, path, content, headers)
            response = connection.getresponse()
        except (ConnectionError, ssl.SSLEOFError) as error:
            connection.close()
            if may_repeat:
                print(f"repeated on a new connection: {method} {path} at {connection.host}: {error}", flush=True)
                return http1(connection, method, path, headers, content)
            if isinstance(error, http.client.RemoteDisconnected):
                raise http.client.RemoteDisconnected(f"{method} {path} at {connection.host}: {error}") from error
            raise
        return Reply(response.status, response.headers, response.read())
    except (OSError, http.client.HTTPException):
        connection.close()
        raise


def _has_input(link: socket.socket) -> bool:
    poll = select.poll()
    poll.register(link, select.POLLIN)
    return bool(poll.poll(0))


def http2(options: list[str], method: str, url: str, headers: dict[str, str], content: bytes | None) -> Reply:
    """Python has no HTTP/2, so curl sends the request. It leaves out a header that has no value."""
    lines = [f"{name}: {value}".strip() for name, value in ({"accept": "", "content-type": ""} | headers).items()]
    result = subprocess.run(
        ["curl", "--disable", "--silent", "--show-error", "--include", "--globoff", "--http2", "--noproxy", "*",
         *options, "--request", method, *(word for line in lines for word in ("--header", line)),
         *([] if content is None else ["--data-binary", "@-"]), url],
        input=content or b"", capture_output=True, timeout=REQUEST_SECONDS_MAX)
    if result.returncode == STREAM_ERROR:
        raise http.client.RemoteDisconnected(result.stderr.decode())
    output = io.BytesIO(result.stdout)
    status = output.readline().split()
    if result.returncode or status[0] != b"HTTP/2":
        raise RuntimeError(f"{method} {url} over HTTP/2: {result.stderr.decode() or status}")
    return Reply(int(status[1]), http.client.parse_headers(output), output.read())


def websocket(connection: http.client.HTTPConnection, path: str, headers: dict[str, str]) -> Reply:
    """Asks as a browser does, and reads until the server closes."""
    upgrade = {"connection": "Upgrade", "upgrade": "websocket", "origin": "https://example.com",
               "sec-websocket-version": "13", "sec-websocket-key": "dGhlIHR3aW4ncyBub25jZQ=="}
    with closing(connection):
        connection.request("GET", path, None, headers | upgrade)
        response = connection.getresponse()
        if response.status != 101:
            return Reply(response.status, response.headers, response.read())
        return Reply(101, response.headers, b"", tuple(messages(response.fp)))


def messages(stream: BinaryIO) -> Iterator[tuple[str, bytes]]:
    """Joins the frames of RFC 6455 that a server sends, and passes over its pings."""
    kind, content = "", b""
    while len(head := stream.read(2)) == 2 and (code := head[0] & 15) != CLOSE:
        length = int.from_bytes(stream.read({126: 2, 127: 8}[head[1]])) if head[1] > 125 else head[1]
        payload = stream.read(length)
        if code < CLOSE:
            kind, content = FRAME_TYPES.get(code, kind), content + payload
            if head[0] & 128:
                yield kind, content
                content = b""
