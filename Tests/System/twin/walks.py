"""Plans walks: several managers write one object in turn, in all the ways that the API has."""
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from random import Random

from . import manners
from .actions import Action, Subject, Verb, Walk
from .tree import JSON, Path, get, paths, pointer, replaced, without

ACTION_COUNT = 12
# The share of walks that wait for the next second, and of those that run kubectl. Both take far longer than a request.
PAUSE_SHARE = 0.1
KUBECTL_SHARE = 0.15
# The share of bare requests that are sent in a drawn manner.
MANNER_SHARE = 0.6
# The fields that identify items of lists. A part of a manifest keeps them.
KEYS = {"name", "port", "containerPort", "protocol", "mountPath", "type", "uid", "ip", "topologyKey",
        "whenUnsatisfiable", "id", "zone"}

Generator = Callable[[Random], JSON]


@dataclass(frozen=True)
class Example:
    """The subject of a walk, with generators of bodies for it and for its subresources."""
    subject: Subject
    manifest: Generator
    subresources: dict[str, Generator] = field(default_factory=dict)
    definition: JSON = None
    # A stored object of some kinds changes how a server treats other requests, or makes it call another server.
    # Their walks have only dry runs, after the creation of `harmless` if that is given.
    is_dry: bool = False
    harmless: JSON = None


@dataclass(frozen=True)
class Source:
    """`name` is a kind, and `objects` says how its objects are made. `example` takes a seed."""
    name: str
    objects: str
    example: Callable[[int], Example]
    api_version: str = ""  # tells apart the sources of one kind

    @property
    def full_name(self) -> str:
        return f"{self.api_version}/{self.name}".lstrip("/")


def plan(example: Example, chance: Random) -> Walk:
    if example.is_dry and example.harmless is None:
        verbs = [Verb.CREATE, Verb.APPLY] if example.subject.is_readable else [Verb.CREATE]
        return Walk(example.subject, tuple(
            Action(chance.choice(verbs), example.manifest(chance), "alice", is_dry=True) for _ in range(ACTION_COUNT)))
    planner = _Planner(example, chance)
    actions = [planner.first()]
    while len(actions) < ACTION_COUNT:
        actions += planner.following()
    if chance.random() < PAUSE_SHARE and (applies := [each for each in actions if each.verb == Verb.APPLY]):
        again = chance.choice(applies)
        place = actions.index(again) + 1
        actions[place:place] = [Action(Verb.PAUSE), again]
    if not example.is_dry:
        return Walk(example.subject, tuple(actions), example.definition)
    fixed = () if example.harmless is None else (Action(Verb.CREATE, example.harmless, "maker"),)
    return Walk(example.subject, fixed + tuple(replace(each, is_dry=True) for each in actions), None, len(fixed))


def with_manners(walk: Walk, chance: Random) -> Walk:
    """The same walk from other clients. Custom resources have no protobuf, so clients accept JSON beside it."""
    def varied(action: Action) -> Action:
        if action.verb in (Verb.KUBECTL_APPLY, Verb.CLIENT_APPLY, Verb.PAUSE) or chance.random() > MANNER_SHARE:
            return action
        return replace(action, manner=manners.of_writer(chance, has_protobuf=walk.definition is None))

    return replace(walk, actions=tuple(map(varied, walk.actions)))


