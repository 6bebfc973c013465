"""Replaces the values that two servers of the same program choose differently: UIDs, revisions, the current time,
allocated addresses and ports, random names, the order of a review's rules, and the hash of the user's certificate.
Nothing else belongs here. A difference that Tern has on purpose goes into the folder `differences`, with its reason.
"""
import re
from datetime import UTC, datetime, timedelta

from .tree import JSON, get, replaced

# The values that generators use lie outside these patterns: UIDs of another form, times in the past, and the
# addresses and node ports at the start of their ranges, which servers allocate last.
CHOSEN = {
    "uid": re.compile(r"\b[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}\b"),
    "address": re.compile(r"\b10\.96\.(?!0\.)\d+\.\d+\b"),
    "credential": re.compile(r"X509SHA256=[0-9a-f]{64}"),
    "token volume": re.compile(r"kube-api-access-[a-z0-9]{5}"),
}
PORT_KEYS = {"nodePort", "healthCheckNodePort"}
ALLOCATED_PORTS = range(30086, 32768)
TIME = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z| \+0000 UTC)")
SERVER = re.compile(r"127\.0\.0\.\d+:6443")


class Normaliser:
    """Serves one walk on one server. It numbers chosen values as they appear, so a value that changes still shows."""

    def __init__(self, now: datetime) -> None:
        self.now = now
        self.seen: dict[str, list[str]] = {}

    def document(self, value: JSON) -> JSON:
        """An object or a Status."""
        if get(value, "metadata", "resourceVersion"):
            value = {**value, "metadata": {**value["metadata"], "resourceVersion": "<revision>"}}
        if get(value, "kind") == "SelfSubjectRulesReview":
            for place in [("status", "resourceRules"), ("status", "nonResourceRules")]:
                value = replaced(value, place, sorted(get(value, *place) or [], key=_rule_order))
        return self._node(value)

    def text(self, value: str) -> str:
        for name, pattern in CHOSEN.items():
            for found in pattern.findall(value):
                value = value.replace(found, self._alias(name, found))
        value = re.sub(r'"resourceVersion":"\d+"', '"resourceVersion":"<revision>"', SERVER.sub("<server>", value))
        return TIME.sub(self._time, value)

    def _node(self, value: JSON, key: str = "") -> JSON:
        if isinstance(value, dict):
            return {self.text(name): self._node(value[name], name) for name in sorted(value)}
        if isinstance(value, list):
            return [self._node(item) for item in value]
        if key in PORT_KEYS and isinstance(value, int) and value in ALLOCATED_PORTS:
            return self._alias("port", str(value))
        return self.text(value) if isinstance(value, str) else value

    def _alias(self, name: str, value: str) -> str:
        seen = self.seen.setdefault(name, [])
        if value not in seen:
            seen.append(value)
        return f"<{name} {seen.index(value) + 1}>"

    def _time(self, found: re.Match[str]) -> str:
        days = {(self.now.astimezone(UTC) + timedelta(days=offset)).date().isoformat() for offset in (-1, 0, 1)}
        return "<now>" if found[0][:10] in days else found[0]


def _rule_order(rule: JSON) -> list[tuple[str, list[str]]]:
    return sorted((name, sorted(values)) for name, values in rule.items())
