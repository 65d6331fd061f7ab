// One page of the records of a topic: paging, seeking and searching.

import { byId, empty, field, hasSelection, make, update } from "./dom.js";
import { count, counted } from "./format.js";
import { resend } from "./produce.js";
import { details, summary } from "./record-row.js";
import { decodersOf, fillForm, isFiltered, queryOfForm, selection, splitCursor } from "./record-search.js";
import { MOST_BYTES, download, fillPage, readPage } from "./scan.js";
import { versionsOf } from "./schemas.js";
import { href, place, recordHref, redraw, refresh, state } from "./state.js";

/** @import { KafkaRecord, Query, RecordPage, Topic } from "./api.js" */
/** @import { Written } from "./produce.js" */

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
  /** @type {Map<string, {subject: string, version: number}[]>} where the schema of each part and id is registered */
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
/** @type {Written | null} the record that the visitor has just produced */
let written = null;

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
  shown = newSearch(topic, filter, splitCursor(query).cursor ?? from, isOldestFirst);
  if (written?.topic !== topic.topic) written = null;
  if (offset) Object.assign(shown, { filter: { ...filter, partition }, linked: Number(offset) });
}

/**
 * Puts a search into the address. That also removes a linked record, so that the same link works again.
 * @param {string} query
 * @param {"pushState" | "replaceState"} how
 */
function setAddress(query, how = "pushState") {
  if (addressed() !== `?${query}`) history[how](null, "", href("topics", shown.topic?.topic ?? "") + (query && `?${query}`));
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
    // A partition or the registry may come back without any new record.
    const isIncomplete = page.unavailable.length > 0 || page.whyUndecoded?.includes("Schema Registry");
    if (!mine.isHeld) Object.assign(mine, { page, readAt: isIncomplete ? "" : now, isDrawn: false });
    // Whoever has paged up to the newest records follows them again.
    if (!mine.isOldestFirst && !page.hasNewer) {
      mine.from = {};
      const { search, cursor } = splitCursor(place().query);
      if (cursor && mine === shown && addressed() === followed) setAddress(search, "replaceState");
    }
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
 * @param {string} part
 */
function subjectsOf(id, part) {
  const { versions, topic } = shown;
  const key = `${part} ${id}`;
  if (id && !versions.has(key)) {
    versions.set(key, []);
    versionsOf(id, topic?.topic ?? "", part).then(found => versions.set(key, found) && drawAgain());
  }
  return versions.get(key)?.flatMap(({ subject, version }) =>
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
  const held = records.filter(record => "held" in record && record.held).length;
  const isPart = older || hasNewer || unavailable.length;
  return [
    counted(records.length, isFiltered(shown.filter) ? "matching record" : "record"), isPart ? " on this page" : "",
    aborted ? `, ${aborted} aborted` : "", records.length > 1 ? `, ${shown.isOldestFirst ? "oldest" : "newest"} first. ` : ". ",
    held > 0 && `An open transaction holds ${counted(held, "record")} back from read_committed consumers. `,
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

/** @param {Written} record */
function confirmation({ topic, partition, offset }) {
  const where = `partition ${partition}`;
  return make("strong", { id: "written", role: "status" }, "Produced to ",
    offset === null ? where : make("a", { href: recordHref(topic, partition, offset) }, `${where} at offset ${offset}`), ". ");
}

function noMatch() {
  if (!isFiltered(shown.filter)) return [empty("No records here.")];
  const hint = "A field's path begins at the top of the JSON value, and its whole value must be equal, in the same case. "
    + 'Examples: customer.name="Ann Lee", total=20, items[0].sku=A1, or items.sku=A1 for any item.';
  return [empty(`No matching records found. ${shown.filter.field ? hint : ""}`)];
}

/** @param {Topic} topic */
export function drawRecords(topic) {
  choose(topic);
  const { page, failure } = shown;
  drawPartitionChoice(topic);
  update(byId("record-status"), written && confirmation(written),
    shown.progress || (page ? status(page) : !failure && "Reading…"), make("span", { class: "bad" }, failure));
  update(byId("record-gaps"), (page && gaps(page)) || null);
  byId("stop").hidden = !shown.progress;
  byId("older").ariaDisabled = String(!page?.older);
  byId("newer").ariaDisabled = String(!page?.hasNewer);
  if (shown.isDrawn) return;
  shown.isDrawn = true;
  const rows = page?.records.map(row) ?? [];
  update(byId("record-list"), shown.isOldestFirst ? rows : rows.reverse(),
    page?.records.length === 0 && noMatch());
}

async function save() {
  if (shown.isDownloading || !field("where").reportValidity()) return;
  // The file and the list must have the same filter.
  if (queryOfForm() !== splitCursor(place().query).search) search();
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
  written = null;
  // The old rows stay until the new ones are here, or the window would scroll.
  shown = { ...newSearch(shown.topic, filter, from, isOldestFirst), isDrawn: true };
  refresh();
}

/** @param {Record<string, string>} cursor */
function turnTo(cursor) {
  // The link to a record stands for the search that it has put into the form.
  const search = place().record ? queryOfForm() : splitCursor(place().query).search;
  setAddress([search, new URLSearchParams(cursor).toString()].filter(Boolean).join("&"));
  turn(cursor);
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
byId("older").onclick = () => shown.page?.older && turnTo({ before: shown.page.older });
byId("newer").onclick = () => shown.page?.hasNewer && turnTo({ after: shown.page.newer });
byId("records-live").onchange = refresh;
byId("open-all").onchange = () => {
  shown.toggled.clear();
  drawAgain();
};
addEventListener("recordschanged", event => {
  written = event instanceof CustomEvent ? event.detail : null;
  // The newest page without a filter shows the change.
  if (place().query) setAddress(decodersOf(place().query));
  shown = newSearch(null);
  refresh();
});
