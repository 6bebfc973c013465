"""Objects in the protobuf encoding of Kubernetes, and back in their JSON form. Pure.

The numbers of the fields come from Tern's table. Both servers get the same bytes, so a wrong number shows as a
difference.
"""
import base64
import json
import struct
from collections import defaultdict
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cache
from pathlib import Path

from Tests.Support.Harness import wire

from .tree import JSON, get, replaced, text

MEDIA_TYPE = "application/vnd.kubernetes.protobuf"
MAGIC = b"k8s\0"
TABLE = Path(__file__).parents[3] / "Sources/API/CSchema/definitions.tern"
# The types of JSON that each letter of the table takes.
SHAPES = {"s": (str,), "i": (int,), "l": (int,), "b": (bool,), "d": (int, float), "q": (str, int), "o": (str, int),
          "t": (str,), "u": (str,), "y": (str,), "[": (list,), "{": (dict,), "@": (dict,), "|": (dict, list, bool)}
BITS = {"i": 32, "o": 32, "l": 64}
ZEROS = {"s": "", "i": 0, "l": 0, "b": False, "q": "0", "o": 0}
Message = dict[int, list[int | bytes]]


@dataclass(frozen=True)
class Field:
    """`flags` has the first letters of the table's attributes. More than one number leads through embedded messages."""
    type: str
    numbers: tuple[int, ...]
    flags: frozenset[str]


@cache
def _table() -> tuple[dict[str, dict[str, Field]], dict[str, str]]:
    """The fields of each type, and the type of each `version/kind`."""
    types: dict[str, dict[str, Field]] = {}
    kinds, members = {}, {}
    for row in (line.split("\t") for line in TABLE.read_text().splitlines()):
        if row[0] == "T":
            members = types[row[1]] = {}
            kinds |= dict.fromkeys(row[2].split(","), row[1])
        elif row[3]:
            flags = frozenset(each if each == "wn" else each[0] for each in row[4:])
            members[row[1]] = Field(row[2], tuple(map(int, row[3].split("."))), flags)
    types["partial"] = {"metadata": Field("@meta.v1.ObjectMeta", (1,), frozenset("w"))}
    types["partials"] = {"metadata": Field("@meta.v1.ListMeta", (1,), frozenset("w")),
                         "items": Field("[@partial", (2,), frozenset("w"))}
    return types, kinds | {"meta.k8s.io/v1/PartialObjectMetadata": "partial",
                           "meta.k8s.io/v1/PartialObjectMetadataList": "partials"}


def packed(document: JSON, declared: JSON) -> bytes | None:
    """The envelope has the kind and version of `declared`. None if the document does not fit its type."""
    version, kind = document.get("apiVersion"), document.get("kind")
    name = "meta.v1.DeleteOptions" if kind == "DeleteOptions" else _table()[1].get(f"{version}/{kind}")
    if name is None:
        return None
    try:
        body = _encoded({key: document[key] for key in document if key not in ("apiVersion", "kind")}, f"@{name}")
        return MAGIC + wire.encode({1: {1: declared.get("apiVersion", ""), 2: declared.get("kind", "")}, 2: body})
    except (KeyError, ValueError):
        return None


def _encoded(value: JSON, kind: str) -> JSON:
    """What `wire.encode` takes. Raises KeyError for an unknown field, and ValueError for an unfit value."""
    letter, rest = kind[0], kind[1:]
    if letter != "x" and type(value) not in SHAPES[letter]:
        raise ValueError(value)
    if letter in BITS and isinstance(value, int) and abs(value) >= 2**(BITS[letter] - 1):
        raise ValueError(value)
    match letter:
        case "@":
            message: JSON = {}
            for name, field in ((name, _table()[0][rest][name]) for name in value if value[name] is not None):
                message = replaced(message, field.numbers, _encoded(value[name], field.type))
            return message
        case "[":
            return [_encoded(item, rest) for item in value]
        case "{":
            entries = {key: _encoded(each, rest) for key, each in value.items()}
            return [{1: key, 2: {1: each} if rest[0] == "[" else each} for key, each in entries.items()]
        case "|":
            return _encoded_union(value, rest[0], rest[1:])
        case "t" | "u":
            moment = datetime.fromisoformat(value)
            return {1: int(moment.timestamp()), 2: moment.microsecond * 1000}
        case "o":
            return {1: 1, 3: value} if isinstance(value, str) else {1: 0, 2: value}
        case "q" | "x":
            return {1: str(value) if letter == "q" else text(value)}
    return base64.b64decode(value, validate=True) if letter == "y" else float(value) if letter == "d" else value


