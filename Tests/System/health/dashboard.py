"""Watches the dashboard in Chromium under a cut link, a dead worker and dead masters. Needs root."""

import argparse
import base64
import json
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from Tests.Support.Harness import Failure
from Tests.Support.Harness.devcluster import address
from Tests.Support.Harness.faults import dropped, killed
from Tests.Support.Harness.program import exit_on_signal

from .cluster import MASTERS, Cluster, wait_for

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

# Runs in the page, and keeps each headline that stood in green above a fault in the picture.
WATCH = """
window.contradictions = new Set();
new MutationObserver(() => {
  if (document.querySelector("main:has(#verdict[data-tone=ok]) :is(.machine, line)[data-tone=bad]")) {
    contradictions.add(document.getElementById("headline").textContent);
  }
}).observe(document.body, { subtree: true, attributes: true, childList: true });
"""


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
        self.call("Emulation.setDeviceMetricsOverride", width=1200, height=720, deviceScaleFactor=1, mobile=False)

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

    def evaluate(self, expression: str) -> object:
        return self.call("Runtime.evaluate", expression=expression)["result"].get("value")

    def open(self, tab: str) -> None:
        self.evaluate(f"document.querySelector('nav [href$={tab}]').click()")

    def expect(self, *choices: str) -> None:
        def shows() -> bool:
            text = str(self.evaluate("document.body?.innerText"))
            return any(words in text for words in choices)

        began = time.monotonic()
        wait_for(f"the page says '{choices[0]}'", shows)
        print(f"after {time.monotonic() - began:.0f} s: {choices[0]}", flush=True)

    def save(self, file: Path) -> None:
        file.write_bytes(base64.b64decode(self.call("Page.captureScreenshot")["data"]))


def read_pod(browser: Browser) -> None:
    browser.open("pods")
    browser.expect("client")
    browser.evaluate("document.querySelector('#pods [href$=web]').click()")
    browser.expect("in default, on w2")
    browser.evaluate("document.getElementById('close').click()")
    browser.open("events")
    browser.expect("Pod web, Started")
    browser.open("overview")


def single_faults(cluster: Cluster, browser: Browser, save: Callable[[str], None]) -> None:
    browser.evaluate(WATCH)
    leader, one, other = cluster.roles()
    with dropped(cluster, one, f"ip saddr {address(other)}"):
        browser.expect(f"link-down: {one},{other}")
        browser.expect(f"No link between {one} and {other}")
        browser.expect(f"{leader}\nWrites stop")
        save("link-cut")
    browser.expect("All is well")
    with dropped(cluster, "w2", "udp dport 8472"):
        browser.expect("pod-network-unreachable")
        browser.expect("Pod traffic fails between w1 and w2")
        save("path-broken")
    browser.expect("All is well")
    leader = cluster.leader()
    with killed(cluster, leader):
        browser.expect(f"master-down: {leader}")
        browser.expect(f"{leader}\nIt is down already")
        browser.open("history")
        browser.expect(f"Master {leader} does not answer the leader")
        browser.open("overview")
        browser.expect("2 pods are not replaced")
        save("master-dead")
    browser.expect("All is well")
    with killed(cluster, "w2"):
        browser.expect("node-down: w2")
        save("worker-dead")
        browser.open("pods")
        browser.expect("Unknown: w2 has failed")
        browser.open("overview")
    browser.expect("All is well")
    if (said := browser.evaluate("[...contradictions].join()")) != "":
        raise Failure(f"a green headline stood above a fault: {said}")


def outages(cluster: Cluster, browser: Browser, save: Callable[[str], None]) -> None:
    with killed(cluster, *MASTERS[:2]):
        browser.expect("The cluster is failing")
        browser.call("Page.reload")
        browser.expect("no quorum confirms what m3 knows")
        save("no-majority")
        browser.open("pods")
        browser.expect("client")
        browser.expect("no quorum confirms what m3 knows")
        save("no-majority-pods")
        browser.open("overview")
    browser.expect("All is well")
    with killed(cluster, *MASTERS):
        browser.expect("This is what the masters said")
        save("no-master")
    browser.expect("All is well")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, default=Path(".build/debug/tern"), help="the tern to test")
    parser.add_argument("--picture", type=Path, help="save the page with one dead master as this PNG file")
    parser.add_argument("--pictures", type=Path, help="save the page under each fault in this folder")
    options = parser.parse_args()
    exit_on_signal(2)

    def save(name: str) -> None:
        if options.pictures:
            browser.save(options.pictures / f"{name}.png")
        if options.picture and name == "master-dead":
            browser.save(options.picture)

    with ExitStack() as cleanup:
        cluster = Cluster(options.program)
        cleanup.callback(cluster.remove, seconds=300)
        cluster.start()
        browser = Browser(cluster, cleanup)
        browser.expect("All is well")
        browser.expect("2 pods are not replaced")
        save("healthy")
        read_pod(browser)
        single_faults(cluster, browser, save)
        outages(cluster, browser, save)


if __name__ == "__main__":
    main()
