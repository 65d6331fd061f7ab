// One page of the records of a topic: paging, seeking and searching.

import { byId, empty, field, hasSelection, make, update } from "./dom.js";
import { count, counted } from "./format.js";
import { resend } from "./produce.js";
import { details, summary } from "./record-row.js";
import { decodersOf, fillForm, isFiltered, queryOfForm, selection } from "./record-search.js";
import { MOST_BYTES, download, fillPage, readPage } from "./scan.js";
import { versionsOf } from "./schemas.js";
import { href, place, redraw, refresh, state } from "./state.js";

/** @import { KafkaRecord, Query, RecordPage, Topic } from "./api.js" */

const PAGE = 50;
/** The most partitions that a message names. */
const LISTED = 10;
/** A page is read again only after so many times as long as it took. Or a search would keep a busy cluster busier. */
const REST = 4;

/**
 * What the visitor has asked for, and what has come of it. A new search replaces the object, so a late response finds no place.
 * @param {Topic | null} topic
 * @param {Query} filter
 * @param {Query} from
 * @param {boolean} isOldestFirst
 */
const newSearch = (topic, filter = {}, from = {}, isOldestFirst = false) => ({
  topic, filter, from, isOldestFirst,
  page: /** @type {RecordPage | null} */ (null),
  /** The partitions as they were when the page was read. While they stay so, it is not read again. */
  readAt: "",
  /** The offset that a link points to. Its record is opened. */
  linked: /** @type {number | null} */ (null),
  restsUntil: 0,
  isLoading: false,
  /** How far a search or a download is that needs several requests. */
  progress: "",
  isStopped: false,
  /** Such a search is not repeated for new records. */
  isLong: false,
  isDownloading: false,
  /** What the last download has saved. */
  saved: /** @type {Awaited<ReturnType<typeof download>>} */ (null),
  /** @type {Map<number, {subject: string, version: number}[]>} where each schema is registered */
  versions: new Map(),
  isHeld: false,
  isDrawn: false,
  failure: "",
  /** @type {Set<string>} the records that the visitor has opened, or closed if all are open */
  toggled: new Set(),
  /** @type {Map<string, KafkaRecord>} long records that the visitor has asked for in full */
  inFull: new Map(),
});
let shown = newSearch(null);
/** The `partition:offset` and the query in the address that `shown` was made for. */
let followed = "";

/** @param {KafkaRecord} record */
const keyOf = record => `${record.partition}:${record.offset}:${record.timestamp}`;

const addressed = () => `${place().record}?${place().query}`;

/** @param {Topic} topic */
function choose(topic) {
  if (shown.topic?.id === topic.id && shown.topic.topic === topic.topic && addressed() === followed) {
    shown.topic = topic;
    return;
  }

  followed = addressed();
  const { record, query } = place(), [, partition, offset] = /^(\d+):(\d+)$/.exec(record) ?? [];
  drawPartitionChoice(topic);
  fillForm(offset ? `partition=${partition}&from=offset&offset=${offset}` : query);

  const { filter, from, isOldestFirst } = selection();
  shown = newSearch(topic, filter, from, isOldestFirst);
  if (offset) Object.assign(shown, { filter: { ...filter, partition }, linked: Number(offset) });
}

/**
 * Puts a search into the address. That also removes a linked record, so that the same link works again.
 * @param {string} query
 */
function setAddress(query) {
  if (addressed() !== `?${query}`) history.pushState(null, "", href("topics", shown.topic?.topic ?? "") + (query && `?${query}`));
  followed = addressed();
}

/** @param {Topic} topic */
function drawPartitionChoice(topic) {
  update(byId("partition"), make("option", { value: "" }, "All partitions"),
    topic.partitions.map(({ partition }) => make("option", { value: partition }, `Partition ${partition}`)));
}

/**
 * Shows the progress of a long read, and ends it when the visitor stops it or moves on.
 * @param {string} activity
 * @returns {import("./scan.js").Progress}
 */
function progressOf(activity) {
  const mine = shown;
  mine.isStopped = false;
  return {
    get isStopped() {
      return mine.isStopped || mine !== shown;
    },
    onPage(found, share) {
      mine.progress = `${activity}: ${Math.floor(100 * share)}% read, ${count(found)} found. `;
      redraw();
    },
  };
}

/**
 * Whether this page would take away a record that the visitor is busy with.
 * @param {RecordPage} page
 */
