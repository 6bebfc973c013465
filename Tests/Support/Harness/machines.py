"""Machines that are namespaces around a systemd. A harness boots its own kind, and reaches them through this module."""

from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any


def as_root(systemd: str, *words: object, **variables: object) -> list[str]:
    """The words that run a command on the machine whose first process has that ID, with only these variables."""
    environment = [f"{name}={value}" for name, value in variables.items()]
    return ["nsenter", "-t", systemd, "-a", "env", "-i", *environment, *map(str, words)]


def together(action: Callable[..., object], *arguments: Iterable[Any]) -> None:
    """Like `map`, but on all machines at once. When all have ended, it raises the first one's error."""
    with ThreadPoolExecutor() as pool:
        list(pool.map(action, *arguments))
