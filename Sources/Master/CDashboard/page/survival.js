// What the first screen says, as functions of the page's state. No document, no network, no clock. The headline, the
// picture and the costs all come from `survey`, so that they agree. Tests/ClusterTests/Dashboard/survival.test.mjs runs them.
//
// Each member of the state is a source: `{value, at, failure, isFollowed}`. At the time `at` the value was last
// current, and `isFollowed` says that a watch keeps it so. A tone is "ok", "busy", "bad" or "unknown".
import { age, bytes, compare, several } from "./data.js";

/** An older answer says nothing about the present. */
const ageMax = 8000;
const ranks = { bad: 0, busy: 1, unknown: 2, ok: 3 };
const byName = new Intl.Collator("en", { numeric: true });
const worst = (tones) => tones.reduce((a, b) => (ranks[b] < ranks[a] ? b : a), "ok");
export const levelTone = (level) => (level === "failing" ? "bad" : "busy");

// Age

/** Why the page does not know the cluster's present state; "" if it does. */
export function ignorance({ masters }, now) {
  if (masters.failure) return masters.isForbidden ? "This user may not see the masters" : "No master answers";
  if (!masters.value) return "Reading the cluster";
  return now - masters.at < ageMax ? "" : "No recent answer from the masters";
}

/**
 * The note above a part of the page that shows objects of `source`; "" while they are current. They are never
 * newer than the copy of the master that answers. `pause`: the time between two reads.
 */
export function ageNote(source, state, now, pause = 0, subject = "This") {
  if (!source.value)
    return source.failure ? `${subject} cannot be read: ${source.failure}` : `${subject} is being read.`;
  const { value: answer, at: heardAt } = state.masters;
  const ownAt = source.isFollowed ? now : source.at;
  const copyAt = answer ? heardAt - (answer.copyAgeSeconds ?? 0) * 1000 : now;
  const old = `${subject} is ${age(Math.min(ownAt, copyAt), now)} old`;
  if (answer && ignorance(state, now)) return `${old}, because no master answers.`;
  if (now - copyAt >= ageMax) return `${old} or more: no quorum confirms what ${answer.answeredBy} knows.`;
  if (now - ownAt < ageMax + pause) return "";
  return source.failure ? `${old}: ${source.failure}` : `${old}.`;
}

export function connection(state, now) {
  const answer = state.masters.value;
  if (ignorance(state, now)) {
    return { tone: "unknown", text: answer ? `last answer ${age(state.masters.at, now)} ago` : "not connected" };
  }
  return answer.copyAgeSeconds === undefined
    ? { tone: "ok", text: "live" }
    : { tone: "busy", text: `as ${answer.answeredBy} alone sees it` };
}

// Machines and links

/** The machines that a finding is about: its subject is `m1`, `m1,m2` or `scheduler@m1`. */
const subjects = (finding) =>
  String(finding.subject)
    .split(",")
    .map((part) => part.split("@").pop());
/** Only the acceptance of such a finding excuses a machine that is not there. */
const absences = /^(master|node)-(down|not-ready|api-)/;
const trial = (status, kind, target) => status?.trials?.find((one) => one.kind === kind && one.target === target);

function leaderOf(answer) {
  const leading = answer.masters
    .filter((one) => one.status?.role === "leader")
    .sort((a, b) => b.status.term - a.status.term);
  return leading[0]?.name ?? answer.masters.find((one) => one.name === answer.leader && !one.status)?.name;
}

/** A witness has no API, so only the masters' links tell that it runs. */
function memberFault({ name, status, isWitness }, masters) {
  if (status)
    return status.vitals?.unready ? { tone: "busy", words: "not ready", sentence: `${name} is not ready` } : null;
  if (masters.some((one) => trial(one.status, "link", name)?.passed)) {
    return isWitness ? null : { tone: "busy", words: "API is silent", sentence: `${name} does not answer` };
  }
  return { tone: "bad", words: "down", sentence: `${name} does not answer`, isDown: true };
}

