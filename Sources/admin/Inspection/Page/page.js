// Renders the parts of DashboardModel. All text can come from a hostile cluster, so it only ever becomes a text node.
"use strict";

const data = {revision: 0, activity: [], rates: [], history: [], conflicts: [], tunnels: [], spreads: []};
const SHOWN_SERVICES = 100;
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

const clock = time => new Date(time).toTimeString().slice(0, 8);
const activityOf = cluster => data.activity.find(activity => activity.cluster === cluster) ?? {tunnels: {}, down: []};
const isReporting = cluster => data.activity.some(activity => activity.cluster === cluster);

// "1 of 2 peers" while a cluster has lost some of its peers, but not all.
function lostPeers(cluster) {
  const [heard, admitted] = data.overview.peers?.[cluster] ?? [];
  return heard > 0 && heard < admitted ? `${heard} of ${admitted} peers` : "";
}

// Whether a peer has come or gone since the last check.
const isCheckOutdated = () => Object.entries(data.checkedPeers ?? {}).some(([name, counts]) => `${counts}` !== `${data.overview.peers?.[name]}`);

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
  if (!data.doctor) return;
  show("checked", data.checkedAt ? `${data.doctor.answered} of ${data.doctor.peers} peers answered at ${clock(data.checkedAt)}` : "Asking all peers",
    data.checkedAt && isCheckOutdated() ? toned("warning", "; out of date: peers have come or gone since") : []);
  table("findings", ["Severity", "Code", "Cluster", "Found", "Cure"], data.doctor.findings.map(finding => [
    toned(finding.severity, finding.severity), finding.code, finding.cluster || "any",
    [`${finding.object}: ${finding.message}`, finding.evidence?.length ? html("ul", {}, finding.evidence.map(line => html("li", {}, line))) : ""],
    [finding.advice, finding.command && html("code", {}, finding.command)]]), "No findings at that time.");
}

