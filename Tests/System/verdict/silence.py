"""Leaves a development cluster alone, or lets its users make mistakes, and fails if a master sends a message.

The receiver of `tern notify` is a server of this program on the cluster's switch. Needs root.
"""

import argparse
import itertools
import random
import threading
import time
from contextlib import closing, suppress
from pathlib import Path

from Tests.Support.Harness.api import PORT, Connection
from Tests.Support.Harness.devcluster import address
from Tests.Support.Harness.network import entered
from Tests.Support.Harness.program import ENDINGS, exit_on_signal, exit_with, ignore_signals
from Tests.Support.Harness.receiver import receive
from Tests.Support.standing import objects
from Tests.Support.standing.client import FAILED

from .cluster import SWITCH_ADDRESS, hide_mounts
from .parts import MASTERS, OUTSIDE
from .rounds import Stage
from .users import replicas

STEP_SECONDS: float = 15
# Longer than any finding waits.
MISTAKE_STEPS: int = 6
MISSING: objects.Object = {"name": "missing"}
FAILS: objects.Object = {"command": ["sh", "-c", "exit 1"]}
# Each is a change of a container that has worked.
MISTAKES: tuple[objects.Object, ...] = (
    {"image": "tern.local/tools:missing"},
    FAILS,
    {"command": ["/missing"]},
    {"readinessProbe": {"tcpSocket": {"port": 9}, "periodSeconds": 2}},
    {"envFrom": [{"configMapRef": MISSING}]},
    {"resources": {"requests": {"cpu": "1000"}}},
    {"resources": {"limits": {"memory": "1Mi"}}},
)


class Careless:
    """Users whose every trouble is their own."""

    def __init__(self, stage: Stage, seed: int) -> None:
        self.stage, self.cluster, self.chance = stage, stage.cluster, random.Random(seed)

    def start(self) -> None:
        template = replicas("nightly", "tools", **FAILS)["template"]
        template["spec"]["restartPolicy"] = "Never"
        job = {"spec": {"backoffLimit": 0, "template": template}}
        for item in [
            objects.deployment(2, replicas("steady", "tools")),
            *(self._deployment(f"app{number}", {}) for number in range(2)),
            objects.make("batch/v1", "CronJob", "nightly", spec={"schedule": "* * * * *", "jobTemplate": job}),
        ]:
            self.cluster.insist("POST", objects.path(item), item)
        threading.Thread(target=self._ask_wrongly, daemon=True).start()

    def step(self, number: int) -> None:
        """Each application is broken by a rollout, and later rolled back. The steady one is scaled and loses pods."""
        turn, place = divmod(number, MISTAKE_STEPS)
        if place < 2:
            item = self._deployment(f"app{place}", self.chance.choice(MISTAKES) if (turn + place) % 2 else {})
            self.cluster.insist("PUT", f"{objects.path(item)}/app{place}", item)
        elif place == 3:
            scale = {"spec": {"replicas": self.chance.randrange(4)}}
            self.cluster.insist("PATCH", f"/apis/apps/v1/namespaces/{objects.NAMESPACE}/deployments/steady", scale)
        elif place == 5:
            self.cluster.insist("DELETE", f"/api/v1/namespaces/{objects.NAMESPACE}/pods?labelSelector=app%3Dsteady")

    def _deployment(self, name: str, mistake: objects.Object) -> objects.Object:
        spec = replicas(name, "tools")
        spec["template"]["spec"]["containers"][0].update(mistake)
        return objects.deployment(1, {**spec, "strategy": {"type": self.chance.choice(["Recreate", "RollingUpdate"])}})

    def _ask_wrongly(self) -> None:
        maps = f"/api/v1/namespaces/{objects.NAMESPACE}/configmaps"
        wrong = [
            ("GET", f"{maps}/missing", None), ("POST", maps, {"metadata": {"name": MASTERS[0]}}),
            ("POST", maps, {"metadata": {"name": "No name"}}), ("GET", f"{maps}?resourceVersion={2**40}", None),
            ("GET", f"/api/v1/namespaces/{objects.NAMESPACE}/services/missing/proxy/", None)]
        for master, (method, path, body) in zip(itertools.cycle(MASTERS), itertools.cycle(wrong)):
            if self.cluster.ended.wait(0.3):
                return
            with suppress(*FAILED):  # Each of these is to fail.
                self.cluster.call_at(master, method, path, body, seconds=5)
            with suppress(*FAILED), entered(self.cluster.network(OUTSIDE)):
                with closing(Connection(address(master), PORT, self.stage.users.anonymous, 5)) as link:
                    link.call("GET", maps)


def main() -> int:
    parser = argparse.ArgumentParser(prog="silence", description=__doc__)
    parser.add_argument("--program", type=Path, default=Path(".build/debug/tern"))
    parser.add_argument("--minutes", type=float, default=60)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    parser.add_argument("--busy", action="store_true", help="with users, and their mistakes")
    options = parser.parse_args()
    hide_mounts()
    exit_on_signal(2, ENDINGS)
    stage, messages = Stage(options.program), list[str]()
    try:
        stage.start() if options.busy else stage.cluster.start()
        stage.cluster.tern("notify", "enable", receive(stage.cluster.network(OUTSIDE), SWITCH_ADDRESS, messages.append))
        if (tests := len(messages)) == 0:
            raise SystemExit("the test message of 'tern notify enable' has not arrived")
        careless, shown = Careless(stage, options.seed), tests
        if options.busy:
            careless.start()
        end = time.monotonic() + 60 * options.minutes
        for number in itertools.takewhile(lambda _: time.monotonic() < end, itertools.count(1)):
            time.sleep(STEP_SECONDS)
            if options.busy:
                stage.users.forget(time.monotonic() - STEP_SECONDS)
                careless.step(number)
            for message in messages[shown:]:
                print(f"in step {number}: {message}", flush=True)
                shown += 1
    finally:
        ignore_signals()
        stage.end()
    print(f"{shown - tests} messages in {options.minutes:g} minutes, with the seed {options.seed}")
    return 1 if shown > tests else 0


if __name__ == "__main__":
    exit_with(main, "the run cannot go on: ")