class _Planner:
    def __init__(self, example: Example, chance: Random) -> None:
        self.example, self.chance = example, chance
        self.uses_kubectl = chance.random() < KUBECTL_SHARE and not example.is_dry
        self.latest = example.manifest(chance)
        self.applied: dict[str, JSON] = {}

    def first(self) -> Action:
        if self.uses_kubectl and self.chance.random() < 0.7:
            return Action(Verb.CLIENT_APPLY, self.latest)
        if self.chance.random() < 0.35:
            return Action(Verb.CREATE, self.latest, self.chance.choice(["maker", "alice"]))
        self.applied["alice"] = self.latest
        return Action(Verb.APPLY, self.latest, "alice")

    def following(self) -> list[Action]:
        if self.chance.random() < 0.03:
            policy = self.chance.choice(["Background", "Background", "Foreground", "Orphan"])
            return [Action(Verb.DELETE, {"propagationPolicy": policy}), self.first()]
        weights = {self._apply: 45, self._update: 12, self._patch: 22, self._reset_owners: 1,
                   self._subresource: 16 * bool(self.example.subresources), self._kubectl: 25 * self.uses_kubectl}
        action = self.chance.choices(list(weights), list(weights.values()))[0]()
        return [replace(action, is_dry=self.chance.random() < 0.03)]

    def _manifest(self) -> JSON:
        self.latest = self.example.manifest(self.chance)
        return self.latest

    def _updater(self) -> str:
        """Mostly a manager that never applies, sometimes one that does."""
        return self.chance.choice(["editor", "editor", "maker", "alice"])

    def _apply(self) -> Action:
        manager, roll = self.chance.choice(["alice", "alice", "alice", "bob", "bob", "carol"]), self.chance.random()
        previous = self.applied.get(manager)
        if previous is not None and roll < 0.3:
            body = self.chance.choice([previous, _shuffled(previous, self.chance), _less(previous, self.chance)])
        elif manager == "alice" or roll > 0.8:
            body = self._manifest()
        else:
            body = _part(self.latest if roll < 0.5 else self._manifest(), self.chance)
        self.applied[manager] = body
        return Action(Verb.APPLY, body, manager, is_forced=self.chance.random() < 0.65)

    def _kubectl(self) -> Action:
        if self.chance.random() < 0.6:
            return Action(Verb.CLIENT_APPLY, self._manifest())
        body = self.latest if self.chance.random() < 0.4 else self._manifest()
        manager = self.chance.choice(["", "", "alice"])
        return Action(Verb.KUBECTL_APPLY, body, manager, is_forced=self.chance.random() < 0.3)

    def _update(self) -> Action:
        if self.chance.random() < 0.5:
            return Action(Verb.REPLACE, self._manifest(), self._updater())
        return Action(Verb.EDIT, _part(self._manifest(), self.chance, enters_lists=False), self._updater())

    def _patch(self) -> Action:
        # Custom resources refuse strategic patches.
        verbs = [Verb.MERGE, Verb.STRATEGIC, Verb.JSON_PATCH]
        verb = self.chance.choices(verbs, [3, 0.2 if self.example.definition else 4, 3])[0]
        if verb == Verb.JSON_PATCH:
            return Action(verb, [self._operation() for _ in range(self.chance.choice([1, 1, 2]))], self._updater())
        body = _part(self._manifest(), self.chance, enters_lists=verb == Verb.STRATEGIC)
        if self.chance.random() < 0.4 and (path := _some_path(body, self.chance)):
            body = _deleting(body, path, verb)
        return Action(verb, body, self._updater())

    def _operation(self) -> JSON:
        other = self.example.manifest(self.chance)
        if self.chance.random() < 0.6 and (path := _some_path(other, self.chance)):
            # Its parent probably exists.
            while len(path) > 1 and get(self.latest, *path[:-1]) is None:
                path = path[:-1]
            if path != ("metadata",):
                name = self.chance.choice(["add", "add", "add", "replace", "test"])
                return {"op": name, "path": pointer(path), "value": get(other, *path)}
        return {"op": "remove", "path": pointer(_some_path(self.latest, self.chance) or ("metadata", "labels"))}

    def _reset_owners(self) -> Action:
        return Action(Verb.MERGE, {"metadata": {"managedFields": self.chance.choice([[{}], []])}}, "editor")

    def _subresource(self) -> Action:
        name = self.chance.choice(sorted(self.example.subresources))
        body = self.example.subresources[name](self.chance)
        if name != "scale" and self.chance.random() < 0.25:  # Servers must ignore most of this.
            body = {**_part(self._manifest(), self.chance, enters_lists=False), **body}
        verb = self.chance.choice([Verb.APPLY, Verb.APPLY, Verb.MERGE, Verb.STRATEGIC, Verb.EDIT])
        manager = self.chance.choice(["operator", "operator", "alice"])
        return Action(verb, body, manager, name, is_forced=verb == Verb.APPLY and self.chance.random() < 0.6)


def _some_path(body: JSON, chance: Random) -> Path:
    """The path of a node that identifies nothing, or () if there is none."""
    found = [path for path in paths(body) if path[-1] not in KEYS and path != ("metadata",)]
    return chance.choice(found) if found else ()


def _less(body: JSON, chance: Random) -> JSON:
    path = _some_path(body, chance)
    return without(body, path) if path else body


def _shuffled(body: JSON, chance: Random) -> JSON:
    lists = [path for path in paths(body) if isinstance(get(body, *path), list) and len(get(body, *path)) > 1]
    if not lists:
        return body
    path = chance.choice(lists)
    return replaced(body, path, chance.sample(get(body, *path), len(get(body, *path))))


def _part(value: JSON, chance: Random, enters_lists: bool = True, is_item: bool = False) -> JSON:
    """Some of the fields, as a manager writes that cares about one aspect of an object."""
    if isinstance(value, list) and enters_lists:
        items = [item for item in value if chance.random() < 0.7] or value[:1]
        return [_part(item, chance, is_item=True) if chance.random() < 0.5 else item for item in items]
    if not isinstance(value, dict):
        return value
    kept = [key for key in value if is_item and key in KEYS or chance.random() < (0.8 if key == "spec" else 0.5)]
    return {key: value[key] if chance.random() < 0.3 else _part(value[key], chance, enters_lists) for key in kept}


def _deleting(patch: JSON, path: Path, verb: Verb) -> JSON:
    """The patch, changed so that it deletes or replaces the node at `path`."""
    node = get(patch, *path)
    if isinstance(path[-1], str):
        return replaced(patch, path, None) if verb == Verb.STRATEGIC or int not in map(type, path) else patch
    if verb == Verb.STRATEGIC and isinstance(node, dict):
        return replaced(patch, path, {**{key: node[key] for key in node if key in KEYS}, "$patch": "delete"})
    return patch
