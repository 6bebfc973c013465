"""The workload's HTTP servers. They end as Go's `Server.Shutdown` does: they stop listening, and then answer."""

import json
import select
import socket
import ssl
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler
from socketserver import TCPServer
from typing import Any

from .law import REQUEST_SECONDS_MAX

# A route gets the path and the body, and returns the answer, or None for 404.
Route = Callable[[str, Any], object]
PAGE: bytes = b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\nConnection: close\r\n\r\nok\n"


def serve_page(listener: socket.socket, ending: int) -> None:
    """Serves one page until `ending` is readable. It starts no threads, which are slow in a pod with little CPU."""
    listener.setblocking(False)
    requests: dict[socket.socket, bytes] = {}
    deadline: float | None = None
    while not deadline or (requests and time.monotonic() < deadline):
        watched: list[Any] = [*requests] if deadline else [*requests, listener, ending]
        readable = select.select(watched, [], [], 1)[0]
        with suppress(BlockingIOError):
            while not deadline:
                requests[listener.accept()[0]] = b""
        if ending in readable:
            listener.close()
            deadline = time.monotonic() + REQUEST_SECONDS_MAX
        for connection in [each for each in readable if each in requests]:
            with suppress(OSError):
                requests[connection] += (part := connection.recv(4096))
                if requests[connection].endswith(b"\r\n\r\n"):
                    connection.sendall(PAGE)
                elif part:
                    continue
            del requests[connection]
            connection.close()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = -1
    server: "Server"

    def parse_request(self) -> bool:
        self.server.busy.add(threading.current_thread())
        return super().parse_request()

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        answer = self.server.route(self.path.partition("?")[0], json.loads(body) if body else None)
        content = json.dumps(answer).encode()
        self.send_response_only(404 if answer is None else 200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(content)))
        if self.server.is_ending:
            self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(content)
        self.wfile.flush()
        self.server.busy.discard(threading.current_thread())

    do_POST = do_GET


class Server(TCPServer):
    """Answers with JSON, and keeps connections open."""

    allow_reuse_address = True
    request_queue_size = 128

    def __init__(self, address: str, port: int, route: Route, tls: ssl.SSLContext | None = None) -> None:
        super().__init__((address, port), Handler)
        self.socket.setblocking(False)
        self.route, self.tls, self.is_ending = route, tls, False
        self.busy: set[threading.Thread] = set()  # those with a new connection or an open request

    def run(self, ending: int) -> None:
        """Stops listening as soon as the descriptor `ending` is readable, and returns when no request is open."""
        while not self.is_ending:
            self.is_ending = ending in select.select([self.fileno(), ending], [], [])[0]
            with suppress(BlockingIOError):
                while True:
                    thread = threading.Thread(target=self._serve, args=self.socket.accept(), daemon=True)
                    self.busy.add(thread)
                    thread.start()
        self.server_close()
        deadline = time.monotonic() + REQUEST_SECONDS_MAX
        while self.busy and time.monotonic() < deadline:
            time.sleep(0.02)

    def _serve(self, connection: socket.socket, peer: tuple[str, int]) -> None:
        try:
            with suppress(OSError):
                if self.tls:
                    connection = self.tls.wrap_socket(connection, server_side=True)
                Handler(connection, peer, self)
        finally:
            connection.close()
            self.busy.discard(threading.current_thread())
