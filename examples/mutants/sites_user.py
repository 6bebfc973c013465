"""What a user of the Site operator does: creates, changes and deletes Sites, and waits for each result."""

import sys
import time
from collections.abc import Callable

from rest import SITES, Object, request

ANY_OBJECT: Object = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
VERSION: Object = {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}}, "schema": ANY_OBJECT}
NAMES: Object = {"plural": "sites", "kind": "Site"}
DEFINITION: Object = {
    "metadata": {"name": "sites.example.com"},
    "spec": {"group": "example.com", "scope": "Namespaced", "names": NAMES, "versions": [VERSION]},
}


def wait(path: str, is_done: Callable[[Object], bool]) -> None:
    """`is_done` gets an empty object while there is none at the path."""
    end = time.monotonic() + 75
    while not is_done(request("GET", path, accept=(404,))):
        if time.monotonic() > end:
            sys.exit(f"waited in vain for {path}")
        time.sleep(0.3)


def await_served(written: Object) -> None:
    wait(f"{SITES}/{written['metadata']['name']}", lambda site: site.get("status", {}).get("served") == site["spec"])


def main() -> None:
    request("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", DEFINITION)
    wait(SITES, bool)
    for name in ["shop", "blog"]:
        site = {"apiVersion": "example.com/v1", "kind": "Site", "metadata": {"name": name}}
        await_served(request("POST", SITES, site | {"spec": {"replicas": 1, "text": "hello"}}))
    await_served(request("PATCH", f"{SITES}/shop", {"spec": {"replicas": 2, "text": "sale"}}))
    request("DELETE", f"{SITES}/blog")
    wait(f"{SITES}/blog", lambda site: not site)


if __name__ == "__main__":
    main()
