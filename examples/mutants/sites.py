"""A correct operator in the style of controller-runtime: it reads from caches, and retries from a queue with back-off.

Each Site gets a port of its own, a token, a page, a Deployment, and a route in another namespace.
"""

import hashlib
import secrets
import threading
import time

from rest import SITES, Failure, Object, request, stream

SECRETS: str = "/api/v1/namespaces/default/secrets"
PAGES: str = "/api/v1/namespaces/default/configmaps"
DEPLOYMENTS: str = "/apis/apps/v1/namespaces/default/deployments"
ROUTES: str = "/api/v1/namespaces/kube-public/configmaps"
FINALIZER: str = "example.com/route"

caches: dict[str, dict[str, Object]] = {path: {} for path in (SITES, SECRETS, PAGES, DEPLOYMENTS)}
listed: dict[str, threading.Event] = {path: threading.Event() for path in caches}
# When to reconcile each Site.
due: dict[str, float] = {}
wakeup: threading.Condition = threading.Condition()


def enqueue(name: str, delay: float = 0) -> None:
    with wakeup:
        due[name] = min(due.get(name, float("inf")), time.monotonic() + delay)
        wakeup.notify()


def dequeue() -> str:
    with wakeup:
        while not due or min(due.values()) > time.monotonic():
            wakeup.wait(min(due.values()) - time.monotonic() if due else None)
        name = min(due, key=due.__getitem__)
        del due[name]
        return name


def wish(site: Object) -> object:
    return site["metadata"]["uid"], site["spec"], "deletionTimestamp" in site["metadata"]


def store(path: str, item: Object, *, is_gone: bool) -> None:
    name = item["metadata"]["name"]
    old = caches[path].get(name)
    if is_gone:
        caches[path].pop(name, None)
    else:
        caches[path][name] = item
    if path == SITES and (old is None or wish(old) != wish(item)):
        enqueue(name)
    for owner in item["metadata"].get("ownerReferences", []):
        enqueue(owner["name"])


def relist(path: str) -> str:
    answer = request("GET", path)
    for name in caches[path].keys() - {item["metadata"]["name"] for item in answer["items"]}:
        store(path, caches[path][name], is_gone=True)
    for item in answer["items"]:
        store(path, item, is_gone=False)
    listed[path].set()
    return str(answer["metadata"]["resourceVersion"])


def inform(path: str) -> None:
    version = ""
    while True:
        try:
            if not version:
                version = relist(path)
            for event in stream("GET", f"{path}?watch=1&timeoutSeconds=60&resourceVersion={version}"):
                if event["type"] == "ERROR":
                    raise Failure(event["object"]["code"], f"watch {path}")
                store(path, event["object"], is_gone=event["type"] == "DELETED")
                version = event["object"]["metadata"]["resourceVersion"]
        except Failure as failure:
            print(failure, flush=True)
            if failure.code == 410:
                version = ""
            time.sleep(1)


def create(site: Object, path: str, content: Object) -> None:
    name, uid = site["metadata"]["name"], site["metadata"]["uid"]
    owner = {"apiVersion": "example.com/v1", "kind": "Site", "name": name, "uid": uid, "controller": True}
    request("POST", path, {"metadata": {"name": name, "ownerReferences": [owner]}, **content})


def update(site: Object, subresource: str, changes: Object) -> None:
    """The server refuses if `site` is old."""
    site.update(request("PUT", f"{SITES}/{site['metadata']['name']}{subresource}", site | changes))


def report(site: Object, **fields: object) -> None:
    status = site.get("status", {})
    if status | fields != status:
        update(site, "/status", {"status": status | fields})


def set_finalizers(site: Object, names: list[str]) -> None:
    update(site, "", {"metadata": site["metadata"] | {"finalizers": names}})


def free_port() -> int:
    """Asks the server, because the cache may lack the last port that this process has given out."""
    sites = request("GET", SITES)["items"]
    return min(set(range(8000, 9000)) - {site.get("status", {}).get("port") for site in sites})


def keep_token(site: Object) -> None:
    if site["metadata"]["name"] not in caches[SECRETS]:
        create(site, SECRETS, {"stringData": {"token": secrets.token_hex(12)}})


def keep_page(site: Object) -> None:
    name, data = site["metadata"]["name"], {"text": site["spec"]["text"]}
    page = caches[PAGES].get(name)
    if page is None:
        create(site, PAGES, {"data": data})
    elif page["data"] != data:
        request("PUT", f"{PAGES}/{name}", page | {"data": data})


def keep_deployment(site: Object) -> None:
    name, replicas = site["metadata"]["name"], site["spec"]["replicas"]
    labels, marks = {"site": name}, {"example.com/page": hashlib.sha256(site["spec"]["text"].encode()).hexdigest()}
    container = {"name": "web", "image": "example.com/web:1", "ports": [{"containerPort": site["status"]["port"]}]}
    template = {"metadata": {"labels": labels, "annotations": marks}, "spec": {"containers": [container]}}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    old = caches[DEPLOYMENTS].get(name)
    if old is None:
        create(site, DEPLOYMENTS, {"spec": spec})
    elif (old["spec"]["replicas"], old["spec"]["template"]["metadata"]["annotations"]) != (replicas, marks):
        request("PUT", f"{DEPLOYMENTS}/{name}", old | {"spec": spec})


def publish(site: Object) -> None:
    route = {"metadata": {"name": site["metadata"]["name"]}, "data": {"port": str(site["status"]["port"])}}
    if not site["status"].get("published"):
        request("POST", ROUTES, route, accept=(409,))
        report(site, published=True)


def finalize(site: Object) -> None:
    if FINALIZER in site["metadata"].get("finalizers", []):
        request("DELETE", f"{ROUTES}/{site['metadata']['name']}", accept=(404,))
        set_finalizers(site, [])


def reconcile(site: Object) -> None:
    if "deletionTimestamp" in site["metadata"]:
        return finalize(site)
    if FINALIZER not in site["metadata"].get("finalizers", []):
        set_finalizers(site, [FINALIZER])
    if "port" not in site.get("status", {}):
        report(site, port=free_port())
    keep_token(site)
    keep_page(site)
    keep_deployment(site)
    publish(site)
    report(site, served=site["spec"])


def work() -> None:
    failures: dict[str, int] = {}
    while True:
        name = dequeue()
        site = caches[SITES].get(name)
        try:
            if site is not None:
                reconcile(dict(site))
            failures.pop(name, None)
        except Failure as failure:
            print(f"{name}: {failure}", flush=True)
            failures[name] = min(failures.get(name, 0) + 1, 6)
            enqueue(name, 0.05 * 2 ** failures[name])


def main() -> None:
    for path in caches:
        threading.Thread(target=inform, args=(path,), daemon=True).start()
    for event in listed.values():
        event.wait()
    work()


if __name__ == "__main__":
    main()