function wouldDisturb(page) {
  const staying = new Set(page.records.map(keyOf));
  const rows = /** @type {NodeListOf<HTMLElement>} */ (byId("record-list").querySelectorAll(".record"));
  return [...rows].some(row => !staying.has(row.dataset.key ?? "")
    && (row.querySelector(":focus-visible") || hasSelection(row) || shown.toggled.has(row.dataset.key ?? "")));
}

/** @param {Topic} topic */
export async function loadRecords(topic) {
  choose(topic);
  const mine = shown, now = JSON.stringify(topic.partitions);
  const began = performance.now(), isDue = field("records-live").checked && !mine.isLong && began >= mine.restsUntil;
  if (mine.isLoading || mine.isDownloading || mine.readAt === now || (mine.page && !isDue)) return;
  mine.isLoading = true;
  try {
    const page = await fillPage(topic, mine.filter, mine.from, PAGE, progressOf("Searching"));
    mine.isLong = isFiltered(mine.filter) && Boolean(mine.progress);
    const linked = page.records.find(record => record.offset === mine.linked);
    if (linked && !mine.page && !field("open-all").checked) mine.toggled.add(keyOf(linked));
    mine.isHeld = mine.page !== null && wouldDisturb(page);
    if (!mine.isHeld) Object.assign(mine, { page, readAt: page.unavailable.length ? "" : now, isDrawn: false });
    // Whoever has paged up to the newest records follows them again.
    if (!mine.isOldestFirst && !page.hasNewer) mine.from = {};
    mine.restsUntil = performance.now() + REST * (performance.now() - began);
    mine.failure = "";
  } catch (error) {
    mine.failure = /** @type {Error} */ (error).message;
    mine.isDrawn = false;
  }
  Object.assign(mine, { isLoading: false, progress: "" });
  redraw();
}

function drawAgain() {
  shown.isDrawn = false;
  redraw();
}

/** @param {KafkaRecord} record */
async function loadInFull(record) {
  const mine = shown, { keyAs, valueAs } = mine.filter;
  const query = { partition: record.partition, offset: record.offset, limit: 1, maxBytes: MOST_BYTES, keyAs, valueAs };
  try {
    const [found] = (await readPage(mine.topic?.topic ?? "", query)).records;
    if (found?.offset === record.offset) mine.inFull.set(keyOf(record), found);
    else mine.failure = "This record has been deleted from the log.";
  } catch (error) {
    mine.failure = /** @type {Error} */ (error).message;
  }
  drawAgain();
}

/**
 * Links to the subjects that have a schema. They appear once they are loaded.
 * @param {number} id
 */
function subjectsOf(id) {
  const { versions, topic } = shown;
  if (id && !versions.has(id)) {
    versions.set(id, []);
    versionsOf(id, topic?.topic ?? "").then(found => versions.set(id, found) && drawAgain());
  }
  return versions.get(id)?.flatMap(({ subject, version }) =>
    [" · ", make("a", { href: href("schemas", subject, String(version)) }, `${subject} v${version}`)]) ?? [];
}

/** @param {KafkaRecord} listed */
function opened(listed) {
  const inFull = shown.inFull.get(keyOf(listed));
  return details({ ...inFull ?? listed, transaction: listed.transaction }, {
    subjectsOf,
    loadInFull: inFull ? null : () => loadInFull(listed),
    resend: () => resend(shown.topic?.topic ?? "", listed),
  });
}

/** @param {KafkaRecord} record */
function row(record) {
  const key = keyOf(record), isOpen = shown.toggled.has(key) !== field("open-all").checked;
  const onclick = () => {
    if (!shown.toggled.delete(key)) shown.toggled.add(key);
    drawAgain();
  };
  return make("div", { class: `record ${record.transaction ?? ""}`, "data-key": key },
    make("button", { onclick, "aria-expanded": String(isOpen) }, summary(record)),
    isOpen && opened(record));
}

