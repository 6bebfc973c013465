// What the dashboard's first screen says, without a browser: node Tests/ClusterTests/Dashboard/survival.test.mjs
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

const source = (name) => readFileSync(new URL(`../../../Sources/Master/CDashboard/page/${name}`, import.meta.url), "utf8");
const asModule = (text) => `data:text/javascript,${encodeURIComponent(text)}`;
const survival = await import(asModule(source("survival.js").replace("./data.js", () => asModule(source("data.js")))));
const now = 1_700_000_000_000;
const names = ["m1", "m2", "m3"];

const node = (name, Status = "Ready", address = name) => ({ name, cells: { Status, "Internal-IP": address } });
const finding = (name, subject, more) => ({
  name,
  subject,
  level: "at risk",
  since: "2023-11-14T22:13:00Z",
  evidence: "seen",
  remedy: "mend it",
  ...more,
});

/** Three masters, of which m1 leads and holds the shared address, and one worker. `cut` names a link, as "m2 m3". */
function cluster({ dead = [], cut = "", findings = [], nodes = [node("w1")], ...more } = {}) {
  const works = (a, b) => !dead.includes(b) && !(cut.includes(a) && cut.includes(b));
  const status = (name) => ({
    role: name === "m1" ? "leader" : "follower",
    term: 1,
    revision: 1,
    stateBytes: 1024,
    vitals: { quotaBytes: 4096 },
    apiAddress: { address: "10.0.0.9", isHeld: name === "m1" },
    trials: [
      ...names
        .filter((other) => other !== name)
        .map((target) => ({ kind: "link", target, passed: works(name, target) })),
      { kind: "sharedAddress", target: "10.0.0.9", passed: true },
    ],
  });
  const levels = findings.filter((one) => !one.accepted).map((one) => one.level);
  const value = {
    answeredBy: "m3",
    leader: "m1",
    majority: { exists: true, needs: [] },
    turn: null,
    health: { verdict: levels.includes("failing") ? "failing" : (levels[0] ?? "ok"), findings },
    masters: names.map((name) => ({ name, address: `at-${name}`, status: dead.includes(name) ? null : status(name) })),
    ...more,
  };
  return { masters: { value, at: now }, nodes: { value: nodes, at: now } };
}

const survey = (state) => survival.survey(state, now);
const headline = (state, pods = 0) => {
  const { tone, text } = survival.headline(state, survey(state), pods, now);
  return `${tone}: ${text}`;
};
const picture = (state) => survey(state).machines.map((one) => `${one.name} ${one.tone} ${one.words}`);
const costs = (state, losses) =>
  survival.costs(survey(state), losses).map((one) => `${one.name}: ${one.lines.map((line) => line.text).join("; ")}`);
const statusOf = (state, name) => state.masters.value.masters.find((one) => one.name === name).status;

