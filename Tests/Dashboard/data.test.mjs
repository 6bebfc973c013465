// The dashboard's data functions without a browser: node Tests/Dashboard/data.test.mjs
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

const folder = new URL("../../Sources/Master/CDashboard/page/", import.meta.url);
const source = readFileSync(new URL("data.js", folder), "utf8");
const data = await import(`data:text/javascript,${encodeURIComponent(source)}`);
const now = 1_700_000_000_000;

const tests = {
  "a dead machine is one trouble, and a running pod elsewhere is called not ready"() {
    const pod = (name, Node) => ({ name, namespace: "a", created: 0, cells: { Status: "Running", Ready: "0/1", Node } });
    const findings = [{ name: "master-down", subject: "m2", since: "2023-11-14T22:13:00Z" }];
    const state = { heardAt: now, masters: { health: { findings } }, pods: [pod("etcd-m2", "m2"), pod("web", "w1")] };
    assert.deepEqual(data.troubles(state, now).map((one) => one.title), ["master-down: m2", "Pod web: not ready"]);
  },

  "rows take their cells by column name, and an event's row the columns of the list"() {
    const object = { metadata: { name: "web", namespace: "shop", uid: "u1", creationTimestamp: "2023-11-14T22:13:00Z" } };
    const table = { columnDefinitions: [{ name: "Name" }, { name: "Status" }], rows: [{ cells: ["web", "Running"], object }] };
    const [row] = data.rows(table);
    assert.equal(row.cells.Status, "Running");
    assert.equal(row.key, "u1");
    assert.equal(data.age(row.created, now), "20s");
    assert.equal(data.rows({ rows: table.rows }, ["Name", "Status"])[0].cells.Status, "Running");
    assert.deepEqual(data.rows({}), []);
  },
  "a stream is split into whole lines, wherever its pieces end"() {
    const split = data.lineSplitter();
    assert.deepEqual([split("a\nb"), split("c\n"), split("\nd\n")], [["a"], ["bc"], ["", "d"]]);
  },
  "a pod needs attention when it fails, or does not become ready in time"() {
    const pod = (Status, Ready, seconds) => ({ created: now - seconds * 1000, cells: { Status, Ready } });
    const tones = [
      [pod("Running", "1/1", 5), ""], [pod("Running", "0/1", 5), "busy"], [pod("Running", "0/1", 50), "bad"],
      [pod("ContainerCreating", "0/1", 5), "busy"], [pod("Pending", "0/1", 50), "bad"], [pod("Completed", "0/1", 50), ""],
      [pod("CrashLoopBackOff", "0/1", 5), "bad"], [pod("Terminating", "0/1", 500), "busy"], [pod("Init:0/1", "0/1", 5), "busy"],
    ];
    for (const [one, tone] of tones) assert.equal(data.podTone(one, now), tone, one.cells.Status);
  },
  "troubled pods come first, and a filter needs every word"() {
    const pod = (name, Status, Node) => ({ name, namespace: "shop", created: now - 90000, cells: { Status, Ready: "1/1", Node } });
    const pods = [pod("a", "Running", "w1"), pod("b", "Error", "w2"), pod("c", "Running", "w2")];
    assert.deepEqual(data.selectPods(pods, "", now).map((one) => one.pod.name), ["b", "a", "c"]);
    assert.deepEqual(data.selectPods(pods, "W2 running", now).map((one) => one.pod.name), ["c"]);
  },
  "the page shows the masters' verdict, without what is accepted"() {
    const finding = { name: "master-down", subject: "m2", level: "at risk", since: "2023-11-14T22:13:00Z", evidence: "silent", remedy: "start it" };
    const health = { verdict: "at risk", findings: [finding, { ...finding, name: "no-backups", accepted: true }] };
    const state = { masters: { leader: "m1", masters: [], health }, heardAt: now, pods: [] };
    const found = data.troubles(state, now);
    assert.deepEqual(found, [{ title: "master-down: m2", text: "silent (at risk for 20s)", remedy: "start it" }]);
    assert.equal(data.headline(state, found, now), "The cluster is at risk");
    assert.match(data.summary(state, now), /accepted: no-backups/);
    const status = { commitIndex: 1000, appliedIndex: 1000, isBehind: false };
    assert.equal(data.lag(null, status), "does not answer");
    assert.equal(data.lag({ ...status, appliedIndex: 10 }, status), "990 entries behind");
  },
  "only a recent verdict of ok says that all is well"() {
    const masters = { leader: "m1", masters: [], health: { verdict: "ok", findings: [] } };
    const headline = (more) => {
      const state = { masters, heardAt: now, pods: [], ...more };
      return data.headline(state, data.troubles(state, now), now);
    };
    const pods = [{ name: "a", namespace: "shop", created: 1, cells: { Status: "Error" } }];
    assert.equal(headline({}), "All is well");
    assert.equal(headline({ podsAreKnown: true }), "An empty cluster, ready for work");
    assert.equal(headline({ pods }), "The cluster is well, but 1 pod needs attention");
    assert.equal(headline({ failure: "x" }), "No master answers");
    assert.equal(headline({ masters: null, failure: "x" }), "No master answers");
    assert.equal(headline({ heardAt: now - 9000 }), "No recent answer from the masters");
    assert.equal(headline({ masters: { leader: "m1", masters: [] } }), "This master gives no verdict");
  },
  "steps share one scale, and a time known to the second has no bar"() {
    const steps = data.timeline([
      { part: "client", at: 10, text: "" }, { part: "sandbox", at: 10.5, seconds: 0.25, text: "" },
      { part: "status", at: 11, text: "Running, ready" }, { part: "kubelet", at: 70, text: "BackOff", isRounded: true },
    ]);
    assert.equal(steps[1].left, 50);
    assert.equal(steps[1].width, 25);
    assert.deepEqual([steps[3].left, steps[3].after], [null, "~60 s"]);
    assert.deepEqual(data.timeline([]), []);
  },
  "quantities, sizes and times are short"() {
    assert.equal(data.quantity("250m"), 0.25);
    assert.equal(data.quantity("64Mi"), 67108864);
    assert.equal(data.quantity("<none>"), 0);
    assert.equal(data.bytes(1536), "1.5 KiB");
    assert.deepEqual([0.0004, 0.25, 3.456, 300].map(data.took), ["0.4 ms", "250 ms", "3.46 s", "5 min"]);
  },
  "no script of the page reads texts as HTML"() {
    for (const name of ["app.js", "views.js", "pod.js", "live.js", "data.js", "history.js"]) {
      const text = readFileSync(new URL(name, folder), "utf8");
      assert.doesNotMatch(text, /innerHTML|outerHTML|insertAdjacentHTML|document\.write|eval\(/, name);
    }
  },
};

for (const [name, test] of Object.entries(tests)) {
  test();
  console.log(`ok  ${name}`);
}
