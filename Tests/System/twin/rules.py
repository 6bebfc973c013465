"""Rights and rules that can be turned on and off, the requests that they decide, and seeded walks over them."""
from dataclasses import dataclass, replace
from random import Random

from .answers import BINDINGS, DEFINITIONS, POLICIES
from .client import Answer
from .servers import LAGGARD
from .tree import JSON, text

# A play replaces these: by the rule's own namespace, the latest token made there, and a name that is not yet used.
HERE, TOKEN, NEW = "$HERE", "$TOKEN", "$NEW"
CORE = f"/api/v1/namespaces/{HERE}"
RBAC = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{HERE}"
BUDGETS = f"/apis/policy/v1/namespaces/{HERE}/poddisruptionbudgets"
THINGS = f"/apis/{HERE}.example.com/v1/namespaces/{HERE}/things"
MASTERS = range(3)
# The changes at the end of a walk, which any master may judge.
FREE_CHANGES = 4


@dataclass(frozen=True)
class Request:
    """A PATCH is a merge patch. Without `token` the administrator sends it."""
    method: str
    path: str
    body: JSON = None
    token: str = ""

    @property
    def dry(self) -> "Request":
        return self if self.method == "GET" or "?" in self.path else replace(self, path=f"{self.path}?dryRun=All")


@dataclass(frozen=True)
class Rule:
    """A rule begins turned off. `sign` is in the answer to its first probe if it is `on`, and only then.

    The sign only tells when the caches of the reference have caught up. Tern's answers are never matched with it.
    """
    name: str
    setup: list[Request]
    on: list[Request]
    off: list[Request]
    probes: list[Request]
    sign: str
    # Sent each time before `on`. All masters have applied these when `on` begins.
    prelude: tuple[Request, ...] = ()
    # Removes what lies outside the namespace.
    cleanup: tuple[Request, ...] = ()
    # Whether only the administrator may write in the namespace. This keeps Tern's controllers out.
    is_guarded: bool = False

    def shows(self, answer: Answer) -> bool:
        return self.sign in text(answer.body)


@dataclass(frozen=True)
class Change:
    """The master `writer` turns a rule on or off, and then `judge` gets all its probes at once."""
    rule: Rule
    is_on: bool
    writer: int
    judge: int


@dataclass(frozen=True)
class Round:
    """With `is_absent`, the lagging master is down during the changes, and gets all probes as it returns."""
    changes: list[Change]
    is_absent: bool = False


def _post(collection: str, name: str = "a", **fields: JSON) -> Request:
    return Request("POST", collection, {"metadata": {"name": name}, **fields})


def _delete(collection: str, name: str = "a") -> Request:
    return Request("DELETE", f"{collection}/{name}")


def _access() -> list[Rule]:
    account = [_post(f"{CORE}/serviceaccounts"), Request("POST", f"{CORE}/serviceaccounts/a/token", {"spec": {}})]
    rights = [{"apiGroups": [""], "resources": ["secrets", "configmaps"], "verbs": ["get", "create"]}]
    role, secret = _post(f"{RBAC}/roles", rules=rights), _post(f"{CORE}/secrets", stringData={"password": "a"})
    binding = _post(f"{RBAC}/rolebindings", roleRef={"kind": "Role", "name": "a"},
                    subjects=[{"kind": "ServiceAccount", "name": "a", "namespace": HERE}])
    uses = [Request("GET", f"{CORE}/secrets/a", token=TOKEN), replace(_post(f"{CORE}/configmaps", NEW), token=TOKEN)]
    identity = Request("POST", "/apis/authentication.k8s.io/v1/tokenreviews", {"spec": {"token": TOKEN}})
    access = Request("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", {"spec": {
        "user": f"system:serviceaccount:{HERE}:a",
        "resourceAttributes": {"namespace": HERE, "verb": "get", "resource": "secrets"}}})
    grant, revoke = ([Request("PATCH", f"{RBAC}/roles/a", {"rules": each})] for each in (rights, None))
    return [
        Rule("ServiceAccount", [secret, role, binding], account, [_delete(f"{CORE}/serviceaccounts")],
             [*uses, identity], "password"),
        Rule("RoleBinding", [secret, role, *account], [binding], [_delete(f"{RBAC}/rolebindings")],
             [*uses, access], "password"),
        Rule("Role", [secret, _post(f"{RBAC}/roles"), binding, *account], grant, revoke, [*uses, access], "password")]