function nodeFault(node, findings) {
  const isDown = findings.some((one) => one.name === "node-down");
  if (!isDown && /^Ready(,|$)/.test(String(node.cells.Status))) return null;
  return { tone: "bad", words: isDown ? "down" : "not ready", sentence: `${node.name} is not ready`, isDown };
}

/** A master and a node with the same name or address are one machine, as for `tern doctor --what-if`. */
function parts(answer, nodes) {
  const members = [...answer.masters, ...(answer.witnesses ?? []).map((one) => ({ ...one, isWitness: true }))];
  const joined = members.map((member) => ({
    member,
    node:
      nodes.find((one) => one.name === member.name) ?? nodes.find((one) => one.cells["Internal-IP"] === member.address),
  }));
  return [...joined, ...nodes.filter((node) => !joined.some((one) => one.node === node)).map((node) => ({ node }))];
}

function role(member, node) {
  const own = !member
    ? "worker"
    : member.isWitness
      ? "witness"
      : member.status?.role === "learner"
        ? "learner"
        : "master";
  if (String(node?.cells.Status).includes("SchedulingDisabled")) return `${own}, cordoned`;
  return member && node ? `${own}, worker` : own;
}

const findingsOf = (answer, names) =>
  (answer.health?.findings ?? []).filter((one) => subjects(one).some((name) => names.includes(name)));
const podNetworkFinding = "pod-network-unreachable";

/** Whether each node whose pods this one misses has the same finding, so that the verdict blames neither end. */
function sharesFault(node, answer) {
  const peers = (node?.misses ?? []).filter((one) => one.path === "pods").map((one) => one.peer);
  const isBlamed = (peer) => findingsOf(answer, [peer]).some((one) => one.name === podNetworkFinding);
  return peers.length > 0 && peers.every(isBlamed);
}

function machine({ member, node }, answer, areNodesOld) {
  const names = [member?.name, node?.name].filter(Boolean);
  const findings = findingsOf(answer, names);
  // A finding about several machines marks their link.
  const isOfLink = (one) =>
    subjects(one).length > 1 || (one.name === podNetworkFinding && !areNodesOld && sharesFault(node, answer));
  const own = findings.filter((one) => !one.accepted && !isOfLink(one));
  const faults = {
    master: member ? memberFault(member, answer.masters) : null,
    node: node && !areNodesOld ? nodeFault(node, findings) : null,
  };
  const fault = faults.master ?? faults.node;
  const isAccepted = Boolean(fault) && !own.length && findings.some((one) => one.accepted && absences.test(one.name));
  const isUnknown = !member && areNodesOld;
  const words = fault && (member && !faults.master ? `worker ${fault.words}` : fault.words);
  return {
    name: names[0] ?? member.address,
    member,
    node,
    faults,
    findings,
    isAccepted,
    isDown: Boolean(faults.master?.isDown ?? (!member && fault?.isDown)),
    tone: isAccepted || isUnknown ? "unknown" : worst([fault?.tone ?? "ok", ...own.map((one) => levelTone(one.level))]),
    words: isUnknown
      ? "unknown"
      : isAccepted
        ? `${words}, accepted`
        : (words ?? own[0]?.name.replace(/^(master|node)-/, "") ?? role(member, node)),
    doubt: fault && !own.length && !isAccepted ? fault.sentence : "",
    isLeader: Boolean(member) && member.name === leaderOf(answer) && !faults.master?.isDown,
    holdsAddress: member?.status?.apiAddress?.isHeld === true,
  };
}

