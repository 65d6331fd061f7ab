// The table of all topics. It is sorted and filtered as a whole, but only the rows near the screen are drawn.

import { read } from "./api.js";
import { byId, empty, field, make, soft, tag, update } from "./dom.js";
import { count, counted, size } from "./format.js";
import { asFarAsVisible, href, load, redraw, state } from "./state.js";

/** @import { Topic } from "./api.js" */
/**
 * A number is null if it is unknown.
 * @typedef {{topic: Topic, name: string, partitions: number, replicas: number, records: number | null,
 *   isExact: boolean, bytes: number | null}} Row
 * @typedef {"name" | "partitions" | "replicas" | "records" | "bytes"} Column
 */

/** @type {[Column, string, string | null][]} */
const COLUMNS = [
  ["name", "Topic", null],
  ["partitions", "Partitions", null],
  ["replicas", "Replicas", "The replication factor"],
  ["records", "Records", "Committed records. With ≤, it is the number of offsets, which includes transaction markers and gaps."],
  ["bytes", "Size", "The size of the leaders' logs. Each further replica takes as much again."],
];
/** Rows are drawn in blocks of so many. The other blocks are empty, and only take up their height. */
const BLOCK = 40;
const ROW_PIXELS = 28;
const SIZES_MS = 2000;
/** Counting reads the logs. So it is repeated only after a change, and after so many times as long as it took. */
const COUNTING_REST = 10;
const NAMES = new Intl.Collator("en", { numeric: true });

const counts = { records: /** @type {Map<string, number>} */ (new Map()), countedAt: "", restsUntil: 0 };
const sizes = { bytes: /** @type {Map<string, number>} */ (new Map()), error: /** @type {string | null} */ (null) };
const order = { column: /** @type {Column} */ ("name"), isDescending: false };
/** @type {{from: Topic[] | null, topics: Topic[]}} */
const sorted = { from: null, topics: [] };
/** @type {Row[][]} */
let blocks = [];
/** @type {Map<number, number>} the height that each block had when it was last drawn. Long names take several lines. */
const heights = new Map();
let drawn = "";
/** Where the page was scrolled to while it showed the table. */
let scrolledTo = 0;

export function loadTopicTable() {
  load("the sizes of the topics", async () => {
    const { bytes, error } = await read("sizes");
    Object.assign(sizes, { bytes: new Map(Object.entries(bytes)), error });
  }, SIZES_MS);

  const now = JSON.stringify(state.topics), began = performance.now();
  if (now === counts.countedAt || began < counts.restsUntil) return;
  load("the record counts", async () => {
    counts.records = new Map(Object.entries((await read("counts")).records));
    Object.assign(counts, { countedAt: now, restsUntil: began + COUNTING_REST * (performance.now() - began) });
  });
}

/**
 * @param {Topic} topic
 * @returns {Row}
 */
function rowOf(topic) {
  const { topic: name, partitions } = topic, committed = counts.records.get(name);
  // Offsets are no count of records: markers of transactions take some, and compaction leaves gaps.
  const offsets = partitions.reduce((sum, { start, end }) => sum + (end ?? NaN) - (start ?? NaN), 0);
  return {
    topic, name, partitions: partitions.length,
    // A partition has more replicas while it is reassigned.
    replicas: partitions.reduce((least, { replicas }) => Math.min(least, replicas.length), partitions[0]?.replicas.length ?? 0),
    records: Number.isNaN(offsets) ? null : Math.min(committed ?? offsets, offsets),
    isExact: committed !== undefined || offsets === 0,
    bytes: sizes.bytes.get(name) ?? null,
  };
}

/** The topics in the order of their names, with `v9` before `v10`. It is sorted once for each response. */
function byName() {
  if (sorted.from !== state.topics) {
    sorted.from = state.topics;
    sorted.topics = [...state.topics ?? []].sort((a, b) => NAMES.compare(a.topic, b.topic));
  }
  return sorted.topics;
}

/**
 * Unknown values come last in both directions, and equal ones stay in the order of their names.
 * @param {Row[]} rows sorted by name
 */
function inOrder(rows) {
  const { column, isDescending } = order, sign = isDescending ? -1 : 1;
  if (column === "name") return isDescending ? rows.reverse() : rows;
  return rows.sort(({ [column]: first }, { [column]: second }) =>
    (first === null || second === null ? Number(first === null) - Number(second === null) : sign * (first - second)));
}

