"""Scalar values for a field: plausible ones, guessed from its name, and odd ones. Nothing here names a real host."""
import re

from .tree import JSON

QUANTITY = "quantity"
INT_OR_STRING = "int-or-string"

_STRINGS: list[tuple[str, list[JSON]]] = [
    (r"^(ip|.*IPs?|addresses|nameservers|clusterIPs?)$", ["192.0.2.1", "192.0.2.2", "2001:db8::1"]),
    (r"(?i)cidrs?$|^except$|SourceRanges$", ["192.0.2.0/24", "192.0.2.0/28", "2001:db8::/64"]),
    (r"^(mountPath|devicePath|nonResourceURLs)$", ["/a", "/b"]),
    (r"^path$", ["/a", "a", "b"]),
    (r"^fieldPath$", ["metadata.name", "metadata.labels['a']", "status.podIP"]),
    (r"^resource$", ["limits.cpu", "requests.memory", "pods"]),
    (r"(?i)expression$|^rule$", ["true", "'a'", "1 < 2"]),
    (r"^apiVersions?$|^versions?$", ["v1", "apps/v1"]),
    (r"^kind$", ["Pod", "User", "ServiceAccount", "Group"]),
    (r"^apiGroups?$|^group$|^driver$|^host$", ["example.com", "a.example.com"]),
    (r"^operator$", ["In", "NotIn", "Exists", "DoesNotExist"]),
    (r"^status$", ["True", "False", "Unknown"]),
    (r"^(finalizers|signerName|controller|managedBy|conditionType)$", ["example.com/a", "example.com/b"]),
    (r"^url$", ["https://127.0.0.1:9/a"]),
    (r"^schedule$", ["0 0 1 1 *", "@yearly"]),
    (r"^timeZone$", ["Etc/UTC", "Europe/Berlin"]),
    (r"^jsonPath$|(Replicas|Selector)Path$", [".spec.a", ".status.a"]),
    (r"^verbs$", ["get", "*"]),
    (r"^type$", ["a", "Ready", "object", "string"]),
]
_FORMATS: dict[str, list[JSON]] = {
    "date-time": ["2020-01-01T00:00:00Z", "2021-01-01T02:00:00+02:00"],
    "micro-time": ["2020-01-01T00:00:00.000000Z", "2021-01-01T00:00:00.123456Z"],
    "byte": ["MQ==", "Mg=="],
    QUANTITY: ["1", "2", "500m", "1Gi", "0.5", 1, "1024Mi"],
    INT_OR_STRING: [1, 80, "a", "50%"],
}
_ODD: dict[str, list[JSON]] = {
    "string": ["A", "a_b", "-a", "a b", " a", "a.b", "a/b/c", "../a", "*", "1", "é", "a" * 64, "a" * 254],
    "integer": [-1, 101, 65536, 2**31 - 1, 2**31],
    "number": [-1, 1.5, 1e20],
    "boolean": [True],
    "date-time": ["a", "2020-01-01"],
    "micro-time": ["a", "2020-01-01T00:00:00Z"],
    "byte": ["a", "!!!!"],
    QUANTITY: ["-1", "a", "1e3", "0.0001", "1.5Gi", "1n", "100E", 1.5],
    INT_OR_STRING: [-1, 65536, "101%", "-1%", "80", "A"],
}
_ODD_ADDRESSES = ["192.0.2.01", "::ffff:192.0.2.1", "2001:DB8::1", "192.0.2.1/24", "0.0.0.0", "127.0.0.1"]
_EMPTY: dict[str, JSON] = {"object": {}, "array": [], "string": "", "integer": 0, "number": 0, "boolean": False}


def plausible(name: str, schema: JSON) -> list[JSON]:
    if found := schema.get("enum") or _FORMATS.get(schema.get("format", "")):
        return list(found)
    match schema.get("type"):
        case "string":
            hinted = next((values for pattern, values in _STRINGS if re.search(pattern, name)), None)
            return _named(schema.get("description", "")) + (hinted or ["a", "b"])
        case "integer" | "number":
            return [30010, 30011] if name.lower().endswith("nodeport") else [1, 2, 600 if "Seconds" in name else 80]
        case "boolean":
            return [True, False]
    return [{"a": "a"}, {"b": [1]}, "a"]


def odd(name: str, schema: JSON) -> list[JSON]:
    """Values of the right type that are often invalid."""
    found = _ODD.get(schema.get("format", "")) or _ODD.get(schema.get("type", "")) or [1]
    is_address = schema.get("type") == "string" and any(re.search(pattern, name) for pattern, _ in _STRINGS[:2])
    return found + _ODD_ADDRESSES * 2 if is_address else found


def empty(schema: JSON) -> JSON:
    return _EMPTY.get(schema.get("type", ""), 0)


def keys(name: str, values: JSON) -> list[str]:
    """Plausible keys of a map whose values have the schema `values`."""
    if values.get("format") == QUANTITY:
        return ["cpu", "memory", "storage", "ephemeral-storage", "example.com/a", "hugepages-2Mi", "pods"]
    return ["a", "b"] if name == "properties" else ["a", "b", "example.com/a"]


def _named(description: str) -> list[JSON]:
    """The constants that a description quotes. Many fields with few valid values have no `enum`."""
    return sorted({*re.findall(r"[\"'`]([A-Z][A-Za-z]+)[\"'`]", description)})
