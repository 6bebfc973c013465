"""CoreDNS with its plugin `etcd`: it answers with the records of the store, also after two kills of the leader."""
import json

import dns.exception
import dns.message
import dns.query

from .store import Store, encoded, eventually, free_port

port = free_port()
KEY = "/skydns/test/example/web/"


def addresses():
    """None while CoreDNS does not answer."""
    try:
        answer = dns.query.tcp(dns.message.make_query("web.example.test", "A"), "127.0.0.1", port=port, timeout=20)
    except dns.exception.Timeout:
        return None
    return sorted(record.address for records in answer.answer for record in records)


with Store() as store:
    with open(f"{store.folder}/Corefile", "w") as file:
        file.write(f"example.test:{port} {{\n bind 127.0.0.1\n errors\n etcd {{\n  endpoint {' '.join(store.urls)}\n }}\n}}\n")
    store.processes.start("coredns", "coredns")
    lease = store.call("lease/grant", TTL=600)["ID"]
    wanted = []
    for number in range(3):
        if number:
            store.kill_leader()
        wanted.append(f"192.0.2.{number + 1}")
        store.call("kv/put", key=encoded(f"{KEY}{number}"), value=encoded(json.dumps({"host": wanted[-1]})), lease=lease)
        eventually(f"the name has {wanted}", lambda: addresses() == wanted)
    store.call("kv/put", key=encoded(f"{KEY}lasting"), value=encoded(json.dumps({"host": "192.0.2.9"})))
    store.call("lease/revoke", ID=lease)
    eventually("the records of the lease are gone", lambda: addresses() == ["192.0.2.9"])
print("passed")