/** The store's link between two members. It works if no end reports a failure, and one end a success. */
function link(a, b, findings) {
  const ends = [trial(a.member.status, "link", b.name)?.passed, trial(b.member.status, "link", a.name)?.passed];
  const named = findings.filter((one) => [a.name, b.name].every((name) => subjects(one).includes(name)));
  const isCut = !a.isDown && !b.isDown && (ends.includes(false) || named.length > 0);
  return {
    from: a.name,
    to: b.name,
    words: `${ends.includes(false) ? "No link" : "A faulty link"} between ${a.name} and ${b.name}`,
    isAccepted: isCut && named.length > 0 && named.every((one) => one.accepted),
    tone: isCut ? "bad" : ends.includes(true) && !a.isDown && !b.isDown ? "ok" : "unknown",
    doubt: isCut && !named.length ? `${a.name} and ${b.name} have no link` : "",
  };
}

const pathWords = {
  pods: (a, b) => `Pod traffic fails between ${[a, b].sort(byName.compare).join(" and ")}`,
  nodePorts: (a, b) => `${a} misses the node ports of ${b}`,
  master: (a, b) => `${a} misses the master ${b}`,
};

/**
 * The paths that nodes report as broken, one for each pair of machines. A machine that is away has only old reports
 * and explains those of others. A path counts while an end has a finding, so the picture agrees with the verdict.
 */
function brokenPaths(machines) {
  const nodes = new Map(machines.filter((one) => one.node && !one.faults.node).map((one) => [one.node.name, one]));
  const masters = new Map(machines.filter((one) => one.member?.status).map((one) => [one.member.address, one]));
  const paths = new Map();
  for (const from of nodes.values()) {
    for (const { path, peer } of from.node.misses ?? []) {
      const isToMaster = path === "master";
      const to = Object.hasOwn(pathWords, path) && (isToMaster ? masters : nodes).get(peer);
      if (!to || to === from) continue;
      const counted = [...from.findings, ...to.findings].filter((one) => !one.accepted && one.level !== "ok");
      const key = [isToMaster, ...[from.name, to.name].sort()].join();
      if (!counted.length || (paths.has(key) && path !== "pods")) continue;
      paths.set(key, { key, from: from.name, to: to.name, isToMaster, words: pathWords[path](from.name, to.name) });
    }
  }
  return [...paths.values()];
}

/** The tone of a worker's line to the masters, which says nothing about the worker's other faults. */
function uplink(worker, paths, areNodesOld) {
  if (areNodesOld || worker.isAccepted) return "unknown";
  return worker.faults.node || paths.some((one) => one.isToMaster && one.from === worker.name) ? "bad" : "ok";
}

function sharedAddress(members, findings) {
  const address = members.map((one) => one.member.status?.apiAddress?.address).find(Boolean);
  if (!address) return null;
  const holders = members.filter((one) => one.holdsAddress).length;
  const fault = holders === 1 ? "" : `${holders ? "Several masters hold" : "No master that answers holds"} ${address}`;
  const named = findings.filter((one) => one.subject === address);
  return {
    address,
    fault,
    doubt: named.length ? "" : fault,
    isAccepted: Boolean(fault) && named.some((one) => one.accepted),
  };
}

/** All that the picture shows; null without an answer. `doubts` are its faults for which the verdict has no finding. */
export function survey(state, now) {
  const answer = state.masters.value;
  if (!answer) return null;
  const findings = answer.health?.findings ?? [];
  const areNodesOld = Boolean(ageNote(state.nodes, state, now, 3000));
  const machines = parts(answer, state.nodes.value ?? []).map((part) => machine(part, answer, areNodesOld));
  const members = machines.filter((one) => one.member);
  const workers = machines.filter((one) => !one.member).sort((a, b) => byName.compare(a.name, b.name));
  const links = members.flatMap((a, index) => members.slice(index + 1).map((b) => link(a, b, findings)));
  const paths = areNodesOld ? [] : brokenPaths(machines);
  for (const worker of workers) worker.uplink = uplink(worker, paths, areNodesOld);
  const address = sharedAddress(members, findings);
  const all = [
    ...members.filter((one) => one.isDown),
    ...links,
    ...machines.filter((one) => !(one.member && one.isDown)),
    address ?? {},
  ];
  return {
    answer,
    machines,
    members,
    workers,
    links,
    paths,
    address,
    leader: members.find((one) => one.isLeader),
    doubts: all.map((one) => one.doubt).filter(Boolean),
    hasAcceptedFault: all.some((one) => one.isAccepted),
  };
}

