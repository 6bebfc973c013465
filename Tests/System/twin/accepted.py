"""Reads the folder `differences`, which lists where Tern differs on purpose. Its README explains an entry."""
import json
import re
import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from .circumstances import Circumstance
from .compare import ABSENT, Aspect, Difference
from .tree import JSON, text

FOLDER = Path(__file__).with_name("differences")
# The entries that hold only against a reference of an earlier version.
OLDER = FOLDER / "older.toml"


@dataclass(frozen=True)
class Case:
    """A difference with what the twin knows about its step. `within` is JSON text."""
    signature: str
    kind: str = ""
    tern: str = ABSENT
    kubernetes: str = ABSENT
    command: str = ""
    within: str = "null"
    when: str = ""
    changes: str = ""

    @property
    def arguments(self) -> tuple[str, Difference, str, frozenset[Circumstance]]:
        aspect, _, place = self.signature.partition(": ")
        difference = Difference(Aspect(aspect), place, self.tern, self.kubernetes, json.loads(self.within),
                                tuple(self.changes.split()))
        return self.kind, difference, self.command, frozenset([Circumstance(self.when)] if self.when else [])


@dataclass(frozen=True)
class Accepted:
    reason: str
    signature: str
    example: Case
    near: Case
    kind: str = ""
    tern: str = ""
    kubernetes: str = ""
    command: str = ""
    within: str = ""
    apart_from: str = ""
    lower_by: Sequence[int] = ()
    changes: str = ""
    when: str = ""
    wakes: str = ""

    def covers(self, kind: str, difference: Difference, command: str = "",
               circumstances: frozenset[Circumstance] = frozenset()) -> bool:
        """Whether the difference is excused. An entry that wakes a controller excuses none."""
        return not self.wakes and self.matches(kind, difference, command, circumstances)

    def matches(self, kind: str, difference: Difference, command: str = "",
                circumstances: frozenset[Circumstance] = frozenset()) -> bool:
        if self.when and Circumstance(self.when) not in circumstances:
            return False
        pairs = [(self.signature, difference.signature), (self.kind, kind), (self.tern, difference.ours),
                 (self.kubernetes, difference.theirs), (self.command, command)]
        if not all(re.search(pattern, words) for pattern, words in pairs) or not self._explains(difference):
            return False
        rests = {re.sub(self.apart_from, "", side) for side in (difference.ours, difference.theirs)}
        return (not self.apart_from or len(rests) == 1) and bool(re.search(self.within, text(difference.within)))

    def _explains(self, difference: Difference) -> bool:
        """Whether the entry accounts for Tern's value. Without a word about values it covers only their absence."""
        if not all(re.search(self.changes, place) for place in difference.changes):
            return False
        if self.lower_by:
            sides = (difference.ours, difference.theirs)
            return all(map(str.isdigit, sides)) and int(sides[1]) - int(sides[0]) in self.lower_by
        has_value = (difference.aspect == Aspect.OBJECT and difference.ours != ABSENT
                     and not difference.place.startswith("order of "))
        return not has_value or bool(self.tern or self.apart_from or self.wakes)


def _entry(example: JSON, near: JSON, **patterns: str) -> Accepted:
    return Accepted(example=Case(**example), near=Case(**example | near), **patterns)


@cache
def read(is_reference_older: bool = True) -> list[Accepted]:
    files = [file for file in sorted(FOLDER.glob("*.toml")) if is_reference_older or file != OLDER]
    return [_entry(**entry) for file in files for entry in tomllib.loads(file.read_text())["difference"]]
