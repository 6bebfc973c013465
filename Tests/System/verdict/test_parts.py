"""A seed always gives the same fault, the seeds cover every part, and each part knows what it takes away."""

import unittest

from .parts import (
    COLLECTIONS,
    MASTERS,
    OUTSIDE,
    PODS,
    Admit,
    Break,
    Composer,
    Delete,
    Direction,
    Drop,
    Part,
    Port,
    Resource,
    Setup,
    Wipe,
    stopped,
    suspects,
    takes_spare,
)

FAULTS: list[list[Part]] = [Composer(seed, MASTERS).fault() for seed in range(2000)]
PARTS: list[Part] = [part for fault in FAULTS for part in fault]
DROPS: list[Drop] = [part for part in PARTS if isinstance(part, Drop)]


class CompositionTests(unittest.TestCase):
    def test_a_seed_strikes_the_same_roles_whichever_master_leads(self) -> None:
        renamed = str.maketrans("123", "312")
        for seed, fault in enumerate(FAULTS):
            other = Composer(seed, ["m3", "m1", "m2"]).fault()
            self.assertEqual(list(map(type, fault)), list(map(type, other)))
            for one, two in zip(fault, other, strict=True):
                self.assertEqual([h.translate(renamed) if h in MASTERS else h for h in one.hosts], list(two.hosts))
            self.assertEqual(fault, Composer(seed, MASTERS).fault())

    def test_the_seeds_cover_every_choice_and_seldom_repeat_a_fault(self) -> None:
        self.assertEqual({part.port for part in DROPS}, set(Port))
        self.assertEqual({part.direction for part in DROPS}, set(Direction))
        self.assertEqual({part.resource for part in PARTS if isinstance(part, Break)}, set(Resource))
        self.assertEqual({part.setup for part in PARTS if isinstance(part, Wipe)}, set(Setup))
        self.assertEqual({part.collection for part in PARTS if isinstance(part, Delete)}, set(COLLECTIONS))
        self.assertEqual({part.fails_closed for part in PARTS if isinstance(part, Admit)}, {True, False})
        self.assertEqual(set(map(len, FAULTS)), {1, 2})
        self.assertGreater(len(set(map(tuple, FAULTS))), len(FAULTS) / 2)

    def test_every_drop_has_a_flow_that_a_machine_could_notice(self) -> None:
        for part in DROPS:
            self.assertTrue(part.flows, part)
            self.assertNotIn(PODS, [receiver for _, receiver in part.flows])
            self.assertTrue(part.peers != (OUTSIDE,) or part.port is Port.UPSTREAM_DNS, part)

    def test_two_parts_never_work_inside_one_host_and_drops_strike_last(self) -> None:
        for one, other in (fault for fault in FAULTS if len(fault) == 2):
            self.assertTrue(isinstance(other, Drop) or not isinstance(one, Drop))
            self.assertTrue(isinstance(other, Drop) or not set(one.hosts) & set(other.hosts))


class MeaningTests(unittest.TestCase):
    def test_the_direction_chooses_the_flows(self) -> None:
        flows = [Drop(("m1",), ("m1", "m2"), Port.ANY, direction).flows for direction in Direction]
        self.assertEqual(flows, [[("m2", "m1")], [("m1", "m2")], [("m1", "m2"), ("m2", "m1")]])

    def test_only_an_unfit_path_of_a_fail_over_or_a_reserve_takes_a_spare(self) -> None:
        self.assertTrue(takes_spare(Drop(("m2",), ("m3",), Port.STORE, above_bytes=1400)))
        self.assertTrue(takes_spare(Drop(("m2",), ("w1",), Port.API, percent=50)))
        self.assertTrue(takes_spare(Break(("m1",), Resource.INODES)))
        self.assertFalse(takes_spare(Drop(("m2",), ("m3",), Port.STORE, percent=20)))
        self.assertFalse(takes_spare(Drop(("w1",), ("m1",), Port.KUBELET)))
        self.assertFalse(takes_spare(Drop(("w1",), ("w2",), Port.ANY)))
        self.assertFalse(takes_spare(Break(("w1",), Resource.SCHEDULING)))

    def test_both_ends_of_one_link_are_suspects_but_many_peers_are_not(self) -> None:
        self.assertEqual(suspects([Drop(("m1",), ("m2",), Port.ANY)]), {"m1", "m2"})
        self.assertEqual(suspects([Drop(("m1",), ("m2", "m3"), Port.ANY)]), {"m1"})
        self.assertEqual(suspects([Admit(("pods",), 0, True)]), set())

    def test_users_stop_only_with_their_machine(self) -> None:
        self.assertEqual(stopped([Break(("w1",), Resource.POWER), Break(("w2",), Resource.RUNTIME)]), {"w1"})
