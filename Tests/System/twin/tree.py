"""Pure functions on JSON values. None changes its arguments."""
import json
from collections.abc import Iterator
from typing import Any

JSON = Any
Path = tuple[str | int, ...]


def text(value: JSON) -> str:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def children(value: JSON) -> list[tuple[str | int, JSON]]:
    if isinstance(value, dict):
        return list(value.items())
    return list(enumerate(value)) if isinstance(value, list) else []


def paths(value: JSON, at: Path = ()) -> Iterator[Path]:
    """The path of every node below `value`, parents before their children."""
    for key, child in children(value):
        yield (*at, key)
        yield from paths(child, (*at, key))


def has(value: JSON, path: Path) -> bool:
    for key in path:
        found = dict(children(value))
        if key not in found:
            return False
        value = found[key]
    return True


def get(value: JSON, *path: str | int) -> JSON:
    """The node at `path`, or None."""
    for key in path:
        value = (value if isinstance(value, dict) else dict(children(value))).get(key)
    return value


def without(value: JSON, path: Path) -> JSON:
    """`value` without the node at `path`, if there is one."""
    if not has(value, path):
        return value
    copy = value.copy()
    if len(path) == 1:
        del copy[path[0]]
    else:
        copy[path[0]] = without(value[path[0]], path[1:])
    return copy


def replaced(value: JSON, path: Path, new: JSON) -> JSON:
    """`value` with `new` at `path`. Missing maps on the way are created."""
    if not path:
        return new
    copy = value.copy() if isinstance(value, dict | list) else {}
    copy[path[0]] = replaced(get(value, path[0]), path[1:], new)
    return copy


def merged(value: JSON, changes: JSON) -> JSON:
    """Merges maps recursively and replaces everything else, as the operator `*` of jq does."""
    if not (isinstance(value, dict) and isinstance(changes, dict)):
        return changes
    return {**value, **{key: merged(value.get(key), change) for key, change in changes.items()}}


def pointer(path: Path) -> str:
    """The JSON pointer of RFC 6901."""
    return "".join("/" + str(key).replace("~", "~0").replace("/", "~1") for key in path)
