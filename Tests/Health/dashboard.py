"""Watches the dashboard in Chromium while one master dies, then all, and they return. Needs root."""

import argparse
import base64
import json
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

from cluster import MASTERS, Cluster, wait_for
from Harness import Failure
from Harness.faults import killed
from Harness.program import exit_on_signal

FLAGS = (
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--hide-scrollbars",
    "--disable-lcd-text",
    "--remote-debugging-pipe",
    # The browser reaches nothing but loopback.
    "--no-proxy-server",
    "--disable-background-networking",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
)


class Browser:
    """One page with `tern dashboard`, driven by the DevTools protocol."""

    def __init__(self, cluster: Cluster, cleanup: ExitStack) -> None:
        def start(*words: object) -> subprocess.Popen:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
            process = subprocess.Popen(words, cwd=cluster.folder, env=cluster.environment, **pipes)
            cleanup.enter_context(process)
            cleanup.callback(process.terminate)
            return process

        url = start(cluster.program, "dashboard", "--port=0").stdout.readline().decode().strip()
        launch = 'exec chromium "$@" 3<&0 4>&1 >chromium.log 2>&1'
        self.process = start("sh", "-c", launch, "sh", *FLAGS, f"--user-data-dir={cluster.folder}/chromium")
        self.session: dict = {}
        target = self.call("Target.createTarget", url=url)
        self.session = self.call("Target.attachToTarget", **target, flatten=True)
        self.call("Emulation.setDeviceMetricsOverride", width=1100, height=720, deviceScaleFactor=1, mobile=False)

    def call(self, method: str, **parameters: object) -> dict:
        request = {"id": 1, "method": method, "params": parameters, **self.session}
        self.process.stdin.write(json.dumps(request).encode() + b"\0")
        self.process.stdin.flush()
        while "id" not in (answer := self.receive()):
            pass
        if "error" in answer:
            raise Failure(f"{method}: {answer['error']}")
        return answer["result"]

    def receive(self) -> dict:
        message = bytearray()
        while (byte := self.process.stdout.read(1)) != b"\0":
            if not byte:
                raise Failure("Chromium has ended")
            message += byte
        return json.loads(message)

    def expect(self, *choices: str) -> None:
        def shows() -> bool:
            result = self.call("Runtime.evaluate", expression="document.body?.innerText")["result"]
            return any(words in result.get("value", "") for words in choices)

        began = time.monotonic()
        wait_for(f"the page says '{choices[0]}'", shows)
        print(f"after {time.monotonic() - began:.0f} s: {choices[0]}", flush=True)

    def save(self, file: Path) -> None:
        file.write_bytes(base64.b64decode(self.call("Page.captureScreenshot")["data"]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, default=Path(".build/debug/tern"), help="the tern to test")
    parser.add_argument("--picture", type=Path, help="save the page with one dead master as this PNG file")
    options = parser.parse_args()
    exit_on_signal(2)
    with ExitStack() as cleanup:
        cluster = Cluster(options.program)
        cleanup.callback(cluster.remove, seconds=300)
        cluster.start()
        browser = Browser(cluster, cleanup)
        browser.expect("All is well")
        leader = cluster.roles()[0]
        with killed(cluster, leader):
            browser.expect("The cluster is at risk")
            browser.expect(f"master-down: {leader}")
            browser.expect(f"Master {leader} does not answer the leader")
            if options.picture:
                browser.save(options.picture)
        browser.expect("All is well")
        with killed(cluster, *MASTERS):
            browser.expect("No master answers", "No recent answer from the masters")
        browser.expect("All is well")


if __name__ == "__main__":
    main()
