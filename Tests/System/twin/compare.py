"""Finds the differences between what two servers did for one action."""
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from enum import StrEnum

from .client import Answer
from .tree import JSON, get, paths, text, without

ABSENT = "<absent>"
TEMPLATE = re.compile(r"(spec\.jobTemplate\.)?(spec\.)?template\.(?=spec|metadata)")


class Aspect(StrEnum):
    STATUS = "status"  # the code of the answer
    CAUSES = "causes"  # of a refusal: the reason, and which fields are at fault in which way
    MESSAGE = "message"  # the words of a refusal
    OBJECT = "object"
    MANAGED_FIELDS = "managedFields"
    WRITE = "write"  # whether the resourceVersion changed
    WARNINGS = "warnings"


@dataclass(frozen=True)
class Outcome:
    """What one action did on one server, normalised."""
    answer: Answer
    stored: JSON
    is_written: bool
    is_changed: bool = False  # whether the stored object differs from the one before


@dataclass(frozen=True)
class Difference:
    """`place` has no indices, names or values, so that the same fault has the same place in every walk.

    `within` is the reference's object in which the difference lies. `changes` are the places that Tern has changed in
    an update which the reference refuses.
    """
    aspect: Aspect
    place: str
    ours: str
    theirs: str
    within: JSON = field(default=None, compare=False)
    changes: tuple[str, ...] = field(default=(), compare=False)

    @property
    def signature(self) -> str:
        return f"{self.aspect}: {TEMPLATE.sub('', self.place)}"


def differences(ours: Outcome, theirs: Outcome) -> list[Difference]:
    """All differences, the gravest first. If the codes differ, the rest follows from that and is left out."""
    is_object = get(theirs.answer.body, "kind") not in (None, "Status", "Scale")
    return inside(theirs.answer.body if is_object else theirs.stored, _differences(ours, theirs))


def inside(document: JSON, found: Iterable[Difference]) -> list[Difference]:
    return [replace(each, within=document) for each in found]


def _differences(ours: Outcome, theirs: Outcome) -> list[Difference]:
    mine, other = ours.answer, theirs.answer
    if mine.code != other.code:
        refusal = max(mine, other, key=lambda answer: (_is_refusal(answer), answer.code))
        place = f"{mine.code}, not {other.code}: {_gist(refusal.body)}"
        return [Difference(Aspect.STATUS, place, _summary(mine), _summary(other), changes=_changes(ours, theirs))]
    found = list(_objects(ours.stored, theirs.stored))
    if get(mine.body, "kind") == get(other.body, "kind") == "Status":
        found += _statuses(mine.body, other.body)
    else:
        found += [difference for difference in _objects(mine.body, other.body) if difference not in found]
    if ours.is_written != theirs.is_written:
        said = ["writes" if outcome.is_written else "does not write" if outcome.is_changed else "changes nothing"
                for outcome in (ours, theirs)]
        found.append(Difference(Aspect.WRITE, said[0], *said))
    found += _sets(Aspect.WARNINGS, list(mine.warnings), list(other.warnings))
    return sorted(found, key=lambda difference: list(Aspect).index(difference.aspect))


def _changes(ours: Outcome, theirs: Outcome) -> tuple[str, ...]:
    if _is_refusal(ours.answer) or not _is_refusal(theirs.answer) or theirs.stored is None:
        return ()
    # A dry run shows its result only in the answer.
    result = ours.answer.body if get(ours.answer.body, "kind") == get(theirs.stored, "kind") else ours.stored
    found = nodes(Aspect.OBJECT, content(result), content(theirs.stored), "")
    return tuple(each.place.split(" ")[-1] for each in found)


def content(document: JSON) -> JSON:
    return without(document, ("metadata", "managedFields"))


def general(words: str) -> str:
    """A message without its indices, numbers and values."""
    words = re.sub(r'"(\\.|[^"\\])*"', '"…"', words.split("\n")[0])
    words = re.sub(r"\[[^\] ]*\]", "[]", re.sub(r"(?<=value: )[\[{].*[\]}](?=: |$)", "…", words))
    return re.sub(r"-?\b\d+\b", "N", words)[:160]


def _is_refusal(answer: Answer) -> bool:
    return answer.code == 1 or answer.code >= 400


def _summary(answer: Answer) -> str:
    return f"{answer.code} {get(answer.body, 'message') or ''}".strip() if _is_refusal(answer) else str(answer.code)


def _causes(status: JSON) -> list[JSON]:
    return get(status, "details", "causes") or []


def _gist(status: JSON) -> str:
    if get(status, "reason") == "Conflict":
        return "conflict"
    causes = sorted(f"{cause.get('field')}: {cause.get('message')}" for cause in _causes(status))
    return general(causes[0] if causes else str(get(status, "message") or ""))