/** Places on a ring, in percent of its width and height, from the top and against the clock. */
export function ring(count) {
  if (count < 3)
    return count === 1
      ? [{ x: 50, y: 50 }]
      : [
          { x: 0, y: 50 },
          { x: 100, y: 50 },
        ].slice(0, count);
  const angles = Array.from({ length: count }, (_, index) => (2 * Math.PI * index) / count);
  const [xs, ys] = [angles.map((angle) => -Math.sin(angle)), angles.map((angle) => -Math.cos(angle))];
  const share = (all, index) =>
    Math.round((100 * (all[index] - Math.min(...all))) / (Math.max(...all) - Math.min(...all)));
  return angles.map((_, index) => ({ x: share(xs, index), y: share(ys, index) }));
}

export const worstFirst = (items) => [...items].sort((a, b) => ranks[a.tone] - ranks[b.tone]);

/** Returns a function that gives the machine whose fault makes a pod's last status worthless, if there is one. */
export function lostHosts(view) {
  const masters = new Map(
    view?.members
      .filter((one) => one.isDown)
      .flatMap((one) => [
        [one.name, one],
        [`${one.name}-tern`, one],
      ]),
  );
  const nodes = new Map(view?.machines.filter((one) => one.faults.node).map((one) => [one.node.name, one]));
  return (pod) => (pod.standsFor === "master" ? masters : nodes).get(pod.cells.Node);
}

// The verdict

/** The verdict in words. It never says that all is well above a picture with a fault. */
export function headline(state, view, troubledPods, now) {
  const unknown = ignorance(state, now);
  if (unknown) {
    const detail = state.masters.failure?.replace(/^no master answers: /, "") ?? "";
    return { tone: state.masters.value || detail ? "bad" : "unknown", text: unknown, detail };
  }
  const { verdict } = view.answer.health ?? {};
  const seen =
    view.doubts.slice(0, 3).join(". ") + (view.doubts.length > 3 ? `, and ${view.doubts.length - 3} more` : "");
  const waits = `The health status is still “${verdict}”, because a fault counts only after some seconds.`;
  if (verdict === "failing") return { tone: "bad", text: "The cluster is failing", detail: "" };
  if (!verdict) return { tone: "unknown", text: "This master reports no health status", detail: seen };
  if (!view.leader) return { tone: "busy", text: "No master leads", detail: seen ? `${seen}. ${waits}` : waits };
  if (verdict !== "ok") return { tone: "busy", text: "The cluster is at risk", detail: seen && `Also seen: ${seen}.` };
  if (seen) return { tone: "busy", text: view.doubts[0], detail: view.doubts.length > 1 ? `${seen}. ${waits}` : waits };
  if (view.hasAcceptedFault) return { tone: "ok", text: "The cluster works, with accepted faults", detail: "" };
  const text = troubledPods
    ? `The cluster is well, but ${several(troubledPods, "pod needs", "pods need")} attention`
    : "All is well";
  return { tone: "ok", text, detail: "" };
}

/** The findings that count. The page knows none of them by name here, so it shows those of a newer master too. */
export function findings(state, now) {
  if (ignorance(state, now)) return [];
  return (state.masters.value.health?.findings ?? [])
    .filter((one) => !one.accepted)
    .map((one) => ({
      title: `${one.name}: ${one.subject}`,
      text: one.evidence,
      remedy: one.remedy,
      tone: levelTone(one.level),
      since: `${one.level} for ${age(Date.parse(one.since), now) || "an unknown time"}`,
    }));
}

