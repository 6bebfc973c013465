"""Tests of the wait, on a clock that only pauses and attempts advance."""

import unittest
from unittest import mock

from . import waiting
from .waiting import Overdue, Patience

PATIENCE = Patience(5, pause_seconds=2, tolerated=(OSError,))


class Waiting(unittest.TestCase):
    def setUp(self) -> None:
        self.now = 0.0
        self.attempts: list[float] = []
        self.enterContext(mock.patch.object(waiting, "time", monotonic=lambda: self.now, sleep=self.spend))

    def spend(self, seconds: float) -> None:
        self.now += seconds

    def test_a_wait_returns_the_first_true_result(self) -> None:
        self.assertEqual(PATIENCE.wait("it leads", mock.Mock(side_effect=["", OSError(), "m2"])), "m2")

    def test_the_last_attempt_begins_at_the_deadline(self) -> None:
        for seconds, attempts in [(None, [0, 2, 4, 5]), (3, [0, 2, 3]), (0, [0])]:
            self.now, self.attempts = 0, []
            self.assertRaises(Overdue, PATIENCE.wait, "never", lambda: self.attempts.append(self.now), seconds)
            self.assertEqual(self.attempts, attempts)

    def test_an_attempt_that_outlasts_the_deadline_is_the_last(self) -> None:
        self.assertRaises(Overdue, PATIENCE.wait, "never", lambda: self.spend(6))
        self.assertEqual(self.now, 6)

    def test_the_failure_names_the_limit_the_condition_and_the_last_error(self) -> None:
        with self.assertRaisesRegex(Overdue, "5 s .* it leads.* refused"):
            PATIENCE.wait("it leads", mock.Mock(side_effect=OSError("refused")))

    def test_an_error_that_is_not_tolerated_ends_the_wait_at_once(self) -> None:
        self.assertRaises(KeyError, PATIENCE.wait, "it leads", mock.Mock(side_effect=KeyError()))
        self.assertRaises(KeyError, PATIENCE.retry, mock.Mock(side_effect=KeyError()))
        self.assertEqual(self.now, 0)

    def test_a_retry_takes_a_false_result_and_raises_the_last_error(self) -> None:
        self.assertIsNone(PATIENCE.retry(mock.Mock(side_effect=[OSError(), None])))
        self.assertRaisesRegex(OSError, "d", PATIENCE.retry, mock.Mock(side_effect=map(OSError, "abcde")))
