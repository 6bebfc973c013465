"""The mode "protocol": compares the TLS handshake, discovery, and the same reads and watches in many manners.

Beside the object, it compares what other modes decode away: media type, compression, indentation and framing.
"""
import base64
import json
import re
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from random import Random

from . import blocks, definitions, introduction, protobuf
from .accepted import Accepted
from .actions import NAMESPACE, Subject, Walk
from .answers import define, keep_controllers_out
from .compare import Aspect, Difference, inside, nodes
from .manners import AGENTS, EITHER, JSON_TYPE, YAML_TYPE, Manner, Transport
from .normalise import Normaliser
from .search import Finding, Limits, Tally, report
from .servers import ControlPlane
from .transports import Reply, document
from .tree import JSON

HERE = f"{NAMESPACE}-reads"
READS_AT_ONCE = 12
# A busy server may end a watch before it has sent everything. So a difference counts only if longer watches show it.
WATCH_SECONDS = [1, 4, 16]
META = "g=meta.k8s.io;v=v1"
ACCEPTS = [
    JSON_TYPE, "", "*/*", "application/*", YAML_TYPE, protobuf.MEDIA_TYPE, EITHER, f"{JSON_TYPE};pretty=1",
    f"{JSON_TYPE};q=0.5, {YAML_TYPE}", f"application/cbor, {JSON_TYPE}", "application/cbor", "text/plain",
    "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8", f"{JSON_TYPE};as=Table;{META}, {JSON_TYPE}",
    f"{JSON_TYPE};as=Unknown;{META}", f"{JSON_TYPE};stream=watch",
    *(f"{media};as=PartialObjectMetadata{plural};{META}" for media in (JSON_TYPE, protobuf.MEDIA_TYPE)
      for plural in ("", "List"))]
CODINGS = ["", "gzip", "gzip", "br, gzip, deflate", "br"]
CUSTOM = definitions.example(0)
TEMPLATE = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
# Servers compress only a response of more than 128 KiB.
OBJECTS = {
    Subject("v1", "ConfigMap", "configmaps", HERE): {"data": {"a": "1", "b": "two\nlines", "c": "<é>", "d": "yes"}},
    Subject("v1", "Secret", "secrets", HERE): {"data": {"a": base64.b64encode(bytes(100_000) * 2).decode()}},
    Subject("apps/v1", "Deployment", "deployments", HERE):
        {"spec": {"selector": {"matchLabels": {"a": "b"}}, "template": TEMPLATE}},
    replace(CUSTOM.subject, namespace=HERE): {"spec": {"replicas": 1}}}
# SINCE stands for the revision before the objects were created.
WATCH = "?watch=true"
ENDINGS = ["/twin-a", "/twin-a", "/missing", "", "?limit=1",
           *(f"{WATCH}&resourceVersion={each}" for each in ("0", "SINCE"))]


@dataclass(frozen=True)
class Read:
    path: str
    manner: Manner

    def __str__(self) -> str:
        return f"GET {self.path} with {str(self.manner) or 'plain headers'}"


def plan(chance: Random) -> Read:
    ending = chance.choice(ENDINGS)
    transports = [Transport.HTTP1, Transport.HTTP2] + [Transport.WEBSOCKET] * 2 * ending.startswith(WATCH)
    return Read(chance.choice(list(OBJECTS)).collection + ending, Manner(
        accept=chance.choice(ACCEPTS + ACCEPTS[:7]), accept_encoding=chance.choice(CODINGS),
        agent=chance.choice(["", *AGENTS]), transport=chance.choice(transports)))


def seen(reply: Reply, is_watch: bool) -> JSON:
    """What two servers must share of a reply."""
    # The response that opens a WebSocket has no content, and so its media type means nothing.
    media = "" if reply.code == 101 else reply.headers["content-type"] or ""
    if reply.code == 101:
        body = [{"frame": kind, **(protobuf.event(each) if kind == "binary" else document(each))}
                for kind, each in reply.messages]
    elif is_watch and reply.code == 200 and media.startswith((JSON_TYPE, protobuf.MEDIA_TYPE)):
        body = list(_events(reply.content, is_protobuf=media.startswith(protobuf.MEDIA_TYPE)))
    else:
        body = blocks.read(reply.content.decode()) if media == YAML_TYPE else reply.document()
    words = re.sub(r'(?<="resourceVersion": ")\d+', "0", json.dumps(body))
    words = re.sub(r'"\d+(s|m|m\d+s)"', '"<age>"', words)
    return {"code": reply.code, "media type": media, "coding": reply.headers["content-encoding"],
            "is indented": reply.content.startswith(b"{\n"),
            "body": Normaliser(datetime.now(UTC)).document(json.loads(words))}


def _events(content: bytes, is_protobuf: bool) -> Iterator[JSON]:
    if not is_protobuf:
        yield from map(document, content.splitlines())
    while is_protobuf and content:
        end = 4 + int.from_bytes(content[:4])
        yield protobuf.event(content[4:end])
        content = content[end:]


