"""The mode "rules": one master changes a right or a rule, and another judges the requests that follow at once.

kube-apiserver keeps most rules in caches, so it is asked once they have caught up. Tern gets no such time. One wrong
answer is a fault, so a difference counts without a replay.
"""
import json
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

from .accepted import Accepted
from .actions import NAMESPACE
from .answers import keep_controllers_out
from .client import Answer
from .compare import Outcome, differences
from .normalise import Normaliser
from .rules import CORE, HERE, MASTERS, NEW, RULES, TOKEN, Change, Request, Round, Rule, plan
from .search import Finding, Limits, Tally, report
from .servers import LAGGARD, ControlPlane
from .tree import get, text

# Longer than a change and its probes take on an unoptimized build.
LAG_SECONDS = 0.15
PROBES_AT_ONCE = sum(len(rule.probes) for rule in RULES)


class Play:
    """One walk on one control plane. Each rule has a namespace of its own, so the rules do not affect each other."""

    def __init__(self, plane: ControlPlane, seed: int, pool: ThreadPoolExecutor) -> None:
        self.plane, self.seed, self.pool = plane, seed, pool
        self.tokens: dict[str, str] = {}
        self.probe_count = 0

    def run(self, rounds: list[Round]) -> list[list[Answer]]:
        """The answers to the probes of each round."""
        rules = {change.rule.name: change.rule for each in rounds for change in each.changes}.values()
        for rule in rules:
            for request in [Request("POST", "/api/v1/namespaces", {"metadata": {"name": HERE}}), *rule.setup]:
                self._require(rule, request)
        answers = [self._round(each) for each in rounds]
        for rule in rules:
            for request in rule.cleanup:
                self._require(rule, request, harmless=404)
        return answers

    def _round(self, turn: Round) -> list[Answer]:
        for change in turn.changes:
            for request in change.rule.prelude if change.is_on else ():
                # The object is still there if an earlier probe got a wrong answer, which the comparison will show.
                self._require(change.rule, request, harmless=409)
        for master in MASTERS:  # Each catches up, so that it can lack only this round's changes.
            self._require(turn.changes[0].rule, Request("GET", CORE), master)
        if turn.is_absent:
            self.plane.stop_laggard()
        for change in turn.changes:
            for request in change.rule.on if change.is_on else change.rule.off:
                self._require(change.rule, request, change.writer)
        for change in turn.changes if self.plane.has_caches else []:
            self._await_caches(change)
        if turn.is_absent:
            self.plane.start_laggard()
        # All at once, because the first that makes the master catch up would hide the faults of the others.
        probes = list(enumerate(_probes(turn), self.probe_count))
        self.probe_count += len(probes)
        asked = [self.pool.submit(self._probe, *each, f"probe-{number}", turn.is_absent) for number, each in probes]
        answers = [each.result() for each in asked]
        if turn.is_absent:
            self.plane.client.forget(LAGGARD)
        return answers

    def _await_caches(self, change: Change) -> None:
        rule = change.rule
        self.plane.wait(f"the change of the {rule.name} is in force",
                        lambda: rule.shows(self._send(rule, rule.probes[0].dry, 0)) == change.is_on, pause=0.25)

    def _probe(self, change: Change, request: Request, name: str, has_returned: bool) -> Answer:
        answers: list[Answer] = []

        def is_served() -> bool:
            answers.append(self._send(change.rule, request, change.judge, name))
            return answers[-1].code != 503

        if has_returned:  # Until it has a leader, a master may answer 503 and close idle connections.
            self.plane.wait("the returned master answers", is_served, pause=0.5)
        else:
            is_served()
        answer = answers[-1]
        body = json.loads(text(answer.body).replace(self.tokens.get(change.rule.name, TOKEN), TOKEN))
        return Answer(answer.code, Normaliser(datetime.now(UTC)).document(body), answer.warnings)

    def _require(self, rule: Rule, request: Request, master: int = 0, harmless: int = 0) -> None:
        """A read is repeated until it succeeds. A write must succeed, or fail with the code `harmless`."""
        if request.method == "GET":
            self.plane.wait(f"it serves {request.path}", lambda: self._send(rule, request, master).code == 200)
            return
        answer = self._send(rule, request, master)
        if answer.code >= 300 and answer.code != harmless:
            raise RuntimeError(f"{self.plane.name}: seed {self.seed}: {_line(request, master)}: {text(answer.body)}")
        if get(answer.body, "kind") == "TokenRequest":
            self.tokens[rule.name] = answer.body["status"]["token"]

    def _send(self, rule: Rule, request: Request, master: int, name: str = "trial") -> Answer:
        namespace = f"{NAMESPACE if rule.is_guarded else 'open'}-{rule.name.lower()}-{self.seed}"
        words = text([request.path, request.body, request.token]).replace(HERE, namespace).replace(NEW, name)
        path, body, token = json.loads(words.replace(TOKEN, self.tokens.get(rule.name, TOKEN)))
        form = "merge-patch+json" if request.method == "PATCH" else "json"
        return self.plane.client.send(request.method, path, body, form, master=master, token=token)


