"""Puts generated values into a valid object, at any place that an OpenAPI schema allows."""
from random import Random

from . import values
from .tree import JSON, get, merged, replaced

# A place in a schema: names of fields, and these two steps.
ITEM, ENTRY = "[]", "{}"
Place = tuple[str, ...]
# These say which object a request means.
IDENTITY: set[Place] = {("apiVersion",), ("kind",), ("metadata",), ("metadata", "name"), ("metadata", "namespace")}
FORMATS = {"Quantity": values.QUANTITY, "IntOrString": values.INT_OR_STRING, "MicroTime": "micro-time"}
# The only recursive type is the schema in a CustomResourceDefinition.
RECURSION_MAX = 2


class Schema:
    """`components` has the targets of references."""

    def __init__(self, root: JSON, components: JSON) -> None:
        self.components = components
        self.root = self._resolved(root)
        self.places = [place for place in self._places(self.root, (), ()) if place not in IDENTITY]

    def focus(self, chance: Random, within: Place = ()) -> Place:
        """Any place below `within`. Half of the time fields near the top are favoured, or pod templates get all."""
        places = [place for place in self.places if place[:len(within)] == within] or self.places
        if not within and chance.random() < 0.9:
            places = [place for place in places if place[0] not in ("metadata", "status")] or places
        if chance.random() < 0.5:
            return chance.choice(places)
        return chance.choices(places, [0.1**len(place) for place in places])[0]

    def near(self, chance: Random, focus: Place) -> Place:
        """The place itself, or a sibling, or a place below one of them."""
        if chance.random() < 0.5:
            return focus
        parent = focus[:-1] or focus
        return chance.choice([place for place in self.places if place[:len(parent)] == parent])

    def varied(self, chance: Random, document: JSON, place: Place) -> JSON:
        return self._put(chance, document, self.root, place, "")

    def _resolved(self, schema: JSON) -> JSON:
        reference = schema.get("$ref") or get(schema, "allOf", 0, "$ref")
        if not reference:
            return schema
        name = reference.rpartition("/")[2]
        known = FORMATS.get(name.rpartition(".")[2])
        return {**self.components[name], "title": name, **({"format": known} if known else {})}

    def _children(self, schema: JSON) -> dict[str, JSON]:
        found = {**schema.get("properties", {}), ITEM: schema.get("items"), ENTRY: schema.get("additionalProperties")}
        return {step: self._resolved(child) for step, child in found.items() if isinstance(child, dict)}

    def _places(self, schema: JSON, at: Place, titles: tuple[str, ...]) -> list[Place]:
        title, found = schema.get("title"), []
        if title and titles.count(title) >= RECURSION_MAX:
            return []
        for step, child in self._children(schema).items():
            found += [(*at, step), *self._places(child, (*at, step), (*titles, title or ""))]
        return found

    def _put(self, chance: Random, value: JSON, schema: JSON, place: Place, name: str) -> JSON:
        if not place:
            return self._any(chance, value, schema, name)
        step, child = place[0], self._children(schema)[place[0]]
        if step == ITEM:
            items = value if isinstance(value, list) else []
            if items and chance.random() < 0.8:
                return [self._put(chance, items[0], child, place[1:], name), *items[1:]]
            return [*items, self._put(chance, None, child, place[1:], name)]
        fields = value if isinstance(value, dict) else self._plausible(chance, schema, name, 0)
        key = self._key(chance, name, child) if step == ENTRY else step
        inner = self._put(chance, fields.get(key), child, place[1:], name if step == ENTRY else step)
        return replaced(fields, (key,), inner)

    def _key(self, chance: Random, name: str, child: JSON) -> str:
        is_odd = chance.random() < 0.1
        return str(chance.choice(values.odd("", {"type": "string"}) if is_odd else values.keys(name, child)))

    def _any(self, chance: Random, old: JSON, schema: JSON, name: str) -> JSON:
        roll, plausible = chance.random(), self._plausible(chance, schema, name, 0.3)
        if roll < 0.62:
            return merged(old, plausible)
        if roll < 0.78:
            return values.empty(schema)
        if roll < 0.82:
            return None
        if roll < 0.83:
            return 1 if schema.get("type") in ("string", "array") else "a"  # the wrong type
        if schema.get("type") == "array":
            return plausible + plausible
        if schema.get("type") == "object":
            return {**merged(old or {}, plausible), "unknown": "a"}
        return chance.choice(values.odd(name, schema))

    def _plausible(self, chance: Random, schema: JSON, name: str, share: float) -> JSON:
        """A value with the required fields, and with this share of the others."""
        children = self._children(schema)
        if ITEM in children:
            return [self._plausible(chance, children[ITEM], name, share) for _ in range(chance.choice([1, 1, 2]))]
        if ENTRY in children:
            keys = chance.sample(values.keys(name, children[ENTRY]), chance.choice([1, 2]) if share else 0)
            return {key: self._plausible(chance, children[ENTRY], name, share / 2) for key in keys}
        if schema.get("type") != "object" and not children:
            return chance.choice(values.plausible(name, schema))
        if not children:
            return {"a": "a"}
        # Many references need a name although the schema does not say so.
        needed = {*schema.get("required", []), *(["name"] if len(children) < 6 else [])}
        share = min(share, share * 6 / len(children))
        return {step: self._plausible(chance, child, step, share / 2 if share > 0.05 else 0)
                for step, child in children.items() if step in needed or chance.random() < share}