class Exchanges(Tally):
    def __init__(self, planes: list[ControlPlane], accepted: list[Accepted], limits: Limits) -> None:
        super().__init__(limits)
        self.planes, self.accepted = planes, accepted
        # Each comparison has a thread in the first pool, and waits for two in the second.
        self.comparisons, self.pool = ThreadPoolExecutor(READS_AT_ONCE), ThreadPoolExecutor(2 * READS_AT_ONCE)
        self.revisions = dict(zip(planes, self.pool.map(_prepare, planes), strict=True))
        self.identities = {plane: introduction.issue(plane) for plane in planes}

    def run(self, seed: int) -> None:
        cases = [(seed, "discovery", "kubectl api-resources", lambda plane, _: introduction.discovery(plane.client))]
        cases += [(seed, "handshake", f"openssl s_client {each}", partial(self._handshake, each))
                  for each in introduction.HANDSHAKES]
        # Chance may take hundreds of steps to reach the plain read of one kind.
        cases += [(seed, "read", str(read), partial(self._read, read))
                  for subject in OBJECTS for ending in dict.fromkeys(ENDINGS)
                  for read in [Read(subject.collection + ending, Manner())]]
        while not self.is_over(self.walk_count):
            for _ in range(min(READS_AT_ONCE, self.limits.steps - self.walk_count)):
                read = plan(Random(seed + self.walk_count))
                cases.append((seed + self.walk_count, "read", str(read), partial(self._read, read)))
                self.walk_count += 1
            results = self.comparisons.map(lambda case: self._compare(*case[1:]), cases)
            for (number, kind, command, _), (code, reasons, found) in zip(cases, results, strict=True):
                self.codes[code] += 1
                self.excused.update(reasons)
                self._record(number, kind, command, found)
            cases = []

    def _handshake(self, options: str, plane: ControlPlane, _: int) -> JSON:
        other = next(each for each in self.planes if each is not plane)
        identities = {"OWN": plane.client.credentials, "FOREIGN": other.client.credentials, **self.identities[plane]}
        return introduction.handshake(plane.client, options, identities)

    def _read(self, read: Read, plane: ControlPlane, seconds: int) -> JSON:
        headers, _ = read.manner.request(None, "json")
        path = read.path.replace("SINCE", self.revisions[plane].get(read.path.partition("?")[0], ""))
        path += f"&timeoutSeconds={seconds}" * (WATCH in path)
        return seen(plane.client.exchange("GET", path, headers, None, read.manner.transport), WATCH in path)

    def _compare(self, kind: str, command: str,
                 look: Callable[[ControlPlane, int], JSON]) -> tuple[int, set[str], list[Difference]]:
        """The reference's code, the reasons of the accepted differences, and the other differences."""
        for seconds in WATCH_SECONDS if WATCH in command else [0]:
            ours, theirs = self.pool.map(look, self.planes, [seconds] * 2)
            reasons = {each: {entry.reason for entry in self.accepted if entry.covers(kind, each, command)}
                       for each in inside(theirs, _differences(kind, ours, theirs))}
            if not (found := [each for each in reasons if not reasons[each]]):
                break
        return theirs.get("code", 200), set().union(*reasons.values()), found

    def _record(self, seed: int, kind: str, command: str, found: list[Difference]) -> None:
        if new := [each for each in found if each.signature not in self.findings]:
            replay = f"  # replay: make test-system NAME=twin WHAT=protocol SEED={seed} STEPS=1"
            print("\n".join([*report([command], new), replay]), flush=True)
        for each in found:
            self.findings.setdefault(each.signature, Finding(seed)).kinds[kind] += 1


def _differences(kind: str, ours: JSON, theirs: JSON) -> Iterator[Difference]:
    """If the codes or the handshakes differ, the rest follows from that. So does the form from the media type."""
    for key in ("code", "succeeds"):
        if ours.get(key) != theirs.get(key):
            yield Difference(Aspect.STATUS, f"{kind}: {ours[key]}, not {theirs[key]}", str(ours), str(theirs))
            return
    if ours.get("media type") != theirs.get("media type"):
        ours = ours | {key: theirs[key] for key in ("is indented", "coding")}
    if kind == "discovery":
        shared = {*ours["groups"]} & {*theirs["groups"]}
        ours, theirs = (side | {key: [name for name in side[key] if name in shared] for key in side if key != "groups"}
                        for side in (ours, theirs))
    yield from nodes(Aspect.OBJECT, ours, theirs, kind)


def _prepare(plane: ControlPlane) -> dict[str, str]:
    """Returns for each collection a revision since which it has had all types of events."""
    client = plane.client
    keep_controllers_out(plane)
    client.require("POST", "/api/v1/namespaces", {"metadata": {"name": HERE}})
    define(plane, Walk(replace(CUSTOM.subject, namespace=HERE), (), CUSTOM.definition))
    revisions = {}
    for subject, content in OBJECTS.items():
        revisions[subject.collection] = client.require("GET", subject.collection)["metadata"]["resourceVersion"]
        for name in ("gone", subject.name):
            client.require("POST", subject.collection, {
                "apiVersion": subject.api_version, "kind": subject.kind, "metadata": {"name": name}, **content})
        client.require("DELETE", f"{subject.collection}/gone")
        changed = client.require("GET", subject.path)
        changed["metadata"]["labels"] = {"a": "b"}
        client.require("PUT", subject.path, changed)
    return revisions
