"""A server that takes the messages of `tern notify`."""

import http.server
import threading
from collections.abc import Callable

from .network import entered


def receive(network: str, address: str, on_message: Callable[[str], None]) -> str:
    """Listens in the network namespace until the program ends. Returns its URL."""

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            on_message(self.rfile.read(int(self.headers["Content-Length"])).decode())
            self.send_response(200)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *_: object) -> None:
            """The caller prints what it wants."""

    with entered(network):
        server = http.server.ThreadingHTTPServer((address, 0), Receiver)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://{address}:{server.server_address[1]}/"