export function summary(state, view, now) {
  if (ignorance(state, now)) return "";
  const { masters, health } = view.answer;
  const accepted = new Set((health?.findings ?? []).filter((one) => one.accepted).map((one) => one.name));
  return [
    `${masters.filter((one) => one.status).length} of ${several(masters.length, "master answers", "masters answer")}`,
    !ageNote(state.nodes, state, now, 3000) &&
      `${view.machines.filter((one) => one.node && !one.faults.node).length} of ${several(
        state.nodes.value.length,
        "node is",
        "nodes are",
      )} ready`,
    accepted.size && `accepted: ${[...accepted].join(", ")}`,
  ]
    .filter(Boolean)
    .join(" · ");
}

// What a death would cost

const lossKinds = [
  ["allReplicas", (name) => `${name} loses all replicas`, (count) => `${count} workloads lose all replicas`],
  ["onlyVolumes", (name) => `The volume of ${name} is lost`, (count) => `${count} volumes are lost`],
  ["notReplaced", (name) => `Pod ${name} is not replaced`, (count) => `${count} pods are not replaced`],
  ["noRoom", (name) => `Pod ${name} finds no room`, (count) => `${count} pods find no room`],
  ["noImage", (name) => `Pod ${name} needs a registry`, (count) => `${count} pods need a registry`],
];
const itemsMax = 10;

function workloadCosts(loss) {
  return lossKinds
    .filter(([kind]) => loss[kind]?.length)
    .map(([kind, one, many]) => {
      const items = loss[kind].map((item) => (item.name ? item : { name: item }));
      const rest =
        items.length > itemsMax
          ? [`and ${items.length - itemsMax} more, which tern doctor --what-if -o json lists`]
          : [];
      return {
        tone: "busy",
        text: items.length === 1 ? one(items[0].name) : many(items.length),
        items: [...items.slice(0, itemsMax).map(({ name, reason }) => (reason ? `${name}: ${reason}` : name)), ...rest],
      };
    });
}

function controlPlaneCosts(one, view) {
  const { majority } = view.answer;
  if (one.isDown) return [{ tone: "unknown", text: "It is down already" }];
  if (!majority.exists)
    return [{ tone: "unknown", text: one.member ? "Writes have stopped already" : "Its pods are not replaced" }];
  if (majority.needs.includes(one.member?.name)) return [{ tone: "bad", text: "Writes stop, and no pod is replaced" }];
  const canTake = (other) => other !== one && trial(other.member.status, "sharedAddress", view.address.address)?.passed;
  return one.holdsAddress && !view.members.some(canTake)
    ? [{ tone: "bad", text: "No other master can take the virtual IP" }]
    : [];
}

/** For each machine the lines `{tone, text, items}`. Masters come first, then the workers whose death costs most. */
export function costs(view, losses) {
  const byNode = new Map(losses?.map((loss) => [loss.machine, loss]));
  const cost = (one) => {
    const loss = byNode.get(one.node?.name);
    const lines = [...controlPlaneCosts(one, view), ...(loss ? workloadCosts(loss) : [])];
    if (one.node && !loss && !lines.length) lines.push({ tone: "unknown", text: "The cost for its pods is not known" });
    const duties = [one.isLeader && "the lead", one.holdsAddress && "the address"].filter(Boolean).join(" and ");
    if (!lines.length) lines.push({ tone: "ok", text: duties ? `Another master takes ${duties}` : "Nothing stops" });
    return { name: one.name, lines, tone: worst(lines.map((line) => line.tone)) };
  };
  return [...view.members.map(cost), ...worstFirst(view.workers.map(cost))];
}

// The turn, the backup and the reserves

