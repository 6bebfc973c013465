"""Tests that the twin's two lists excuse what they are meant for, and nothing near it."""
import unittest
from dataclasses import replace
from random import Random

from . import accepted, obstacles, pods
from .client import Answer
from .compare import Outcome, differences
from .tree import JSON

ENTRIES = accepted.read()


class Differences(unittest.TestCase):
    def test_each_entry_matches_its_example(self) -> None:
        for entry in ENTRIES:
            with self.subTest(entry.reason):
                self.assertTrue(entry.matches(*entry.example.arguments), entry.example)

    def test_no_entry_matches_the_near_case_of_any(self) -> None:
        for entry in ENTRIES:
            with self.subTest(entry.reason):
                self.assertEqual([each.reason for each in ENTRIES if each.matches(*entry.near.arguments)], [])

    def test_no_entry_excuses_a_planted_value_in_an_object(self) -> None:
        for entry in ENTRIES:
            if entry.example.signature.startswith("object: ") and " order of " not in entry.example.signature:
                for value in ('"Nonsense"', '{"Nonsense":true}', '["Nonsense"]', "-7"):
                    with self.subTest(entry.reason, value=value):
                        planted = replace(entry.example, tern=value).arguments
                        self.assertEqual([each.reason for each in ENTRIES if each.covers(*planted)], [])

    def test_an_update_that_only_tern_takes_is_excused_only_for_the_named_fields(self) -> None:
        def job(container: JSON) -> JSON:
            return {"kind": "Job", "spec": {"suspend": True, "template": {"spec": {"containers": [container]}}}}

        refusal = Answer(422, {"kind": "Status", "message": "spec.template: Invalid value: {}: field is immutable"})
        for container, is_excused in [({"image": "a", "resources": {"limits": {}}}, True), ({"image": "b"}, False)]:
            [found] = differences(Outcome(Answer(200, job(container)), job(container), True),
                                  Outcome(refusal, job({"image": "a"}), False))
            self.assertEqual(any(entry.covers("Job", found) for entry in ENTRIES), is_excused)

    def test_a_near_case_changes_at_most_two_facts_of_its_example(self) -> None:
        for entry in ENTRIES:
            with self.subTest(entry.reason):
                self.assertLessEqual(len(vars(entry.near).items() - vars(entry.example).items()), 2)

    def test_an_entry_that_wakes_a_controller_excuses_nothing(self) -> None:
        waking = [entry for entry in ENTRIES if entry.wakes]
        self.assertEqual({each.covers(*entry.example.arguments) for entry in waking for each in ENTRIES}, {False})

    def test_a_reference_of_the_served_version_drops_exactly_the_entries_that_name_a_version(self) -> None:
        kept = [entry for entry in ENTRIES if "version 1.3" not in entry.reason.lower()]
        self.assertEqual(accepted.read(is_reference_older=False), kept)

    def test_an_object_that_changes_must_get_a_new_revision(self) -> None:
        for is_changed in (False, True):
            [found] = differences(Outcome(Answer(200), {}, False, is_changed), Outcome(Answer(200), {}, True))
            self.assertEqual(any(entry.covers("ConfigMap", found) for entry in ENTRIES), not is_changed)


class Obstacles(unittest.TestCase):
    def test_each_obstacle_holds_for_its_example_and_none_for_its_near_case(self) -> None:
        for each in obstacles.OBSTACLES:
            with self.subTest(each.reason):
                self.assertEqual([obstacles.find({"spec": spec}) for spec in (each.example, each.near)],
                                 [each.reason, None])

    def test_only_a_varied_pod_can_have_an_obstacle(self) -> None:
        self.assertEqual({obstacles.find(pods.pod(Random(seed), "a")) for seed in range(200)}, {None})
