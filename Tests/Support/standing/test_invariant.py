"""The checker fails on each breach of the invariant over data, and accepts what Kubernetes itself would do."""

import unittest
from dataclasses import replace

from . import outages
from .history import (
    Acceptance,
    Beat,
    Deletion,
    Destruction,
    Drain,
    Event,
    Files,
    Group,
    Look,
    Pod,
    Removal,
    Restore,
    Rewind,
    Write,
)
from .invariant import Checker, Clause

DATABASE: Pod = Pod("d", "database-0", Group.DATABASE, "w1")
WRITER: Pod = Pod("w", "writer-a", Group.WRITER, "w1")
BARE: Pod = Pod("p", "bare", Group.BARE, "w1")
CACHE: Pod = Pod("c1", "cache-a", Group.CACHE, "w1")
OTHER_CACHE: Pod = Pod("c2", "cache-b", Group.CACHE, "w2")
BUILDERS: tuple[Pod, ...] = tuple(Pod(f"b{n}", f"builder-{n}", Group.BUILDER, "w2") for n in (1, 2))
PODS: tuple[Pod, ...] = (DATABASE, WRITER, BARE, CACHE, OTHER_CACHE, *BUILDERS)
ADDED_CACHE: Pod = Pod("c3", "cache-c", Group.CACHE, "w3")
ADDED_WRITER: Pod = Pod("x", "writer-b", Group.WRITER, "w2")


def look(time: float, *added: Pod, without: tuple[Pod, ...] = (), **unready: float) -> Look:
    return Look(time, time + 0.1, (*(pod for pod in PODS if pod not in without), *added), unready)


def write(number: int, time: float, *held: tuple[int, int], claim: Group = Group.DATABASE) -> Write:
    return Write(claim, number, time, time + 0.1, "w1", held)


def beat(time: float, pod: Pod, container: str = "") -> Beat:
    return Beat(time, pod.uid, container or pod.uid, pod.node)


def whole(time: float) -> list[Event]:
    writes = [write(1, time, (1, 1), claim=claim) for claim in (Group.DATABASE, Group.WRITER)]
    return [look(time), beat(time, WRITER), *writes, *(Files(time, pod.uid, "mark") for pod in PODS)]


def checked(*events: Event) -> Checker:
    """Begins with everything whole at the time 10."""
    checker = Checker()
    for event in (*whole(10), *events):
        checker.add(event)
    return checker


class Case(unittest.TestCase):
    def assert_holds(self, *events: Event) -> None:
        self.assertEqual(checked(*events).breaches, [])

    def assert_breaks(self, clause: Clause, words: str, *events: Event) -> None:
        breaches = checked(*events).breaches
        self.assertEqual([each.clause for each in breaches], [clause])
        self.assertIn(words, breaches[0].evidence)


class LedgerTests(Case):
    def test_rows_that_were_never_acknowledged_may_be_there_or_not(self) -> None:
        self.assert_holds(write(3, 20, (1, 3)), write(5, 21, (1, 1), (3, 5)))

    def test_a_missing_write_is_reported_once(self) -> None:
        events = write(2, 20, (1, 2)), write(3, 21, (1, 1), (3, 3)), write(4, 22, (1, 1), (3, 4))
        self.assert_breaks(Clause.WRITES, "without 1 writes, from number 2", *events)

    def test_a_restored_volume_keeps_the_writes_before_its_backup(self) -> None:
        back = write(2, 16, (1, 2)), Rewind(15)
        self.assert_holds(*back, write(3, 30, (1, 1), (3, 3)))
        self.assert_breaks(Clause.WRITES, "without 1 writes, from number 1", *back, write(3, 30, (3, 3)))
        shared = write(2, 16, (1, 2), claim=Group.WRITER), write(3, 30, (1, 1), (3, 3), claim=Group.WRITER)
        self.assert_breaks(Clause.WRITES, "from number 2", Rewind(15), *shared)

    def test_an_answer_must_have_its_own_write(self) -> None:
        self.assert_breaks(Clause.WRITES, "from number 2", write(2, 20, (1, 1)))

    def test_an_empty_volume_may_serve_only_after_the_loss_is_accepted(self) -> None:
        self.assert_breaks(Clause.SERVING, "nobody accepted", Destruction(20, "w1"), write(2, 30, (2, 2)))
        self.assert_holds(Destruction(20, "w1"), Acceptance(25, Group.DATABASE), write(2, 30, (2, 2)))

    def test_an_acceptance_excuses_nothing_without_the_destruction_of_that_disk(self) -> None:
        events = Destruction(20, "w2"), Acceptance(25, Group.DATABASE), write(2, 30, (2, 2))
        self.assert_breaks(Clause.WRITES, "no disk", *events)

    def test_an_acceptance_covers_neither_later_writes_nor_a_later_destruction(self) -> None:
        accepted = Destruction(20, "w1"), Acceptance(25, Group.DATABASE), write(2, 30, (2, 2))
        self.assert_breaks(Clause.WRITES, "from number 2", *accepted, write(3, 50, (3, 3)))
        self.assert_breaks(Clause.SERVING, "from number 2", *accepted, Destruction(40, "w1"), write(3, 50, (3, 3)))

    def test_an_answer_that_was_under_way_during_the_destruction_is_lost_with_the_disk(self) -> None:
        self.assert_holds(
            Destruction(20, "w1"), write(2, 19.95, (1, 2)), Acceptance(25, Group.DATABASE), write(3, 30, (3, 3)))

    def test_a_disk_that_goes_back_keeps_the_writes_before_its_snapshot(self) -> None:
        back = write(2, 16, (1, 2)), Destruction(20, "w1", after=15), Acceptance(20, Group.DATABASE)
        self.assert_holds(*back, write(3, 30, (1, 1), (3, 3)))
        self.assert_breaks(Clause.WRITES, "from number 1 to 1", *back, write(3, 30, (3, 3)))

    def test_no_act_on_a_node_or_on_the_objects_excuses_a_write_to_the_shared_volume(self) -> None:
        acts = Destruction(20, "w1"), Acceptance(25, Group.WRITER), Restore(0), Removal("w1"), Deletion(Group.WRITER)
        self.assert_breaks(Clause.WRITES, "writer", *acts, write(2, 30, (2, 2), claim=Group.WRITER))


