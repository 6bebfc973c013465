"""As much of Protocol Buffers as plugin.py needs."""
from collections.abc import Iterator

from tree import JSON


def _number(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + _number(value >> 7)


def encode(message: dict[int, JSON]) -> bytes:
    """The keys are field numbers. A list is a repeated field, and a dictionary a message."""
    result = b""
    for field, values in message.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                result += _number(field << 3) + _number(value)
            else:
                content = encode(value) if isinstance(value, dict) else value.encode()
                result += _number(field << 3 | 2) + _number(len(content)) + content
    return result


def _fields(data: bytes) -> Iterator[tuple[int, int | bytes]]:
    rest = iter(data)

    def number(first: int) -> int:
        return first if first < 128 else first & 127 | number(next(rest)) << 7

    for first in rest:
        tag, value = number(first), number(next(rest))
        yield tag >> 3, bytes(next(rest) for _ in range(value)) if tag & 7 == 2 else value


def decode(data: bytes, shape: dict[str, JSON]) -> JSON:
    """`shape` has the fields in the order of their numbers: int, str, list or dict of strings, or another shape."""
    result: JSON = {}
    for field, value in _fields(data):
        name, kind = list(shape.items())[field - 1]
        if kind is list:
            result.setdefault(name, []).append(value.decode())
        elif kind is dict:
            entry = decode(value, {"key": str, "value": str})
            result.setdefault(name, {})[entry["key"]] = entry.get("value", "")
        elif value or isinstance(kind, dict):
            result[name] = value if kind is int else value.decode() if kind is str else decode(value, kind)
    return result
