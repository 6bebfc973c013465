"""Tests of the twin's pure parts."""
import unittest
from datetime import UTC, datetime
from random import Random

from Tests.Support.Harness import wire

from . import accepted, definitions, manifests, rules
from .actions import Action, Subject, Verb, Walk
from .circumstances import Circumstance, circumstances
from .client import Answer
from .commands import commands
from .compare import Outcome, differences
from .normalise import Normaliser
from .plugged import folded
from .servers import LAGGARD
from .shrink import shrink
from .tree import JSON, get
from .walks import plan

SUBJECT = Subject("v1", "ConfigMap", "configmaps")
NOW = datetime(2030, 5, 5, tzinfo=UTC)


def signatures(ours: JSON, theirs: JSON) -> list[str]:
    outcomes = [Outcome(Answer(200, side), side, True) for side in (ours, theirs)]
    return [each.signature for each in differences(*outcomes)]


def owners(*entries: tuple[str, JSON]) -> JSON:
    return {"metadata": {"managedFields": [
        {"manager": name, "operation": "Apply", "fieldsV1": fields} for name, fields in entries]}}


class Normalising(unittest.TestCase):
    def test_a_node_port_that_changes_gets_another_number(self) -> None:
        normaliser = Normaliser(NOW)
        seen = [normaliser.document({"nodePort": port})["nodePort"] for port in (31000, 31000, 32000, 30010)]
        self.assertEqual(seen, ["<port 1>", "<port 1>", "<port 2>", 30010])

    def test_only_the_current_time_is_replaced(self) -> None:
        times = ["2030-05-05T10:00:00Z", "2020-01-01T00:00:00Z"]
        self.assertEqual(Normaliser(NOW).document(times), ["<now>", times[1]])

    def test_empty_values_and_the_order_of_lists_stay(self) -> None:
        document = {"a": [2, 1], "b": {}, "c": None, "d": "", "e": []}
        self.assertEqual(Normaliser(NOW).document(document), document)


class Comparing(unittest.TestCase):
    def test_the_order_of_a_list_is_a_difference(self) -> None:
        self.assertEqual(signatures({"a": [1, 2]}, {"a": [2, 1]}), ["object: order of a"])

    def test_null_differs_from_an_absent_field_and_zero_from_false(self) -> None:
        self.assertEqual(signatures({"a": None, "b": 0}, {"b": False}), ["object: adds a", "object: b"])

    def test_the_order_of_managers_is_no_difference(self) -> None:
        first, second = ("a", {"f:x": {}}), ("b", {"f:y": {}})
        self.assertEqual(signatures(owners(first, second), owners(second, first)), [])

    def test_an_owned_parent_is_a_difference(self) -> None:
        found = signatures(owners(("a", {"f:x": {"f:y": {}}})), owners(("a", {"f:x": {".": {}, "f:y": {}}})))
        self.assertEqual(found, ["managedFields: Apply lacks x"])


class Excusing(unittest.TestCase):
    BEFORE: JSON = {"kind": "Custom", "metadata": {"generation": 1}, "spec": {"probe": {"port": 1}}}
    NULL = 'spec.probe: Invalid value: "null": spec.probe in body must be of type object: "null"'

    def unlisted(self, action: Action, ours: Outcome, theirs: Outcome, kind: str = "Custom") -> list[str]:
        holding, command = circumstances(action, self.BEFORE, theirs), commands(Walk(SUBJECT, (action,)))[-1]
        return [each.signature for each in differences(ours, theirs)
                if not any(entry.covers(kind, each, command, holding) for entry in accepted.read())]

    def stores(self, **changes: JSON) -> Outcome:
        return Outcome(Answer(200, self.BEFORE | changes), self.BEFORE | changes, True)

    def refuses(self, complaints: str, code: int = 422) -> Outcome:
        return Outcome(Answer(code, {"kind": "Status", "message": f"a is invalid: {complaints}"}), self.BEFORE, False)

    def test_an_emptied_block_is_excused_only_if_the_reference_refuses_its_null_and_nothing_else(self) -> None:
        empty, null = {"spec": {"probe": {}}}, {"spec": {"probe": None}}
        apply, ours = Action(Verb.APPLY, empty), self.stores(**empty)
        self.assertEqual(self.unlisted(apply, ours, self.refuses(self.NULL)), [])
        for case in [(Action(Verb.APPLY, null), ours, self.refuses(self.NULL)),
                     (Action(Verb.REPLACE, empty), ours, self.refuses(self.NULL)),
                     (apply, ours, self.refuses(f"[{self.NULL}, spec.a: Required value]")),
                     (apply, ours, self.refuses(self.NULL.replace("probe", "other"))),
                     (apply, self.refuses("", 409), self.refuses(self.NULL))]:
            self.assertEqual(len(self.unlisted(*case)), 1, case)

    def test_nulls_are_excused_only_if_they_remove_nothing(self) -> None:
        patch, stored = Action(Verb.APPLY, {"data": {"a": None}}), {"data": {"a": "b"}}
        cases = [(patch, {}), (patch, stored), (Action(Verb.APPLY, stored), {})]
        found = [Circumstance.NULLS_IN_ABSENT_MAP in circumstances(*case, self.refuses("")) for case in cases]
        self.assertEqual(found, [True, False, False])

    def test_a_block_that_only_tern_keeps_is_never_excused(self) -> None:
        for kind in ("Custom", "Pod"):
            for kept in ({}, {"port": 1}):
                found = self.unlisted(
                    Action(Verb.APPLY, {"spec": {}}), self.stores(spec={"probe": kept}), self.stores(spec={}), kind)
                self.assertEqual(found, ["object: adds spec.probe"])

    def test_a_generation_is_excused_only_if_the_reference_raises_it_without_a_change(self) -> None:
        apply, raised = Action(Verb.APPLY, {"spec": {"ingress": []}}), {"generation": 2}
        cases = [(self.stores(), self.stores(metadata=raised)), (self.stores(metadata=raised), self.stores()),
                 (self.stores(spec={}), self.stores(spec={}, metadata=raised))]
        self.assertEqual([len(self.unlisted(apply, *case, "NetworkPolicy")) for case in cases], [0, 1, 1])

    def test_lost_owners_are_excused_only_after_a_write_with_an_ignored_part(self) -> None:
        ours = self.stores(metadata=self.BEFORE["metadata"] | owners(("a", {"f:spec": {}}))["metadata"])
        actions = [Action(Verb.MERGE, {"spec": {"a": 1}}, subresource=part) for part in ("status", "")]
        self.assertEqual([len(self.unlisted(action, ours, self.stores())) for action in actions], [0, 1])

    def test_each_circumstance_has_an_entry_and_no_entry_names_another(self) -> None:
        self.assertEqual({entry.when for entry in accepted.read()} - {""}, set(Circumstance))