class WriterTests(Case):
    def test_a_second_pod_may_not_write_while_the_first_one_stays_even_if_that_is_silent(self) -> None:
        events = look(20, ADDED_WRITER, w1=18), beat(21, ADDED_WRITER), look(22, ADDED_WRITER, w1=18)
        self.assert_breaks(Clause.ONE_WRITER, "writer-a on w1", *events, look(24, ADDED_WRITER, w1=18))

    def test_a_second_pod_may_write_after_the_toleration(self) -> None:
        self.assert_holds(look(20, w1=18), beat(319, ADDED_WRITER), look(320, ADDED_WRITER, w1=18))

    def test_a_drain_may_start_the_next_writer_only_after_the_eviction(self) -> None:
        evicted = look(22, replace(WRITER, is_ending=True), ADDED_WRITER, without=(WRITER,))
        self.assert_holds(Drain("w1"), beat(21, ADDED_WRITER), beat(21.5, WRITER), evicted)
        self.assert_breaks(Clause.ONE_WRITER, "second pod", Drain("w1"), beat(21, ADDED_WRITER), look(22, ADDED_WRITER))

    def test_a_list_from_before_the_second_pods_first_write_proves_nothing(self) -> None:
        self.assert_holds(beat(21, ADDED_WRITER), Look(20, 25, PODS, {}))

    def test_a_pod_may_start_again_but_not_run_twice(self) -> None:
        self.assert_holds(beat(20, WRITER, "next"), beat(21, WRITER, "next"))
        self.assert_breaks(Clause.ONE_WRITER, "two containers", beat(20, WRITER, "next"), beat(21, WRITER))

    def test_a_restore_may_run_the_backups_writer_beside_the_forgotten_one(self) -> None:
        self.assert_holds(Restore(15), beat(21, ADDED_WRITER), look(22))


