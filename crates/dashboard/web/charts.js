// Small charts of what has happened since the page was opened.

import { make, soft } from "./dom.js";
import { count } from "./format.js";

/** @import { Group, Topic } from "./api.js" */
/** @typedef {{time: number, value: number}} Sample */

const KEPT = 120;
/** Each click refreshes the page. Over such a short time, one batch would be a huge rate. */
const SHORTEST_MS = 700;
const WIDTH = 100, HEIGHT = 20;
/** The height of the peak. At the very top, a constant value would look like a border. */
const PEAK_HEIGHT = 15;

/** @type {Map<string, Sample[]>} the sum of the end offsets of each topic */
let ends = new Map();
let sampledAt = -Infinity;
/** @type {Map<string, Sample[]>} */
let lags = new Map();

/**
 * Adds a sample to each series, and forgets those that are gone. NaN is unknown.
 * @param {Map<string, Sample[]>} series
 * @param {[string, number][]} values
 */
const sampled = (series, values) => new Map(values.map(([name, value]) =>
  [name, [...series.get(name) ?? [], { time: performance.now(), value }].slice(-KEPT)]));

/** @param {Topic[]} topics */
export function sampleTopics(topics) {
  if (performance.now() - sampledAt < SHORTEST_MS) return;
  sampledAt = performance.now();
  ends = sampled(ends, topics.map(({ topic, partitions }) =>
    [topic, partitions.reduce((sum, { end }) => sum + (end ?? NaN), 0)]));
}

/** @param {Group[]} groups */
export function sampleGroups(groups) {
  lags = sampled(lags, groups.map(({ group, lag }) => [group, lag ?? NaN]));
}

/**
 * Offsets per second. The sum falls if a topic is created again.
 * @param {string} topic
 */
function rates(topic) {
  const all = ends.get(topic) ?? [];
  return all.slice(1).map(({ time, value }, at) =>
    ({ time, value: Math.max(0, value - all[at].value) * 1000 / (time - all[at].time) }));
}

/** @param {string} topic */
export function recentWrites(topic) {
  return rates(topic).reduce((sum, { value }) => sum + (value || 0), 0);
}

/**
 * @param {Sample[]} all
 * @param {(number: string) => string} label
 */
function chart(all, label) {
  const samples = all.filter(({ value }) => Number.isFinite(value)), peak = Math.max(0, ...samples.map(({ value }) => value));
  const start = all[0]?.time ?? 0, span = (all.at(-1)?.time ?? 0) - start || 1;
  const points = samples.map(({ time, value }) =>
    `${WIDTH * (time - start) / span},${HEIGHT - PEAK_HEIGHT * value / (peak || 1)}`);

  /** @param {number} value */
  const text = value => label(count(Number.isFinite(value) ? Number(value.toFixed(value < 10 ? 1 : 0)) : null));
  return make("span", { class: "chart", title: `Peak in the last ${Math.round(span / 1000)} s: ${text(peak)}` },
    make("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, "aria-hidden": "true" }, make("polyline", { points: points.join(" ") })),
    soft(text(all.at(-1)?.value ?? NaN)));
}

/** @param {string} topic */
export const rateChart = topic => chart(rates(topic), number => `${number} records/s`);
/** @param {string} group */
export const lagChart = group => chart(lags.get(group) ?? [], number => `lag ${number}`);
