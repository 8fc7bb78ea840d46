// The map of services: which cluster calls which service where, and one service's explanation. It uses the helpers of page.js.
"use strict";

// The rows of each column. Further clusters share one, and further services are left to the filter.
const MAP_ROWS = 14, ROW_HEIGHT = 30;
const OTHERS = " others";
let chosenService = "";

const failures = call => call.refused + call.unanswered;
const volume = call => call.answered + call.sent + failures(call);
const sum = (calls, measure) => calls.reduce((total, call) => total + measure(call), 0);
const amount = number => new Intl.NumberFormat("en", {notation: "compact"}).format(number);
const allCalls = () => data.activity.flatMap(({cluster, calls}) => (calls ?? []).map(call => ({...call, from: cluster})));

function failedShare(calls) {
  const share = sum(calls, failures) / sum(calls, volume);
  return {tone: share >= 0.05 ? "error" : share > 0 ? "warning" : "accent", text: share < 0.01 ? "<1%" : `${Math.round(100 * share)}%`, share};
}

// Returns [key, calls] pairs: those with failures first, then the busiest.
function grouped(calls, keyOf) {
  const groups = new Map();
  for (const call of calls) {
    if (!groups.has(keyOf(call))) groups.set(keyOf(call), []);
    groups.get(keyOf(call)).push(call);
  }
  return [...groups].map(([key, own]) => [key, own, sum(own, failures), sum(own, volume)])
    .sort((a, b) => b[2] - a[2] || b[3] - a[3] || (a[0] < b[0] ? -1 : 1));
}

// Returns the rows of one column, and the function that finds a call's row.
function column(calls, keyOf) {
  const all = grouped(calls, keyOf), named = new Set(all.slice(0, all.length > MAP_ROWS ? MAP_ROWS - 1 : MAP_ROWS).map(([key]) => key));
  const rowOf = call => named.has(keyOf(call)) ? keyOf(call) : `${all.length - named.size}${OTHERS}`;
  return {rowOf, rows: grouped(calls, rowOf).sort((a, b) => a[0].endsWith(OTHERS) - b[0].endsWith(OTHERS))};
}

function drawCalls(calls) {
  const columns = [call => call.from, call => call.service, call => call.to].map(keyOf => column(calls, keyOf));
  const height = Math.max(1, ...columns.map(({rows}) => rows.length)) * ROW_HEIGHT;
  const edges = [[0, 230], [400, 800], [970, 1200]];
  const places = columns.map(({rows}) => new Map(rows.map(([key], index) => [key, 24 + (index + 0.5) * height / rows.length])));
  // Names that begin alike differ at their end.
  const cut = (text, length) => text.length > length ? `…${text.slice(1 - length)}` : text;
  const links = [0, 1].flatMap(side => grouped(calls, call => `${columns[side].rowOf(call)}\n${columns[side + 1].rowOf(call)}`)
    .map(([key, own, , count]) => ({side, ends: key.split("\n"), own, count, ...failedShare(own)})));
  const top = Math.max(1, ...links.map(link => link.count));
  // Failing links are drawn last, so that no other covers them.
  const paths = links.sort((a, b) => a.share - b.share).map(({side, ends, own, count, tone}) => {
    const [x1, x2, y1, y2] = [edges[side][1], edges[side + 1][0], places[side].get(ends[0]), places[side + 1].get(ends[1])];
    const isDimmed = chosenService && !own.some(call => call.service === chosenService);
    const reasons = [...new Set(own.map(call => call.reason))].slice(0, 3).join("; ");
    return svg("path", {d: `M${x1},${y1} C${(x1 + x2) / 2},${y1} ${(x1 + x2) / 2},${y2} ${x2},${y2}`,
      class: `${tone} ${isDimmed ? "dimmed" : ""}`, "stroke-width": (1 + 9 * Math.sqrt(count / top)).toFixed(1)},
    svg("title", {}, `${ends.join(" → ")}: ${count} connections, ${sum(own, failures)} failed (${reasons})`));
  });
  const boxes = columns.flatMap(({rows}, side) => rows.map(([key, own, failed, count]) => {
    const [left, right] = edges[side], y = places[side].get(key), {tone, text} = failedShare(own);
    const control = side === 1 ? {"data-service": key, role: "button", tabindex: 0, "aria-pressed": key === chosenService} : {};
    return svg("g", control, svg("title", {}, key),
      svg("rect", {x: left + 1, y: y - 12, width: right - left - 2, height: 24, rx: 5, class: failed ? tone : "other"}),
      svg("text", {x: left + 8, y: y + 4}, cut(key, side === 1 ? 38 : 18)),
      svg("text", {x: right - 8, y: y + 4, "text-anchor": "end", class: failed ? tone : "faint"},
        failed ? `${amount(count)} · ${text}${side === 1 ? " fail" : ""}` : amount(count)));
  }));
  $("call-map").setAttribute("viewBox", `0 0 1200 ${calls.length ? height + 26 : 1}`);
  const titles = ["From cluster", "Service", "To cluster"].map((title, side) => svg("text", {x: edges[side][0] + 8, y: 14, class: "faint"}, title));
  const focused = document.activeElement?.dataset?.service;
  show("call-map", calls.length ? [...titles, ...paths, ...boxes] : []);
  [...$("call-map").querySelectorAll("[data-service]")].find(box => box.dataset.service === focused)?.focus({preventScroll: true});
}