class Shrinking(unittest.TestCase):
    def test_only_the_actions_and_fields_that_matter_remain(self) -> None:
        def shows(walk: Walk) -> bool:
            seen = [get(action.body, "data", "a") for action in walk.actions]
            return "3" in seen and "7" in seen

        actions = tuple(Action(Verb.MERGE, {"data": {"a": str(n), "b": "x"}, "c": [1, 2]}) for n in range(10))
        bodies = [action.body for action in shrink(Walk(SUBJECT, actions), shows).actions]
        self.assertEqual(bodies, [{"data": {"a": "3"}}, {"data": {"a": "7"}}])

    def test_fixed_actions_stay_whole(self) -> None:
        actions = (Action(Verb.CREATE, {"a": 1}), Action(Verb.MERGE, {"a": 2}))
        self.assertEqual(shrink(Walk(SUBJECT, actions, fixed_count=1), lambda _: True).actions, actions[:1])


class Plugins(unittest.TestCase):
    def test_a_message_has_the_bytes_of_protocol_buffers(self) -> None:
        data = b"\x08\x96\x01\x12\x06\x0a\x01a\x12\x01b"
        self.assertEqual(wire.encode({1: 150, 2: {1: "a", 2: "b"}}), data)
        self.assertEqual(wire.decode(data, {"size": int, "labels": dict}), {"size": 150, "labels": {"a": "b"}})

    def test_only_a_repeat_with_the_same_answer_is_folded(self) -> None:
        steps = ["Stage ABORTED", "Stage ABORTED", "Stage OK", "Unstage OK", "Stage OK"]
        calls = [[*step.split(), {"path": "/a"}] for step in steps]
        self.assertEqual(folded(calls)["volumes"], "Stage ABORTED; Stage OK; Unstage OK; Stage OK; ")


class Planning(unittest.TestCase):
    def test_a_seed_gives_the_same_commands_again(self) -> None:
        for source in manifests.sources() + definitions.sources():
            for seed in range(20):
                first, second = (commands(plan(source.example(seed), Random(seed))) for _ in range(2))
                self.assertEqual(first, second)


class RuleWalks(unittest.TestCase):
    def test_each_rule_goes_on_and_off_while_a_master_lags_and_while_it_is_down(self) -> None:
        for seed in range(20):
            cases = {(change.rule.name, change.is_on, turn.is_absent)
                     for turn in rules.plan(rules.RULES, seed) for change in turn.changes if change.judge == LAGGARD}
            self.assertEqual(len(cases), 4 * len(rules.RULES))

    def test_each_change_reverses_the_last_and_is_judged_by_another_master(self) -> None:
        for seed in range(20):
            states: dict[str, bool] = {}
            for change in (change for turn in rules.plan(rules.RULES, seed) for change in turn.changes):
                self.assertNotEqual(change.writer, change.judge)
                self.assertNotEqual(change.is_on, states.get(change.rule.name, False))
                states[change.rule.name] = change.is_on
