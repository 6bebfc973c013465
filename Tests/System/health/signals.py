"""The places that tell a cluster's health. Each is read as its user would read it."""

import json
import re
import shutil
import signal
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from Tests.Support.Harness import Failure
from Tests.Support.Harness.devcluster import address
from Tests.Support.Harness.processes import Processes

from .cluster import MASTERS, Cluster, wait_for

MONITORING = Path(__file__).resolve().parents[3] / "packaging/monitoring"
LEVELS = ("ok", "at risk", "failing")


def names(text: str, subjects: list[str]) -> bool:
    return not subjects or any(re.search(rf"\b{subject}\b", text) for subject in subjects)


@dataclass
class Reading:
    # One for each master that answers, or for the command.
    verdicts: list[str]
    text: str
    is_complete: bool = True

    def is_ok(self) -> bool:
        return self.is_complete and set(self.verdicts) == {"ok"}

    def is_alarm(self) -> bool:
        return bool(self.verdicts) and "ok" not in self.verdicts

    def names(self, subjects: list[str]) -> bool:
        return names(self.text, subjects)


def counted(findings: list[dict]) -> str:
    """The findings that count, without their remedies, which may name any machine."""
    troubles = [found for found in findings if not found.get("accepted") and found.keys() & {"evidence", "trouble"}]
    troubles += [found["finding"] for found in troubles if "finding" in found]
    keys = ("name", "subject", "evidence", "trouble")
    return "; ".join(" ".join(found[key] for key in keys if key in found) for found in troubles)


def url(cluster: Cluster) -> Reading:
    verdicts, texts = [], []
    for master in MASTERS:
        status, body = cluster.ask(master, "/tern/health?format=json")
        if status == 0:
            continue
        answer = json.loads(body) if status in (200, 503) else {}
        if answer.get("verdict") not in LEVELS or (status == 200) != (answer["verdict"] == "ok"):
            raise Failure(f"/tern/health of {master} answers {status}: {body[:300]}")
        verdicts.append(answer["verdict"])
        texts.append(counted(answer["findings"]))
    return Reading(verdicts, " ".join(texts), len(verdicts) == len(MASTERS))


def metric(cluster: Cluster) -> Reading:
    pages = [body for status, body in (cluster.ask(master, "/metrics") for master in MASTERS) if status == 200]
    levels = [LEVELS[int(level)] for page in pages for level in re.findall(r"^tern_health_level (\d)", page, re.M)]
    findings = [line for page in pages for line in re.findall(r"^tern_health_finding(\{.*\}) [1-9]", page, re.M)]
    return Reading(levels, " ".join(findings), len(levels) == len(MASTERS))


def command(name: str) -> Callable[[Cluster], Reading]:
    def read(cluster: Cluster) -> Reading:
        result = cluster.attempt("tern", name, "-o", "json")
        try:
            answer = json.loads(result.stdout)
            verdict = answer["verdict"]
        except (ValueError, KeyError):
            raise Failure(f"tern {name} gives no verdict: {result.stdout[:300]}{result.stderr[:300]}") from None
        lists = [value for value in answer.values() if isinstance(value, list)]
        return Reading([verdict], counted([item for items in lists for item in items if isinstance(item, dict)]))

    return read


SIGNALS: dict[str, Callable[[Cluster], Reading]] = {
    "/tern/health": url,
    "doctor": command("doctor"),
    "status": command("status"),
    "metric": metric,
}


class Prometheus:
    """The shipped configuration and rules, with shorter intervals. It listens on the switch's loopback."""

    PORT = 9090
    VERDICT_ALERTS = ("TernAtRisk", "TernFailing")

    @staticmethod
    def is_installed() -> bool:
        return shutil.which("prometheus") is not None

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        folder = cluster.folder / "prometheus"
        folder.mkdir()
        cluster.kubectl("apply", "-f", MONITORING / "prometheus-access.yaml")
        token = cluster.kubectl("create", "token", "prometheus", "--namespace=kube-system", "--duration=4h")
        (folder / "token").write_text(token.strip())
        shutil.copy(cluster.pki / "ca.crt", folder)
        shutil.copy(MONITORING / "tern-rules.yml", folder)
        settings = (MONITORING / "prometheus.yml").read_text().replace("interval: 15s", "interval: 5s")
        (folder / "prometheus.yml").write_text(re.sub(r"10\.0\.0\.(\d)", lambda m: address(f"m{m[1]}"), settings))
        flags = ["--config.file=prometheus.yml", f"--web.listen-address=127.0.0.1:{self.PORT}"]
        self.processes = Processes(folder)
        self.processes.start("prometheus", *cluster.inside("sw"), "prometheus", *flags)

    def stop(self) -> None:
        self.processes.end(signal.SIGTERM)

    def ask(self, path: str) -> dict:
        status, body = self.cluster.get("127.0.0.1", self.PORT, f"/api/v1/{path}", secure=False)
        return json.loads(body)["data"] if status == 200 else {}

    def wait_until_quiet(self) -> None:
        """Returns when every target answers, so that no alert of an earlier row begins later."""

        def scrapes_all() -> bool:
            states = [target["health"] for target in self.ask("targets").get("activeTargets", [])]
            return len(states) > len(MASTERS) and set(states) == {"up"}

        wait_for("Prometheus reaches every target", scrapes_all)

    def alerts(self) -> set[tuple[str, str, str]]:
        """The pending and firing alerts: name, labels and beginning."""
        alerts = self.ask("alerts").get("alerts", [])
        return {(one["labels"]["alertname"], " ".join(one["labels"].values()), one["activeAt"]) for one in alerts}
