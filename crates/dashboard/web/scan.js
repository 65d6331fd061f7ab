// Reads records page by page, for a search or a download. The server reads only so much for one request.

import { read } from "./api.js";
import { make } from "./dom.js";

/** @import { Query, RecordPage, Topic } from "./api.js" */
/** @typedef {{isStopped: boolean, onPage: (found: number, share: number) => void}} Progress */

/** The most bytes of a key or value that the server gives. */
export const MOST_BYTES = 1024 * 1024;
const DOWNLOAD_PAGE = 1000;
/** A browser keeps the whole file until it is saved. */
const DOWNLOAD_MIB = 256;

/**
 * @param {string} topic
 * @param {Query} query
 * @returns {Promise<RecordPage>}
 */
export const readPage = async (topic, query) => (await read("records", { topic, ...query })).page;

/**
 * The share of the offsets that lie before a cursor.
 * @param {Topic} topic
 * @param {string | null} cursor
 */
function shareBefore({ partitions }, cursor) {
  const offsets = cursor?.split(".") ?? [];
  let before = 0, all = 0;
  for (const { partition, start, end } of partitions) {
    if (!offsets[partition] || start === null || end === null) continue;
    before += Math.min(Number(offsets[partition]), end) - start;
    all += end - start;
  }
  return all ? before / all : Number(cursor !== null);
}

/**
 * Reads until it has `limit` records, or the log ends.
 * @param {Topic} topic
 * @param {Query} filter
 * @param {Query} from
 * @param {number} limit
 * @param {Progress} progress
 */
export async function fillPage(topic, filter, from, limit, progress) {
  const isForward = "after" in from || "offset" in from || "time" in from;
  let page = await readPage(topic.topic, { ...filter, ...from, limit });

  while (page.stoppedEarly && (isForward ? page.hasNewer : page.older) && page.records.length < limit && !progress.isStopped) {
    progress.onPage(page.records.length, isForward ? shareBefore(topic, page.newer) : 1 - shareBefore(topic, page.older));
    const cursor = isForward ? { after: page.newer } : { before: page.older };
    /** @type {RecordPage} */
    const more = await readPage(topic.topic, { ...filter, ...cursor, limit: limit - page.records.length });

    const [older, newer] = isForward ? [page, more] : [more, page];
    const records = [...older.records, ...newer.records], unavailable = [...new Set([...page.unavailable, ...more.unavailable])];
    const undecoded = page.undecoded + more.undecoded, whyUndecoded = page.whyUndecoded ?? more.whyUndecoded;
    const cursors = { older: older.older, newer: newer.newer, hasNewer: newer.hasNewer };
    page = { ...more, ...cursors, records, unavailable, undecoded, whyUndecoded };
  }
  return page;
}

/**
 * Saves all matching records as JSON lines, up to the ends that `topic` has. An incomplete file is not saved.
 * Returns how many records it has, and how many were read but could not be decoded.
 * @param {Topic} topic
 * @param {Query} filter
 * @param {Query} from
 * @param {Progress} progress
 */
export async function download(topic, filter, from, progress) {
  let file = new Blob();
  const outcome = { found: 0, undecoded: 0, whyUndecoded: /** @type {string | null} */ (null) };
  for (let cursor = from; ;) {
    const page = await readPage(topic.topic, { ...filter, ...cursor, limit: DOWNLOAD_PAGE, download: "true" });
    if (progress.isStopped) return null;
    if (page.unavailable.length) throw new Error(`Cannot download, because partition ${page.unavailable[0]} is unavailable.`);

    file = new Blob([file, page.records.map(record => record.line).join("")], { type: "application/jsonl" });
    if (file.size > DOWNLOAD_MIB * 2 ** 20) throw new Error(`The file exceeds ${DOWNLOAD_MIB} MiB. Use minikafka export.`);

    outcome.found += page.records.length;
    outcome.undecoded += page.undecoded;
    outcome.whyUndecoded ??= page.whyUndecoded;

    const share = shareBefore(topic, page.newer);
    if (!page.hasNewer || share >= 1) break;
    progress.onPage(outcome.found, share);
    cursor = { after: page.newer };
  }

  const href = URL.createObjectURL(file);
  make("a", { href, download: `${topic.topic}.jsonl` }).dispatchEvent(new MouseEvent("click"));
  URL.revokeObjectURL(href);
  return outcome;
}
