// Polls /metrics and /nodes, and draws the page. Clients and peers choose some of the texts, so they enter the
// document only as text nodes; the Content-Security-Policy makes innerHTML throw.
"use strict";

const POLL_MS = 1000, TIMEOUT_MS = 5000, HISTORY_MIN_S = 10, HISTORY_MAX_S = 300, SLOTS = 16384;
const SHARD_COLOURS = ["#3b82f6", "#14b8a6", "#8b5cf6", "#eab308", "#0e7490", "#84cc16", "#d946ef", "#64748b"];

// ---- formatting and the DOM ----

function scaled(value, step, units) {
  let unit = 0;
  for (; value >= step && unit < units.length - 1; unit++) value /= step;
  return (value >= 100 ? Math.round(value) : Number(value.toPrecision(3))) + units[unit];
}
const count = value => scaled(Math.round(value), 1000, ["", " k", " M", " G"]);
const bytes = value => scaled(value, 1024, [" B", " KiB", " MiB", " GiB", " TiB"]);
const seconds = value => scaled(value * 1e6, 1000, [" µs", " ms", " s"]);
const percent = value => (value * 100).toFixed(1) + " %";
const age = s => s < 120 ? Math.round(s) + " s" : s < 7200 ? Math.round(s / 60) + " min"
  : s < 172800 ? Math.round(s / 3600) + " h" : Math.round(s / 86400) + " days";
const hostPort = (host, port) => (host.includes(":") ? `[${host}]` : host) + ":" + port;

const byId = id => document.getElementById(id);

function element(tag, attributes, ...children) {
  const node = tag === "svg" || tag === "path" ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name === "style") node.style.cssText = value; // the policy forbids the attribute
    else node.setAttribute(name, value);
  }
  node.append(...children);
  return node;
}

// Keeps unchanged children, so that a selection or a tooltip in them survives the poll.
function fill(id, children) {
  const parent = byId(id), old = [...parent.children];
  children.forEach((child, i) => {
    if (!old[i]) parent.append(child);
    else if (!old[i].isEqualNode(child)) old[i].replaceWith(child);
  });
  old.slice(children.length).forEach(child => child.remove());
}

const definition = ([term, value]) => element("div", {}, element("dt", {}, term), element("dd", {}, value));

// ---- the node's replies ----

class Metrics {
  #samples = new Map();

