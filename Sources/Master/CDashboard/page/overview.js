// Draws the first screen from what survival.js concludes: the verdict, the picture of the machines,
// the cost of each one's death, the turn, the backup and the reserves. Everything is set as text.
import * as data from "./data.js";
import * as survival from "./survival.js";
import { byId, element, podLink, setText, showAge, sync } from "./views.js";

/** More findings would push the picture off the first screen, so they are folded. */
const findingsShown = 3;
const podsShown = 3;
/** More workers are drawn small, and beyond `workersMax` only the worst. */
const workersInRow = 4;
const workersMax = 12;
const pathsDrawn = 12;
const pathsNamed = 2;

export function showOverview(state, view, troubledPods, now) {
  const headline = survival.headline(state, view, troubledPods.length, now);
  const connection = survival.connection(state, now);
  setText(byId("connection"), connection.text);
  byId("connection").dataset.tone = connection.tone;
  byId("verdict").dataset.tone = headline.tone;
  setText(byId("headline"), headline.text);
  setText(byId("detail"), headline.detail);
  setText(byId("summary"), survival.summary(state, view, now));
  showAttention(survival.findings(state, now), troubledPods);
  byId("survival").hidden = !view;
  if (!view) return headline;
  const isOld = Boolean(survival.ignorance(state, now));
  showAge("survival", isOld ? `This is what the masters said ${data.age(state.masters.at, now)} ago.` : "");
  showMembers(view);
  showWorkers(
    view.workers,
    state.nodes.value ? "" : survival.ageNote(state.nodes, state, now, 0, "The list of workers"),
  );
  showPaths(view.paths);
  showCosts(survival.costs(view, state.losses.value));
  const hasPodCosts =
    !isOld && view.machines.some((one) => one.node) && (state.losses.value || view.answer.majority?.exists);
  setText(byId("costs-note"), hasPodCosts ? survival.ageNote(state.losses, state, now, 7000, "The cost for pods") : "");
  showFact("turn", survival.turn(view.answer, now));
  showFact("backup", survival.backup(view.answer, now));
  showReserves(survival.reserves(view.answer, now));
  // The turn and the backup come from the masters' copies of the store.
  setText(byId("facts-note"), isOld ? "" : survival.ageNote(state.masters, state, now));
  return headline;
}

function showAttention(findings, pods) {
  const show = (id, shown) =>
    sync(
      byId(id),
      shown,
      (one) => one.title,
      () =>
        element(
          "li",
          {},
          element("b"),
          " ",
          element("span"),
          " ",
          element("span", { className: "quiet" }),
          element("pre"),
        ),
      (item, one) =>
        [one.title, one.text, `(${one.since})`, one.remedy].forEach((text, index) => {
          item.dataset.tone = one.tone;
          setText(item.children[index], text ?? "");
        }),
    );
  const open = findings.length > findingsShown ? findingsShown - 1 : findingsShown;
  show("attention", findings.slice(0, open));
  show("attention-rest", findings.slice(open));
  byId("attention-more").hidden = findings.length <= open;
  setText(byId("attention-count"), `${findings.length - open} more findings`);
  const links = pods
    .slice(0, podsShown)
    .map((pod) => ({ href: podLink(pod), text: `${pod.namespace}/${pod.name}: ${data.podTrouble(pod)}` }));
  if (pods.length > podsShown) links.push({ href: "#/pods", text: `and ${pods.length - podsShown} more` });
  sync(
    byId("troubled-pods"),
    links,
    (one) => one.href,
    ({ href }) => element("a", { href }),
    (link, one) => setText(link, one.text),
  );
}

// The picture

const box = () =>
  element(
    "li",
    { className: "machine" },
    element("b"),
    element("span"),
    element("i", { className: "leader" }),
    element("i", { className: "address" }),
  );

function fillBox(item, one, address) {
  const [name, words, leader, held] = item.children;
  item.dataset.tone = one.tone;
  if (one.uplink) item.dataset.uplink = one.uplink;
  item.title = [one.name, one.member?.address ?? one.node?.cells["Internal-IP"], one.words].filter(Boolean).join(", ");
  setText(name, one.name);
  setText(words, one.words);
  setText(leader, one.isLeader ? "leader" : "");
  setText(held, one.holdsAddress ? address.address : "");
}

