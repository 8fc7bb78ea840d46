// Renders the parts of DashboardModel. All text can come from a hostile cluster, so it only ever becomes a text node.
"use strict";

const data = {revision: 0, activity: [], rates: [], measured: [], history: [], conflicts: [], tunnels: [], spreads: []};
const SHOWN_SERVICES = 100, SHOWN_PAIRS = 4;
// The ages at which data is out of date, in milliseconds. The overview is read twice a second, and the details every 10 s.
const MAX_AGE = {overview: 10e3, details: 25e3, findings: 120e3};
const REQUEST_TIMEOUT = 10e3;
// The time over which traffic is averaged before and after a change.
const TRAFFIC_WINDOW = 30e3;
// `Activity.serviceLimit`.
const COUNTED_SERVICES = 128;
// The clock of `starling dashboard` minus that of the browser, which differ behind a forwarded port.
let clockOffset = 0;
// What the findings depend on, the time of its last change, and the time at which this page last requested a check.
const watched = {state: "", changedAt: 0, askedAt: 0};
const $ = id => document.getElementById(id);

const maker = namespace => (name, attributes, ...children) => {
  const node = document.createElementNS(`http://www.w3.org/${namespace}`, name);
  for (const [key, value] of Object.entries(attributes)) node.setAttribute(key, value);
  node.append(...children.flat());
  return node;
};
const html = maker("1999/xhtml"), svg = maker("2000/svg");
const toned = (tone, text) => html("span", {class: tone}, text);

// Keeps nodes that are unchanged, and with them the selection and the position of a screen reader.
function show(id, ...children) {
  const next = $(id).cloneNode();
  next.append(...children.flat());
  if (!next.isEqualNode($(id))) $(id).replaceChildren(...next.childNodes);
}

function table(id, titles, rows, ifEmpty) {
  show(id, !rows.length ? ifEmpty : html("table", {"aria-labelledby": `h-${id}`},
    html("thead", {}, html("tr", {}, titles.map(title => html("th", {scope: "col"}, title)))),
    html("tbody", {}, rows.map(row => html("tr", {}, row.map(cell => html("td", {}, cell)))))));
}

function rate(bits) {
  const [size, unit] = [[1e9, "G"], [1e6, "M"], [1e3, "k"]].find(([size]) => bits >= size) ?? [1, ""];
  return `${+(bits / size).toFixed(1)} ${unit}bit/s`;
}

const now = () => Date.now() + clockOffset;
const listed = names => `${names.slice(0, 5).join(", ")}${names.length > 5 ? " …" : ""}`;
const clock = time => new Date(time).toTimeString().slice(0, 8);
const activityOf = cluster => data.activity.find(activity => activity.cluster === cluster) ?? {tunnels: {}, down: []};
const isReporting = cluster => data.activity.some(activity => activity.cluster === cluster);
const silentClusters = () => Object.keys(data.overview.clusters).filter(name => !isReporting(name));

// "1 of 2 peers" while a cluster has lost some of its peers, but not all.
function lostPeers(cluster) {
  const [heard, admitted] = data.overview.peers?.[cluster] ?? [];
  return heard > 0 && heard < admitted ? `${heard} of ${admitted} peers` : "";
}

// Returns the reason why the whole page is out of date, or "".
function staleness() {
  if (data.error) return data.error;
  if (!data.overviewAt || !data.detailsAt) return "";
  return now() - data.overviewAt > MAX_AGE.overview || now() - data.detailsAt > MAX_AGE.details ? "waiting for the peer" : "";
}

// Records when peers, changes or faults differ from those of the last call. A return to an earlier state is a change too.
function watch(services) {
  const sorted = object => Object.entries(object ?? {}).sort();
  const state = JSON.stringify([
    sorted(data.overview.peers), sorted(data.overview.clusters), data.overview.changes.at(-1)?.id, deadTunnels(),
    data.conflicts.map(one => one.subject), data.spreads.map(one => one.state),
    services.filter(service => service.isFaulty).map(service => [service.name, service.tone]).sort()]);
  if (state !== watched.state) Object.assign(watched, {state, changedAt: data.now});
}

