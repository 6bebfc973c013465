"""Three members of `tern kv` on loopback, and the programs that a script runs on them.

Each script takes the same arguments: the program `tern`, and an empty folder.
"""
import base64
import json
import os
import random
import signal
import socket
import sys
from contextlib import closing
from pathlib import Path

from Tests.Support.Harness import upstream
from Tests.Support.Harness.api import Connection
from Tests.Support.Harness.processes import Processes
from Tests.Support.Harness.waiting import UNANSWERED, Patience

PATIENCE_SECONDS = 90
_given = set()
eventually = Patience(PATIENCE_SECONDS, pause_seconds=0.1, tolerated=UNANSWERED).wait


def free_port():
    """A port below the range from which the system takes ports for outgoing connections."""
    while True:
        port = random.randrange(12000, 32000)
        with socket.socket() as probe:
            if port not in _given and probe.connect_ex(("127.0.0.1", port)) != 0:
                _given.add(port)
                return port


def ask(port, path, body=None):
    """The status and the JSON of an answer over HTTP."""
    with closing(Connection("127.0.0.1", port, None, 20)) as connection:
        status, answer = connection.call("GET" if body is None else "POST", path, body)
        return status, json.loads(answer)


def encoded(text):
    return base64.b64encode(text.encode()).decode()


class Store:
    """A context that ends every process that it started, and prints the ends of their logs after a failure."""

    def __init__(self):
        self.program, self.folder = sys.argv[1:3]
        self.ports = {name: free_port() for name in "abc"}
        self.peers = {name: f"http://127.0.0.1:{free_port()}" for name in self.ports}
        self.urls = [f"http://127.0.0.1:{port}" for port in self.ports.values()]
        environment = {key: value for key, value in os.environ.items() if not key.lower().endswith("_proxy")}
        self.processes = Processes(Path(self.folder), environment)

    def __enter__(self):
        signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended by SIGTERM"))
        try:
            for name in self.ports:
                self._start_member(name)
            self._wait_until_whole()
        except BaseException as failure:
            self.__exit__(type(failure))
            raise
        return self

    def __exit__(self, failure, *_):
        self.processes.end()
        if failure:
            print(self.processes.logs())

    def call(self, path, **body):
        """A call that may be repeated."""
        def answer():
            status, found = ask(self.ports["a"], f"/v3/{path}", body)
            return status == 200 and found
        return eventually(f"{path} succeeds", answer)

    def kill_leader(self):
        """Kills the leader, waits until the others serve without it, and starts it again."""
        leader = eventually("a member leads", self._leader)
        self.processes.stop(leader)
        self._wait_until_whole(but=leader)
        self._start_member(leader)
        self._wait_until_whole()

    def _leader(self):
        for name, port in self.ports.items():
            status, found = ask(port, "/v3/maintenance/status", {})
            if status == 200 and found.get("leader") == found["header"]["member_id"]:
                return name
        return None

    def _wait_until_whole(self, but=None):
        for name, port in self.ports.items():
            if name != but:
                eventually(f"member {name} serves", lambda: ask(port, "/health")[0] == 200)

    def _start_member(self, name):
        flags = upstream.member_flags(name, f"http://127.0.0.1:{self.ports[name]}", self.peers)
        self.processes.start(name, self.program, "kv", f"--data-dir={name}", *flags)
