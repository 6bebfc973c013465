"""Writes a walk as shell commands that a person can run on any cluster, in any namespace."""
from shlex import quote

from .actions import Action, Subject, Verb, Walk
from .definitions import reduced
from .manners import PLAIN
from .perform import flags, url
from .tree import JSON, text

PATCH_TYPES = {Verb.MERGE: "merge", Verb.STRATEGIC: "strategic", Verb.JSON_PATCH: "json"}


def commands(walk: Walk) -> list[str]:
    lines = []
    if walk.definition:
        definition = reduced(walk.definition, [action.body for action in walk.actions])
        lines += [_piped(definition, "kubectl create -f -"), "kubectl wait --for=condition=Established crd --all"]
    is_client_applied = False
    for action in walk.actions:
        # kubectl cannot apply a Scale, and it sends more than an apply for an object that it applied client-side.
        needs_curl = action.verb == Verb.APPLY and (action.subresource == "scale" or is_client_applied)
        line = _curl(walk.subject, action) if needs_curl else _kubectl(walk.subject, action)
        lines.append(line + ("" if action.manner == PLAIN else f"  # sent with {action.manner}"))
        is_client_applied |= action.verb == Verb.CLIENT_APPLY
    return lines


def _piped(manifest: JSON, command: str) -> str:
    return f"echo {quote(text(manifest))} | {command}"


def _curl(subject: Subject, action: Action) -> str:
    return (f"curl -X PATCH -H content-type:application/apply-patch+yaml -d {quote(text(action.manifest(subject)))} "
            f"{quote('localhost:8001' + url(subject, action))}  # through kubectl proxy")


def _kubectl(subject: Subject, action: Action) -> str:
    target, options = f"{subject.resource} {subject.name}", "".join(f" {flag}" for flag in flags(action))
    match action.verb:
        case Verb.CREATE | Verb.REPLACE:
            return _piped(action.manifest(subject), f"kubectl {action.verb}{options} --validate=warn -f -")
        case Verb.APPLY:
            return _piped(action.manifest(subject), f"kubectl apply --server-side{options} -f -")
        case Verb.KUBECTL_APPLY | Verb.CLIENT_APPLY:
            return _piped(action.manifest(subject), f"{action.verb}{options} -f -")
        case Verb.EDIT:
            part = f" --subresource={action.subresource}" if action.subresource else ""
            return (f"kubectl get {target}{part} -o json --show-managed-fields | jq {quote('. * ' + text(action.body))}"
                    f" | kubectl replace --raw {quote(url(subject, action))} -f -")
        case Verb.MERGE | Verb.STRATEGIC | Verb.JSON_PATCH:
            return f"kubectl patch {target} --type={PATCH_TYPES[action.verb]}{options} -p {quote(text(action.body))}"
        case Verb.DELETE:
            policy = action.body.get("propagationPolicy", "Background").lower()
            return f"kubectl delete {target} --cascade={policy}{options} --wait=false"
        case Verb.PAUSE:
            return "sleep 1"