function clusters() {
  const states = data.overview.clusters, names = Object.keys(states).sort();
  const origin = names.includes($("origin").value) ? $("origin").value : data.status.cluster;
  show("origin", names.map(name => html("option", {}, name)));
  $("origin").value = origin;
  const own = activityOf(origin);
  const dead = name => Object.hasOwn(own.deadTunnels ?? {}, name) ? `, ${own.deadTunnels[name]} down` : "";
  const trip = name => own.down.includes(name) ? "tunnel down" : Object.hasOwn(own.tunnels, name) ? `${own.tunnels[name]} ms${dead(name)}` : "";
  const tone = name => states[name] === "alive" && lostPeers(name) ? "warning" : states[name];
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
      [name, states[name] === "alive" ? lostPeers(name) || trip(name) : states[name]].filter(Boolean).join(" · "))]));
  table("clusters", ["Cluster", "State", `From ${origin}`, "No tunnel to"],
    names.map(name => [name, toned(tone(name), [states[name], lostPeers(name)].filter(Boolean).join(", ")), trip(name),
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

function changes() {
  const all = data.overview.changes, end = Date.now(), start = Math.min(end - 60e3, data.history[0]?.[0] ?? end);
  const top = Math.max(1e3, ...data.history.map(([, bits]) => bits));
  const x = time => Math.round(590 * (time - start) / (end - start));
  show("timeline",
    svg("line", {x1: 0, x2: 600, y1: 140, y2: 140, class: "other"}),
    svg("text", {y: 12}, `Traffic between clusters, 0 to ${rate(top)}`),
    svg("text", {y: 156}, clock(start)), svg("text", {x: 600, y: 156, "text-anchor": "end"}, clock(end)),
    svg("polyline", {class: "accent", points: data.history.map(([time, bits]) => [x(time), 140 - 100 * bits / top]).join(" ")}),
    all.flatMap((change, index) => change.pushedAt < start ? [] : [
      svg("line", {x1: x(change.pushedAt), x2: x(change.pushedAt), y1: 32, y2: 140, class: "warning"}),
      svg("text", {x: x(change.pushedAt), y: 28, "text-anchor": "middle"}, index + 1)]));
  // Counters are sampled, so the first rate after a change still has traffic from before it.
  const settled = 5e3 + 2e3 * Math.min(15, Math.max(1, ...data.activity.map(activity => activity.refreshSeconds)));
  table("changes", ["#", "Pushed", "Change", "In force", "Traffic"], all.map((change, index) => {
    const before = data.history.findLast(([time]) => time < change.pushedAt);
    const after = data.history.find(([time]) => time > change.pushedAt + settled);
    return [index + 1, clock(change.pushedAt), change.message || change.id, spread(change),
      before ? `${rate(before[1])} → ${after ? rate(after[1]) : "…"}` : ""];
  }).reverse(), "No admin has made a change since this peer started.");
}

// Returns the number of services that this cluster cannot use.
function services() {
  const traffic = new Map(), own = activityOf(data.status.cluster);
  for (const one of data.rates) {
    traffic.set(one.service, (traffic.get(one.service) ?? 0) + one.receivedBitsPerSecond + one.sentBitsPerSecond);
  }
  const obstacle = cluster => {
    const state = data.overview.clusters[cluster];
    // A tunnel outlives its peer.
    if (state === "drained" || Object.hasOwn(own.tunnels, cluster)) return state === "drained" ? state : "";
    return own.down.includes(cluster) || state !== "alive" ? "unreachable" : "";
  };
  const all = data.overview.services.map(({name, endpoints, traffic: shares}) => {
    const places = Object.entries(endpoints).map(([cluster, [ready, total]]) => {
      const isStale = data.overview.clusters[cluster] === "unreachable";
      return {
        isStale, text: `${cluster} ${ready}/${total} ${obstacle(cluster) || (isStale ? "stale" : "")}`,
        tone: !ready || obstacle(cluster) ? "error" : ready < total || isStale ? "warning" : "alive"};
    });
    const usable = places.filter(place => place.tone !== "error");
    // A policy can leave out a ready cluster, and a drained one can keep its own clients. Earlier releases send no shares.
    const isServed = shares ? shares.some(share => !/^\S+ 0% /.test(share)) : usable.length > 0;
    const health = !isServed ? 0 : usable.length && usable.every(place => place.isStale) ? 1 : places.every(place => place.tone === "alive") ? 3 : 2;
    return {name, places, health, shares, bits: traffic.get(name) ?? 0};
  });
  const found = all.filter(service => service.name.includes($("filter").value.trim().toLowerCase()))
    .sort((a, b) => a.health - b.health || b.bits - a.bits);
  show("shown", `${Math.min(found.length, SHOWN_SERVICES)} of ${all.length}; problems first, then by traffic`);
  table("services", ["Slice/namespace/name", "Endpoints", "Ready in each cluster", "Traffic", "New connections go to"],
    found.slice(0, SHOWN_SERVICES).map(({name, places, health, shares, bits}) => [
      serviceButton(name), toned(["error", "warning", "warning", "alive"][health], ["none usable", "unknown", "some usable", "all ready"][health]),
      places.map(place => toned(place.tone, place.text)), rate(bits), shares?.join("; ") ?? ""]), "No services.");
  return all.filter(service => service.health === 0).length;
}

function spreads() {
  $("spread").hidden = !data.spreads.length;
  table("spreads", ["Slice/namespace/name", "State", "Ready of its share in each cluster", "Detail"], data.spreads.map(one => [
    `${one.slice}/${one.deployment}`, toned(one.state === "Ready" ? "alive" : "warning", one.state),
    one.clusters.filter(place => place.state !== "NotKubernetes").map(place => toned(
      place.state === "Scaling" ? "alive" : "warning",
      `${place.name} ${place.ready ?? 0}/${place.share} ${place.state === "Scaling" ? "" : place.state}`)),
    one.detail]), "");
  return data.spreads.filter(one => one.state !== "Ready").length;
}

function certificates() {
  const all = data.tunnels.flatMap(tunnel => [
    [tunnel.localCertificateExpiresAt, tunnel.slice, data.status.cluster], [tunnel.remoteCertificateExpiresAt, tunnel.slice, tunnel.cluster]]);
  const rows = [...new Map(all.filter(([end]) => end).map(row => [row.join(), row])).values()].sort();
  table("certificates", ["Slice", "Cluster", "Expires"], rows.map(([end, slice, cluster]) => {
    const hours = (Date.parse(end) - Date.now()) / 36e5;
    return [slice, cluster, hours < 0 ? toned("error", "expired") : `in ${hours.toFixed(1)} h`];
  }), "No tunnels.");
}

function render() {
  show("error", data.error ? `This page is out of date: ${data.error}` : []);
  if (!data.overview || !data.status) return;
  const states = Object.values(data.overview.clusters);
  const names = Object.keys(data.overview.clusters);
  const note = (title, number) => number ? toned("warning", ` · ${title}: ${number}`) : [];
  const count = (title, number) => toned(number ? "error" : "", ` · ${title}: ${number}`);
  show("where", `${data.status.clusterSet?.name}, seen from ${data.status.cluster}`);
  show("summary", `Clusters: ${states.length}`, count("peers unreachable", states.filter(state => state === "unreachable").length),
    note("clusters that lost a peer", names.filter(lostPeers).length),
    count("tunnels down", deadTunnels()), note("clusters without a report", data.history.length ? names.filter(name => !isReporting(name)).length : 0),
    count("services without a usable endpoint", services()), count("services with failing connections", callMap()),
    note("spreads not ready", spreads()), count("conflicts", data.conflicts.length),
    !data.doctor ? [] : isCheckOutdated() ? note("findings", "out of date") : count("findings", data.doctor.findings.length));
  findings();
  clusters();
  changes();
  certificates();
  table("conflicts", ["Subject", "Conflict", "Cure"], data.conflicts.map(one => [one.subject, one.detail, one.fix]), "No conflicts.");
}

async function follow() {
  for (;;) {
    try {
      Object.assign(data, await (await fetch(`data?since=${data.revision}`)).json());
    } catch {
      Object.assign(data, {revision: 0, error: "starling dashboard does not answer"});
      await new Promise(resolve => setTimeout(resolve, 1000));
    }
    render();
  }
}

$("filter").oninput = $("call-filter").oninput = $("origin").onchange = render;
$("check").onclick = () => {
  data.checkedAt = 0;
  render();
  fetch("doctor", {method: "POST"});
};
follow();
