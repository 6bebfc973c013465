"""Reads accepted.toml, the list of the differences that Tern has on purpose."""
import re
import tomllib
from dataclasses import dataclass
from pathlib import Path

from circumstances import Circumstance
from compare import Difference

FILE = Path(__file__).with_name("accepted.toml")


@dataclass(frozen=True)
class Accepted:
    """Each field but `reason` and `when` is a regular expression: see accepted.toml."""
    reason: str
    signature: str
    kind: str = ""
    tern: str = ""
    kubernetes: str = ""
    command: str = ""
    apart_from: str = ""
    when: str = ""

    def covers(self, kind: str, difference: Difference, command: str = "",
               circumstances: frozenset[Circumstance] = frozenset()) -> bool:
        if self.when and Circumstance(self.when) not in circumstances:
            return False
        rests = {re.sub(self.apart_from, "", side) for side in (difference.ours, difference.theirs)}
        if self.apart_from and len(rests) > 1:
            return False
        pairs = [(self.signature, difference.signature), (self.kind, kind), (self.tern, difference.ours),
                 (self.kubernetes, difference.theirs), (self.command, command)]
        return all(re.search(pattern, words) for pattern, words in pairs)


def read() -> list[Accepted]:
    return [Accepted(**entry) for entry in tomllib.loads(FILE.read_text()).get("difference", [])]
