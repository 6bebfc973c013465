// The timeline of the cluster's history, newest first. It reads and draws by itself, and only while the page is visible.
import { read, sleep } from "./live.js";
import { byId, element, setText, sync } from "./views.js";

const readEvery = 10000;
const troubles = new Set(["master-lost", "node-lost", "eviction", "finding-began"]);
const format = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit", second: "2-digit" });

let entries = [];
let rowsMax = 20;
let work = null;

function sentence(entry) {
  if (entry.count <= 1) return entry.message;
  return `${entry.count} times until ${format.format(new Date(entry.lastTime))}. The last: ${entry.message}`;
}

function draw() {
  const shown = entries.slice(0, rowsMax);
  sync(byId("history"), shown, (entry) => entry.key, () => element("li", {}, element("time"), element("span", {}, element("b"), " ", element("span"))),
    (item, entry) => {
      const [time, line] = item.children;
      setText(time, format.format(new Date(entry.time)));
      time.dateTime = new Date(entry.time).toISOString();
      setText(line.firstChild, entry.kind.replaceAll("-", " "));
      line.firstChild.className = troubles.has(entry.kind) ? "bad" : "";
      setText(line.lastChild, sentence(entry));
    });
  byId("history-more").hidden = shown.length === entries.length;
  setText(byId("history-more"), `Show more of ${entries.length - shown.length} earlier entries`);
}

function remark(answer) {
  if (!answer.hasLeader) return `${answer.answeredBy} knows no leader. What happens now is recorded when there is one.`;
  return answer.entries.length ? "" : "Nothing was recorded in the last 30 days.";
}

async function follow(signal) {
  while (!signal.aborted) {
    try {
      const answer = await read("/dashboard/history", { signal });
      entries = answer.entries.map((entry, index) => ({ ...entry, key: String(index) })).reverse();
      setText(byId("history-state"), remark(answer));
      draw();
    } catch (error) {
      if (!signal.aborted) setText(byId("history-state"), `The history cannot be read now: ${error.message}`);
    }
    await sleep(readEvery, signal);
  }
}

function begin() {
  work?.abort();
  work = document.hidden ? null : new AbortController();
  if (work) follow(work.signal);
}

document.addEventListener("visibilitychange", begin);
byId("history-more").addEventListener("click", () => { rowsMax += 100; draw(); });
begin();