class Judged(Tally):
    def __init__(self, planes: list[ControlPlane], kinds: list[str], accepted: list[Accepted], limits: Limits) -> None:
        super().__init__(limits)
        names = [rule.name for rule in RULES]
        if unknown := set(kinds) - set(names):
            raise RuntimeError(f"no such kind: {', '.join(sorted(unknown))}. The kinds are {', '.join(names)}")
        self.planes, self.accepted = planes, accepted
        self.rules = [rule for rule in RULES if rule.name in (kinds or names)]
        self.options = "--mode rules" + (f" --kinds {','.join(kinds)}" if kinds else "")
        # The threads outlive a walk, and so do their connections.
        self.pools = [ThreadPoolExecutor(1 + PROBES_AT_ONCE) for _ in planes]
        for plane in planes:
            keep_controllers_out(plane)
            plane.lag(LAG_SECONDS)

    def run(self, seed: int) -> None:
        while not self.is_over(self.codes.total()):
            rounds = plan(self.rules, seed)
            plays = [pool.submit(Play(plane, seed, pool).run, rounds)
                     for plane, pool in zip(self.planes, self.pools, strict=True)]
            for turn, *answers in zip(rounds, *(play.result() for play in plays), strict=True):
                for (change, probe), ours, theirs in zip(_probes(turn), *answers, strict=True):
                    self._compare(seed, turn, change, probe, [ours, theirs])
            seed, self.walk_count = seed + 1, self.walk_count + 1

    def _compare(self, seed: int, turn: Round, change: Change, probe: Request, answers: list[Answer]) -> None:
        self.codes[answers[1].code] += 1
        found, kind = [], get(answers[1].body, "kind") or ""
        for difference in differences(*(Outcome(answer, None, False) for answer in answers)):
            reasons = {entry.reason for entry in self.accepted if entry.covers(kind, difference)}
            self.excused.update(reasons)
            found += [] if reasons else [difference]
        if not found:
            return
        name = f"{'after a return' if turn.is_absent else 'at once'}: {found[0].signature}"
        if name not in self.findings:
            replay = f"  # replay: make test-system NAME=twin SEED={seed} STEPS=1 OPTIONS='{self.options}'"
            print("\n".join([*report(_story(turn, change, probe), found), replay]), flush=True)
        self.findings.setdefault(name, Finding(seed)).kinds[change.rule.name] += 1


def _probes(turn: Round) -> list[tuple[Change, Request]]:
    return [(change, probe) for change in turn.changes for probe in change.rule.probes]


def _story(turn: Round, change: Change, probe: Request) -> list[str]:
    """The requests that lead to the probe, without the other rules and this rule's earlier changes."""
    rule = change.rule
    before = [*rule.setup, *rule.prelude, *([] if change.is_on else rule.on)]
    lines = [_line(request, change.writer) for request in (rule.on if change.is_on else rule.off)]
    if turn.is_absent:
        lines = [f"# m{LAGGARD + 1} stops", *lines, f"# m{LAGGARD + 1} starts"]
    return [*(_line(request, 0) for request in before), "# all masters catch up", *lines, _line(probe, change.judge)]


def _line(request: Request, master: int) -> str:
    words = [f"m{master + 1}:", request.method, request.path, request.body and text(request.body),
             request.token and f"with {TOKEN}"]
    return " ".join(filter(None, words))
