"""Plays one fault on a cluster that is well: strikes, watches, heals, and waits until all is well again."""

import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from Tests.Support.Harness import Failure
from Tests.Support.Harness.waiting import Overdue, Patience

from .cluster import Cluster
from .judge import DEADLINE_SECONDS, RECOVERY_SECONDS, Level, Record, Recovery, is_certain, latest
from .parts import MASTERS, Part, stopped, suspects, takes_spare
from .strikes import Effect, strike
from .users import REQUEST_SECONDS, Rollout, Users

CALM_SECONDS: float = 3
USERS_RECOVERY_SECONDS: float = 60
PATIENCE: Patience = Patience(180, pause_seconds=0.25)


class Stage:
    """A cluster with its users. The owner must call `end`."""

    def __init__(self, program: Path) -> None:
        self.cluster = Cluster(program)

    def start(self) -> None:
        self.cluster.start()
        self.users = Users(self.cluster)
        self.users.start()
        self.settle(PATIENCE.seconds)

    def end(self) -> None:
        self.cluster.end()

    def settle(self, seconds: float) -> None:
        """Returns when every probe works and every master says `ok`."""
        try:
            PATIENCE.wait("the cluster is well", lambda: not self._troubles() and self._is_ok(), seconds)
        except Overdue:
            looks = latest(self.users.since(0, time.monotonic() - 10)[1], time.monotonic())
            raise Failure(f"the cluster is not well: {'; '.join([*self._troubles(), *map(str, looks)])}") from None

    def play(self, parts: Sequence[Part]) -> Record:
        first = time.monotonic()
        self.users.forget(first - 10)
        self.users.stopped = stopped(parts)
        with ExitStack() as healing:
            looks_at_effects = [healing.enter_context(strike(self.cluster, part)) for part in parts]
            zero, rollout = time.monotonic(), Rollout(self.users)
            is_early = self._watch(zero, first)
            healed_at, starts = time.monotonic() - zero, [] if is_early else rollout.starts
            nodes_away = frozenset() if is_early else self.users.nodes_away()
            effects = [look() for look in looks_at_effects]
        self.users.stopped = frozenset()
        recovery, start_seconds = self._recover(rollout)
        lasting = [part for part, effect in zip(parts, effects, strict=True) if effect is Effect.LASTS]
        lost = [str(part) for part in lasting if takes_spare(part)]
        return Record(
            *self.users.since(zero, first), starts=starts, has_struck=any(effects), spares_lost=lost,
            control_seconds=start_seconds, nodes_away=nodes_away, suspects=suspects(parts),
            healed_at=healed_at, recovery=recovery)

    def _watch(self, zero: float, first: float) -> bool:
        """Returns whether the result was certain before the deadline."""
        while (now := time.monotonic() - zero) < DEADLINE_SECONDS - 0.5:
            if is_certain(*self.users.since(zero, first), now):
                return True
            time.sleep(0.25)
        deadline = zero + DEADLINE_SECONDS
        time.sleep(max(0, deadline - time.monotonic()))
        # The fault stays until the last requests have ended, because the healing would rescue them.
        while self.users.has_open(deadline) and time.monotonic() < deadline + REQUEST_SECONDS:
            time.sleep(0.1)
        return False

    def _recover(self, rollout: Rollout) -> tuple[Recovery, float]:
        """Pods that did not start are wanted again, and the result has their time. Then the verdict's time begins."""
        rollout.end()
        try:
            PATIENCE.wait("the users are well", lambda: not self._troubles(), USERS_RECOVERY_SECONDS)
            seconds = 0 if rollout.is_done else self._time_new_pods()
        except Overdue:
            return Recovery.LASTING, 0
        try:
            PATIENCE.wait("every master says ok", self._is_ok, RECOVERY_SECONDS)
        except Overdue:
            return Recovery.LASTING if self._troubles() else Recovery.STUCK, seconds
        return Recovery.OK, seconds

    def _time_new_pods(self) -> float:
        began, rollout = time.monotonic(), Rollout(self.users)
        try:
            PATIENCE.wait("new pods start", lambda: rollout.is_done, USERS_RECOVERY_SECONDS)
            return time.monotonic() - began
        finally:
            rollout.end()

    def _troubles(self) -> list[str]:
        return self.users.unwell(time.monotonic() - CALM_SECONDS)

    def _is_ok(self) -> bool:
        _, looks = self.users.since(0, time.monotonic() - CALM_SECONDS)
        return {look.master for look in looks} == set(MASTERS) and all(look.level is Level.OK for look in looks)
