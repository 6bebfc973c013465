"""Runs in a pod: an admission webhook, a conversion webhook and an aggregated API."""

import http.server
import json
import ssl


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if not self.path.startswith("/apis/extra.example.com/v1"):
            self.send_error(404)
            return
        self.answer(
            {
                "kind": "APIResourceList",
                "apiVersion": "v1",
                "groupVersion": "extra.example.com/v1",
                "resources": [],
                "user": self.headers["x-remote-user"],
            }
        )

    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["content-length"])))
        request = review.pop("request")
        response = {"allowed": True, "warnings": ["webhook called"]}
        if review["kind"] == "ConversionReview":
            objects = [{**each, "apiVersion": request["desiredAPIVersion"]} for each in request["objects"]]
            response = {"result": {"status": "Success"}, "convertedObjects": objects}
        self.answer({**review, "response": {"uid": request["uid"], **response}})

    def answer(self, value: dict) -> None:
        body = json.dumps(value).encode()
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/hook/tls.crt", "/hook/tls.key")
server = http.server.ThreadingHTTPServer(("", 8443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
