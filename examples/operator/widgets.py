#!/usr/bin/env python3
"""An operator that gives each Widget a ConfigMap. It has three bugs that show only under faults: see `Bug`."""

import argparse
import time
from enum import StrEnum

from kube import FAILURES, Cache, Client, Election, Object

WIDGETS: str = "/apis/example.com/v1/namespaces/default/widgets"
CONFIG_MAPS: str = "/api/v1/namespaces/default/configmaps"


class Bug(StrEnum):
    DOUBLE_CREATE = "double-create"  # The fault `lost-reply` finds it.
    STALE_DELETE = "stale-delete"  # The fault `stale` finds it.
    LOST_LEASE = "lost-lease"  # The fault `outage` finds it.


class NotLeading(PermissionError):
    """Another replica may hold the Lease."""


class Operator:
    def __init__(self, bugs: set[Bug]) -> None:
        self.bugs: set[Bug] = bugs
        self.client: Client = Client()
        self.widgets: Cache = Cache(Client(), WIDGETS)
        self.election: Election = Election(Client(), "widgets")
        # By a Widget's name: its new ConfigMap, and when to make sure that the Widget still uses it.
        self.recent: dict[str, tuple[str, float]] = {}
        self.served: set[str] = set()

    def run(self) -> None:
        while not self.election.leads():
            time.sleep(0.1)
        while True:
            try:
                for widget in list(self.widgets.objects.values()):
                    self.serve(widget)
                self.remove_unused()
            except FAILURES as error:
                print(f"trying again: {error!r}", flush=True)
            time.sleep(0.2)

    def write(self, method: str, path: str, body: Object | None = None, *, accept: int = 0) -> Object:
        # The bug: one won election is taken to last for ever.
        if Bug.LOST_LEASE not in self.bugs and not self.election.leads():
            raise NotLeading
        return self.client.call(method, path, body, accept=accept)

    def serve(self, widget: Object) -> None:
        name, uid = widget["metadata"]["name"], widget["metadata"]["uid"]
        if "status" in widget or uid in self.served:
            return
        # The bug: a failed request may have created the object, and its repetition then creates another.
        naming = {"generateName": f"{name}-"} if Bug.DOUBLE_CREATE in self.bugs else {"name": name}
        owner = {"apiVersion": "example.com/v1", "kind": "Widget", "name": name, "uid": uid}
        wanted = {"metadata": {**naming, "ownerReferences": [owner]}, "data": widget["spec"]}
        child = (self.write("POST", CONFIG_MAPS, wanted, accept=409) or wanted)["metadata"]["name"]
        status = {"configMap": child, "conditions": [{"type": "Ready", "status": "True"}]}
        self.write("PATCH", f"{WIDGETS}/{name}/status", {"status": status}, accept=404)
        self.served.add(uid)
        self.recent[name] = (child, time.monotonic() + 2)

    def remove_unused(self) -> None:
        for name, (child, due) in list(self.recent.items()):
            if time.monotonic() < due:
                continue
            if Bug.STALE_DELETE in self.bugs:
                # The bug: two seconds are taken to be enough for the cache to show the operator's own write.
                widget = self.widgets.objects.get(name, {})
            else:
                widget = self.client.call("GET", f"{WIDGETS}/{name}", accept=404)
            if widget.get("status", {}).get("configMap") != child:
                self.write("DELETE", f"{CONFIG_MAPS}/{child}", accept=404)
            del self.recent[name]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mend", nargs="+", choices=["all", *map(str, Bug)], default=[], help="the bugs to leave out")
    mended = parser.parse_args().mend
    Operator({bug for bug in Bug if bug not in mended and "all" not in mended}).run()


if __name__ == "__main__":
    main()