def _policy() -> Rule:
    policy = _post(POLICIES, HERE, spec={"validations": [{"expression": "false"}], "matchConstraints": {
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": HERE}}, "resourceRules": [
            {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["secrets"]}]}})
    binding = _post(BINDINGS, HERE, spec={"policyName": HERE, "validationActions": ["Deny"]})
    probe, off = _post(f"{CORE}/secrets", NEW), _delete(BINDINGS, HERE)
    return Rule("ValidatingAdmissionPolicy", [policy], [binding], [off], [probe, probe.dry], "denied request",
                cleanup=(off, _delete(POLICIES, HERE)))


def _pods() -> list[Rule]:
    account = [_post(f"{CORE}/serviceaccounts", "default", automountServiceAccountToken=False)]
    spec = {"schedulerName": "none", "hostPID": True, "containers": [{"name": "a", "image": "a"}]}
    pod = _post(f"{CORE}/pods", NEW, spec=spec)
    limits = _post(f"{CORE}/limitranges", spec={"limits": [{"type": "Container", "default": {"memory": "1Gi"}}]})
    enforce, relax = ([Request("PATCH", CORE, {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": level}}})]
                      for level in ("baseline", None))
    running = Request("PATCH", f"{CORE}/pods/a/status", {
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
    budget = _post(BUDGETS, spec={"minAvailable": 1, "selector": {}})
    eviction = _post(f"{CORE}/pods/a/eviction", apiVersion="policy/v1", kind="Eviction")
    return [
        Rule("LimitRange", account, [limits], [_delete(f"{CORE}/limitranges")], [pod, pod.dry], "1Gi",
             is_guarded=True),
        Rule("PodSecurity", account, enforce, relax, [pod, pod.dry], "violates", is_guarded=True),
        Rule("PodDisruptionBudget", account, [budget], [_delete(BUDGETS)], [eviction], "disruption budget",
             prelude=(_post(f"{CORE}/pods", spec=spec), running), is_guarded=True)]


def _quota() -> Rule:
    quotas, none, probe = f"{CORE}/resourcequotas", {"secrets": "0"}, _post(f"{CORE}/secrets", NEW)
    counted = Request("PATCH", f"{quotas}/a/status", {"status": {"hard": none, "used": none}})
    return Rule("ResourceQuota", [], [_post(quotas, spec={"hard": none}), counted], [_delete(quotas)],
                [probe, probe.dry], "exceeded quota", is_guarded=True)


def _content() -> Rule:
    """No rule, but the object on which a dry run is planned, as for `kubectl diff`."""
    at = f"{CORE}/configmaps/a"
    on, off = ([Request("PATCH", at, {"data": {"a": value}})] for value in ("turned on", "turned off"))
    return Rule("ConfigMap", [_post(f"{CORE}/configmaps")], on, off,
                [Request("PATCH", at, {"data": {"b": "b"}}).dry, Request("GET", at)], "turned on")


def _definition() -> Rule:
    def versions(field: str) -> JSON:
        schema = {"openAPIV3Schema": {"type": "object", "properties": {field: {"type": "string"}}}}
        return {"versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}

    name = f"things.{HERE}.example.com"
    probe = _post(THINGS, NEW, apiVersion=f"{HERE}.example.com/v1", kind="Thing", colour="purple", size="small")
    definition = _post(DEFINITIONS, name, spec={
        "group": f"{HERE}.example.com", "scope": "Namespaced", "names": {"plural": "things", "kind": "Thing"},
        **versions("size")})
    on, off = ([Request("PATCH", f"{DEFINITIONS}/{name}", {"spec": versions(field)})] for field in ("colour", "size"))
    return Rule("CustomResourceDefinition", [definition, Request("GET", THINGS)], on, off, [probe, probe.dry], "purple",
                cleanup=(_delete(DEFINITIONS, name),))


RULES = [*_access(), _policy(), _definition(), *_pods(), _quota(), _content()]


def plan(rules: list[Rule], seed: int) -> list[Round]:
    """Each rule goes on and off while a master lags, and while it is down. Chance orders that, and adds more."""
    chance = Random(seed)
    turns = [([rule], LAGGARD, False) for rule in rules * 2]
    chance.shuffle(turns)
    place = chance.randrange(len(turns))
    turns[place:place] = [(chance.sample(rules, len(rules)), LAGGARD, True) for _ in range(2)]
    turns += [([chance.choice(rules)], chance.choice(MASTERS), False) for _ in range(FREE_CHANGES)]
    rounds, turned_on = [], set()
    for changed, judge, is_absent in turns:
        turned_on ^= {rule.name for rule in changed}
        writers = [master for master in MASTERS if master != judge]
        changes = [Change(rule, rule.name in turned_on, chance.choice(writers), judge) for rule in changed]
        rounds.append(Round(changes, is_absent))
    return rounds