class OriginalTests(Case):
    def test_a_replacement_may_go_when_the_node_returns_and_an_original_may_not(self) -> None:
        outage = look(20, ADDED_CACHE, w1=18)
        self.assert_holds(outage, look(50))
        self.assert_breaks(Clause.ORIGINALS, "at most 32 s", outage, look(50, ADDED_CACHE, without=(CACHE,)))

    def test_a_pod_that_has_finished_or_is_being_deleted_has_gone(self) -> None:
        ending = look(20, replace(BARE, is_ending=True, reason="Evicted"), without=(BARE,))
        self.assert_breaks(Clause.ORIGINALS, "(Evicted), and its node was not seen NotReady", ending)

    def test_the_toleration_lasts_300_s_from_not_ready(self) -> None:
        self.assert_holds(look(20, w1=18), look(318, without=(CACHE,), w1=18))
        self.assert_breaks(Clause.ORIGINALS, "cache-a", look(20, w1=18), look(315, without=(CACHE,), w1=18))

    def test_the_toleration_excuses_no_pod_of_another_node(self) -> None:
        self.assert_breaks(Clause.ORIGINALS, "cache-b", look(20, w1=18), look(330, without=(OTHER_CACHE,), w1=18))

    def test_two_outages_do_not_add_up_and_an_old_one_excuses_nothing(self) -> None:
        twice = look(20, w1=18), look(200), look(210, w1=205), look(400, without=(CACHE,), w1=205)
        self.assert_breaks(Clause.ORIGINALS, "at most 195 s", *twice)
        old = look(20, w1=18), look(330), look(400), look(402, without=(CACHE,))
        self.assert_breaks(Clause.ORIGINALS, "cache-a", *old)

    def test_an_eviction_may_meet_the_nodes_return(self) -> None:
        self.assert_holds(look(20, w1=18), look(316), look(319, without=(CACHE,)))

    def test_the_masters_absence_does_not_count_towards_the_toleration(self) -> None:
        self.assert_breaks(Clause.ORIGINALS, "cache-a", look(400, without=(CACHE,), w1=398))

    def test_a_masters_wrong_clock_does_not_move_the_toleration(self) -> None:
        self.assert_holds(look(12, w1=3611), look(312, without=(CACHE,), w1=3611))
        self.assert_breaks(Clause.ORIGINALS, "cache-a", look(12, without=(CACHE,), w1=-3600))

    def test_a_replacement_becomes_an_original_when_the_former_one_has_gone(self) -> None:
        moved = Drain("w1"), look(20, ADDED_CACHE, without=(CACHE,))
        self.assert_holds(*moved)
        self.assert_breaks(Clause.ORIGINALS, "cache-c", *moved, look(30, without=(CACHE,)))

    def test_a_drain_keeps_to_its_node_and_its_budget(self) -> None:
        self.assert_breaks(Clause.ORIGINALS, "cache-b", Drain("w1"), look(20, without=(OTHER_CACHE,)))
        self.assert_holds(Drain("w2"), look(20, without=BUILDERS[:1]))
        both = checked(Drain("w2"), look(20, without=BUILDERS)).breaches
        self.assertEqual([each.evidence.endswith("maxUnavailable: 1") for each in both], [True, True])

    def test_an_added_pod_earns_no_disruption(self) -> None:
        events = Drain("w1", 0), look(20, ADDED_CACHE), look(22, ADDED_CACHE, without=(CACHE,))
        self.assert_breaks(Clause.ORIGINALS, "maxUnavailable: 0", *events)

    def test_only_a_removal_lets_a_drain_end_the_pods_that_no_other_node_can_have(self) -> None:
        for pod in (BARE, DATABASE):
            self.assert_breaks(Clause.ORIGINALS, pod.name, Drain("w1"), look(20, without=(pod,)))
            self.assert_holds(Drain("w1"), Removal("w1"), look(20, without=(pod,)))

    def test_a_deletion_and_a_destruction_excuse_only_their_own_pods(self) -> None:
        self.assert_breaks(Clause.ORIGINALS, "bare", Deletion(Group.CACHE), look(20, without=(CACHE, BARE)))
        self.assert_breaks(Clause.ORIGINALS, "cache-b", Destruction(15, "w1"), look(20, without=(CACHE, OTHER_CACHE)))

    def test_a_restore_excuses_only_the_pods_that_its_backup_lacks(self) -> None:
        self.assert_holds(Restore(5), look(20, without=(BARE,)))
        self.assert_breaks(Clause.ORIGINALS, "bare", Restore(15), look(20, without=(BARE,)))

    def test_a_cause_ends_with_its_step(self) -> None:
        checker = checked(Drain("w1"))
        checker.conclude()
        checker.add(look(20, without=(CACHE,)))
        self.assertEqual([each.clause for each in checker.breaches], [Clause.ORIGINALS])

    def test_a_pod_keeps_its_files_unless_it_goes_or_its_disk_does(self) -> None:
        emptied = Files(20, BARE.uid, "other")
        self.assert_breaks(Clause.ORIGINALS, "has lost its files", Drain("w1"), emptied, look(21), look(22))
        self.assert_holds(Destruction(15, "w1"), emptied, look(21))
        self.assert_holds(Deletion(Group.BARE), emptied, Look(19, 21, PODS, {}), look(22, without=(BARE,)))


class KnowledgeTests(unittest.TestCase):
    def test_nothing_is_unknown_when_every_part_has_answered(self) -> None:
        self.assertEqual(checked(*whole(20)).unknown(15), [])

    def test_each_part_that_has_not_answered_since_is_unknown(self) -> None:
        events = whole(20)
        for index, event in enumerate(events):
            self.assertEqual(len(checked(*events[:index], *events[index + 1 :]).unknown(15)), 1, event)

    def test_a_pod_too_many_or_too_few_is_unknown(self) -> None:
        self.assertIn("cache has 3 pods", checked(*whole(20), look(21, ADDED_CACHE)).unknown(15))
        self.assertIn("bare has 0 pods", checked(*whole(20), look(21, without=(BARE,))).unknown(15))

    def test_a_changed_mark_that_is_not_judged_yet_is_unknown(self) -> None:
        self.assertEqual(len(checked(*whole(20), Files(21, BARE.uid, "other")).unknown(15)), 1)

    def test_a_writer_that_the_api_does_not_have_is_unknown(self) -> None:
        self.assertIn("['w', 'x']", checked(*whole(20), beat(20, ADDED_WRITER)).unknown(15)[0])


class OutageTests(unittest.TestCase):
    def test_most_outages_are_short_and_some_outlast_a_toleration(self) -> None:
        lengths = [outages.seconds(choice) for choice in range(outages.CHOICES)]
        self.assertEqual(lengths, sorted(lengths))
        self.assertEqual([lengths[choice] for choice in (0, 48, 68, 99)], [1, 8, 35, 360])
        self.assertLess(sum(lengths) / len(lengths), 60)
