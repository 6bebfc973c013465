"""An operator that holds a Lease as client-go's leader election does, with its default times."""

import os
import ssl
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from .client import FAILED, Access, Client, Refused, explain
from .law import Observation, Renewal

LEASE_SECONDS, RENEW_SECONDS, RETRY_SECONDS = 15, 10, 2
TOKEN_SECONDS: int = 50  # client-go keeps a token for a minute, less a leeway of 10 s.
ACCOUNT: Path = Path("/var/run/secrets/kubernetes.io/serviceaccount")


class PodAccess:
    """Like client-go in a pod, it reads the CA once and the token from time to time."""

    def __init__(self) -> None:
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.load_verify_locations(ACCOUNT / "ca.crt")
        self.token, self.expiry = "", 0.0

    def __call__(self) -> Access:
        if time.monotonic() >= self.expiry:
            self.token, self.expiry = (ACCOUNT / "token").read_text(), time.monotonic() + TOKEN_SECONDS
        address, port = os.environ["KUBERNETES_SERVICE_HOST"], os.environ["KUBERNETES_SERVICE_PORT"]
        return Access(address, int(port), self.tls, self.token)


class Operator:
    def __init__(self, name: str, report: Callable[[Observation], None], ended: threading.Event) -> None:
        self.name, self.report, self.ended = name, report, ended
        self.path = f"/apis/coordination.k8s.io/v1/namespaces/{(ACCOUNT / 'namespace').read_text()}/leases/operator"
        self.client = Client(PodAccess(), seconds=RENEW_SECONDS / 2)
        self.lease: Any = None
        self.seen: float = 0  # when the Lease last changed

    def run(self) -> int:
        """Returns the exit status, which is 1 after the loss of the Lease."""
        while self._attempt(self._acquire) or self._holder != self.name:
            if self.ended.wait(RETRY_SECONDS):
                return 0
        while not self.ended.wait(RETRY_SECONDS):
            if error := self._renew():
                self.report(Renewal("lease", time.time(), RENEW_SECONDS, f"{self.name}: {error}", is_lost=True))
                return 1
        self._attempt(lambda: self._write("", RENEW_SECONDS))
        return 0

    @property
    def _holder(self) -> str:
        return str(self.lease["spec"].get("holderIdentity", "")) if self.lease else ""

    def _attempt(self, action: Callable[[], None]) -> str:
        began, error = time.monotonic(), ""
        try:
            action()
        except FAILED as failure:
            error = explain(failure)
        if error or self._holder == self.name:
            self.report(Renewal("lease", time.time(), time.monotonic() - began, error))
        return error

    def _read(self, seconds: float) -> None:
        lease = self.client.call("GET", self.path, seconds=seconds).value
        if lease != self.lease:
            self.lease, self.seen = lease, time.monotonic()

    def _write(self, holder: str, seconds: float) -> None:
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        spec = {"holderIdentity": holder, "leaseDurationSeconds": LEASE_SECONDS, "renewTime": now}
        self.lease = self.client.call("PUT", self.path, {**self.lease, "spec": spec}, seconds).value

    def _acquire(self) -> None:
        self._read(RENEW_SECONDS)
        holder = self._holder
        if holder in ("", self.name):
            self._write(self.name, RENEW_SECONDS)
        elif time.monotonic() - self.seen > LEASE_SECONDS:
            self._write(self.name, RENEW_SECONDS)
            self.report(Renewal("lease", time.time(), LEASE_SECONDS, f"it expired while {holder} held it", True))

    def _renew(self) -> str:
        """Returns the last error if the deadline has passed without a renewal."""
        deadline = time.monotonic() + RENEW_SECONDS

        def left() -> float:
            return max(0.001, deadline - time.monotonic())

        def read_and_write() -> None:
            self._read(left())
            if self._holder != self.name:
                raise Refused(f"'{self._holder}' holds the Lease")
            self._write(self.name, left())

        # client-go first writes the Lease that it knows, and reads it only if that fails.
        while self._attempt(lambda: self._write(self.name, left())) and (error := self._attempt(read_and_write)):
            if self.ended.wait(min(RETRY_SECONDS, left())):
                break
            if time.monotonic() >= deadline:
                return error
        return ""