// Returns the number of services with failing connections.
function callMap() {
  const all = allCalls(), wanted = $("call-filter").value.trim().toLowerCase();
  const found = all.filter(call => call.service.includes(wanted) || call.from === wanted || call.to === wanted);
  const services = grouped(found, call => call.service), shown = services.slice(0, MAP_ROWS).flatMap(([, own]) => own);
  const leftOut = sum(data.activity, activity => activity.callsLeftOut ?? 0);
  const uncounted = data.activity.filter(activity => !activity.calls).map(activity => activity.cluster);
  show("call-note", !all.length ? "No connection between clusters in the last minute." :
    `${Math.min(services.length, MAP_ROWS)} of ${services.length} services; connections of the last minute, failures first.`,
  leftOut ? ` ${leftOut} quiet routes are not reported.` : [],
  uncounted.length ? toned("warning", ` No counts from ${uncounted.slice(0, 5).join(", ")}, of an earlier release.`) : []);
  drawCalls(shown);
  const routes = grouped(chosenService ? all.filter(call => call.service === chosenService) : shown, call => `${call.from} ${call.service} ${call.to}`);
  const limit = chosenService ? 50 : 8;
  table("calls", ["From", "Service", "To", "Connections", "Failed", "Why there"], routes.slice(0, limit).map(([, [call]]) => [
    call.from, serviceButton(call.service), call.to, amount(volume(call)),
    failures(call) ? toned(failedShare([call]).tone, [[call.refused, "refused"], [call.unanswered, "unanswered"]]
      .filter(([count]) => count).map(([count, name]) => `${amount(count)} ${name}`).join(", ")) : "0", call.reason]), "");
  show("call-rest", routes.length > limit ? `The first ${limit} of ${routes.length} routes.` : []);
  return new Set(all.filter(call => failedShare([call]).tone === "error").map(call => call.service)).size;
}

const serviceButton = name => html("button", {"data-service": name, class: "link"}, name);

function choose(service) {
  chosenService = service === chosenService ? "" : service;
  $("explanation").hidden = !chosenService;
  show("h-steps", chosenService);
  show("steps", "Asking the peer");
  render();
  $("explanation").scrollIntoView({block: "nearest"});
  explain();
}

async function explain() {
  const service = chosenService;
  if (!service) return;
  const answer = await fetch(`explain?service=${encodeURIComponent(service)}`).then(response => response.json()).catch(() => null);
  if (service !== chosenService) return;
  const tones = {ok: "alive", warning: "warning", failed: "error"};
  show("h-steps", `${service}, as ${data.status.cluster} resolved it at ${clock(Date.now())}`);
  table("steps", ["Result", "Step", "Detail"], (answer?.steps ?? []).map(step => [
    toned(tones[step.outcome] ?? "", step.outcome), step.title, [step.detail, step.fix ? html("code", {}, step.fix) : ""]]),
  "The peer gave no explanation.");
}

setInterval(explain, 10e3);
for (const kind of ["click", "keydown"]) {
  document.addEventListener(kind, event => {
    const control = event.target.closest?.("[data-service]");
    if (!control || (kind === "keydown" && (control.localName === "button" || !["Enter", " "].includes(event.key)))) return;
    event.preventDefault();
    choose(control.dataset.service);
  });
}