/** @param {[Column, string, string | null]} column */
function head([column, text, title]) {
  const isSorted = column === order.column;
  const onclick = () => {
    Object.assign(order, { column, isDescending: column === order.column ? !order.isDescending : column !== "name" });
    startOver();
  };
  const direction = order.isDescending ? "descending" : "ascending";
  return make("th", { class: column === "name" ? null : "number", "data-key": column, "aria-sort": isSorted ? direction : null },
    make("button", { onclick, title }, text));
}

/**
 * @param {Row} row
 * @param {number} index
 */
function line({ topic, name, partitions, replicas, records, isExact, bytes }, index) {
  const trouble = topic.partitions.some(({ leader }) => leader === null) ? tag("no leader", "bad")
    : topic.partitions.some(({ isr, replicas }) => isr.length < replicas.length) && tag("under-replicated", "warn");
  const numbers = [count(partitions), count(replicas),
    records === null ? soft("?") : `${isExact ? "" : "≤ "}${count(records)}`, bytes === null ? soft("?") : size(bytes)];
  return make("tr", { "data-key": name, "aria-rowindex": index + 2 },
    make("td", {}, make("a", { href: href("topics", name) }, name), topic.internal && tag("internal"), trouble),
    numbers.map(number => make("td", { class: "number" }, number)));
}

/** @param {number} at */
const heightOf = at => heights.get(at) ?? blocks[at].length * (heights.get(0) ?? BLOCK * ROW_PIXELS) / BLOCK;

/** Whether each block is on the screen, or within half a screen of it. */
function nearScreen() {
  let bottom = byId("topic-table").getBoundingClientRect().top;
  return blocks.map((_, at) => {
    const top = bottom;
    bottom += heightOf(at);
    // The first block is the measure for those that have not been drawn yet.
    return (at === 0 && !heights.has(0)) || (bottom > -innerHeight / 2 && top < 1.5 * innerHeight);
  });
}

function drawBlocks() {
  const table = /** @type {HTMLTableElement} */ (byId("topic-table")), near = nearScreen();
  drawn = near.join();
  update(table, make("thead", {}, make("tr", {}, COLUMNS.map(head))), blocks.map((rows, at) => make("tbody", {}, near[at]
    ? rows.map((row, index) => line(row, at * BLOCK + index))
    : make("tr", { class: "gap", "aria-hidden": "true", style: `height: ${heightOf(at)}px` }))));
  for (const [at, body] of [...table.tBodies].entries()) if (near[at]) heights.set(at, body.getBoundingClientRect().height);
}

function whyNoTopics() {
  if (state.failures.has("the topics")) return "The topics are unknown.";
  return `${asFarAsVisible("No topics yet")} Create one here, or produce a record.`;
}

/** @param {boolean} isBack whether the visitor comes from another view, and expects the table as it was left */
export function drawTopicTable(isBack) {
  const words = field("topic-filter").value.toLowerCase().split(/\s+/);
  const all = byName().filter(topic => !topic.internal || field("internal").checked);
  const rows = inOrder(all.filter(({ topic }) => words.every(word => topic.toLowerCase().includes(word))).map(rowOf));
  blocks = Array.from({ length: Math.ceil(rows.length / BLOCK) }, (_, at) => rows.slice(at * BLOCK, (at + 1) * BLOCK));

  update(byId("topic-count"),
    all.length > 0 && [rows.length < all.length && `${count(rows.length)} of `, counted(all.length, "topic")]);
  update(byId("topic-note"),
    state.topics && !rows.length && empty(all.length ? "No topic matches the filter." : whyNoTopics()),
    rows.length > 0 && sizes.error
      && make("p", { class: "soft", "data-key": "sizes" }, `Sizes with a ? are unknown: ${sizes.error}`));
  byId("topic-table").hidden = !rows.length;
  byId("topic-table").ariaRowCount = String(rows.length + 1);

  if (isBack) scrollTo(0, scrolledTo);
  drawBlocks();
}

/** Shows the first rows of a new order or selection. */
function startOver() {
  heights.clear();
  if (byId("topic-table").getBoundingClientRect().top < 0) byId("all-topics").scrollIntoView();
  redraw();
}

function follow() {
  if (!byId("topic-table").offsetParent) return;
  scrolledTo = scrollY;
  if (nearScreen().join() !== drawn) drawBlocks();
}

addEventListener("scroll", follow, { passive: true });
addEventListener("resize", follow);
byId("topic-filter").oninput = byId("internal").oninput = startOver;