/** @param {RecordPage} page */
function status({ records, older, hasNewer, stoppedEarly, unavailable }) {
  const aborted = records.filter(record => record.transaction === "aborted").length;
  const isPart = older || hasNewer || unavailable.length;
  return [
    counted(records.length, isFiltered(shown.filter) ? "matching record" : "record"), isPart ? " on this page" : "",
    aborted ? `, ${aborted} aborted` : "", records.length > 1 ? `, ${shown.isOldestFirst ? "oldest" : "newest"} first. ` : ". ",
    stoppedEarly && isFiltered(shown.filter) ? "Go to the next page to continue searching. " : "",
    shown.linked !== null && records[0]?.offset !== shown.linked && !unavailable.length
      && make("span", { class: "warn" }, `There is no record at offset ${shown.linked}. `),
    shown.isLong ? "This search is not updated live. " : "",
    shown.isHeld ? "Live updates are paused while you read. " : "",
    shown.saved && `Downloaded ${counted(shown.saved.found, "record")}. `,
  ];
}

/**
 * Says what a page or a download could not cover, so that "no match" is never claimed for records that were not compared.
 * @param {RecordPage} page
 */
function gaps(page) {
  const { unavailable } = page, { undecoded, whyUndecoded } = shown.saved ?? page, isSearch = isFiltered(shown.filter);
  const consequence = isSearch ? `, so the ${shown.saved ? "download" : "search"} may have missed matches`
    : shown.saved ? ", so the file has the raw bytes" : "";
  const listed = unavailable.slice(0, LISTED).join(", ") + (unavailable.length > LISTED ? ", …" : "");
  const which = unavailable.length === 1 ? `Partition ${listed} is` : `${unavailable.length} partitions (${listed}) are`;

  return [
    undecoded > 0 && `${counted(undecoded, "record")} could not be decoded${consequence}. For example, ${whyUndecoded}. `,
    unavailable.length > 0
      && `${which} unavailable, so an unknown number of records is ${isSearch ? "not searched" : "missing"}.`,
  ].filter(Boolean).join("");
}

/** @param {Topic} topic */
export function drawRecords(topic) {
  choose(topic);
  const { page, failure } = shown;
  drawPartitionChoice(topic);
  update(byId("record-status"), shown.progress || (page ? status(page) : !failure && "Reading…"),
    make("span", { class: "bad" }, failure));
  update(byId("record-gaps"), (page && gaps(page)) || null);
  byId("stop").hidden = !shown.progress;
  byId("older").ariaDisabled = String(!page?.older);
  byId("newer").ariaDisabled = String(!page?.hasNewer);
  if (shown.isDrawn) return;
  shown.isDrawn = true;
  const rows = page?.records.map(row) ?? [];
  update(byId("record-list"), shown.isOldestFirst ? rows : rows.reverse(),
    page?.records.length === 0 && empty(isFiltered(shown.filter) ? "No matching records found." : "No records here."));
}

async function save() {
  if (shown.isDownloading || !field("where").reportValidity()) return;
  // The file and the list must have the same filter.
  if (queryOfForm() !== place().query) search();
  const mine = shown, { from, filter, isOldestFirst } = selection();
  if (!mine.topic) return;
  await loadRecords(mine.topic);

  Object.assign(mine, { isDownloading: true, failure: "", saved: null });
  try {
    mine.saved = await download(mine.topic, filter, isOldestFirst ? from : { offset: 0 }, progressOf("Downloading"));
  } catch (error) {
    state.failedChange = /** @type {Error} */ (error).message;
  }
  Object.assign(mine, { isDownloading: false, progress: "" });
  redraw();
}

/** @param {Query} from */
function turn(from, filter = shown.filter, isOldestFirst = shown.isOldestFirst) {
  if (place().record) setAddress("");
  // The old rows stay until the new ones are here, or the window would scroll.
  shown = { ...newSearch(shown.topic, filter, from, isOldestFirst), isDrawn: true };
  refresh();
}

function search() {
  const { from, filter, isOldestFirst } = selection();
  setAddress(queryOfForm());
  turn(from, filter, isOldestFirst);
}

byId("seek").onsubmit = event => {
  event.preventDefault();
  search();
};
byId("stop").onclick = () => (shown.isStopped = true);
byId("download").onclick = save;
byId("older").onclick = () => shown.page?.older && turn({ before: shown.page.older });
byId("newer").onclick = () => shown.page?.hasNewer && turn({ after: shown.page.newer });
byId("records-live").onchange = refresh;
byId("open-all").onchange = () => {
  shown.toggled.clear();
  drawAgain();
};
addEventListener("recordschanged", () => {
  // The newest page without a filter shows the change.
  if (place().query) setAddress(decodersOf(place().query));
  shown = newSearch(null);
  refresh();
});
