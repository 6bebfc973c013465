"""The ways in which clients send the same request: encoding, envelope, headers and transport. Pure."""
from collections.abc import Iterator
from dataclasses import dataclass, fields, replace
from enum import StrEnum
from random import Random

from . import blocks, protobuf
from .tree import JSON, text

JSON_TYPE, YAML_TYPE = "application/json", "application/yaml"
# The Accept header of client-go.
EITHER = f"{protobuf.MEDIA_TYPE}, {JSON_TYPE}"
AGENTS = ["curl/8.5.0", "Mozilla/5.0 (X11; Linux x86_64)", "operator/v0.0.0 (linux/amd64) kubernetes/$Format"]


class Encoding(StrEnum):
    JSON = "JSON"
    CHARSET = "JSON with a charset"
    UNLABELLED = "JSON without a Content-Type"
    YAML = "YAML"
    PROTOBUF = "protobuf"


class Envelope(StrEnum):
    """What an object says about its own type. A server takes the rest from the URL."""
    WHOLE = "kind and version"
    KIND = "a kind but no version"
    VERSION = "a version but no kind"
    EMPTY = "neither kind nor version"


LEFT_OUT = {Envelope.WHOLE: [], Envelope.KIND: ["apiVersion"], Envelope.VERSION: ["kind"],
            Envelope.EMPTY: ["apiVersion", "kind"]}


class Transport(StrEnum):
    HTTP1 = "HTTP/1.1"
    HTTP2 = "HTTP/2"
    WEBSOCKET = "WebSocket"


@dataclass(frozen=True)
class Manner:
    """An empty header is not sent. Without `agent`, the User-Agent is the twin's."""
    encoding: Encoding = Encoding.JSON
    envelope: Envelope = Envelope.WHOLE
    accept: str = JSON_TYPE
    accept_encoding: str = ""
    agent: str = ""
    transport: Transport = Transport.HTTP1

    def __str__(self) -> str:
        return ", ".join(f"{name} {str(getattr(self, name))!r}" for name in self._unusual())

    def plainer(self) -> Iterator["Manner"]:
        """The plain manner, and then those with one oddity less."""
        yield from [PLAIN] * (self != PLAIN)
        yield from (replace(self, **{name: getattr(PLAIN, name)}) for name in self._unusual())

    def request(self, body: JSON, form: str) -> tuple[dict[str, str], bytes | None]:
        """The headers and the content. `form` is the media type after `application/`."""
        label, content = ("", None) if body is None else self._content(body, form)
        headers = {"content-type": label, "accept": self.accept, "accept-encoding": self.accept_encoding,
                   "user-agent": self.agent or "twin"}
        return {name: value for name, value in headers.items() if value}, content

    def _unusual(self) -> list[str]:
        return [each.name for each in fields(self) if getattr(self, each.name) != each.default]

    def _content(self, body: JSON, form: str) -> tuple[str, bytes]:
        if form != "json":
            is_yaml = form.endswith("yaml") and self.encoding == Encoding.YAML
            charset = "; charset=utf-8" * (self.encoding == Encoding.CHARSET)
            return f"application/{form}{charset}", (blocks.write(body) if is_yaml else text(body)).encode()
        sent = {key: value for key, value in body.items() if key not in LEFT_OUT[self.envelope]}
        if self.encoding == Encoding.PROTOBUF and (packed := protobuf.packed(body, sent)):
            return protobuf.MEDIA_TYPE, packed
        if self.encoding == Encoding.YAML:
            return YAML_TYPE, blocks.write(sent).encode()
        labels = {Encoding.CHARSET: f"{JSON_TYPE}; charset=utf-8", Encoding.UNLABELLED: ""}
        return labels.get(self.encoding, JSON_TYPE), text(sent).encode()


PLAIN = Manner()


def of_writer(chance: Random, has_protobuf: bool) -> Manner:
    """Both servers must answer it in JSON or both in protobuf, so that their objects can be compared."""
    return Manner(
        chance.choices(list(Encoding), [1, 1, 1, 3, 5])[0], chance.choices(list(Envelope), [5, 1, 1, 3])[0],
        chance.choice([JSON_TYPE, "", "*/*", *[protobuf.MEDIA_TYPE if has_protobuf else EITHER] * 2]),
        chance.choice(["", "gzip"]), chance.choice(["", "", *AGENTS]),
        Transport.HTTP2 if chance.random() < 0.2 else Transport.HTTP1)