// Returns the reason why the findings are out of date, or "".
function findingsStaleness() {
  if (staleness()) return "the page has no current data";
  if (data.checkError) return "the last check failed";
  if (now() - data.checkedAt > MAX_AGE.findings) return `the check is ${Math.floor((now() - data.checkedAt) / 60e3)} minutes old`;
  return watched.changedAt > data.checkedAt ? "peers, tunnels or services may have changed since" : "";
}

function requestCheck() {
  watched.askedAt = data.now;
  fetch("doctor", {method: "POST"}).catch(() => {
    Object.assign(data, {checkTriedAt: watched.askedAt, checkError: "starling dashboard does not answer"});
  });
}

// Both ends report a tunnel, and a cluster without a peer reports nothing: each pair counts with its higher number.
function deadTunnels() {
  const pairs = new Map();
  for (const {cluster, down, deadTunnels} of data.activity) {
    for (const [other, count] of [...down.map(other => [other, 1]), ...Object.entries(deadTunnels ?? {})]) {
      const pair = [cluster, other].sort().join();
      pairs.set(pair, Math.max(count, pairs.get(pair) ?? 0));
    }
  }
  return [...pairs.values()].reduce((sum, count) => sum + count, 0);
}

function findings() {
  const reason = data.doctor ? findingsStaleness() : "", isAsking = watched.askedAt > (data.checkTriedAt ?? 0);
  show("checked", !data.doctor ? [] : toned(data.doctor.answered < data.doctor.peers ? "warning" : "",
    `${data.doctor.answered} of ${data.doctor.peers} peers answered at ${clock(data.checkedAt)}`),
  reason ? toned("warning", `; out of date: ${reason}`) : [], data.doctor ? ". " : [],
  isAsking ? "Asking all peers" : data.checkError ? toned("error", `Cannot check: ${data.checkError}`) : []);
  $("findings").closest("section").classList.toggle("stale", Boolean(reason));
  if (!data.doctor) return;
  table("findings", ["Severity", "Code", "Cluster", "Found", "Fix"], data.doctor.findings.map(finding => [
    toned(finding.severity, finding.severity), finding.code, finding.cluster || "any",
    [`${finding.object}: ${finding.message}`, finding.evidence?.length ? html("ul", {}, finding.evidence.map(line => html("li", {}, line))) : ""],
    [finding.advice, finding.command && html("code", {}, finding.command)]]),
  reason ? toned("warning", "The current findings are unknown. The last check had none.") : "No findings.");
}

