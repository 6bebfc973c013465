"""The mode "Answers": compares what two API servers answer and store, with no controller in between.

Tern's masters run controllers, and the reference runs none. So both get an admission policy that lets only the
twin's user write the twin's objects.
"""
from concurrent.futures import ThreadPoolExecutor
from copy import deepcopy
from dataclasses import replace
from datetime import UTC, datetime
from functools import cache
from random import Random

from .actions import NAMESPACE, Action, Verb, Walk
from .circumstances import circumstances
from .client import Answer
from .compare import Outcome, content, differences
from .kinds import NAMES
from .normalise import Normaliser
from .perform import perform, read, remove
from .search import Step
from .servers import USER, ControlPlane
from .tree import JSON, get
from .walks import Source, plan, with_manners

POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
BINDINGS = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
NAMESPACES = [NAMESPACE, f"{NAMESPACE}-limits"]
POLICY = {
    "matchConstraints": {"resourceRules": [{
        "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*/*"], "operations": ["CREATE", "UPDATE", "DELETE"]}]},
    "validations": [{"expression": f"request.userInfo.username == '{USER}' || !("
                                   f"request.?namespace.orValue('').startsWith('{NAMESPACE}') || "
                                   f"request.?name.orValue('') == '{NAMES['IPAddress']}' || "
                                   f"request.?name.orValue('').startsWith('{NAMESPACE}'))"}],
}


class Answers:
    def __init__(self, planes: list[ControlPlane], sources: list[Source], compares_owners: bool) -> None:
        self.planes, self.sources, self.compares_owners = planes, sources, compares_owners
        self.pool = ThreadPoolExecutor(len(planes))
        self.defined: set[str] = set()
        list(self.pool.map(_prepare, planes))

    def plan(self, seed: int) -> Walk:
        return with_manners(plan(self._source(seed).example(seed), Random(seed)), Random(f"manners {seed}"))

    def replay_options(self, seed: int) -> str:
        source = self._source(seed)
        return f"--objects {source.objects} --kinds {source.full_name}"

    def play(self, walk: Walk) -> list[Step]:
        if walk.definition and walk.definition["metadata"]["name"] not in self.defined:
            list(self.pool.map(lambda plane: define(plane, walk), self.planes))
            self.defined.add(walk.definition["metadata"]["name"])
        ours, theirs = self.pool.map(lambda plane: _play(plane, walk), self.planes)
        befores = [None, *(each.stored for each in theirs)][:-1]
        return [self._step(*each) for each in zip(walk.actions, befores, ours, theirs, strict=True)]

    def _source(self, seed: int) -> Source:
        return self.sources[seed % len(self.sources)]

    def _step(self, action: Action, before: JSON, ours: Outcome, theirs: Outcome) -> Step:
        found = differences(ours, theirs)
        states = [Outcome(Answer(0), each.stored if self.compares_owners else content(each.stored), False)
                  for each in (ours, theirs)]
        holding = circumstances(action, before, theirs) if found else frozenset()
        return Step(found, bool(found and differences(*states)), theirs.answer.code, holding)


@cache
def keep_controllers_out(plane: ControlPlane) -> None:
    client = plane.client
    client.require("POST", POLICIES, {"metadata": {"name": "only-twin"}, "spec": POLICY})
    binding = {"policyName": "only-twin", "validationActions": ["Deny"]}
    client.require("POST", BINDINGS, {"metadata": {"name": "only-twin"}, "spec": binding})
    probe = {"metadata": {"name": NAMESPACE}}
    plane.wait("the policy refuses other users",
               lambda: client.send("POST", "/api/v1/namespaces?dryRun=All", probe, user="other").code == 422)


def _prepare(plane: ControlPlane) -> None:
    keep_controllers_out(plane)
    client = plane.client
    for name in NAMESPACES:
        client.require("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
    client.require("POST", f"/api/v1/namespaces/{NAMESPACE}/serviceaccounts", {"metadata": {"name": "default"}})


def define(plane: ControlPlane, walk: Walk) -> None:
    if plane.client.send("GET", f"{DEFINITIONS}/{walk.definition['metadata']['name']}").code == 200:
        return
    plane.client.require("POST", DEFINITIONS, walk.definition)
    probe, version = Action(Verb.APPLY, {}, "probe", is_dry=True), walk.subject.api_version

    def is_served() -> bool:
        return (perform(plane.client, walk.subject, probe, None).code == 201
                and plane.client.send("GET", f"/apis/{version}").code == 200
                and plane.client.send("GET", f"/openapi/v3/apis/{version}").code == 200)

    plane.wait(f"{version} is served", is_served)


def _play(plane: ControlPlane, walk: Walk) -> list[Outcome]:
    normaliser, outcomes, stored = Normaliser(datetime.now(UTC)), [], None
    for index, action in enumerate(walk.actions):
        before = stored
        # A replay takes the same masters. They go backwards, because the next one catches up when it serves the read.
        plane.client.turn_to(-index)
        answer = perform(plane.client, walk.subject, action, before)
        stored = read(plane.client, walk.subject)
        warnings = tuple(normaliser.text(warning) for warning in answer.warnings)
        seen = normaliser.document(stored)
        # What a dry run has chosen is stored nowhere, so it takes no number from later values.
        body = (deepcopy(normaliser) if action.is_dry else normaliser).document(answer.body)
        answer = replace(answer, body=body, warnings=warnings)
        outcomes.append(Outcome(answer, seen, _revision(before) != _revision(stored), before != stored))
    if stored is not None:
        remove(plane.client, walk.subject)
    return outcomes


def _revision(document: JSON) -> JSON:
    return get(document, "metadata", "resourceVersion")