def _encoded_union(value: JSON, other: str, kind: str) -> JSON:
    """A schema, or else what the letter `other` says: a Boolean, a list of schemas, or one of strings."""
    if other == "b":
        return {1: value} if isinstance(value, bool) else {1: True, 2: _encoded(value, kind)}
    if isinstance(value, dict):
        return {1: _encoded(value, kind)}
    return {2: _encoded(value, f"[{kind}" if other == "a" else "[s")}


def unpacked(data: bytes) -> JSON:
    """An object with its envelope. Fields are present or absent as a Go client would print them."""
    envelope = _message(data.removeprefix(MAGIC))
    names = _message(_last(envelope, 1))
    version, kind = _last(names, 1).decode(), _last(names, 2).decode()
    name = _table()[1].get(f"{version}/{kind}")
    content = _decoded(_last(envelope, 2), f"@{name}") if name else {"unknown bytes": len(data)}
    return {"apiVersion": version, "kind": kind, **content}


def event(data: bytes) -> JSON:
    """An event of a watch, which has no envelope of its own."""
    message = _message(data)
    return {"type": _last(message, 1).decode(), "object": unpacked(_last(_message(_last(message, 2)), 1))}


def _message(data: bytes) -> Message:
    message: Message = defaultdict(list)
    for number, value in wire.fields(data):
        message[number].append(value)
    return message


def _last(message: Message, number: int, default: JSON = b"") -> JSON:
    return (message[number] or [default])[-1]


def _member(message: Message, field: Field) -> JSON:
    """None for a field that JSON leaves out or shows as null."""
    for number in field.numbers[:-1]:
        message = _message(_last(message, number))
    values, letter, rest = message[field.numbers[-1]], field.type[0], field.type[1:]
    if not values:
        return None if "w" not in field.flags else _decoded(b"", field.type) if letter == "@" else ZEROS.get(letter)
    if letter == "[":
        return [_decoded(each, rest) for each in values]
    if letter == "{":
        return {_last(entry, 1).decode(): _decoded(_last(entry, 2), rest) for entry in map(_message, values)}
    value = _decoded(values[-1], field.type)
    is_omitted = "z" in field.flags or letter in "sy" and not field.flags & {"e", "w"}
    return None if is_omitted and not value else value


def _decoded(data: JSON, kind: str) -> JSON:
    letter, rest = kind[0], kind[1:]
    if letter in "ilb":
        return bool(data) if letter == "b" else data - 2**64 * (data >= 2**63)
    if letter in "syd":
        return data.decode() if letter == "s" else (
            base64.b64encode(data).decode() if letter == "y" else struct.unpack("<d", data)[0])
    message = _message(data)
    match letter:
        case "@":
            members = {name: (_member(message, field), field) for name, field in _table()[0][rest].items()}
            return {name: value for name, (value, field) in members.items()
                    if value is not None or field.flags & {"w", "wn"}}
        case "[":
            return [_decoded(each, rest) for each in message[1]]
        case "|":
            return _decoded_union(message, rest[0], rest[1:])
        case "t" | "u" if data:
            moment = datetime.fromtimestamp(_decoded(_last(message, 1, 0), "l"), UTC).isoformat()[:19]
            return moment + (f".{_last(message, 2, 0) // 1000:06}Z" if letter == "u" else "Z")
        case "o":
            return _last(message, 3).decode() if get(message[1], 0) else _decoded(_last(message, 2, 0), "i")
        case "q":
            return _last(message, 1).decode()
        case "x" if _last(message, 1):
            return json.loads(_last(message, 1))
    return None


def _decoded_union(message: Message, other: str, kind: str) -> JSON:
    if other == "b":
        return _decoded(_last(message, 2), kind) if message[2] else bool(_last(message, 1, 0))
    if message[1]:
        return _decoded(_last(message, 1), kind)
    return [_decoded(each, kind if other == "a" else "s") for each in message[2]]
