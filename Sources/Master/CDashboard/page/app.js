// The page: keeps the state that the streams bring, and draws it at most four times a second. Nothing is read while the
// page is hidden. Pods and events come through watches; a browser has few connections for one address, so that the rest,
// which changes rarely, is read every few seconds.
import * as data from "./data.js";
import { follow, read, sleep } from "./live.js";
import { close, followLogs, openFromAddress, showPodEvents } from "./pod.js";
import { byId, setText, showAttention, showEvents, showMasters, showNodes, showPods, showWorkloads } from "./views.js";

const drawEvery = 250;
const eventsMax = 5000;
const kinds = [
  ["Deployment", "/apis/apps/v1/deployments"], ["StatefulSet", "/apis/apps/v1/statefulsets"],
  ["DaemonSet", "/apis/apps/v1/daemonsets"], ["Job", "/apis/batch/v1/jobs"],
];

const pods = new Map();
const events = new Map();
const state = { masters: null, nodes: [], workloads: [], usage: new Map(), podsAreKnown: false, nodesAreKnown: false };
let rowsMax = 100;
let work = null;
let isDrawn = true;

// Drawing

function changed() {
  if (!isDrawn) return;
  isDrawn = false;
  setTimeout(draw, drawEvery);
}

function draw() {
  isDrawn = true;
  const now = Date.now();
  const all = { ...state, pods: [...pods.values()] };
  const found = data.troubles(all, now);
  const isStale = Boolean(state.masters && data.ignorance(all, now));
  setText(byId("headline"), data.headline(all, found, now));
  setText(byId("summary"), data.summary(all, now));
  if (isStale && !state.failure) setText(byId("connection"), "waiting for an answer");
  document.title = isStale ? "(?) Tern" : found.length ? `(${found.length}) Tern` : "Tern";
  document.body.classList.toggle("stale", isStale);
  showAttention(found);
  if (state.masters) showMasters(state.masters, isStale);
  showNodes(all, now);
  showWorkloads(all, now);
  const count = showPods(all, byId("filter").value, rowsMax, now);
  showMore(count);
  const latest = [...events.values()].sort((a, b) => b.time - a.time);
  showEvents("events", latest.slice(0, 25), (one) => (one.name ? `${one.kind} ${one.name}, ${one.reason}` : one.reason));
  showEvents("changes", latest.filter((event) => event.reason === "LeaderElection").slice(0, 10), () => "");
  showPodEvents();
}

function showMore(count) {
  const place = byId("more");
  const rest = count - rowsMax;
  if (rest <= 0) return place.replaceChildren();
  if (!place.firstChild) {
    const button = document.createElement("button");
    button.type = "button";
    button.addEventListener("click", () => { rowsMax += 400; draw(); });
    place.append(button);
  }
  setText(place.firstChild, `Show more of ${rest} other pods`);
}

// Reading

function followPods(signal) {
  let columns = [];
  const failure = (error) => { state.podFailure = error.message; changed(); };
  follow("/api/v1/pods", {
    list(table) {
      columns = data.names(table);
      pods.clear();
      for (const pod of data.rows(table)) pods.set(pod.key, pod);
      Object.assign(state, { podsAreKnown: true, podFailure: undefined });
      changed();
    },
    event(type, table) {
      for (const pod of data.rows(table, columns)) {
        if (type === "DELETED") pods.delete(pod.key); else pods.set(pod.key, pod);
      }
      changed();
    },
    failure,
  }, { signal, asTable: true });
}

function followEvents(signal) {
  const keep = (object) => { const event = data.note(object); events.set(event.key, event); };
  follow("/api/v1/events", {
    list(list) {
      events.clear();
      for (const object of list.items ?? []) keep(object);
      changed();
    },
    event(type, object) {
      if (type === "DELETED") events.delete(object.metadata.uid); else keep(object);
      if (events.size > eventsMax) events.delete(events.keys().next().value);
      changed();
    },
    failure: changed,
  }, { signal });
}

/** Reads again and again; a failure is shown and does not end it. */
async function repeat(signal, pause, readAll, fail) {
  while (!signal.aborted) {
    try { await readAll(); } catch (error) { if (!signal.aborted) fail(error); }
    changed();
    await sleep(pause, signal);
  }
}

function readMasters(signal) {
  return repeat(signal, 1500, async () => {
    state.masters = await read("/dashboard/masters", { signal });
    Object.assign(state, { failure: undefined, heardAt: Date.now() });
    setText(byId("connection"), "live");
  }, (error) => {
    Object.assign(state, { failure: error.message || "no answer", isForbidden: error.status === 403 });
    setText(byId("connection"), error.status === 403 ? "this user may not see the masters" : "not connected, trying again");
  });
}

function readNodes(signal) {
  return repeat(signal, 3000, async () => {
    state.nodes = data.rows(await read("/api/v1/nodes", { signal, asTable: true }));
    Object.assign(state, { nodesAreKnown: true, nodeFailure: undefined });
    const usage = await read("/apis/metrics.k8s.io/v1beta1/nodes", { signal });
    state.usage = new Map((usage.items ?? []).map((item) => [item.metadata.name, item.usage]));
  }, (error) => { if (!state.nodesAreKnown) state.nodeFailure = error.message; });
}

function readWorkloads(signal) {
  return repeat(signal, 3000, async () => {
    const found = [];
    for (const [kind, path] of kinds) {
      const table = await read(path, { signal, asTable: true });
      found.push(...data.rows(table).map((row) => ({ ...row, kind })));
    }
    state.workloads = found.sort((a, b) => data.compare(a.namespace, b.namespace) || data.compare(a.name, b.name));
    state.workloadFailure = undefined;
  }, (error) => { state.workloadFailure = error.message; });
}

function begin() {
  work?.abort();
  if (document.hidden) { work = null; return; }
  work = new AbortController();
  const { signal } = work;
  readMasters(signal);
  // Answers grow old also while every request hangs.
  repeat(signal, 2000, async () => {}, changed);
  followPods(signal);
  followEvents(signal);
  readNodes(signal);
  readWorkloads(signal);
}

// The reader

const showAddress = () => openFromAddress(() => events.values());
document.addEventListener("visibilitychange", begin);
window.addEventListener("hashchange", showAddress);
byId("filter").addEventListener("input", draw);
byId("container").addEventListener("change", followLogs);
byId("previous").addEventListener("change", followLogs);
byId("close").addEventListener("click", () => byId("pod").close());
byId("pod").addEventListener("close", () => {
  close();
  if (location.hash) history.replaceState(null, "", location.pathname);
});
document.addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.target.matches("input, select") || byId("pod").open) return;
  event.preventDefault();
  byId("filter").focus();
});
begin();
showAddress();
