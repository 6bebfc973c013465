"""The checker fails on each breach of the law, and on a part that has tested nothing."""

import unittest

from .law import Observation, Phase, Renewal, Request, Size, Stream, check, stream_checksum
from .stream import BLOCKS

PHASES: list[Phase] = [Phase("upgrade", 100), Phase("reboot", 200), Phase("after the work", 300)]
GOOD: list[Observation] = [
    Request("webhook", 301, 0.1),
    Renewal("lease", 301, 0.1),
    Size("autoscaler", 301, 0.1, replicas=1, new_generations=0, has_metrics=True),
    Stream("exec", 301, 15, 0, 8192 * BLOCKS, stream_checksum()),
]
PARTS: list[str] = [each.part for each in GOOD]


def failures(*others: Observation) -> list[str]:
    return check(PARTS, [*GOOD, *others], PHASES).failures


class LawTests(unittest.TestCase):
    def assert_breaks(self, observation: Observation, words: str) -> None:
        verdict = check(PARTS, [*GOOD, observation], PHASES)
        self.assertFalse(verdict.holds)
        self.assertEqual(len(verdict.failures), 1)
        self.assertIn(words, verdict.failures[0])

    def test_the_law_holds_when_every_part_works(self) -> None:
        self.assertTrue(check(PARTS, GOOD, PHASES).holds)

    def test_a_failed_request_is_named_with_the_time_and_the_phase_of_its_beginning(self) -> None:
        self.assertEqual(
            failures(Request("webhook", 201, 2.5, "500 refused")),
            ["00:03:18.500 +2.50s [upgrade] webhook: 500 refused"])

    def test_a_late_answer_breaks_the_law(self) -> None:
        self.assert_breaks(Request("webhook", 150, 10.5), "too late")

    def test_a_part_that_was_not_expected_counts_too(self) -> None:
        self.assertIn("timed out", failures(Request("dns on new", 150, 1, "timed out"))[0])

    def test_a_lost_lease_breaks_the_law_and_a_failed_renewal_does_not(self) -> None:
        self.assert_breaks(Renewal("lease", 150, 10, "timed out", is_lost=True), "the Lease is lost")
        self.assertEqual(failures(Renewal("lease", 150, 5, "timed out")), [])

    def test_a_scaling_breaks_the_law_even_if_it_was_undone(self) -> None:
        self.assert_breaks(Size("autoscaler", 150, 0, 4, 1, True), "4 replicas")
        self.assert_breaks(Size("autoscaler", 150, 0, 1, 2, False), "was scaled")

    def test_a_short_stream_breaks_the_law_unless_it_ends_with_an_error(self) -> None:
        self.assert_breaks(Stream("exec", 150, 3, 0, 8192, "other"), "status 0")
        self.assertEqual(failures(Stream("exec", 150, 3, 1, 8192, "other")), [])

    def test_a_stream_that_is_whole_but_altered_or_that_hangs_breaks_the_law(self) -> None:
        self.assert_breaks(Stream("exec", 150, 15, 0, 8192 * BLOCKS, "other"), "wrong checksum")
        self.assert_breaks(Stream("exec", 250, 120, None, 8192, "other"), "hangs")

    def test_a_part_without_observations_has_tested_nothing(self) -> None:
        self.assertEqual(check([*PARTS, "dns"], GOOD, PHASES).failures, ["dns has tested nothing"])

    def test_a_part_with_only_allowed_failures_has_tested_nothing(self) -> None:
        for only in (
            Stream("exec", 301, 1, 1, 0, ""),
            Size("autoscaler", 301, 0, 1, 0, has_metrics=False),
            Renewal("lease", 301, 5, "timed out"),
        ):
            self.assertEqual(check([only.part], [only], PHASES).failures, [f"{only.part} has tested nothing"])

    def test_a_part_that_falls_silent_breaks_the_law(self) -> None:
        self.assertEqual(
            check(["dns"], [Request("dns", 150, 0)], PHASES).failures,
            ["dns has tested nothing in the phase 'after the work'"])

    def test_the_table_counts_each_outcome(self) -> None:
        others = [Renewal("lease", 150, 5, "timed out"), Renewal("lease", 155, 10, "timed out", True), GOOD[1]]
        self.assertEqual(check(PARTS, [*GOOD, *others], PHASES).table[2].split(), ["lease", "2", "1", "1", "10.0s"])
