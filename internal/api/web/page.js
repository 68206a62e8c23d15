"use strict";
// Shows what the daemon reports, and changes nothing. Names and messages come from outside, so they only become
// text nodes.

const every = 1000; // milliseconds between two reads
const patience = 3000; // milliseconds without an answer until the page reports that
const day = 24 * 3600 * 1000;

let status; // the last answer
let answered = 0; // when it arrived
let problem = ""; // why a later read has failed
let events = []; // the newest first
const checks = new Map(); // recent results, by real server

async function read(path) {
  const response = await fetch(path, { cache: "no-store", signal: AbortSignal.timeout(patience) });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

async function poll() {
  const began = Date.now();
  try {
    status = await read("status");
    [answered, problem] = [Date.now(), ""];
    const since = new Date(Date.parse(status.at) - day).toISOString();
    const news = await read(events.length ? `events?after=${events[0].id}` : `events?since=${since}`);
    events = [...news.events.reverse(), ...events].slice(0, 1000);
    for (const details of document.querySelectorAll("details[open][data-real]")) {
      const real = details.dataset.real;
      checks.set(real, await read(`checks?real=${encodeURIComponent(real)}`).catch((error) => ({ unknown: error.message })));
    }
  } catch (error) {
    problem = error.name === "Error" ? error.message.trim() : "no answer";
    events = []; // another daemon may count from the start
  }
  setTimeout(poll, Math.min(Math.max(every, 5 * (Date.now() - began)), patience / 2)); // a slow daemon is asked less often
  render();
}

// make returns an element with a class, as in "li.bad". Text becomes text nodes, and empty values are left out.
function make(name, ...content) {
  const [tag, ...classes] = name.split(".");
  const element = document.createElement(tag);
  if (classes.length) element.className = classes.join(" ");
  element.append(...content.flat(Infinity).filter(Boolean));
  return element;
}

// patch makes a node equal to another one. It keeps what has not changed, so that selected text, the focus and
// opened details stay.
function patch(now, next) {
  if (now.nodeName !== next.nodeName || now.id !== next.id) return now.replaceWith(next);
  if (now.nodeType === Node.TEXT_NODE) return now.data === next.data || (now.data = next.data);
  for (const { name } of [...now.attributes]) if (!next.hasAttribute(name) && name !== "open") now.removeAttribute(name);
  for (const { name, value } of next.attributes) if (now.getAttribute(name) !== value && name !== "open") now.setAttribute(name, value);
  const children = [...next.childNodes];
  children.forEach((child, i) => (now.childNodes[i] ? patch(now.childNodes[i], child) : now.append(child)));
  while (now.childNodes.length > children.length) now.lastChild.remove();
}

function duration(ms) {
  const units = [[2 * day, day, "days"], [2 * 3600e3, 3600e3, "h"], [120e3, 60e3, "min"], [0, 1000, "s"]];
  const [, size, unit] = units.find(([from]) => ms >= from) ?? units[3];
  return `${Math.max(0, Math.floor(ms / size))}\u00a0${unit}`; // a space that does not break
}

const elapsed = (time) => Date.parse(status.at) - Date.parse(time);
const clock = (time) => time.slice(11, 19); // of the node, not of the browser
const together = (...texts) => texts.filter(Boolean).join(", ");

// mark is a shape and a word, so that a state needs no colour.
const mark = (kind, word) => make(`b.mark.${kind}`, word);
const note = (...texts) => texts.some(Boolean) && make("p.note", together(...texts));

// announce names the state in the title, and reads it out if it has changed.
function announce(state) {
  const live = document.getElementById("state");
  if (live.textContent !== state) document.title = live.textContent = state;
}

const severity = { ok: "good", differs: "warn", unknown: "unknown", "not redundant": "warn" };

function renderVerdict() {
  const header = make("header");
  header.id = "verdict";
  const silence = Date.now() - answered;
  if (!status || problem || silence > patience) {
    header.className = "unknown";
    const from = status ? ` from ${status.node} for ${duration(silence)}` : "";
    const busy = problem && problem !== "no answer" ? `haldir answers: ${problem}` : "";
    header.append(make("h1", `No answer${from}`), make("p.first", make("b", "First: "), busy || "run systemctl status haldir there, and open the page of the other node."));
    if (status) header.append(make("p", `Below is the state of ${clock(status.at)}. It was: ${status.pair.text}`));
    announce("No answer");
    return header;
  }
  const warns = status.pair.state === "ok" && (status.problems?.length || status.unknown?.length);
  const [text, ...lines] = status.pair.lines.map((line) => (warns ? line.replace(/^OK/, "Warning") : line));
  header.className = severity[status.pair.state] ?? "bad";
  if (warns) header.className = "warn";
  header.append(make("h1", text));
  if (status.pair.evidence) header.append(make("p", status.pair.evidence));
  if (status.pair.remedy) header.append(make("p.first", make("b", "First: "), status.pair.remedy));
  const others = [...lines, ...(status.problems ?? []).filter((p) => !status.pair.lines.includes(p)), ...(status.unknown ?? []).map((u) => `unknown: ${u}`)];
  if (others.length) header.append(make("ul", others.slice(0, 20).map((p) => make("li", p)), others.length > 20 && make("li", `${others.length - 20} more`)));
  announce(`${text.split(":")[0]}: ${status.node}`);
  return header;
}

const roles = { master: "good", backup: "idle", leaving: "idle", unknown: "unknown", second: "bad" };
const role = (state, ms, word = state) => [mark(roles[state] ?? "warn", word), ms > 0 && ` for ${duration(ms)}`];

function trackers(router) {
  const kinds = { up: "good", down: "bad" };
  return (router.trackers ?? []).map((t) =>
    make("p.tracker", mark(t.follows ? kinds.up : kinds[t.state] ?? "unknown", t.state), ` ${t.name}`, (t.state !== "up" || t.warning) && note(t.reason, t.detail, t.effect)));
}

// here is the state of a virtual router on this node.
function here(router) {
  const holds = router.state === "master" || router.state === "leaving";
  const missing = (router.addresses ?? []).filter((a) => holds && a.present === false).map((a) => `${a.address} on ${a.interface}`);
  if (holds && router.moved && !router.moved.here) missing.push(...router.moved.addresses);
  return make("td", role(router.split_brain ? "second" : router.state, elapsed(router.since), router.state),
    note(`priority ${router.priority}`, router.priority_reason, router.ineligible),
    missing.map((address) => make("p.note", mark("bad", "missing"), ` ${address}`)), trackers(router));
}

// there is its state on another node, from the messages of that director or else from its adverts.
function there(router, director, alone) {
  const told = director?.routers?.find((r) => r.name === router.name);
  const advert = router.peer;
  const second = router.split_brain;
  const denies = second?.evidence !== "adverts" && told?.state === "backup" && !director.silent; // another station has the address
  if (alone && second && !denies) return make("td", role("second", elapsed(second.since), "also master"), note(`according to ${second.evidence}`, `from ${second.with}`));
  if (told && !director.silent) return make("td", role(told.state, told.for_ms), note(`priority ${told.priority}`, told.hindrance));
  if (alone && advert?.priority > 0 && advert.age_ms < 3 * advert.interval_ms)
    return make("td", role("master"), note("according to its adverts", `priority ${advert.priority}`));
  return make("td", role("unknown"), note(told ? `${told.state} ${duration(director.age_ms)} ago` : "not reported"));
}

function renderNodes() {
  const newest = (name) => (status.directors ?? []).filter((d) => d.node === name).sort((a, b) => a.age_ms - b.age_ms)[0];
  const { nodes } = status.pair;
  const heads = nodes.map((name) => {
    const d = newest(name);
    const m = status.maintenance;
    if (name === status.node)
      return make("th", name, make("p.note", `this node, haldir ${status.release}`), m && make("p.note", mark("warn", "maintenance"), ` for ${duration(elapsed(m.since))}`, m.reason && `: ${m.reason}`));
    if (!d) return make("th", name, make("p.note", mark("unknown", "never heard")));
    return make("th", name, make("p.note", d.silent ? mark("unknown", `silent for ${duration(d.age_ms)}`) : `heard now, haldir ${d.release}`),
      d.maintenance && make("p.note", mark("warn", "maintenance"), d.maintenance_reason && `: ${d.maintenance_reason}`),
      !d.same_config && make("p.note", mark("warn", "different configuration")),
      d.unserved && make("p.note", mark("warn", "too few real servers"), ` of ${d.unserved.join(", ")}`));
  });
  const bodies = (status.routers ?? []).map((router) => {
    const title = make("th", router.name, " ", make("span.note", together(...(router.addresses ?? []).map((a) => a.address.split("/")[0])), ` on ${router.interface}`));
    title.colSpan = nodes.length;
    return make("tbody", make("tr", title), make("tr", nodes.map((name) => (name === status.node ? here(router) : there(router, newest(name), nodes.length === 2)))));
  });
  return make("section.nodes", make("h2", "Nodes ", make("span.note", `at ${clock(status.at)}`)), make("table", make("thead", make("tr", heads)), bodies));
}

function history(real) {
  const known = checks.get(real);
  if (!known) return make("p.note", "reading the recent checks");
  if (known.unknown) return make("p.note", `recent checks unknown: ${known.unknown}`);
  return known.checks.map((check) => [
    make("p.note", check.target),
    make("ol", check.history.slice(-8).reverse().map((r) =>
      make("li", make("time", clock(r.last)), " ", mark(r.outcome === "passed" ? "good" : "bad", r.outcome), r.count > 1 && ` ${r.count} times since ${clock(r.first)}`, note(r.reason, r.detail, `at most ${r.longest_ms} ms`)))),
  ]);
}

function server(real, service) {
  const kinds = { up: "good", down: "bad", unchecked: "idle" };
  const orders = (real.overrides ?? []).map((o) => (o.what === "weight" ? `weight ${o.weight} by ${o.by}` : `${o.what} by ${o.by}`));
  const facts = [`weight ${real.weight ?? real.configured_weight}`, real.weight !== undefined && `${real.active_connections} connections`, ...orders];
  const summary = make("summary", mark(kinds[real.health] ?? "unknown", real.health), ` ${real.address} `,
    make("span.note", together(...facts)), (real.health !== "up" || real.warning || real.stale) && note(real.reason, real.detail, real.stale && "not checked lately"));
  const details = make("details", summary, history(real.address));
  details.id = `${service.name} ${service.listen} ${real.address} ${real.health}`; // opens again if the health changes
  details.dataset.real = real.address;
  details.open = real.health === "down";
  return details;
}

const pools = { ok: "good", undecided: "unknown" };

function renderServices() {
  return make("section.services", make("h2", "Services"), status.services.map((service) => make("article",
    make("h3", service.name, " ", make("span.note", `${service.listen} ${service.protocol}, ${service.forward}, ${service.scheduler}`)),
    service.pool.state !== "ok" && make("p", mark(pools[service.pool.state] ?? "bad", service.pool.state), ` weight ${service.pool.up_weight} of ${service.pool.all_weight} is up, the quorum is ${service.pool.quorum}`),
    service.real.map((real) => server(real, service)))));
}

function renderEvents() {
  const today = status.at.slice(0, 10);
  const plain = ["transition", "health", "start", "stop", "operator"]; // need no name
  const change = (e) => (e.from && e.to ? `${e.from} to ${e.to}` : e.to);
  const line = (e) => make("li", make("time", e.at.startsWith(today) ? clock(e.at) : `${e.at.slice(5, 10)} ${clock(e.at)}`), " ",
    e.kind === "pair" ? mark(severity[e.to] ?? "bad", e.to) : [make("b", (e.subject || e.kind).replace(/^track | #[0-9a-f]{8}$/g, "")), " ", e.subject && !plain.includes(e.kind) && `${e.kind} `, change(e)],
    note(e.reason, e.detail, e.by && `by ${e.by}`));
  const shown = 25;
  return make("section.events", make("h2", "Events ", make("span.note", `on ${status.node} in the last 24 hours`)),
    events.length ? make("ol", events.slice(0, shown).map(line)) : make("p", "None."),
    events.length > shown && make("details", make("summary", `${events.length - shown} earlier`), make("ol", events.slice(shown).map(line))));
}

function render() {
  patch(document.getElementById("verdict"), renderVerdict());
  if (!status) return;
  const main = make("main", renderNodes(), status.services?.length > 0 && renderServices(), renderEvents());
  main.id = "report";
  if (problem || Date.now() - answered > patience) main.className = "old";
  patch(document.getElementById("report"), main);
}

poll();
setInterval(() => Date.now() - answered > patience && render(), every); // while a read takes long
document.addEventListener("visibilitychange", render); // a browser stops the timers of a hidden page
