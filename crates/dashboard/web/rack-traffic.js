// The bytes that brokers have sent within and across racks: totals, current rates, and their tables.

import { make, soft } from "./dom.js";
import { size } from "./format.js";

/** @import { Rack, RackTraffic } from "./api.js" */
/** @typedef {{bytes: number, rate: number}} Amount the rate is in bytes per second, and NaN until there are two samples */
/** @typedef {RackTraffic & Amount} Flow */

/** Rates are averaged over this time, because fetches come in bursts. */
const WINDOW_MS = 5000;
/** An older sample is from before the page was hidden, and says nothing about the current rate. */
const OLDEST_MS = 15_000;
/** Each click refreshes the page. Over such a short time, one batch would be a huge rate. */
const SHORTEST_MS = 700;

/** @type {{time: number, totals: Map<string, number>}[]} oldest first */
let samples = [];

/** @param {RackTraffic} traffic */
const keyOf = ({ reader, from, to }) => JSON.stringify([reader, from, to]);

/**
 * Keeps the totals as a sample, and returns them with their rates.
 * @param {RackTraffic[]} traffic
 * @returns {Flow[]}
 */
export function sampleTraffic(traffic) {
  const time = performance.now(), totals = new Map(traffic.map(one => [keyOf(one), one.bytes]));
  const wasReset = [...samples.at(-1)?.totals ?? []].some(([key, bytes]) => (totals.get(key) ?? 0) < bytes);
  samples = wasReset ? [] : samples.filter(sample => time - sample.time < OLDEST_MS);
  while (samples.length > 1 && time - samples[1].time >= WINDOW_MS) samples.shift();
  samples.push({ time, totals });

  const [first] = samples, spanMs = time - first.time;
  return traffic.map(one => {
    const added = one.bytes - (first.totals.get(keyOf(one)) ?? 0);
    return { ...one, rate: spanMs < SHORTEST_MS ? NaN : added * 1000 / spanMs };
  });
}

/**
 * @param {Flow[]} flows
 * @param {(flow: Flow) => boolean} isCounted
 * @returns {Amount}
 */
export const sum = (flows, isCounted) => flows.filter(isCounted)
  .reduce((all, { bytes, rate }) => ({ bytes: all.bytes + bytes, rate: all.rate + rate }), { bytes: 0, rate: 0 });

/** @param {number} rate */
export const perSecond = rate => (Number.isNaN(rate) ? "? B/s" : `${size(Math.ceil(rate))}/s`);

/**
 * Only none is 0%, and only all is 100%.
 * @param {number} part
 * @param {number} rest
 */
function percent(part, rest) {
  const rounded = Math.round(100 * part / (part + rest));
  return rounded === 0 && part > 0 ? "<1%" : rounded === 100 && rest > 0 ? ">99%" : `${rounded}%`;
}

/** @param {Flow} flow */
const crosses = ({ from, to }) => to !== null && from !== to;

/**
 * @param {string} id
 * @param {string} title
 * @param {string} number
 * @param {string} unit
 * @param {(Element | string)[]} details
 */
const figure = (id, title, number, unit, ...details) => make("div", { class: "figure", "data-key": id },
  make("h3", {}, title), make("p", {}, make("strong", {}, number), " ", soft(unit)), make("p", { class: "soft" }, details));

/**
 * Nobody knows where a consumer without a rack is, so its bytes count neither way.
 * @param {Flow[]} consumed
 */
function share(consumed) {
  const title = "Consumer bytes across racks";
  const across = sum(consumed, crosses), within = sum(consumed, ({ from, to }) => from === to);
  if (across.bytes + within.bytes === 0) return figure("share", title, "–", "", "No consumer in a rack has read yet.");

  const inTotal = percent(across.bytes, within.bytes), bytes = `${size(across.bytes)} of ${size(across.bytes + within.bytes)}`;
  return across.rate + within.rate > 0
    ? figure("share", title, percent(across.rate, within.rate), `now, ${perSecond(across.rate)}`, `${inTotal} in total, ${bytes}`)
    : figure("share", title, inTotal, "in total", bytes);
}

/** @param {Flow[]} flows */
export function figures(flows) {
  const consumed = flows.filter(flow => flow.reader === "consumer");
  const replicated = sum(flows, flow => flow.reader === "follower" && crosses(flow));
  const unplaced = sum(consumed, flow => flow.to === null);
  return make("div", { class: "figures" }, share(consumed),
    figure("replication", "Replication across racks", perSecond(replicated.rate), "", `${size(replicated.bytes)} in total`),
    figure("unplaced", "Consumers without a rack", perSecond(unplaced.rate), "",
      `${size(unplaced.bytes)} in total`, unplaced.bytes > 0 ? ". Place them in a rack below to see what crosses." : ""));
}

/**
 * A table with a row for each rack that sends, and a column for each that receives.
 * @param {string} title
 * @param {RackTraffic["reader"]} reader
 * @param {Rack[]} racks
 * @param {Flow[]} flows
 */
export function matrix(title, reader, racks, flows) {
  const names = racks.map(rack => rack.name), own = flows.filter(flow => flow.reader === reader);
  /** @typedef {{head: string, has: (flow: Flow) => boolean}} Column */
  /** @type {Column[]} Clients choose the names of racks without brokers, so these share one column. */
  const others = [
    { head: "other racks", has: ({ to }) => to !== null && !names.includes(to) },
    { head: "no rack", has: ({ to }) => to === null },
  ];
  /** @type {Column[]} */
  const named = names.map(name => ({ head: name, has: ({ to }) => to === name }));
  const columns = [...named, ...others.filter(column => own.some(column.has))];

  const rows = names.map((name, row) => {
    const sent = own.filter(flow => flow.from === name);
    return make("tr", {}, make("th", { scope: "row" }, soft("from "), name), columns.map(({ has }, column) => {
      const { bytes, rate } = sum(sent, has);
      const isAcross = bytes > 0 && column !== row && sent.some(flow => has(flow) && crosses(flow));
      return make("td", { class: `number ${isAcross ? "across" : ""}` },
        bytes > 0 ? [make("div", {}, size(bytes)), soft(perSecond(rate))] : soft("–"));
    }));
  });
  const heads = columns.map(({ head }) => make("th", { class: "number", scope: "col" }, soft("to "), head));
  return make("div", { class: `matrix ${reader}`, style: `--columns: ${columns.length + 1}` },
    make("h3", {}, title, " ", soft("shaded cells cross racks")),
    make("div", { class: "scroll" },
      make("table", {}, make("thead", {}, make("tr", {}, make("th", {}), heads)), make("tbody", {}, rows))));
}
