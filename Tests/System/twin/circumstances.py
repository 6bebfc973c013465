"""Facts about a step that the text of a difference does not show. An accepted difference names one with `when`.

They are read from the action and the reference alone, so that no fault of Tern can make one true.
"""
import re
from enum import StrEnum

from .actions import Action, Verb
from .compare import Outcome
from .tree import JSON, get, paths, text, without

APPLIES = (Verb.APPLY, Verb.KUBECTL_APPLY)
NULL_BLOCK = re.compile(r'(\w\S*): Invalid value: "null": \S* in body must be of type (?:object|array): "null"')


class Circumstance(StrEnum):
    # Whether the object exists before the step.
    ABSENT_OBJECT = "absent object"
    EXISTING_OBJECT = "existing object"
    # An apply is refused only for nulls that its manifest does not have, in place of blocks that had content.
    EMPTIED_BLOCK = "emptied block"
    # Outside the metadata, a patch only removes keys from maps that the object lacks, which leaves empty maps.
    NULLS_IN_ABSENT_MAP = "nulls in an absent map"
    # Nothing outside the metadata changes.
    SAME_CONTENT = "same content"
    # The generation rises nevertheless.
    IDLE_GENERATION = "idle generation"
    # The generation rises twice in one step.
    SECOND_GENERATION = "second generation"
    # The object has an element of `secrets` without a name, before the step or after it.
    NAMELESS_SECRET = "nameless secret"
    # The object loses all managedFields in a write that has a spec or status which the server ignores.
    OWNERS_LOST = "owners lost"


def circumstances(action: Action, before: JSON, reference: Outcome) -> frozenset[Circumstance]:
    """`before` is the reference's stored object before the action, or None."""
    body = reference.answer.body
    after = body if action.is_dry and get(body, "kind") not in ("Status", "Scale") else reference.stored
    is_same = before is not None and without(before, ("metadata",)) == without(after, ("metadata",))
    secrets = [each for side in (before, after) for each in get(side, "secrets") or []]
    holds = {
        Circumstance.ABSENT_OBJECT: before is None,
        Circumstance.EXISTING_OBJECT: before is not None,
        Circumstance.EMPTIED_BLOCK: _empties_block(action, before, str(get(body, "message") or "")),
        Circumstance.NULLS_IN_ABSENT_MAP: _removes_from_absent_maps(action.body, before),
        Circumstance.SAME_CONTENT: is_same,
        Circumstance.IDLE_GENERATION: is_same and _generation(after) > _generation(before),
        Circumstance.SECOND_GENERATION: _generation(after) == _generation(before) + 2,
        Circumstance.NAMELESS_SECRET: any("name" not in each for each in secrets),
        Circumstance.OWNERS_LOST: _loses_owners(action, after)}
    return frozenset(each for each in Circumstance if holds[each])


def _generation(document: JSON) -> int:
    return get(document, "metadata", "generation") or 0


def _empties_block(action: Action, before: JSON, message: str) -> bool:
    complaints = message.partition(" is invalid: ")[2]
    places = [re.sub(r"\[\d+\]", "", place) for place in NULL_BLOCK.findall(complaints)]
    if action.verb not in APPLIES or not places or re.search(r"\w", NULL_BLOCK.sub("", complaints)):
        return False
    return all(None not in _values(action.body, place) and any(_values(before, place)) for place in places)


def _removes_from_absent_maps(patch: JSON, before: JSON) -> bool:
    maps = {key: value for key, value in patch.items() if key != "metadata"} if isinstance(patch, dict) else {}
    return bool(maps) and all(
        isinstance(value, dict) and all(each is None for each in value.values()) and get(before, key) is None
        for key, value in maps.items())


def _values(document: JSON, place: str) -> list[JSON]:
    """The values at a dotted path without indices: a merged list has other indices than the manifest's."""
    return [get(document, *path) for path in paths(document)
            if ".".join(key for key in path if isinstance(key, str)) == place]


def _loses_owners(action: Action, after: JSON) -> bool:
    ignored, words = "spec" if action.subresource == "status" else "status", text(action.body)
    return (action.verb not in APPLIES and after is not None and get(after, "metadata", "managedFields") is None
            and bool(re.search(rf'"/?{ignored}["/]', words)) and "managedFields" not in words)
