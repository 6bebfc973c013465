"""Tern's side of the twin: three masters, of which the last lags behind a relay and can leave and return."""
import signal
import threading
from pathlib import Path

from Tests.Support.Harness.api import PORT, Credentials
from Tests.Support.Harness.commands import run
from Tests.Support.Harness.masters import PEER_PORT, STORE_PORT, Masters
from Tests.Support.Harness.waiting import Patience

from .relay import Relay
from .servers import CONTROLLER_OPTIONS, LAGGARD, START_SECONDS_MAX, USER, ControlPlane

ADDRESSES = ["127.0.0.11", "127.0.0.12", "127.0.0.13"]
# The lagging master listens here, and relays listen on its address.
HIDDEN_ADDRESS = "127.0.0.23"
LAG_SECONDS = 0.03
# For so long a returned master takes requests and hears nothing from the others.
DEAF_SECONDS = 0.5
# A busy machine must not cause an election, in which a write may end without an answer.
TIMING = ["--heartbeat-interval=500", "--election-timeout=5000"]
OPTIONS = ["--controller-manager-port=0", "--scheduler-port=0", "--default-not-ready-toleration-seconds=300",
           "--default-unreachable-toleration-seconds=300", "--controllers=*,-replica-spread-controller"]


class Tern(ControlPlane):
    """The masters have Kubernetes' values for the settings whose defaults differ on purpose."""
    name = "Tern"
    authority_key = "m1/pki/ca.key"

    def __init__(self, program: Path, reference: Path, folder: Path, count: int) -> None:
        super().__init__(reference, folder, ADDRESSES[0])
        self.addresses = ADDRESSES[:count]
        self.relays = {port: Relay((ADDRESSES[LAGGARD], port), (HIDDEN_ADDRESS, port))
                       for port in (PEER_PORT, STORE_PORT, PORT)}
        # A released program, on which the twin must find that release's faults, lacks some of the options.
        known = run(program, "master", "--help")
        options = OPTIONS + [option for option in CONTROLLER_OPTIONS if option.partition("=")[0] in known]
        self.masters = Masters(program, self.processes, self.addresses, options + (TIMING if count > 1 else []))
        self.masters.listening[_name(LAGGARD)] = HIDDEN_ADDRESS

    def launch(self) -> Credentials:
        return self.masters.form(Patience(START_SECONDS_MAX, 0.05), f"--user={USER}", "--group=system:masters")

    def start(self) -> None:
        super().start()
        self._lead()
        self.lag(LAG_SECONDS)

    def lag(self, seconds: float) -> None:
        self.relays[PEER_PORT].delay = seconds

    def stop_laggard(self) -> None:
        self._lead()
        self.processes.stop(_name(LAGGARD), signal.SIGTERM)  # It saves its state, so it returns with all that it knew.
        self.client.forget(LAGGARD)

    def start_laggard(self) -> None:
        is_open = self.relays[PEER_PORT].is_open
        is_open.clear()
        self.masters.start(_name(LAGGARD))
        self.wait("the returned master serves", lambda: self.client.send("GET", "/version", master=LAGGARD).code == 200)
        threading.Timer(DEAF_SECONDS, is_open.set).start()

    def _lead(self) -> None:
        """A leader cannot lag."""
        def leads() -> bool:
            if self.client.send("GET", "/tern/status", master=0).body.get("leader") == _name(0):
                return True
            self.client.send("POST", f"/tern/transfer?to={_name(0)}")
            return False

        self.wait("the first master leads", leads)


def _name(master: int) -> str:
    return f"m{master + 1}"