  constructor(text) {
    for (const [, name, list, value] of text.matchAll(/^slotwire_(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
      const sample = {value: Number(value)};
      for (const [, label, escaped] of (list ?? "").matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g))
        sample[label] = Metrics.#unescape(escaped);
      if (!this.#samples.has(name)) this.#samples.set(name, []);
      this.#samples.get(name).push(sample);
    }
  }

  // The node percent-encodes bytes outside ASCII. They stay so unless they are valid UTF-8.
  static #unescape(text) {
    return text.replace(/\\(.)/g, "$1").replace(/(%[89A-F][0-9A-F])+/g, encoded => {
      try { return decodeURIComponent(encoded); } catch { return encoded; }
    });
  }

  all(name) { return this.#samples.get(name) ?? []; }
  value(name) { return this.all(name)[0]?.value; }
  sum(name) { return this.all(name).reduce((sum, sample) => sum + sample.value, 0); }
  text(name) { return this.all(name + "_info")[0]?.[name] ?? ""; }
}

// Parses the lines of CLUSTER NODES, and the lines after them that main/http_status_page.c adds.
function parseNodes(text) {
  const nodes = new Map(), risks = [];
  const additions = {
    offset: (id, offset) => nodes.get(id).offset = Number(offset),
    domain: (id, name) => nodes.get(id).domain = name,
    voter: id => nodes.get(id).voter = true,
    arbiter: id => nodes.get(id).arbiter = true,
    protected: (id, replicas) => nodes.get(id).inSync = Number(replicas),
    unprotected: (id, ...cause) => nodes.get(id).unprotected = cause.join(" "),
    risk: (domain, id, ...cause) => risks.push({domain, shard: nodes.get(id), cause: cause.join(" ")}),
  };
  for (const words of text.split("\n").filter(Boolean).map(line => line.split(" "))) {
    if (words[0] in additions) {
      additions[words[0]](...words.slice(1));
      continue;
    }
    const [id, address, flags, primary, , , , link, ...slots] = words;
    const [, ip, port, hostname] = address.match(/^([^,]*):(\d+)@\d+,?([^,]*)/);
    nodes.set(id, {
      id, ip, port, hostname, primary, link, flags: new Set(flags.split(",")),
      moving: slots.filter(slot => slot[0] === "[").length,
      ranges: slots.filter(slot => slot[0] !== "[").map(range => range.split("-").map(Number))
        .map(([first, last = first]) => [first, last]),
    });
  }
  return {nodes: [...nodes.values()], risks};
}

// ---- plots ----

// Returns the bound of the histogram bucket that holds the 99th percentile of the commands between two scrapes.
function p99(now, before) {
  const buckets = new Map();
  for (const [metrics, sign] of [[now, 1], [before, -1]]) {
    for (const {le, value} of metrics.all("command_duration_seconds_bucket"))
      buckets.set(le, (buckets.get(le) ?? 0) + sign * value);
  }
  const total = buckets.get("+Inf");
  if (!(total > 0)) return "";
  const bounds = [...buckets.keys()], at = bounds.findIndex(le => buckets.get(le) >= 0.99 * total);
  return bounds[at] === "+Inf" ? "p99 > " + seconds(bounds[at - 1]) : "p99 ≤ " + seconds(bounds[at]);
}

// value() returns NaN for a gap. delta(name) is the increase of a counter since the previous scrape.
const PLOTS = [
  {id: "rate", title: "Commands per second", format: count,
   value: (m, delta) => delta("commands_processed_total") / delta("server_time_seconds")},
  {id: "latency", title: "Latency (mean execution time)", format: seconds, note: p99,
   value: (m, delta) => delta("command_seconds_total") / delta("command_calls_total")},
  {id: "hits", title: "Hit ratio", format: percent, top: 1,
   value: (m, delta) => delta("keyspace_hits_total") / (delta("keyspace_hits_total") + delta("keyspace_misses_total"))},
  {id: "memory", title: "Memory", format: bytes, value: m => m.value("used_memory_bytes"),
   note: m => m.value("maxmemory_bytes") ? "max " + bytes(m.value("maxmemory_bytes")) : ""},
].map(plot => ({...plot, points: []}));

function drawPlot(plot, note) {
  const now = plot.points.at(-1), span = Math.max(now.s - plot.points[0].s, HISTORY_MIN_S);
  const peak = Math.max(0, ...plot.points.map(point => point.value).filter(Number.isFinite));
  const top = (plot.top ?? peak * 1.1) || 1, runs = [[]];
  for (const {s, value} of plot.points) {
    if (Number.isFinite(value)) runs.at(-1).push([100 - (now.s - s) / span * 100, 100 - value / top * 98]);
    else runs.push([]);
  }
  const path = trace => runs.filter(run => run.length).map(trace).join("");
  return element("div", {id: plot.id, class: "card plot"},
    element("h3", {}, plot.title),
    element("output", {}, Number.isFinite(now.value) ? plot.format(now.value) : "–"),
    element("small", {}, note),
    element("svg", {viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": true},
      element("path", {class: "area", d: path(run => `M${run[0][0]},100L${run.join("L")}V100Z`)}),
      element("path", {class: "line", d: path(run => "M" + run.join("L"))})),
    element("footer", {}, element("span", {}, "last " + age(span)), element("span", {}, "peak " + plot.format(peak))));
}

// before is undefined after a failed poll. A restart or CONFIG RESETSTAT leaves a gap too.
function drawPlots(m, before) {
  const s = performance.now() / 1000;
  const continues = before?.text("run_id") === m.text("run_id");
  const delta = name => continues && m.sum(name) >= before.sum(name) ? m.sum(name) - before.sum(name) : NaN;
  fill("plots", PLOTS.map(plot => {
    plot.points = plot.points.filter(point => point.s > s - HISTORY_MAX_S);
    if (!continues) plot.points.push({s, value: NaN});
    plot.points.push({s, value: plot.value(m, delta)});
    return drawPlot(plot, plot.note?.(m, continues ? before : m) ?? "");
  }));
}

// ---- shards and replication ----

function nodeRow({name, note, role, state: [style, state], lag = "", myself}) {
  return element("tr", myself ? {class: "myself"} : {},
    element("td", {}, name, note ? element("small", {}, note) : ""), element("td", {}, role),
    element("td", {class: style}, state), element("td", {}, lag));
}

const ownLag = m => m.value("master_link_up") && m.value("replica_lag_seconds") >= 0
  ? "lag ≤ " + seconds(m.value("replica_lag_seconds")) : "";
const ownState = m => m.value("master_link_up") === 0 ? ["warn", "no link"]
  : m.all("check_ok").every(check => check.value) ? ["good", "online"] : ["bad", "not ready"];

function peerState(node) {
  if (node.flags.has("fail")) return ["bad", "failed"];
  if (node.flags.has("fail?")) return ["warn", "suspected"];
  if (node.flags.has("handshake")) return ["warn", "handshake"];
  return node.link === "connected" ? ["good", "online"] : ["warn", "no link"];
}

// Returns the lag of the replica with this label in the metrics of its primary.
function acknowledgedLag(m, replica) {
  const offset = m.all("replica_offset_bytes").find(sample => sample.replica === replica).value;
  return "lag " + bytes(Math.max(0, m.value("master_repl_offset_bytes") - offset));
}

function peerLag(m, node, primary) {
  const own = primary.flags.has("myself") && m.all("replica_ip_info").find(({replica, ip}) => ip === node.ip &&
    m.all("replica_port").some(port => port.replica === replica && port.value === Number(node.port)));
  return own ? acknowledgedLag(m, own.replica) : "lag ≈ " + bytes(Math.max(0, primary.offset - node.offset));
}

function memberRow(m, node, primary) {
  const myself = node.flags.has("myself"), address = hostPort(node.ip, node.port);
  const isReplica = node.flags.has("slave"), state = myself ? ownState(m) : peerState(node);
  const hasLag = node !== primary && state[0] === "good";
  const hasPage = !myself && /^[0-9a-f.:]+$/i.test(node.ip);
  const page = `http://${hostPort(node.ip, location.port)}/`;
  return nodeRow({
    name: hasPage ? element("a", {href: page, title: node.id}, address) : address,
    note: [node.hostname, node.domain, node.voter && "voter"].filter(Boolean).join(" · "),
    role: node.arbiter ? "arbiter" : isReplica ? "replica" : "primary", state, myself,
    lag: !hasLag ? "" : myself ? ownLag(m) : peerLag(m, node, primary),
  });
}

const slotCount = node => node.ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0);

function protectionNote({inSync, unprotected}) {
  if (inSync) return element("p", {class: "good"}, `Protected: ${plural(inSync, "replica")} in sync.`);
  return unprotected ? element("p", {class: "warn"}, `Not protected against lost writes: ${unprotected}.`) : "";
}

function drawCluster(m, nodes) {
  // A replica of a replica, or of an unknown node, gets a card of its own.
  const primaries = new Set(nodes.filter(node => !node.flags.has("slave")).map(node => node.id));
  const heads = nodes.filter(node => !primaries.has(node.primary))
    .sort((a, b) => (a.ranges[0]?.[0] ?? SLOTS) - (b.ranges[0]?.[0] ?? SLOTS) || a.id.localeCompare(b.id));
  const colour = i => "--shard:" + SHARD_COLOURS[i % SHARD_COLOURS.length];
  byId("topology").textContent = "Shards";
  byId("coverage").textContent = `${m.value("cluster_slots_ok")} of ${SLOTS} available`;
  fill("slots", heads.flatMap((head, i) => head.ranges.map(([first, last]) => element("div", {
    class: head.flags.has("fail") ? "bad" : "", title: `${first}–${last}: ${hostPort(head.ip, head.port)}`,
    style: `${colour(i)};left:${first / SLOTS * 100}%;width:${(last - first + 1) / SLOTS * 100}%`,
  }))));
  fill("shards", heads.map((head, i) => {
    const title = head.ranges.length > 2 ? head.ranges.length + " ranges"
      : head.ranges.map(range => range.join("–")).join(", ") || (head.arbiter ? "No data" : "No slots");
    const notes = [head.ranges.length && slotCount(head) + " slots", head.moving && head.moving + " migrating"];
    const members = [head, ...nodes.filter(node => node.primary === head.id && primaries.has(head.id))];
    return element("div", {class: "card shard", style: head.ranges.length ? colour(i) : "--shard:var(--line)"},
      element("h3", {}, title, element("small", {}, notes.filter(Boolean).join(", "))),
      element("table", {}, ...members.map(node => memberRow(m, node, head))), protectionNote(head));
  }));
}

const plural = (number, noun) => `${number} ${noun}${number === 1 ? "" : "s"}`;

function drawDomains(nodes, risks) {
  const names = [...new Set(nodes.map(node => node.domain).filter(Boolean))].sort();
  const riskText = ({shard, cause}) => "Its loss would stop " +
    (shard ? `the shard of ${hostPort(shard.ip, shard.port)}: ${cause}.` : "the quorum.");
  byId("failure-domains").hidden = !names.length;
  fill("domains", names.map(name => {
    const members = nodes.filter(node => node.domain === name);
    const lines = risks.filter(risk => risk.domain === name).map(risk => ["warn", riskText(risk)]);
    const otherwise = members.every(node => node.flags.has("fail") || node.flags.has("fail?"))
      ? ["bad", "It is down."] : ["good", "Its loss would stop nothing."];
    return element("div", {class: "card domain"},
      element("h3", {}, name, element("small", {}, plural(members.length, "node"))),
      ...(lines.length ? lines : [otherwise]).map(([style, text]) => element("p", {class: style}, text)));
  }));
}

function drawReplication(m) {
  const isReplica = m.text("role") === "slave";
  const rows = [{name: "this node", role: isReplica ? "replica" : "primary", state: ownState(m), lag: ownLag(m),
                 myself: true}];
  if (isReplica) {
    rows.unshift({name: hostPort(m.text("master_host"), m.value("master_port")), role: "primary",
                  state: m.value("master_link_up") ? ["good", "online"] : ["warn", "no link"]});
  }
  for (const {replica, ip} of m.all("replica_ip_info")) {
    const column = name => m.all("replica_" + name).find(sample => sample.replica === replica) ?? {};
    const state = column("state_info").state;
    rows.push({name: hostPort(ip, column("port").value), role: "replica",
               state: [state === "online" ? "good" : "warn", state], lag: acknowledgedLag(m, replica)});
  }
  byId("topology").textContent = "Replication";
  fill("shards", [element("div", {class: "card shard"},
    element("h3", {}, "Standalone"), element("table", {}, ...rows.map(nodeRow)))]);
}

// ---- alarms and facts ----

const FAILED_CHECKS = {
  link: "The NIC has no link.",
  lcores: "An lcore is stalled.",
  loading: "The node is loading its data, or has lost it and waits for a replica.",
  address: "The node has no DHCP lease.",
  cluster: "The cluster is down.",
};
const FAILED_FLAGS = {
  master_link_up: "This replica has no link to its primary.",
  rdb_last_bgsave_ok: "The last background save failed.",
  aof_last_write_ok: "The AOF cannot be written.",
  aof_last_bgrewrite_ok: "The last AOF rewrite failed.",
};

const STOPPED_SITES = {
    demoted : "This site rejects writes until the switchover has finished.",
    promoting : "This site rejects writes until its promotion has finished.",
  aborting: "The abort of a switchover waits for a failed node of this site.",
    fenced : "This site rejects writes, because another site has been promoted.",
    saving : "This site is saving its diverged data before it becomes a standby.",
    halted : "This standby has stopped following, because the active site has lost its data.",
};
const SITE_LAG_MAX_S = 15;

function siteWarnings(m)
{
    if (m.text("site_role") !== "standby")
        return [];
    return [
        !m.value("site_promotable") &&
            "This standby cannot be promoted: some slots have no complete copy.",
        m.value("site_lag_seconds") > SITE_LAG_MAX_S &&
            `This standby is ${age(m.value("site_lag_seconds"))} behind.`,
        m.text("site_error") && "The link to the active site reports: " + m.text("site_error"),
    ].filter(Boolean);
}

function standbyFacts(m)
{
    const lag = m.value("site_lag_seconds");
    return [
        [ "Site lag", lag >= 0 ? lag.toFixed(2) + " s" : "unknown" ],
        [ "Promotable", m.value("site_promotable") ? "yes" : "no" ]
    ];
}

// As in the alert rules, a shard without replicas raises no warning.
function syncWarnings(m) {
  const resumes = m.value("sync_resumes_total");
  return [
    m.value("sync_replication_unavailable") && m.text("role") === "master" && m.value("connected_slaves") &&
      `This shard replicates asynchronously: ${m.text("sync_replication_reason")}.`,
    resumes && `This node has resumed its shard ${plural(resumes, "time")} without proof that its copy was complete. ` +
      "Acknowledged writes may be lost; see the log.",
  ].filter(Boolean);
}

// Returns a style and a text for each alarm, the most severe first.
function alarms(m, nodes) {
  const daysLeft = sample => (sample.value - m.value("server_time_seconds")) / 86400;
  return [
      ...m.all("check_ok")
          .filter(check => !check.value)
          .map(({check}) => ["bad", FAILED_CHECKS[check] ?? `The check ${check} fails.`]),
      ...Object.entries(FAILED_FLAGS)
          .filter(([ name ]) => m.value(name) === 0)
          .map(([, text ]) => ["bad", text]),
      ...(m.value("cluster_voters_quorum") === 0
              ? [ [ "bad", "A majority of the voters is unreachable." ] ]
              : []),
      ...(m.text("site_role") in STOPPED_SITES ? [ [ "bad", STOPPED_SITES[m.text("site_role")] ] ]
                                               : []),
      ...[...siteWarnings(m), ...syncWarnings(m)].map(text => ["warn", text]),
      ...(m.value("bond_degraded") ? [ [ "warn", "The bond has lost a member." ] ] : []),
      ...(m.value("duplicate_addresses")
              ? [ [ "bad", "Another host uses an IP address of this node; see the log." ] ]
              : []),
      ...(m.value("cluster_bus_exposed") ? [ [
          "warn", "This node has a password, but its cluster bus is open. Set cluster-secret-file."
      ] ]
                                         : []),
      ...nodes.filter(node => node.flags.has("fail"))
          .map(node => ["warn", `Node ${hostPort(node.ip, node.port)} has failed.`]),
      ...Object
          .entries({vote : "vote", lead : "lead its shard", write : "accept writes as a primary"})
          .map(([ part, task ]) => [task, m.text(`cluster_${part}_obstacle`)])
          .filter(([, cause ]) => cause)
          .map(([ task, cause ]) => ["warn", `This node cannot ${task}: ${cause}.`]),
      ...m.all("cluster_domain_stops_quorum")
          .map(({domain, value}) => ["warn", `The loss of ${domain} would stop ${
                                                 value ? "the cluster" : "a shard"}.`]),
      ...["cluster", "replication"]
          .map(kind => [kind, m.value(kind + "_alarms_total")])
          .filter(([, total ]) => total)
          .map(([
                   kind, total
               ]) => ["warn",
                      `${total} ${kind} alarm(s) since startup or CONFIG RESETSTAT; see the log.`]),
      ...m.all("tls_certificate_expiry_timestamp_seconds")
          .filter(sample => daysLeft(sample) < 14)
          .map(
              sample =>
                  ["warn",
                   `The ${
                       sample
                           .certificate} certificate has less than 14 days left, or has expired.`]),
  ];
}

function drawState(state, list) {
  byId("state").textContent = state;
  byId("state").className = "pill " + (list[0]?.[0] ?? "good");
  document.title = `${state} · ${location.host} · slotwire`;
  fill("alarms", list.map(([style, text]) => element("li", {class: "card " + style}, text)));
}

function drawFacts(m) {
    fill("facts",
         [
             [
                 "Role", m.value("cluster_my_arbiter") ? "arbiter"
                         : m.text("role") === "slave"  ? "replica"
                                                       : "primary"
             ],
             [ "Mode", m.text("redis_mode") ],
             [ "Site", m.text("site_role") !== "none" && m.text("site_role") ],
             ...(m.text("site_role") === "standby" ? standbyFacts(m) : []),
             [ "Zone", m.text("availability_zone") ],
             [
                 "Voters",
                 m.value("cluster_voters") &&
                     `${m.value("cluster_voters_reachable")} of ${m.value("cluster_voters")}`
             ],
             [ "Floating IP", m.text("floating_ip") ],
             [ "Keys", count(m.sum("db_keys")) ],
             [ "Clients", count(m.sum("connected_clients")) ],
             [ "Lcores", count(m.sum("lcores")) ],
             [ "Port", m.text("port") ],
             [ "Uptime", age(m.sum("uptime_seconds")) ],
             [ "Version", m.all("version_info")[0].slotwire_version ],
         ].filter(([, value ]) => value)
             .map(definition));
    const errors = [...m.all("errors_total") ].sort((a, b) => b.value - a.value).slice(0, 12);
    byId("error-replies").hidden = !errors.length;
    fill("errors", errors.map(({code, value}) => definition([ code, count(value) ])));
}

// ---- polling ----

async function get(path) {
  const response = await fetch(path, {signal: AbortSignal.timeout(TIMEOUT_MS)});
  if (!response.ok) throw new Error(`status ${response.status} from /${path}`);
  return response.text();
}

async function poll(before) {
  let m;
  try {
    m = new Metrics(await get("metrics"));
    const {nodes, risks} = parseNodes(m.value("cluster_enabled") ? await get("nodes") : "");
    const list = alarms(m, nodes);
    drawState(!list.length ? "healthy" : list[0][0] === "bad" ? "failing" : "warning", list);
    drawFacts(m);
    drawPlots(m, before);
    byId("cluster").hidden = !nodes.length;
    if (nodes.length) drawCluster(m, nodes);
    else drawReplication(m);
    drawDomains(nodes, risks);
  } catch (error) {
    m = undefined;
    drawState("unreachable", [["bad", `Cannot read the node's state: ${error.message}. The values below are stale.`]]);
  }
  document.body.classList.toggle("stale", !m);
  setTimeout(poll, POLL_MS, m);
}

byId("address").textContent = location.hostname;
poll();
