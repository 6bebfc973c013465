"""The client of the Site operator and of its user: one connection for each request, and no retry."""

import base64
import http.client
import json
import os
import re
import ssl
from collections.abc import Iterator
from contextlib import closing
from functools import cache
from pathlib import Path
from typing import Any

Object = dict[str, Any]
SITES: str = "/apis/example.com/v1/namespaces/default/sites"


class Failure(Exception):
    """An answer with an error, or with the code 0 no answer."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(f"{text}: {code}")
        self.code: int = code


@cache
def server() -> tuple[str, ssl.SSLContext]:
    """Reads a kubeconfig with one cluster and one certificate, as `tern test` writes it."""
    fields = dict(re.findall(r"([\w-]+): (\S+)", Path(os.environ["KUBECONFIG"]).read_text()))
    pem = {key: base64.b64decode(value).decode() for key, value in fields.items() if key.endswith("-data")}
    tls = ssl.create_default_context(cadata=pem["certificate-authority-data"])
    with open(os.memfd_create("identity"), "w") as file:
        print(pem["client-certificate-data"], pem["client-key-data"], sep="\n", file=file, flush=True)
        tls.load_cert_chain(f"/proc/self/fd/{file.fileno()}")
    return fields["server"].removeprefix("https://"), tls


def stream(method: str, path: str, body: Object | None = None) -> Iterator[Object]:
    """Yields each line of the answer as an object."""
    host, tls = server()
    form = "application/merge-patch+json" if method == "PATCH" else "application/json"
    try:
        with closing(http.client.HTTPSConnection(host, context=tls, timeout=90)) as connection:
            connection.request(method, path, json.dumps(body) if body else None, {"Content-Type": form})
            response = connection.getresponse()
            if response.status >= 400:
                raise Failure(response.status, f"{method} {path}")
            yield from map(json.loads, response)
    except (OSError, http.client.HTTPException, json.JSONDecodeError) as error:
        raise Failure(0, f"{method} {path}: {error!r}") from error


def request(method: str, path: str, body: Object | None = None, *, accept: tuple[int, ...] = ()) -> Object:
    """Returns an empty object if the server refuses with one of the codes `accept`."""
    try:
        answers = list(stream(method, path, body))
    except Failure as failure:
        if failure.code not in accept:
            raise
        return {}
    if not answers:
        raise Failure(0, f"{method} {path}: the answer is empty")
    return answers[0]
