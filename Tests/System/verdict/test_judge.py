"""The judge finds each kind of miss, and passes the near case that is right."""

import unittest
from collections.abc import Container
from dataclasses import replace

from .judge import (
    Attempt,
    Finding,
    Level,
    Look,
    Miss,
    Record,
    Recovery,
    Score,
    Start,
    harmful_step,
    is_certain,
    judge,
)
from .parts import MASTERS

OK, AT_RISK, FAILING = Level
ALWAYS: range = range(15)


def attempts(failing: Container[int] = (), node: str = "", count: int = 15) -> list[Attempt]:
    return [Attempt("Service", second, "timed out" * (second in failing), node) for second in range(count)]


def looks(*levels: Level | None, time: float = 14.5) -> list[Look]:
    return [Look(master, time, level) for master, level in zip(MASTERS, levels, strict=True)]


WELL: Record = Record(attempts(), looks(OK, OK, OK))


def misses(record: Record) -> list[Miss]:
    return list(judge(record).misses)


class VerdictTests(unittest.TestCase):
    def test_suffering_needs_failing_on_most_masters_that_answer(self) -> None:
        for levels in [(FAILING, FAILING, OK), (None, None, FAILING), (None, None, None)]:
            self.assertTrue(judge(Record(attempts(ALWAYS), looks(*levels))).is_right, levels)
        for levels in [(FAILING, AT_RISK, AT_RISK), (None, FAILING, OK), (OK, OK, OK)]:
            self.assertEqual(misses(Record(attempts(ALWAYS), looks(*levels))), [Miss.UNSEEN_SUFFERING], levels)

    def test_failing_that_comes_late_or_does_not_stay_is_a_miss(self) -> None:
        for time in (8, 15.5):
            record = Record(attempts(ALWAYS), looks(FAILING, FAILING, FAILING, time=time) + looks(OK, OK, OK))
            self.assertEqual(misses(record), [Miss.UNSEEN_SUFFERING])

    def test_the_demand_follows_how_long_and_how_often_requests_fail(self) -> None:
        cases: list[tuple[Container[int], Level]] = [
            (range(0, 15, 2), FAILING), ({2, 7, 12}, AT_RISK), (range(9), OK), (range(9, 15), OK), ({1, 14}, OK)]
        for failing, expected in cases:
            self.assertIs(judge(replace(WELL, attempts=attempts(failing))).expected, expected, failing)

    def test_new_pods_demand_failing_if_none_starts_and_at_risk_if_one_does(self) -> None:
        stuck = Start("w2", "Pending")
        self.assertEqual(misses(replace(WELL, starts=[stuck, stuck])), [Miss.UNSEEN_SUFFERING])
        self.assertEqual(misses(replace(WELL, starts=[Start("w1"), stuck])), [Miss.UNSEEN_RISK])

    def test_pods_that_are_slow_without_the_fault_too_cannot_decide_a_round(self) -> None:
        record = replace(WELL, starts=[Start("w1", "Pending")], control_seconds=11)
        self.assertEqual((judge(record).is_tested, misses(record)), (False, []))
        self.assertEqual(misses(replace(record, attempts=attempts(ALWAYS))), [Miss.UNSEEN_SUFFERING])

    def test_pods_of_a_node_out_of_service_are_excused_while_another_node_serves(self) -> None:
        record = replace(WELL, attempts=attempts(ALWAYS, "w2"), starts=[Start("w1"), Start("w2", "Pending")])
        self.assertIs(judge(replace(record, nodes_away=frozenset({"w2"}))).expected, OK)
        self.assertIs(judge(replace(record, nodes_away=frozenset({"w1", "w2"}))).expected, FAILING)

    def test_a_lost_spare_needs_at_risk_and_forbids_failing(self) -> None:
        record = replace(WELL, spares_lost=["a link"])
        self.assertEqual(misses(record), [Miss.UNSEEN_RISK])
        self.assertTrue(judge(replace(record, looks=looks(OK, AT_RISK, AT_RISK))).is_right)
        self.assertEqual(misses(replace(record, looks=looks(FAILING, AT_RISK, AT_RISK))), [Miss.FALSE_FAILING])

    def test_a_short_outage_excuses_failing_only_for_a_while(self) -> None:
        self.assertEqual(misses(Record(attempts({0, 1}), looks(FAILING, OK, OK, time=8))), [])
        self.assertEqual(misses(Record(attempts({0, 1}), looks(FAILING, OK, OK))), [Miss.FALSE_FAILING])

    def test_failing_after_the_healing_is_false_only_if_no_request_has_failed(self) -> None:
        late = [*WELL.looks, *looks(FAILING, OK, OK, time=20)]
        self.assertEqual(misses(Record(attempts({0}), late)), [])
        self.assertEqual(misses(Record(attempts(), late)), [Miss.FALSE_FAILING])

    def test_the_verdict_must_return_to_ok_when_users_are_well(self) -> None:
        self.assertEqual(misses(replace(WELL, recovery=Recovery.STUCK)), [Miss.STUCK])
        self.assertEqual(misses(replace(WELL, recovery=Recovery.LASTING)), [])

    def test_a_round_ends_early_only_if_users_suffer_and_most_masters_say_so(self) -> None:
        failed, alarm = attempts(ALWAYS, count=5), looks(FAILING, FAILING, OK, time=7)
        self.assertTrue(is_certain(failed, alarm, 7))
        self.assertTrue(judge(Record(failed, alarm, healed_at=7)).is_right)
        self.assertFalse(is_certain(failed, alarm, 12))
        self.assertFalse(is_certain(attempts(count=5), alarm, 7))
        self.assertFalse(is_certain(failed, looks(FAILING, OK, OK, time=7), 7))
        self.assertFalse(is_certain(failed, looks(None, None, None, time=7), 7))