function clusters() {
  const states = data.overview.clusters, names = Object.keys(states).sort();
  const origin = names.includes($("origin").value) ? $("origin").value : data.status.cluster;
  show("origin", names.map(name => html("option", {}, name)));
  $("origin").value = origin;
  const own = activityOf(origin);
  const dead = name => Object.hasOwn(own.deadTunnels ?? {}, name) ? `, ${own.deadTunnels[name]} down` : "";
  const trip = name => own.down.includes(name) ? "tunnel down" : Object.hasOwn(own.tunnels, name) ? `${own.tunnels[name]} ms${dead(name)}` : "";
  const doubt = name => lostPeers(name) || (isReporting(name) ? "" : "no report");
  const tone = name => states[name] === "alive" && doubt(name) ? "warning" : states[name];
  const open = name => name === origin ? "" : own.open ? amount(sum(own.open.filter(one => one.to === name), one => one.connections)) : "unknown";
  // Two arcs with equal vertical steps, so that the labels never overlap.
  const rows = Math.ceil(names.length / 2), half = Math.max(120, rows * 11);
  const places = new Map(names.map((name, index) => {
    const y = (2 * (index % rows) + 1) / (index < rows ? rows : names.length - rows) - 1;
    return [name, [(index < rows ? -130 : 130) * Math.sqrt(1 - y * y), y * half]];
  }));
  const lines = {other: [], accent: [], error: []};
  for (const {cluster, tunnels, down} of data.activity) {
    for (const other of [...Object.keys(tunnels), ...down]) {
      const kind = down.includes(other) ? "error" : cluster === origin ? "accent" : "other";
      if (!places.has(cluster) || !places.has(other) || (kind === "other" && cluster > other && isReporting(other))) continue;
      const [[x1, y1], [x2, y2]] = [places.get(cluster), places.get(other)];
      lines[kind].push(svg("line", {x1, y1, x2, y2, class: kind}));
    }
  }
  $("map").setAttribute("viewBox", `-300 ${-half - 10} 600 ${2 * half + 20}`);
  show("map", ...Object.values(lines), [...places].flatMap(([name, [x, y]]) => [
    svg("circle", {cx: x, cy: y, r: name === origin ? 9 : 6, class: tone(name)}),
    svg("text", {x: x + Math.sign(x) * 14, y: y + 4, "text-anchor": x < 0 ? "end" : "start"},
      [name, states[name] === "alive" ? doubt(name) || trip(name) : states[name]].filter(Boolean).join(" · "))]));
  table("clusters", ["Cluster", "State", `From ${origin}`, `Open connections from ${origin}`, "No tunnel to"],
    names.map(name => [name, toned(tone(name), [states[name], lostPeers(name)].filter(Boolean).join(", ")), trip(name), open(name),
      isReporting(name) ? activityOf(name).down.join(", ") : toned("warning", "no report")]), "");
}

function spread(change) {
  // A peer has no time for a change that is older than its start.
  const witnesses = Object.keys(data.overview.clusters).filter(name => !(activityOf(name).startedAt > change.pushedAt));
  const delays = witnesses.map(name => [name, activityOf(name).inForce?.[change.id] - change.pushedAt]);
  const done = delays.filter(([, delay]) => !isNaN(delay)).sort((a, b) => a[1] - b[1]);
  const missing = delays.filter(([, delay]) => isNaN(delay)).map(([name]) => name);
  const shown = done.length > 4 ? [done[0], done.at(-1)] : done;
  return [
    `${done.length} of ${delays.length}: `,
    shown.map(([name, delay]) => `${name} ${Math.max(0, delay)} ms`).join(done.length > 4 ? " … " : ", "),
    missing.length ? toned("warning", ` no report from ${missing.slice(0, 3).join(", ")}${missing.length > 3 ? " …" : ""}`) : ""];
}

// Returns the samples as lists that have no gap, and are all complete or all incomplete.
function segments() {
  const all = [];
  for (const sample of data.history) {
    const last = all.at(-1)?.at(-1);
    if (last?.to !== sample.from || last.isComplete !== sample.isComplete) all.push([]);
    all.at(-1).push(sample);
  }
  return all;
}

// Returns the traffic before and after a change, if it was fully measured throughout and no other change interferes.
function trafficAround(change) {
  // Counters are sampled, so the first rate after a change still has traffic from before it.
  const settling = 5e3 + 2e3 * Math.min(15, Math.max(1, ...data.activity.map(activity => activity.refreshSeconds)));
  const [start, settled] = [change.pushedAt - TRAFFIC_WINDOW, change.pushedAt + settling], end = settled + TRAFFIC_WINDOW;
  const segment = segments().find(samples => samples[0].isComplete && samples[0].from <= start && samples.at(-1).to > start);
  const isGrowing = segment?.at(-1).to === data.detailsAt && !staleness();
  if (!segment || (segment.at(-1).to < end && !isGrowing)) return toned("faint", "not measured");
  if (data.overview.changes.some(other => other !== change && other.pushedAt > start - settling && other.pushedAt < end)) {
    return toned("faint", "overlaps another change");
  }
  if (segment.at(-1).to < end) return toned("faint", "measuring");
  const average = samples => sum(samples, one => one.bitsPerSecond * (one.to - one.from)) / sum(samples, one => one.to - one.from);
  return [segment.filter(one => one.to > start && one.to <= change.pushedAt), segment.filter(one => one.from >= settled && one.from < end)]
    .map(samples => rate(average(samples))).join(" → ");
}