def _statuses(ours: JSON, theirs: JSON) -> list[Difference]:
    """Kubernetes lists causes in the order of Go's maps, which is random, and joins them into the message."""
    def each(status: JSON, key: str) -> list[str]:
        return [f"{cause.get('field', '')}: {cause.get(key, '')}" for cause in _causes(status)]

    def rest(status: JSON) -> JSON:
        return without(without(status, ("details", "causes")), ("message",))

    found = _sets(Aspect.CAUSES, each(ours, "reason"), each(theirs, "reason"))
    found += nodes(Aspect.CAUSES, rest(ours), rest(theirs), "")
    if _causes(ours) or _causes(theirs):
        return found or _sets(Aspect.MESSAGE, each(ours, "message"), each(theirs, "message"))
    return found + _sets(Aspect.MESSAGE, _lines(ours), _lines(theirs))


def _lines(status: JSON) -> list[str]:
    """A message may end with the request's body, which has each server's own revision and order of members."""
    return re.sub(r"(?s)(Object 'Kind' is missing in )'.*", r"\1<the body>", status.get("message", "")).split("\n")


def _sets(aspect: Aspect, ours: list[str], theirs: list[str]) -> list[Difference]:
    """Compares lines in any order. Two unmatched lines that begin with the same field form one difference."""
    extra, missing = sorted({*ours} - {*theirs}), sorted({*theirs} - {*ours})
    found = []
    for line in missing:
        partner = next((other for other in extra if other.partition(": ")[0] == line.partition(": ")[0]), None)
        if partner is None and aspect == Aspect.MESSAGE and extra:
            partner = extra[0]
        if partner is not None:
            extra.remove(partner)
        change = "lacks" if partner is None else "other than"
        found.append(Difference(aspect, f"{change} {general(line)}", ABSENT if partner is None else partner, line))
    return found + [Difference(aspect, f"adds {general(line)}", line, ABSENT) for line in extra]


def _objects(ours: JSON, theirs: JSON) -> Iterator[Difference]:
    yield from nodes(Aspect.OBJECT, content(ours), content(theirs), "")
    mine, other = _entries(ours), _entries(theirs)
    for name in sorted({*mine, *other}):
        role = " ".join(name[1:3]).strip()
        if name not in mine or name not in other:
            sides = [text(side[name]) if name in side else ABSENT for side in (mine, other)]
            yield Difference(Aspect.MANAGED_FIELDS, f"{'adds' if name in mine else 'lacks'} an entry of {role}", *sides)
            continue
        rests = [without(side[name], ("fieldsV1",)) for side in (mine, other)]
        yield from nodes(Aspect.MANAGED_FIELDS, rests[0], rests[1], role)
        owned = [_owned(side[name]) for side in (mine, other)]
        for member in sorted(owned[0] ^ owned[1]):
            sides = [f"{name[0]} {'owns' if member in side else 'does not own'} {member}" for side in owned]
            place = re.sub(r"\[[kv]:.*?\](?=\.|\[|$)", "[]", member)
            verb = "adds" if member in owned[0] else "lacks"
            yield Difference(Aspect.MANAGED_FIELDS, f"{role} {verb} {place}", *sides)


def _entries(document: JSON) -> dict[tuple[str, ...], JSON]:
    """Entries by their identity. Their order depends on the second in which each was written."""
    entries: dict[tuple[str, ...], JSON] = {}
    for entry in get(document, "metadata", "managedFields") or []:
        name = tuple(entry.get(key, "") for key in ("manager", "operation", "subresource", "apiVersion"))
        while name in entries:
            name += ("again",)
        entries[name] = entry
    return entries


def _owned(entry: JSON) -> set[str]:
    fields = entry.get("fieldsV1")
    members = [path for path in paths(fields) if get(fields, *path) == {}]
    return {"".join(_step(str(key)) for key in path).lstrip(".") for path in members}


def _step(key: str) -> str:
    return "" if key == "." else f".{key[2:]}" if key.startswith("f:") else f"[{key}]"


def nodes(aspect: Aspect, ours: JSON, theirs: JSON, at: str) -> Iterator[Difference]:
    if isinstance(ours, dict) and isinstance(theirs, dict):
        for key in sorted({*ours, *theirs}):
            yield from nodes(aspect, ours.get(key, ABSENT), theirs.get(key, ABSENT), f"{at}.{key}".lstrip("."))
    elif isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        if ours != theirs and sorted(map(text, ours)) == sorted(map(text, theirs)):
            yield Difference(aspect, f"order of {at}", text(ours), text(theirs))
            return
        for mine, other in zip(ours, theirs, strict=True):
            yield from nodes(aspect, mine, other, f"{at}[]")
    elif ours != theirs or isinstance(ours, bool) != isinstance(theirs, bool):
        change = "lacks " if ours == ABSENT else "adds " if theirs == ABSENT else ""
        shown = [side if side == ABSENT else text(side) for side in (ours, theirs)]
        yield Difference(aspect, change + (at or "the whole object"), *shown)
