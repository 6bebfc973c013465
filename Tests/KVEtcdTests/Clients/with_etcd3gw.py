"""OpenStack's client etcd3gw, which uses the JSON interface: a lock and a lease outlive two leaders."""
import os
import queue

from etcd3gw.client import Etcd3Client
from etcd3gw.watch import Watcher

from .store import PATIENCE_SECONDS, Store

os.environ["no_proxy"] = "127.0.0.1"

with Store() as store:
    first, second = (
        Etcd3Client(host="127.0.0.1", port=store.ports[name], api_path="/v3/", timeout=PATIENCE_SECONDS)
        for name in "ab")
    assert len(first.members()) == 3
    assert first.create("a/1", "one") and not second.create("a/1", "other")
    assert first.replace("a/1", "one", "uno") and not second.replace("a/1", "one", "other")
    lease = first.lease(ttl=600)
    first.put("a/2", "leased", lease=lease)
    lock = first.lock("volume", ttl=600)
    assert lock.acquire()

    for _ in range(2):
        store.kill_leader()
        assert [value for value, _ in second.get_prefix("a/")] == [b"uno", b"leased"]
        assert lease.refresh() == 600 and lease.keys() == [b"a/2"]
        assert lock.is_acquired() and not second.lock("volume").acquire()

    events = queue.Queue()
    watcher = Watcher(second, "a/2", events.put, start_revision=1)
    lease.revoke()
    assert events.get(timeout=PATIENCE_SECONDS)["kv"]["value"] == b"leased"
    assert events.get(timeout=PATIENCE_SECONDS)["type"] == "DELETE"
    watcher.stop()
    assert second.get("a/2") == []
    assert lock.release() and second.lock("volume").acquire()
print("passed")