function changes() {
  const all = data.overview.changes, end = now(), start = Math.min(end - 60e3, data.history[0]?.from ?? end);
  const top = Math.max(1e3, ...data.history.map(sample => sample.bitsPerSecond));
  const x = time => Math.round(590 * (time - start) / (end - start)), y = sample => 140 - 100 * sample.bitsPerSecond / top;
  const lines = segments();
  // The next sample is not missing before it is due.
  const gaps = [...lines, [{from: end}]].map((samples, index) => [lines[index - 1]?.at(-1).to ?? start, samples[0].from])
    .filter(([from, to]) => to > from && !(to === end && from === data.detailsAt && !staleness()));
  show("timeline",
    gaps.map(([from, to]) => svg("rect", {class: "gap", x: x(from), y: 32, width: Math.max(1, x(to) - x(from)), height: 108})),
    svg("line", {x1: 0, x2: 600, y1: 140, y2: 140, class: "other"}),
    svg("text", {y: 12}, `Traffic between clusters, 0 to ${rate(top)}`),
    svg("text", {y: 156}, clock(start)), svg("text", {x: 600, y: 156, "text-anchor": "end"}, clock(end)),
    lines.map(samples => svg("polyline", {class: samples[0].isComplete ? "accent" : "incomplete",
      points: [[x(samples[0].from), y(samples[0])], ...samples.map(sample => [x(sample.to), y(sample)])].join(" ")})),
    all.flatMap((change, index) => change.pushedAt < start ? [] : [
      svg("line", {x1: x(change.pushedAt), x2: x(change.pushedAt), y1: 32, y2: 140, class: "warning"}),
      svg("text", {x: x(change.pushedAt), y: 28, "text-anchor": "middle"}, index + 1)]));
  table("changes", ["#", "Pushed", "Change", "In force", "All traffic, before and after"], all.map((change, index) => [
    index + 1, clock(change.pushedAt), change.message || change.id, spread(change), trafficAround(change)]).reverse(),
  "No admin has made a change since this peer started.");
}

// The states of a service, worst first.
const STATES = [
  ["none usable", "error"], ["connections fail", "error"], ["fails probes", "warning"], ["some connections fail", "warning"],
  ["unknown", "warning"], ["some usable", "warning"], ["not imported", "faint"], ["all ready", "alive"]];

// Returns the services by name, each with one state from its endpoints and its connections. All panels show that state.
function assessServices(calls) {
  const own = activityOf(data.status.cluster), callsOf = new Map(grouped(calls, call => call.service));
  const obstacle = cluster => {
    const state = data.overview.clusters[cluster];
    // A tunnel outlives its peer.
    if (state === "drained" || Object.hasOwn(own.tunnels, cluster)) return state === "drained" ? state : "";
    return own.down.includes(cluster) || state !== "alive" ? "unreachable" : "";
  };
  const imported = new Map(data.overview.services.map(service => [service.name, service]));
  return new Map([...new Set([...imported.keys(), ...callsOf.keys()])].map(name => {
    const {endpoints = {}, traffic: shares} = imported.get(name) ?? {}, routes = callsOf.get(name) ?? [];
    const unprobed = (shares ?? []).filter(share => share.includes("fails probes")).map(share => share.split(" ")[0]);
    const places = Object.entries(endpoints).map(([cluster, [ready, total]]) => {
      const isStale = data.overview.clusters[cluster] === "unreachable", isUsable = ready > 0 && !obstacle(cluster);
      const failure = failureTone(routes.filter(call => call.to === cluster));
      const remark = obstacle(cluster) || (isStale ? "stale" : failure ? "failing" : unprobed.includes(cluster) ? "fails probes" : "");
      return {
        isStale, isUsable, text: `${cluster} ${ready}/${total} ${remark}`,
        tone: !isUsable ? "error" : failure || (ready < total || remark ? "warning" : "alive")};
    });
    const usable = places.filter(place => place.isUsable), failure = failureTone(routes);
    // A policy can leave out a ready cluster, and a drained one can keep its own clients. Earlier releases send no shares.
    const isUnserved = imported.has(name) && !(shares ? shares.some(share => !/^\S+ 0% /.test(share)) : usable.length);
    // In the order of STATES.
    const rank = [
      isUnserved, failure === "error", unprobed.length, failure, usable.length && usable.every(place => place.isStale),
      places.some(place => place.tone !== "alive"), !imported.has(name), true].findIndex(Boolean);
    const [state, tone] = STATES[rank];
    return [name, {
      name, rank, state, tone, places, shares, routes, exporters: Object.keys(endpoints), isUnserved,
      failure, isFaulty: Boolean(isUnserved || failure || unprobed.length)}];
  }));
}

