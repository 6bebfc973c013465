"""Reduces a walk to the fewest actions and fields that still show a difference."""
from collections.abc import Callable, Iterator
from dataclasses import replace

from .actions import Action, Verb, Walk
from .tree import Path, children, get, has, without

Test = Callable[[Walk], bool]


def shrink(walk: Walk, shows: Test) -> Walk:
    """No single action, field or option can be taken from the result. `shows` may answer False to stop early."""
    while True:
        smaller = _fewer_fields(_plainer(_fewer_actions(walk, shows), shows), shows)
        if smaller == walk:
            return walk
        walk = smaller


def _with(walk: Walk, start: int, end: int, *actions: Action) -> Walk:
    return replace(walk, actions=walk.actions[:start] + actions + walk.actions[end:])


def _fewer_actions(walk: Walk, shows: Test) -> Walk:
    size = max(1, len(walk.actions) // 2)
    while size:
        start = walk.fixed_count
        while start < len(walk.actions):
            candidate = _with(walk, start, start + size)
            if candidate.actions and shows(candidate):
                walk = candidate
            else:
                start += size
        size //= 2
    return walk


def _plainer(walk: Walk, shows: Test) -> Walk:
    for index in range(walk.fixed_count, len(walk.actions)):
        for action in _plainer_forms(walk.actions[index]):
            if shows(candidate := _with(walk, index, index + 1, action)):
                walk = candidate
                break
    return walk


def _plainer_forms(action: Action) -> Iterator[Action]:
    if action.verb in (Verb.CLIENT_APPLY, Verb.KUBECTL_APPLY):
        yield replace(action, verb=Verb.APPLY, manager=action.manager or "kubectl")
    if action.verb in (Verb.CLIENT_APPLY, Verb.APPLY) and not action.subresource:
        yield replace(action, verb=Verb.CREATE, is_forced=False)
    if action.is_forced:
        yield replace(action, is_forced=False)
    for manner in action.manner.plainer():
        yield replace(action, manner=manner)


def _fewer_fields(walk: Walk, shows: Test) -> Walk:
    """First takes a field from all actions at once: some differences need two manifests to be equal."""
    indices = list(range(walk.fixed_count, len(walk.actions)))
    if len(indices) > 1:
        walk = _prune(walk, indices, (), shows)
    for index in indices:
        walk = _prune(walk, [index], (), shows)
    return walk


def _prune(walk: Walk, indices: list[int], at: Path, shows: Test) -> Walk:
    """Tries to remove each child of `at` from these actions, and descends into the children that must stay."""
    keys = dict.fromkeys(key for index in indices for key, _ in children(get(walk.actions[index].body, *at)))
    for key in reversed(keys):  # From the end, so that the indices of a list stay valid.
        path = (*at, key)
        if len(indices) > 1 and sum(has(walk.actions[index].body, path) for index in indices) < 2:
            continue
        actions = tuple(
            replace(action, body=without(action.body, path)) if index in indices else action
            for index, action in enumerate(walk.actions))
        candidate = replace(walk, actions=actions)
        walk = candidate if shows(candidate) else _prune(walk, indices, path, shows)
    return walk