const tests = {
  "only a recent verdict of ok says that all is well"() {
    const withMasters = (more) => ({ ...cluster(), masters: { ...cluster().masters, ...more } });
    assert.equal(headline(cluster()), "ok: All is well");
    assert.equal(headline(cluster(), 1), "ok: The cluster is well, but 1 pod needs attention");
    assert.equal(headline(withMasters({ failure: "x" })), "bad: No master answers");
    assert.equal(headline(withMasters({ value: undefined, failure: "x" })), "bad: No master answers");
    assert.equal(headline(withMasters({ at: now - 9000 })), "bad: No recent answer from the masters");
    assert.equal(headline(cluster({ health: undefined })), "unknown: This master reports no health status");
  },
  "a fault in the picture is in the headline before the verdict counts it"() {
    assert.equal(headline(cluster({ dead: ["m2"] })), "busy: m2 does not answer");
    assert.equal(headline(cluster({ dead: ["m1"] })), "busy: No master leads");
    assert.equal(headline(cluster({ cut: "m2 m3" })), "busy: m2 and m3 have no link");
    assert.equal(headline(cluster({ nodes: [node("w1", "NotReady")] })), "busy: w1 is not ready");
    const unheld = cluster();
    statusOf(unheld, "m1").apiAddress.isHeld = false;
    assert.equal(headline(unheld), "busy: No master that answers holds 10.0.0.9");
    assert.equal(
      headline(cluster({ dead: ["m2"], findings: [finding("master-down", "m2")] })),
      "busy: The cluster is at risk",
    );
  },
  "an accepted fault is shown, and does not count"() {
    const state = cluster({
      nodes: [node("w1", "NotReady")],
      findings: [finding("node-down", "w1", { accepted: true })],
    });
    assert.equal(headline(state), "ok: The cluster works, with accepted faults");
    assert.equal(picture(state)[3], "w1 unknown down, accepted");
    assert.deepEqual(survival.findings(state, now), []);
    assert.equal(
      survival.summary(state, survey(state), now),
      "3 of 3 masters answer · 0 of 1 node is ready · accepted: node-down",
    );
  },
  "an accepted finding of another kind does not excuse a death"() {
    const state = cluster({ dead: ["m2"], findings: [finding("master-disk-slow", "m2", { accepted: true })] });
    assert.equal(headline(state), "busy: m2 does not answer");
  },
  "a finding with an unknown name is listed, and marks its machine or link"() {
    const state = cluster({
      findings: [finding("new-fault", "loop@m2", { level: "failing" }), finding("new-loss", "m1,m3")],
    });
    assert.equal(headline(state), "bad: The cluster is failing");
    assert.deepEqual(survival.findings(state, now)[0], {
      title: "new-fault: loop@m2",
      text: "seen",
      remedy: "mend it",
      tone: "bad",
      since: "failing for 20s",
    });
    assert.deepEqual(picture(state), ["m1 ok master", "m2 bad new-fault", "m3 ok master", "w1 ok worker"]);
    assert.deepEqual(
      survey(state).links.map((one) => one.tone),
      ["ok", "bad", "ok"],
    );
  },
  "a dead master is one fault, and a master that is heard is not down"() {
    assert.deepEqual(
      survey(cluster({ dead: ["m2"] })).links.map((one) => one.tone),
      ["unknown", "ok", "unknown"],
    );
    const blocked = cluster({ witnesses: [{ name: "x", address: "at-x" }] });
    blocked.masters.value.masters[1].status = null;
    assert.deepEqual(picture(blocked).slice(1, 4), ["m2 busy API is silent", "m3 ok master", "x bad down"]);
    statusOf(blocked, "m1").trials.push({ kind: "link", target: "x", passed: true });
    assert.equal(picture(blocked)[3], "x ok witness");
  },
  "a broken pod network is a line between its workers, and leaves their links to the masters whole"() {
    const misses = (name, peer) => ({ ...node(name), misses: [{ path: "pods", peer }] });
    const nodes = [misses("w1", "w2"), misses("w2", "w1"), node("w3")];
    const blamed = (...ends) => ends.map((one) => finding("pod-network-unreachable", one, { level: "failing" }));
    const shown = (findings, more) => {
      const view = survey(cluster({ nodes, findings, ...more }));
      return [...view.workers.map((one) => `${one.tone}/${one.uplink}`), ...view.paths.map((one) => one.words)];
    };
    const line = "Pod traffic fails between w1 and w2";
    assert.deepEqual(shown(blamed("w1")), ["bad/ok", "ok/ok", "ok/ok", line]);
    assert.deepEqual(shown(blamed("w1", "w2")), ["ok/ok", "ok/ok", "ok/ok", line]);
    const dns = finding("dns-unreachable", "w1", { level: "failing" });
    assert.deepEqual(shown([dns, ...blamed("w1", "w2")]), ["bad/ok", "ok/ok", "ok/ok", line]);
    assert.deepEqual(shown([]), ["ok/ok", "ok/ok", "ok/ok"]);
    assert.deepEqual(shown([finding("node-down", "w1")]), ["bad/bad", "ok/ok", "ok/ok"]);
  },
  "a worker's link is broken if it misses a master that runs"() {
    const nodes = [{ ...node("w1"), misses: [{ path: "master", peer: "at-m2" }] }];
    const cut = survey(cluster({ nodes, findings: [finding("node-misses-master", "w1")] }));
    assert.deepEqual([cut.workers[0].uplink, cut.paths[0].words], ["bad", "w1 misses the master m2"]);
    const dead = survey(cluster({ nodes, dead: ["m2"], findings: [finding("master-down", "m2")] }));
    assert.deepEqual([dead.workers[0].uplink, dead.paths], ["ok", []]);
  },
  "a master and a node at one address are one machine"() {
    const state = cluster({ nodes: [node("box", "Ready", "at-m2")] });
    assert.deepEqual(picture(state), ["m1 ok master", "m2 ok master, worker", "m3 ok master"]);
    assert.equal(
      costs(state, [{ machine: "box", allReplicas: ["Deployment a/b"] }])[1],
      "m2: Deployment a/b loses all replicas",
    );
  },
  "the pods of a dead machine are lost, but not those beside a dead master"() {
    const lostHost = survival.lostHosts(survey(cluster({ dead: ["m2"], nodes: [node("m2"), node("w1", "NotReady")] })));
    const host = (Node, standsFor) => lostHost({ standsFor, cells: { Node } })?.name;
    assert.deepEqual(
      [host("m2", "master"), host("m2", ""), host("w1", ""), host("m1", "master")],
      ["m2", undefined, "w1", undefined],
    );
  },
  "each machine has a cost, and an unknown one is not called none"() {
    const noRoom = [
      { name: "a/b", reason: "full" },
      { name: "a/c", reason: "full" },
    ];
    assert.deepEqual(
      costs(cluster({ nodes: ["w1", "w2", "w3"].map((name) => node(name)) }), [
        { machine: "w1" },
        { machine: "w2", noRoom },
      ]),
      [
        "m1: Another master takes the lead and the address",
        "m2: Nothing stops",
        "m3: Nothing stops",
        "w2: 2 pods find no room",
        "w3: The cost for its pods is not known",
        "w1: Nothing stops",
      ],
    );
    assert.deepEqual(costs(cluster({ dead: ["m2"], nodes: [], majority: { exists: true, needs: ["m1", "m3"] } })), [
      "m1: Writes stop, and no pod is replaced",
      "m2: It is down already",
      "m3: Writes stop, and no pod is replaced",
    ]);
    const alone = cluster();
    for (const name of ["m2", "m3"]) statusOf(alone, name).trials.pop();
    assert.equal(costs(alone)[0], "m1: No other master can take the virtual IP");
  },
  "data is as old as its source or as the master's copy, whichever is older"() {
    const note = (from, state = cluster()) => survival.ageNote(from, state, now);
    const followed = { value: [], at: 1, isFollowed: true };
    assert.equal(note(followed), "");
    assert.equal(note({}), "This is being read.");
    assert.equal(note({ failure: "forbidden" }), "This cannot be read: forbidden");
    assert.equal(note({ value: [], at: now - 30000, failure: "gone" }), "This is 30s old: gone");
    const lone = cluster({ copyAgeSeconds: 40 });
    assert.equal(note(followed, lone), "This is 40s old or more: no quorum confirms what m3 knows.");
    assert.equal(picture(lone)[3], "w1 unknown unknown");
    assert.notEqual(survival.connection(lone, now).text, "live");
    assert.equal(
      note(followed, { masters: { ...cluster().masters, at: now - 20000 } }),
      "This is 20s old, because no master answers.",
    );
  },
  "a reserve is shown for the master that has least of it, in the colour of its finding"() {
    const state = cluster({ findings: [finding("reserve-low", "m2", { evidence: "few inodes are left" })] });
    Object.assign(statusOf(state, "m1").vitals, {
      diskFreeBytes: 2048,
      reserves: [{ name: "inodes", used: 500, limit: 1000 }],
    });
    Object.assign(statusOf(state, "m2").vitals, {
      diskFreeBytes: 4096,
      authorityEnd: now / 1000 + 3 * 86400,
      reserves: [
        { name: "inodes", used: 95, limit: 100, isLow: true },
        { name: "files", used: 1, limit: 10 },
        { name: "none", used: 1, limit: 0 },
      ],
    });
    assert.deepEqual(
      survival.reserves(state.masters.value, now).map((one) => `${one.name}: ${one.text}, ${one.tone}`),
      [
        "store: 1.0 KiB of 4.0 KiB, ok",
        "disk: 2.0 KiB free on m1, ok",
        "CA: 3 days left, ok",
        "files: 1 of 10 on m2, ok",
        "inodes: 95 of 100 on m2, busy",
      ],
    );
  },
  "the turn and the backup say who holds it and how old it is"() {
    const turn = { reason: "new disk", machine: "m2", began: "2023-11-14T22:10:20Z", due: "2023-11-14T22:13:00Z" };
    assert.deepEqual(survival.turn({ turn }, now), {
      tone: "busy",
      text: "Held for m2",
      detail: "new disk, for 3m. It is overdue by 20s.",
    });
    assert.equal(survival.turn({ turn: null }, now).text, "Free");
    const state = cluster();
    assert.equal(survival.backup(state.masters.value, now).text, "None");
    Object.assign(statusOf(state, "m2"), {
      revision: 2,
      offsite: { state: "failed", result: { succeededAt: now / 1000 - 7200 } },
    });
    assert.deepEqual(survival.backup(state.masters.value, now), {
      tone: "busy",
      text: "2h ago",
      detail: "The latest attempt has failed.",
    });
  },
  "masters stand on a ring that fills its box"() {
    assert.deepEqual(survival.ring(3), [
      { x: 50, y: 0 },
      { x: 0, y: 100 },
      { x: 100, y: 100 },
    ]);
    for (let count = 0; count < 10; count += 1)
      assert.equal(new Set(survival.ring(count).map(JSON.stringify)).size, count);
  },
};

for (const [name, test] of Object.entries(tests)) {
  test();
  console.log(`ok  ${name}`);
}