function serviceTable(all) {
  const traffic = new Map(), uncounted = withoutOpenCounts();
  for (const one of data.rates) {
    traffic.set(one.service, (traffic.get(one.service) ?? 0) + one.receivedBitsPerSecond + one.sentBitsPerSecond);
  }
  const bits = service => traffic.get(service.name) ?? 0;
  const truncated = new Map(data.activity.filter(({received}) => Object.keys(received ?? {}).length >= COUNTED_SERVICES)
    .map(({cluster, received}) => [cluster, received]));
  const trafficCell = service => {
    const isCounted = cluster => data.measured.includes(cluster) && (!truncated.has(cluster) || Object.hasOwn(truncated.get(cluster), service.name));
    if (service.exporters.length && service.exporters.every(isCounted)) return rate(bits(service));
    return toned("faint", bits(service) ? `at least ${rate(bits(service))}` : "unknown");
  };
  const openCell = ({routes}) => {
    const pairs = routes.filter(call => call.open).sort((a, b) => b.open - a.open), rest = pairs.slice(SHOWN_PAIRS);
    const parts = [
      ...pairs.slice(0, SHOWN_PAIRS).map(call => toned(openRemark(call).tone, `${call.from} → ${call.to}: ${openText(call)}`)),
      ...rest.length ? [toned("", `others: ${amount(sum(rest, call => call.open))}`)] : [],
      ...uncounted.length ? [toned("faint", `unknown from ${listed(uncounted)}`)] : []];
    return parts.length ? parts : "0";
  };
  const found = all.filter(service => service.name.includes($("filter").value.trim().toLowerCase()))
    .sort((a, b) => a.rank - b.rank || bits(b) - bits(a));
  show("shown", `${Math.min(found.length, SHOWN_SERVICES)} of ${all.length}; problems first, then by traffic`);
  table("services", ["Slice/namespace/name", "State", "Ready in each cluster", "Traffic", "Open connections", "New connections go to"],
    found.slice(0, SHOWN_SERVICES).map(service => [
      serviceButton(service), stateOf(service), service.places.map(place => toned(place.tone, place.text)), trafficCell(service),
      openCell(service), service.shares?.join("; ") ?? ""]), "No services.");
}

function spreads() {
  $("spread").hidden = !data.spreads.length;
  $("spread").classList.toggle("stale", !data.areSpreadsCurrent);
  const state = one => data.areSpreadsCurrent ? one.state : "out of date";
  table("spreads", ["Slice/namespace/name", "State", "Ready of its share in each cluster", "Detail"], data.spreads.map(one => [
    `${one.slice}/${one.deployment}`, toned(state(one) === "Ready" ? "alive" : "warning", state(one)),
    one.clusters.filter(place => place.state !== "NotKubernetes").map(place => toned(
      place.state === "Scaling" ? "alive" : "warning",
      `${place.name} ${place.ready ?? 0}/${place.share} ${place.state === "Scaling" ? "" : place.state}`)),
    one.detail]), "");
  return data.spreads.length && !data.areSpreadsCurrent ? "unknown" : data.spreads.filter(one => one.state !== "Ready").length;
}

