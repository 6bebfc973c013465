"""Tests of what the twin's client does when a server, or a balancer before it, closes a connection."""
import http.client
import http.server
import io
import socket
import threading
import unittest
from contextlib import redirect_stdout
from unittest import mock

from Tests.Support.Harness.waiting import Patience

from . import transports
from .client import Answer, Client
from .persistent import PersistentClient


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers every request, unless the server is to hang up on it."""
    protocol_version = "HTTP/1.1"

    def answer(self):
        self.server.heard.append(self.command)
        self.server.latest = self.connection
        if self.server.hang_ups:
            self.server.hang_ups -= 1
            self.close_connection = True
            return
        self.send_response(200)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass

    do_GET = do_POST = answer


class KeptConnections(unittest.TestCase):
    def setUp(self):
        self.output = self.enterContext(redirect_stdout(io.StringIO()))
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.heard, self.server.hang_ups = [], 0
        threading.Thread(target=self.server.serve_forever, args=[0.01]).start()
        self.connection = http.client.HTTPConnection(*self.server.server_address, timeout=30)
        for end in (self.server.server_close, self.server.shutdown, self.connection.close):
            self.addCleanup(end)

    def send(self, method):
        return transports.http1(self.connection, method, "/pods", {}, None).code

    def test_a_write_takes_a_new_connection_if_the_idle_one_was_closed(self):
        self.send("GET")
        self.server.latest.shutdown(socket.SHUT_RDWR)
        self.assertEqual(self.connection.sock.recv(1, socket.MSG_PEEK), b"")
        self.assertEqual((self.send("POST"), self.server.heard), (200, ["GET", "POST"]))

    def test_a_read_that_crosses_the_close_is_sent_again(self):
        self.send("POST")
        self.server.hang_ups = 1
        self.assertEqual((self.send("GET"), self.server.heard), (200, ["POST", "GET", "GET"]))
        self.assertIn("repeated on a new connection: GET /pods", self.output.getvalue())

    def test_a_write_that_crosses_the_close_is_not_sent_again(self):
        self.send("GET")
        self.server.hang_ups = 1
        self.assertRaises(http.client.RemoteDisconnected, self.send, "POST")
        self.assertEqual(self.server.heard, ["GET", "POST"])

    def test_a_server_that_also_hangs_up_on_a_new_connection_is_reported_with_the_request(self):
        self.send("POST")
        self.server.hang_ups = 2
        self.assertRaisesRegex(http.client.RemoteDisconnected, r"GET /pods at 127\.0\.0\.1", self.send, "GET")
        self.assertEqual(self.server.heard, ["POST", "GET", "GET"])


class Repetitions(unittest.TestCase):
    def play(self, method, path, *outcomes, seconds=60):
        """The result, and the requests that were sent for it."""
        client = object.__new__(PersistentClient)
        client.patience = Patience(seconds, 0, PersistentClient.patience.tolerated)
        with mock.patch.object(Client, "send", side_effect=outcomes) as send, redirect_stdout(io.StringIO()):
            answer = client.send(method, path, {"metadata": {"name": "a"}})
        return answer, [" ".join(call.args[1:3]) for call in send.call_args_list]

    def test_a_create_whose_answer_was_lost_returns_the_stored_object(self):
        for lost in (ConnectionResetError(), Answer(504)):
            self.assertEqual(self.play("POST", "/pods", lost, Answer(409), Answer(200, "a")),
                             (Answer(200, "a"), ["POST /pods", "POST /pods", "GET /pods/a"]))

    def test_a_delete_whose_answer_was_lost_succeeds(self):
        self.assertEqual(self.play("DELETE", "/pods/a", ConnectionResetError(), Answer(404))[0], Answer(200))

    def test_the_refusal_of_a_first_attempt_stands(self):
        for method, code in (("POST", 409), ("DELETE", 404), ("GET", 500)):
            self.assertEqual(self.play(method, "/pods", Answer(code)), (Answer(code), [f"{method} /pods"]))

    def test_a_request_that_is_never_served_fails(self):
        self.assertRaisesRegex(OSError, "GET /pods: 503", self.play, "GET", "/pods", Answer(503), seconds=0)
