"""YAML in block style: as much as people write, and as the two servers answer. Pure."""
import json
import re

from .tree import JSON, children, text

# A string that YAML takes for a string without quotes.
WORD = re.compile(r"(?!(?i:y|n|yes|no|on|off|true|false|null)$)[A-Za-z][\w./-]*", re.ASCII)
QUOTED = r""""(?:\\.|[^"\\])*"|'(?:''|[^'])*'"""
MEMBER = re.compile(rf"""({QUOTED}|[^"'\s].*?):(?: |$)""")
CONSTANTS = {"{}": {}, "[]": [], "null": None, "~": None, **dict.fromkeys(["true", "yes", "y", "on"], True),
             **dict.fromkeys(["false", "no", "n", "off"], False)}


def write(value: JSON) -> str:
    if not children(value):
        return value if isinstance(value, str) and WORD.fullmatch(value) else text(value)
    lines = []
    for key, child in children(value):
        head = "- " if isinstance(key, int) else f"{write(key)}:\n  " if children(child) else f"{write(key)}: "
        lines.append(head + write(child).replace("\n", "\n  "))
    return "\n".join(lines)


def read(words: str) -> JSON:
    return _node(words.removesuffix("\n").split("\n"))


def _node(lines: list[str]) -> JSON:
    """`lines` has lost the indentation of this node."""
    if lines[0].startswith("- "):
        return [_node([line[2:] for line in item]) for item in _parts(lines, "- ")]
    if not MEMBER.match(lines[0]):
        return _scalar(lines)
    members = {}
    for first, *rest in _parts(lines, r"(?!- )\S"):
        key = MEMBER.match(first)
        # The items of a list are not indented below their key.
        rest = rest if rest and rest[0].startswith("- ") else [line[2:] for line in rest]
        value = first[key.end():]
        members[str(_scalar([key[1]]))] = _scalar([value, *rest]) if value else _node(rest)
    return members


def _parts(lines: list[str], beginning: str) -> list[list[str]]:
    starts = [index for index, line in enumerate(lines) if re.match(beginning, line)]
    return [lines[start:end] for start, end in zip(starts, [*starts[1:], None], strict=True)]


def _scalar(lines: list[str]) -> JSON:
    if lines[0] in ("|", "|-"):
        return "\n".join(lines[1:]) + "\n" * (lines[0] == "|")
    folded = " ".join(line.strip() for line in lines)
    if folded.startswith("'"):
        return folded[1:-1].replace("''", "'")
    if re.fullmatch(r'".*|-?\d+(\.\d+)?', folded):
        return json.loads(folded)
    return CONSTANTS.get(folded.lower(), folded)
