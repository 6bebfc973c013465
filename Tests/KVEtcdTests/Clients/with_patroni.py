"""Patroni (`etcd3`) with two PostgreSQL servers: kills of the store's leader cause no failover, the primary's end does."""
import glob
import json
import os
import pwd
import shutil
import subprocess

from .store import PATIENCE_SECONDS, Store, ask, eventually, free_port

programs = max(glob.glob("/usr/lib/postgresql/*/bin"))
servers = {name: {"api": free_port(), "sql": free_port()} for name in ("one", "two")}
# PostgreSQL refuses to run as root.
user = pwd.getpwnam("postgres") if os.geteuid() == 0 else None


def start(store, name):
    api, address = (f"127.0.0.1:{servers[name][kind]}" for kind in ("api", "sql"))
    settings = {
        "scope": "test", "name": name,
        "etcd3": {"hosts": [url.removeprefix("http://") for url in store.urls]},
        "restapi": {"listen": api, "connect_address": api},
        "bootstrap": {"dcs": {"ttl": 120, "loop_wait": 1, "retry_timeout": 50}, "initdb": ["no-sync", {"auth": "trust"}]},
        "postgresql": {
            "listen": address, "connect_address": address, "bin_dir": programs,
            "data_dir": f"{store.folder}/{name}", "pgpass": f"{store.folder}/{name}.pgpass",
            "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "postgres"}},
            "basebackup": ["no-sync", {"checkpoint": "fast"}],
            "parameters": {"fsync": "off", "unix_socket_directories": store.folder}},
        "watchdog": {"mode": "off"}}
    with open(f"{store.folder}/{name}.yml", "w") as file:
        json.dump(settings, file)
    identity = {"user": user.pw_uid, "group": user.pw_gid} if user else {}
    store.processes.start(name, "patroni", f"{name}.yml", **identity)


def stop(store, name):
    """Patroni stops its PostgreSQL and gives up the leader's key."""
    if name in store.processes:
        store.processes[name].terminate()
        store.processes[name].wait(PATIENCE_SECONDS)


def sql(name, statement):
    """The output; None after a failure."""
    command = [f"{programs}/psql", "-XAtq", "-h", "127.0.0.1", "-p", str(servers[name]["sql"]), "-U", "postgres", "-c", statement]
    result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    return result.stdout.strip() if result.returncode == 0 else None


def timeline_as_leader(name):
    status, state = ask(servers[name]["api"], "/primary")
    return status == 200 and state.get("timeline")


def last_seen(name):
    return ask(servers[name]["api"], "/patroni")[1]["dcs_last_seen"]


with Store() as store:
    if user:
        shutil.chown(store.folder, user.pw_uid)
    try:
        start(store, "one")
        eventually("the first server leads", lambda: timeline_as_leader("one"))
        start(store, "two")
        assert sql("one", "create table kills (number int)") == ""
        eventually("the second server follows", lambda: sql("two", "select count(*) from kills") == "0")
        for number in (1, 2):
            store.kill_leader()
            for name in servers:
                before = last_seen(name)
                eventually(f"{name} reaches the store again", lambda: last_seen(name) > before)
            assert timeline_as_leader("one") == 1
            assert sql("one", f"insert into kills values ({number})") == ""
        # Replication is asynchronous, and its first connection may come seconds after the base backup.
        eventually("the second server has the rows", lambda: sql("two", "select count(*) from kills") == "2")
        stop(store, "one")
        eventually("the second server leads", lambda: timeline_as_leader("two") == 2)
        assert sql("two", "select count(*) from kills") == "2"
    finally:
        for name in servers:
            stop(store, name)
print("passed")