export function turn({ turn: held }, now) {
  if (!held) return { tone: "ok", text: "Free", detail: "No planned work holds it." };
  const due = Date.parse(held.due);
  const end = due > now ? "" : ` It is overdue by ${age(due, now) || "an unknown time"}.`;
  return {
    tone: "busy",
    text: held.machine ? `Held for ${held.machine}` : "Held",
    detail: `${held.reason}, for ${age(Date.parse(held.began), now) || "an unknown time"}.${end}`,
  };
}

/** The state of backups is replicated, so the master with the newest copy tells it. */
export function backup(answer, now) {
  const [newest] = answer.masters
    .map((one) => one.status)
    .filter(Boolean)
    .sort((a, b) => b.revision - a.revision);
  if (!newest?.offsite) return { tone: "unknown", text: "None", detail: "No offsite backup is set up." };
  const { state, result } = newest.offsite;
  const details = {
    current: result.succeededAt ? "It was read back from the remote." : "The first one is due.",
    missing: "The next one is overdue.",
    failed: "The latest attempt has failed.",
    paused: "Backups pause since a restore.",
  };
  return {
    tone: state === "current" ? "ok" : "busy",
    detail: details[state] ?? state,
    text: result.succeededAt ? `${age(result.succeededAt * 1000, now)} ago` : "None yet",
  };
}

const count = (number) => number.toLocaleString("en", { notation: number < 100000 ? "standard" : "compact" });

function expiry(end, now) {
  const days = Math.floor((end * 1000 - now) / 86400000);
  if (days < 0) return "expired";
  return `${days > 730 ? `${Math.floor(days / 365.25)} years` : several(days, "day")} left`;
}

/**
 * Each reserve on the master that has least of it: `{name, text, share, tone}`. The page has no thresholds of its
 * own, so a reserve has a colour only while a finding is about it.
 */
export function reserves(answer, now) {
  const counted = (answer.health?.findings ?? []).filter((one) => !one.accepted);
  const tone = (isAbout) => worst(counted.filter(isAbout).map((one) => levelTone(one.level)));
  const named = (pattern) => tone((one) => pattern.test(one.name));
  const masters = answer.masters
    .filter((one) => one.status?.vitals)
    .map(({ name, status }) => ({ ...status.vitals, name, status }));
  const least = (field) => masters.filter((one) => one[field] !== undefined).sort((a, b) => a[field] - b[field])[0];
  const [quota, disk, memory, authority] = ["quotaBytes", "diskFreeBytes", "memoryRoomBytes", "authorityEnd"].map(
    least,
  );
  const size = Math.max(...masters.map((one) => one.status.stateBytes));
  const listed = masters
    .flatMap((master) =>
      (master.reserves ?? []).map((one) => ({ ...one, on: master.name, share: one.used / one.limit })),
    )
    .filter((one) => one.limit > 0 && one.used >= 0)
    .sort((a, b) => compare(a.name, b.name) || b.share - a.share)
    .filter((one, index, all) => all[index - 1]?.name !== one.name);
  return [
    quota?.quotaBytes > 0 && {
      name: "store",
      text: `${bytes(size)} of ${bytes(quota.quotaBytes)}`,
      share: size / quota.quotaBytes,
      tone: named(/^store-.*full$/),
    },
    disk && {
      name: "disk",
      text: `${bytes(disk.diskFreeBytes)} free on ${disk.name}`,
      tone: named(/^master-disk-low$/),
    },
    memory && {
      name: "memory",
      text: `${bytes(memory.memoryRoomBytes)} free on ${memory.name}`,
      tone: named(/^master-memory-low$/),
    },
    authority && { name: "CA", text: expiry(authority.authorityEnd, now), tone: named(/^authority-expires$/) },
    ...listed.map(({ name, used, limit, on, share, isLow }) => ({
      name,
      share,
      text: `${count(used)} of ${count(limit)} on ${on}`,
      tone: tone((one) => isLow && /reserve-low$/.test(one.name)),
    })),
  ].filter(Boolean);
}