function certificates() {
  const all = data.tunnels.flatMap(tunnel => [
    [tunnel.localCertificateExpiresAt, tunnel.slice, data.status.cluster], [tunnel.remoteCertificateExpiresAt, tunnel.slice, tunnel.cluster]]);
  const rows = [...new Map(all.filter(([end]) => end).map(row => [row.join(), row])).values()].sort();
  table("certificates", ["Slice", "Cluster", "Expires"], rows.map(([end, slice, cluster]) => {
    const hours = (Date.parse(end) - now()) / 36e5;
    return [slice, cluster, hours < 0 ? toned("error", "expired") : `in ${hours.toFixed(1)} h`];
  }), "No tunnels.");
}

function showStaleness(reason) {
  const readAt = Math.min(data.overviewAt, data.detailsAt);
  show("error", reason ? `This page is out of date: ${reason}.${readAt ? ` It shows the state at ${clock(readAt)}.` : ""}` : []);
  document.body.classList.toggle("stale", Boolean(reason));
}

function render() {
  try {
    showStaleness(staleness());
    if (data.overview && data.status) panels();
  } catch (error) {
    // The panels that were not drawn keep their old content.
    showStaleness(`cannot show the peer's data (${error.message})`);
    console.error(error);
  }
}

function panels() {
  const calls = allCalls(), byName = assessServices(calls), services = [...byName.values()];
  const failing = services.map(service => service.failure).filter(Boolean);
  watch(services);
  if (!watched.askedAt && !staleness()) requestCheck();
  const states = Object.values(data.overview.clusters);
  const names = Object.keys(data.overview.clusters);
  const note = (title, number) => number ? toned("warning", ` · ${title}: ${number}`) : [];
  const count = (title, number) => toned(number ? "error" : "", ` · ${title}: ${number}`);
  show("where", `${data.status.clusterSet?.name}, seen from ${data.status.cluster}`);
  show("summary", staleness() ? toned("warning", "Out of date · ") : [], `Clusters: ${states.length}`,
    data.status.phase === "joined" ? [] : count("this peer", data.status.phase),
    count("peers unreachable", states.filter(state => state === "unreachable").length),
    note("clusters that lost a peer", names.filter(lostPeers).length),
    count("tunnels down", deadTunnels()), note("clusters without a report", silentClusters().length),
    count("services without a usable endpoint", services.filter(service => service.isUnserved).length),
    toned(worstTone(failing), ` · services with failing connections: ${failing.length}`),
    note("spreads not ready", spreads()), count("conflicts", data.conflicts.length),
    !data.doctor ? note("findings", "unknown") : findingsStaleness() ? note("findings", "out of date") : count("findings", data.doctor.findings.length));
  callMap(calls, byName);
  serviceTable(services);
  findings();
  clusters();
  changes();
  certificates();
  table("conflicts", ["Subject", "Conflict", "Fix"], data.conflicts.map(one => [one.subject, one.detail, one.fix]), "No conflicts.");
}

const load = async path => (await fetch(path, {signal: AbortSignal.timeout(REQUEST_TIMEOUT)})).json();

async function follow() {
  for (;;) {
    try {
      Object.assign(data, await load(`data?since=${data.revision}`));
      clockOffset = data.now - Date.now();
    } catch {
      Object.assign(data, {revision: 0, error: "starling dashboard does not answer"});
      await new Promise(resolve => setTimeout(resolve, 1000));
    }
    render();
  }
}

$("filter").oninput = $("call-filter").oninput = $("origin").onchange = render;
$("check").onclick = () => {
  requestCheck();
  render();
};
follow();
