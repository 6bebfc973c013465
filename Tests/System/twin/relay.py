"""A TCP relay that makes a master lag: it delays or holds what the others send to it, and loses nothing."""
import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from queue import Queue

CHUNK_BYTES_MAX = 1 << 16
# For each connection. Beyond it the sender waits.
CHUNKS_MAX = 1024
Address = tuple[str, int]


class Relay:
    """Bytes reach `target` after `delay` seconds, and only while `is_open` is set. Answers pass at once."""

    def __init__(self, address: Address, target: Address) -> None:
        self.target, self.delay, self.is_open = target, 0.0, threading.Event()
        self.is_open.set()
        self.listener = socket.create_server(address)
        _beside(self._accept)

    def _accept(self) -> None:
        while True:
            _beside(self._serve, self.listener.accept()[0])

    def _serve(self, near: socket.socket) -> None:
        # If the target is down, the caller sees its connection end.
        with near, suppress(OSError), socket.create_connection(self.target) as far:
            for side in near, far:
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            chunks: Queue[tuple[float, bytes]] = Queue(CHUNKS_MAX)
            threads = [_beside(_copy, far, near), _beside(self._deliver, chunks, far)]
            while chunk := _receive(near):
                chunks.put((time.monotonic() + self.delay, chunk))
            chunks.put((0, b""))
            for thread in threads:
                thread.join()

    def _deliver(self, chunks: Queue[tuple[float, bytes]], sink: socket.socket) -> None:
        for due, chunk in iter(chunks.get, (0, b"")):
            time.sleep(max(0, due - time.monotonic()))
            self.is_open.wait()
            with suppress(OSError):  # `_copy` sees the same failure, and ends the connection.
                sink.sendall(chunk)
        _hang_up(sink)


def _beside(work: Callable[..., None], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


def _receive(source: socket.socket) -> bytes:
    """No bytes at the end of the connection, however it ended."""
    try:
        return source.recv(CHUNK_BYTES_MAX)
    except OSError:
        return b""


def _copy(source: socket.socket, sink: socket.socket) -> None:
    with suppress(OSError):
        while chunk := _receive(source):
            sink.sendall(chunk)
    _hang_up(sink)


def _hang_up(side: socket.socket) -> None:
    with suppress(OSError):  # It may have ended already.
        side.shutdown(socket.SHUT_RDWR)
