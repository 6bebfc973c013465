"""Carries out actions on one server."""
import time
from dataclasses import replace
from functools import partial
from urllib.parse import urlencode

from .actions import Action, Subject, Verb
from .client import Answer, Client
from .manners import PLAIN
from .tree import JSON, get, merged

PATCH_FORMS = {
    Verb.MERGE: "merge-patch+json", Verb.STRATEGIC: "strategic-merge-patch+json", Verb.JSON_PATCH: "json-patch+json"}


def url(subject: Subject, action: Action) -> str:
    is_create = action.verb == Verb.CREATE and not action.subresource
    path = subject.collection if is_create else f"{subject.path}/{action.subresource}".rstrip("/")
    query = {"fieldManager": action.manager, "force": action.is_forced and "true", "dryRun": action.is_dry and "All"}
    return f"{path}?{urlencode({key: value for key, value in query.items() if value})}".rstrip("?")


def flags(action: Action) -> list[str]:
    """The options of kubectl that say what `url` says."""
    wanted = {
        f"--field-manager={action.manager}": action.manager, f"--subresource={action.subresource}": action.subresource,
        "--force-conflicts": action.is_forced, "--dry-run=server": action.is_dry}
    return [flag for flag, is_wanted in wanted.items() if is_wanted]


def perform(client: Client, subject: Subject, action: Action, stored: JSON) -> Answer:
    """`stored` is the object as this server has it now, or None."""
    target, send = url(subject, action), partial(client.send, manner=action.manner)
    if action.manner.agent and action.verb != Verb.APPLY and action.manager:
        # Without the parameter, a server takes the manager's name from the User-Agent.
        target = url(subject, replace(action, manager=""))
        send = partial(client.send, manner=replace(action.manner, agent=f"{action.manager}/v1.2.3 (linux/amd64)"))
    match action.verb:
        case Verb.CREATE:
            return send("POST", target, action.manifest(subject))
        case Verb.REPLACE:
            version = {"metadata": {"resourceVersion": get(stored, "metadata", "resourceVersion")}} if stored else {}
            return send("PUT", target, merged(version, action.manifest(subject)))
        case Verb.EDIT:
            read = client.send("GET", target.partition("?")[0])
            return send("PUT", target, merged(read.body, action.body)) if read.code == 200 else read
        case Verb.MERGE | Verb.STRATEGIC | Verb.JSON_PATCH:
            return send("PATCH", target, action.body, PATCH_FORMS[action.verb])
        case Verb.APPLY:
            return send("PATCH", target, action.manifest(subject), "apply-patch+yaml")
        case Verb.KUBECTL_APPLY | Verb.CLIENT_APPLY:
            arguments = [*action.verb.split()[1:], *flags(action), f"--namespace={subject.namespace}", "-f", "-"]
            return client.kubectl(arguments, action.manifest(subject))
        case Verb.DELETE:
            kind = {} if action.manner == PLAIN else {"apiVersion": subject.api_version, "kind": "DeleteOptions"}
            return send("DELETE", subject.path, kind | action.body | ({"dryRun": ["All"]} if action.is_dry else {}))
        case Verb.PAUSE:
            time.sleep(1.01 - time.time() % 1)
            return Answer(0)


def read(client: Client, subject: Subject) -> JSON:
    """The stored object, None if there is none, or the Status of a failed read."""
    if not subject.is_readable:
        return None
    answer = client.send("GET", subject.path)
    return None if answer.code == 404 else answer.body


def remove(client: Client, subject: Subject) -> None:
    """Removes the object, whatever finalizers it has."""
    client.send("DELETE", subject.path, {"gracePeriodSeconds": 0, "propagationPolicy": "Background"})
    if read(client, subject) is None:
        return
    client.send("PATCH", subject.path, {"metadata": {"finalizers": None}}, "merge-patch+json")
    if subject.kind == "Namespace":
        client.send("PUT", subject.path + "/finalize", merged(read(client, subject), {"spec": {"finalizers": []}}))
    client.send("DELETE", subject.path, {"gracePeriodSeconds": 0})
    if (left := read(client, subject)) is not None:
        raise RuntimeError(f"{client.folder.name}: {subject.path} cannot be removed: {left}")
