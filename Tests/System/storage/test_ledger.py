import unittest

from .ledger import Write, longest_pause, lost_rows, stale_writes


class LedgerTests(unittest.TestCase):
    def test_an_acknowledged_row_must_exist_and_an_unacknowledged_one_may(self):
        self.assertEqual(lost_rows([Write(1, "a", 0, 1), Write(2, "a", 1, 2)], {1, 3}), [2])

    def test_a_server_that_writes_after_its_successor_is_a_second_writer(self):
        late = Write(3, "a", 6, 7)
        self.assertEqual(stale_writes([Write(1, "a", 0, 1), Write(2, "b", 4, 5), late, Write(4, "b", 8, 9)]), [late])

    def test_a_delayed_answer_is_no_second_writer(self):
        self.assertEqual(stale_writes([Write(1, "a", 0, 1), Write(2, "a", 2, 7), Write(3, "b", 4, 5)]), [])

    def test_a_pause_counts_up_to_both_ends_of_the_period(self):
        writes = [Write(1, "a", 0, 1), Write(2, "a", 3, 4), Write(3, "a", 5, 6)]
        periods = [(0, 7), (-9, 7), (2, 20), (7, 9)]
        self.assertEqual([longest_pause(writes, *period) for period in periods], [3, 10, 14, 2])
