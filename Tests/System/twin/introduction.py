"""What a client learns before its first real request: the outcome of the TLS handshake, and discovery."""
import re
import subprocess

from Tests.Support.Harness.api import Credentials
from Tests.Support.Harness.commands import run

from .client import Client
from .manners import Manner
from .servers import USER, ControlPlane
from .transports import REQUEST_SECONDS_MAX
from .tree import JSON

AGGREGATED = Manner(accept="application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList")
# The types of keys, as options of `openssl req`.
KEYS = {"ED25519": "ed25519", "P384": "ec -pkeyopt ec_paramgen_curve:P-384",
        "P521": "ec -pkeyopt ec_paramgen_curve:P-521"}
# Options of `openssl s_client`. OWN stands for the administrator's certificate, FOREIGN for another cluster's, and a
# type of key for a certificate with such a key.
HANDSHAKES = [
    "OWN", "FOREIGN", "ED25519", "P384", "P521", "-tls1_2 OWN", "-tls1_2 FOREIGN", "-tls1_2 ED25519", "-tls1_2 P521",
    "-tls1_1 -cipher ALL:@SECLEVEL=0", "-alpn h2,http/1.1", "-alpn http/1.1,h2", "-alpn http/1.1", "-alpn spdy/3.1",
    "-servername kubernetes.default.svc", "-servername unknown.example.com", "-groups P-256", "-groups P-521",
    "-ciphersuites TLS_CHACHA20_POLY1305_SHA256",
    *(f"-tls1_2 -cipher {each}" for each in ("AES128+AESGCM", "AES256+AESGCM", "CHACHA20", "ECDHE+AES+SHA1", "kRSA"))]


def issue(plane: ControlPlane) -> dict[str, Credentials]:
    """A certificate of the administrator for each type of key."""
    authority, issued = plane.client.credentials.authority, {}
    for name, key in KEYS.items():
        files = issued[name] = Credentials(authority, plane.folder / f"{name}.crt", plane.folder / f"{name}.key")
        run("openssl", "req", "-x509", "-CA", authority, "-CAkey", plane.folder / plane.authority_key, "-nodes",
            "-newkey", *key.split(), "-subj", f"/CN={USER}/O=system:masters", "-addext", "basicConstraints=CA:FALSE",
            "-keyout", files.key, "-out", files.certificate)
    return issued


def handshake(client: Client, options: str, identities: dict[str, Credentials]) -> JSON:
    """Unless the client offers HTTP/2, a request follows, whose status shows for whom the server takes it."""
    words = [part for word in options.split() for part in (
        ["-cert", identities[word].certificate, "-key", identities[word].key] if word in identities else [word])]
    request = "" if "h2" in options else "GET /api HTTP/1.1\r\nHost: twin\r\nConnection: close\r\n\r\n"
    words += ["-ign_eof"] if request else []
    said = subprocess.run(
        ["openssl", "s_client", "-no-CAfile", "-no-CApath", "-no-CAstore", "-connect",
         f"{client.addresses[0]}:{client.port}", *words],
        input=request, capture_output=True, text=True, errors="replace", timeout=REQUEST_SECONDS_MAX).stdout
    if "Cipher is (NONE)" in said or "Cipher is" not in said:
        return {"succeeds": False}
    return {"succeeds": True, "is TLS 1.3": "New, TLSv1.3" in said, "ALPN": re.findall("ALPN protocol: (.*)", said),
            "asks for a certificate": "Requested Signature Algorithms" in said,
            "names its CAs": "Acceptable client certificate CA names" in said,
            "status": re.findall(r"HTTP/1\.1 (\d+)", said)}


def discovery(client: Client) -> JSON:
    """Each group in both forms of discovery, with lists turned into maps by name."""
    groups = client.require("GET", "/apis")["groups"]
    found = {"core": {"versions": {"v1": _resources(client, "/api/v1")}}}
    for group in groups:
        found[group["name"]] = {
            "preferred": group["preferredVersion"]["version"],
            "versions": {each["version"]: _resources(client, f"/apis/{each['groupVersion']}")
                         for each in group["versions"]}}
    listed = [group for root in ("/api", "/apis")
              for group in client.send("GET", root, manner=AGGREGATED).body["items"]]
    for group in listed:
        name = group["metadata"].get("name", "")
        found.setdefault(name or "core", {})["aggregated"] = {
            each["version"]: _aggregated(name, each) for each in group["versions"]}
    # kubectl takes the first group that has a resource of the wanted name.
    return {"groups": found, "order": [group["name"] for group in groups],
            "aggregated order": [group["metadata"]["name"] for group in listed[1:]]}


def _resources(client: Client, root: str) -> JSON:
    return {each["name"]: each for each in client.send("GET", root).body.get("resources", [])}


def _aggregated(group: str, version: JSON) -> JSON:
    def entry(resource: JSON) -> JSON:
        kind = resource["responseKind"]
        # A kind without a version belongs to the group and version that list it.
        kind = kind if kind["version"] else kind | {"group": group, "version": version["version"]}
        parts = {each["subresource"]: entry(each) for each in resource.get("subresources", [])}
        return resource | {"responseKind": kind, "subresources": parts}

    return {"freshness": version["freshness"], **{each["resource"]: entry(each) for each in version["resources"]}}
