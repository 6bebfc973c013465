"""As much of Protocol Buffers as the harnesses need."""
import struct
from collections.abc import Iterator
from itertools import islice
from typing import Any


def _number(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + _number(value >> 7)


def encode(message: dict[int, Any]) -> bytes:
    """The keys are field numbers. A list is a repeated field, and a dictionary a message."""
    result = b""
    for field, values in message.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                result += _number(field << 3) + _number(value % 2**64)
            elif isinstance(value, float):
                result += _number(field << 3 | 1) + struct.pack("<d", value)
            else:
                content = encode(value) if isinstance(value, dict) else value
                content = content.encode() if isinstance(content, str) else content
                result += _number(field << 3 | 2) + _number(len(content)) + content
    return result


def fields(data: bytes) -> Iterator[tuple[int, Any]]:
    """The number of each field, with an integer or with bytes."""
    rest = iter(data)

    def number(first: int) -> int:
        return first if first < 128 else first & 127 | number(next(rest)) << 7

    for first in rest:
        tag = number(first)
        value = 8 if tag & 7 == 1 else number(next(rest))
        yield tag >> 3, bytes(islice(rest, value)) if tag & 7 else value


def decode(data: bytes, shape: dict[str, Any]) -> Any:
    """`shape` has the fields in the order of their numbers: int, str, list or dict of strings, or another shape."""
    result: Any = {}
    for field, value in fields(data):
        name, kind = list(shape.items())[field - 1]
        if kind is list:
            result.setdefault(name, []).append(value.decode())
        elif kind is dict:
            entry = decode(value, {"key": str, "value": str})
            result.setdefault(name, {})[entry["key"]] = entry.get("value", "")
        elif value or isinstance(kind, dict):
            result[name] = value if kind is int else value.decode() if kind is str else decode(value, kind)
    return result