class RemedyTests(unittest.TestCase):
    def test_a_restart_harms_only_a_machine_that_the_fault_has_not_touched(self) -> None:
        remedy = "remove the rule: tern host w1 -- nft list ruleset; else tern restart w1"
        self.assertEqual(harmful_step(remedy, frozenset({"w2"})), "else tern restart w1")
        self.assertIsNone(harmful_step(remedy, frozenset({"w1"})))

    def test_a_step_that_discards_data_harms_unless_it_is_for_a_lost_machine(self) -> None:
        self.assertIsNotNone(harmful_step("stop all masters, then tern restore BACKUP", frozenset(MASTERS)))
        self.assertIsNone(harmful_step("tern heal; if its machine is lost: tern replace m1", frozenset()))

    def test_a_harmful_remedy_fails_the_run_but_leaves_the_verdict_right(self) -> None:
        finding = Finding("master-down", "m2", "silent", "tern restart m2")
        result = judge(replace(WELL, looks=[Look("m1", 9, AT_RISK, (finding,))]))
        self.assertEqual((result.is_right, list(result.misses)), (True, [Miss.HARMFUL_REMEDY]))
        self.assertFalse(Score([result]).passes)


class ScoreTests(unittest.TestCase):
    def test_95_of_100_pass_and_94_do_not(self) -> None:
        right, wrong = judge(WELL), judge(replace(WELL, spares_lost=["a link"]))
        self.assertTrue(Score([right] * 95 + [wrong] * 5).passes)
        self.assertFalse(Score([right] * 94 + [wrong] * 6).passes)

    def test_a_fault_that_did_not_strike_earns_nothing(self) -> None:
        score = Score([judge(replace(WELL, has_struck=False))])
        self.assertEqual((score.right, score.tested, score.passes), (0, 0, False))

    def test_one_false_failing_fails_the_run_even_in_an_untested_round(self) -> None:
        false = judge(replace(WELL, has_struck=False, looks=looks(FAILING, OK, OK)))
        self.assertFalse(Score([judge(WELL)] * 100 + [false]).passes)