function showMembers({ members, links, address }) {
  const ring = survival.ring(members.length);
  const places = new Map(members.map((one, index) => [one.name, ring[index]]));
  byId("ring").dataset.size = members.length < 3 ? "line" : members.length === 3 ? "small" : "large";
  sync(
    byId("members"),
    members,
    (one) => one.name,
    box,
    (item, one) => {
      fillBox(item, one, address);
      Object.assign(item.style, { left: `${places.get(one.name).x}%`, top: `${places.get(one.name).y}%` });
    },
  );
  sync(
    byId("links"),
    links,
    (one) => `${one.from},${one.to}`,
    () => document.createElementNS(byId("links").namespaceURI, "line"),
    (line, one) => {
      const [from, to] = [places.get(one.from), places.get(one.to)];
      for (const [name, value] of Object.entries({ x1: from.x, y1: from.y, x2: to.x, y2: to.y }))
        line.setAttribute(name, `${value}%`);
      line.dataset.tone = one.tone;
    },
  );
  const cuts = links.filter((one) => one.tone === "bad").map((one) => one.words);
  const faults = [...(cuts.length > 2 ? [`${cuts.length} links are faulty`] : cuts), address?.fault].filter(Boolean);
  setText(byId("ring-faults"), faults.join(" · "));
  setText(byId("shared-address"), address ? `virtual IP ${address.address}` : "no virtual IP");
}

function showWorkers(workers, note) {
  const isCrowd = workers.length > workersInRow;
  byId("workers").classList.toggle("crowd", isCrowd);
  sync(
    byId("workers"),
    (isCrowd ? survival.worstFirst(workers) : workers).slice(0, workersMax),
    (one) => one.name,
    box,
    fillBox,
  );
  const rest = workers.length > workersMax ? `and ${data.several(workers.length - workersMax, "more worker")}` : "";
  setText(byId("workers-note"), note || rest);
}

/** Two workers are joined below their boxes. Other curves bend, so that they leave the store's links visible. */
function curve(from, to) {
  const origin = byId("paths").getBoundingClientRect();
  const areWorkers = [from, to].every((item) => item.parentElement.id === "workers");
  const [a, b] = [from, to]
    .map((item) => item.getBoundingClientRect())
    .map(({ x, y, width, height }) => ({
      x: x + width / 2 - origin.x,
      y: y + (areWorkers ? height : height / 2) - origin.y,
    }));
  if (areWorkers) return `M${a.x} ${a.y}C${a.x} ${a.y + 26} ${b.x} ${b.y + 26} ${b.x} ${b.y}`;
  const bend = 44 / (Math.hypot(b.x - a.x, b.y - a.y) || 1);
  return `M${a.x} ${a.y}Q${(a.x + b.x) / 2 + (a.y - b.y) * bend} ${(a.y + b.y) / 2 + (b.x - a.x) * bend} ${b.x} ${b.y}`;
}

function showPaths(paths) {
  const words = paths.slice(0, pathsNamed).map((one) => one.words);
  if (paths.length > pathsNamed) words.push(`and ${data.several(paths.length - pathsNamed, "more path")}`);
  setText(byId("path-faults"), words.join(" · "));
  const items = [...byId("members").children, ...byId("workers").children];
  const boxes = new Map(items.map((one) => [one.dataset.key, one]));
  // A worker has its own line to the masters.
  const isDrawn = (one) =>
    boxes.has(one.from) && boxes.has(one.to) && !(one.isToMaster && boxes.get(one.from).dataset.uplink);
  sync(
    byId("paths"),
    paths.filter(isDrawn).slice(0, pathsDrawn),
    (one) => one.key,
    () => document.createElementNS(byId("paths").namespaceURI, "path"),
    (path, one) => {
      path.dataset.tone = "bad";
      path.setAttribute("d", curve(boxes.get(one.from), boxes.get(one.to)));
    },
  );
}

// Beside and below the picture

function showCosts(costs) {
  sync(
    byId("costs"),
    costs,
    (one) => one.name,
    () => element("li", {}, element("b"), element("div")),
    (item, one) => {
      setText(item.firstChild, one.name);
      // A line with items unfolds, and stays open while its text changes.
      sync(
        item.lastChild,
        one.lines.map((line, index) => ({ ...line, index })),
        (line) => `${line.index} ${Boolean(line.items)}`,
        (line) =>
          line.items ? element("details", {}, element("summary"), element("p")) : element("div", {}, element("span")),
        (place, line) => {
          place.dataset.tone = line.tone;
          setText(place.firstChild, line.text);
          if (line.items) setText(place.lastChild, line.items.join("\n"));
        },
      );
    },
  );
}

function showFact(id, { tone, text, detail }) {
  const [strong, rest] = byId(id).children;
  byId(id).dataset.tone = tone;
  setText(strong, text);
  setText(rest, detail);
}

function showReserves(reserves) {
  sync(
    byId("reserves"),
    reserves,
    (one) => `${one.name} ${"share" in one}`,
    () => element("li", {}, element("b"), element("span"), element("span", { className: "gauge" }, element("span"))),
    (item, one) => {
      const [name, text, gauge] = item.children;
      item.dataset.tone = one.tone;
      setText(name, one.name);
      setText(text, one.text);
      gauge.classList.toggle("unscaled", one.share === undefined);
      gauge.firstChild.style.width = `${Math.min(100, 100 * (one.share ?? 0))}%`;
    },
  );
}
