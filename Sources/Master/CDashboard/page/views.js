// Puts values into the document. Everything is set as text, so that names, messages and logs are never read as HTML.
// Rows that stay keep their elements: focus and selection survive an update.
import * as data from "./data.js";

export const byId = (id) => document.getElementById(id);

/** `children`: texts and elements. */
export function element(tag, properties = {}, ...children) {
  const made = document.createElement(tag);
  Object.assign(made, properties);
  made.append(...children);
  return made;
}

export function setText(target, text) { if (target.textContent !== text) target.textContent = text; }

/** Makes the children of `parent` those of `items`, in their order. `make(item)` returns the texts that `fill` sets. */
export function sync(parent, items, key, create, fill) {
  const known = new Map([...parent.children].map((child) => [child.dataset.key, child]));
  let place = parent.firstElementChild;
  for (const item of items) {
    const name = key(item);
    const child = known.get(name) ?? create(item);
    known.delete(name);
    child.dataset.key = name;
    fill(child, item);
    if (child === place) place = place.nextElementSibling; else parent.insertBefore(child, place);
  }
  for (const gone of known.values()) gone.remove();
}

/** A table's rows; each cell is `{text, className, label, href}`. */
export function fillTable(id, items, key, cells) {
  const body = byId(id).tBodies[0];
  sync(body, items, key, (item) => {
    const row = element("tr");
    row.setAttribute("role", "row");
    for (const cell of cells(item)) {
      const made = element("td");
      made.setAttribute("role", "cell");
      if (cell.href) made.append(element("a"));
      row.append(made);
    }
    return row;
  }, (row, item) => cells(item).forEach((cell, index) => fillCell(row.children[index], cell)));
}

function fillCell(target, cell) {
  target.className = cell.className ?? "";
  if (cell.label) target.dataset.label = cell.label;
  const holder = cell.href ? target.firstChild : target;
  if (cell.href && holder.getAttribute("href") !== cell.href) holder.setAttribute("href", cell.href);
  setText(holder, cell.text);
}

/** A line under a table that has no rows. */
export function say(id, text) {
  const place = byId(id);
  let line = place.nextElementSibling?.classList.contains("empty") ? place.nextElementSibling : null;
  if (!text) { line?.remove(); place.hidden = false; return; }
  if (!line) { line = element("p", { className: "empty" }); place.after(line); }
  place.hidden = true;
  setText(line, text);
}

export const podLink = (pod) => `#pod/${encodeURIComponent(pod.namespace)}/${encodeURIComponent(pod.name)}`;

export function showAttention(found) {
  const pods = found.filter((one) => one.pod);
  const shown = [...found.filter((one) => !one.pod), ...pods.slice(0, 6)];
  if (pods.length > 6) shown.push({ title: `and ${data.several(pods.length - 6, "more pod")}`, text: "see below" });
  sync(byId("attention"), shown, (one) => one.pod?.key ?? one.title, (one) => {
    const title = element("b");
    if (one.pod) title.append(element("a", { href: podLink(one.pod) }));
    return element("li", {}, title, element("span"), element("pre", { className: "quiet" }));
  }, (item, one) => {
    const [title, text, remedy] = item.children;
    setText(one.pod ? title.firstChild : title, one.title);
    setText(text, one.text);
    setText(remedy, one.remedy ?? "");
  });
}

/** `isStale`: the answer is old, so it tells no role. */
export function showMasters(answer, isStale) {
  const masters = answer?.masters ?? [];
  const leader = masters.find((one) => one.name === answer.leader)?.status;
  fillTable("masters", masters, (one) => one.name, ({ name, address, status }) => {
    const isLeader = name === answer.leader;
    const role = isStale ? "unknown" : !status ? "down" : isLeader ? "leader" : status.role;
    const words = isStale ? "" : isLeader ? `term ${answer.term}` : data.lag(status, leader);
    return [
      { text: name }, { text: role, className: status ? "state" : "state bad" },
      { text: status ? status.appliedIndex.toLocaleString("en") : "", className: "number minor", label: status ? "log" : "" },
      { text: words, className: status?.isBehind ? "busy" : status ? "minor" : "wide bad" },
      { text: status ? data.bytes(status.stateBytes) : "", className: "number minor" }, { text: address, className: "minor" },
    ];
  });
}

export function showNodes(state, now) {
  const counts = new Map();
  for (const pod of state.pods) counts.set(pod.cells.Node, (counts.get(pod.cells.Node) ?? 0) + 1);
  fillTable("nodes", state.nodes, (one) => one.key, (node) => {
    const usage = state.usage.get(node.name);
    return [
      { text: node.name }, { text: String(node.cells.Status ?? ""), className: `state ${data.nodeTone(node)}` },
      { text: String(counts.get(node.name) ?? 0), className: "number minor", label: "pods" },
      { text: usage ? data.quantity(usage.cpu).toFixed(2) : "", className: "number minor", label: usage ? "CPU" : "" },
      { text: usage ? data.bytes(data.quantity(usage.memory)) : "", className: "number minor" },
      { text: String(node.cells.Version ?? "").replace(/\+.*/, ""), className: "minor wide" },
      { text: data.age(node.created, now), className: "number minor" },
    ];
  });
  say("nodes", state.nodes.length ? "" : state.nodeFailure ?? (state.nodesAreKnown ? "No machine has joined: tern token create --join worker, on a master" : ""));
}

export function showWorkloads(state, now) {
  fillTable("workloads", state.workloads, (one) => one.key, (one) => {
    const ready = data.readiness(one.cells);
    const isWhole = data.isWhole(ready);
    return [
      { text: one.name }, { text: ready, className: `state ${isWhole ? "" : "busy"}` }, { text: one.kind, className: "minor" },
      { text: one.namespace, className: "minor" }, { text: data.age(one.created, now), className: "number minor" },
    ];
  });
  say("workloads", state.workloads.length ? "" : state.workloadFailure
    ?? "None yet: kubectl create deployment web --image=IMAGE");
}

export function showPods(state, filter, limit, now) {
  const chosen = data.selectPods(state.pods, filter, now);
  fillTable("pods", chosen.slice(0, limit), (one) => one.pod.key, ({ pod, tone }) => [
    { text: pod.name, href: podLink(pod) }, { text: String(pod.cells.Status ?? ""), className: `state ${tone}` },
    { text: String(pod.cells.Ready ?? ""), className: "minor", label: "ready" },
    { text: String(pod.cells.Restarts ?? "").replace(/ \(.*/, ""), className: "number minor", label: "restarts" },
    { text: pod.namespace, className: "minor" }, { text: String(pod.cells.Node ?? "").replace("<none>", "no node"), className: "minor" },
    { text: data.age(pod.created, now), className: "number minor" },
  ]);
  say("pods", chosen.length ? "" : state.podFailure ?? (state.pods.length ? "No pod has these words." : state.podsAreKnown ? "None yet." : ""));
  return chosen.length;
}

const clock = (time) => new Date(time).toLocaleTimeString("en-GB");

/** `title(event)`: the words before the message. */
export function showEvents(id, events, title) {
  sync(byId(id), events, (one) => one.key, () => element("li", {}, element("time"), element("span", {}, element("b"), " ", element("span"))),
    (item, one) => {
      const [time, line] = item.children;
      setText(time, clock(one.time));
      time.dateTime = new Date(one.time).toISOString();
      setText(line.firstChild, title(one));
      line.firstChild.className = one.isWarning ? "bad" : "";
      setText(line.lastChild, one.message + (one.count > 1 ? ` (${one.count} times)` : ""));
    });
  say(id, events.length ? "" : "None in the last hour.");
}
