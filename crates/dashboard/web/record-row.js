// One record in the list, closed or opened. The server has decoded it, and a search finds all the text that it has sent.
// What is added here, such as `null` or `int64`, is a note that cannot be selected.

import { make, tag } from "./dom.js";
import { coloured, counted, time } from "./format.js";

/** @import { Datum, KafkaRecord } from "./api.js" */
/** @import { Child } from "./dom.js" */
/** @typedef {(id: number, part: string) => (string | Element)[]} SubjectsOf links to the subjects that have a schema */

const PREVIEW_CHARS = 240;
const HELD = "A transaction before it is open, so read_committed consumers do not get it yet.";
const UNKNOWN_FIELDS = "It has fields that its schema lacks. They are not shown, so only Send again or a download keeps them.";

/** @param {string} text */
const note = text => make("span", { class: "soft note" }, text);

/**
 * @param {Datum | null} datum
 * @param {number} chars
 */
function inline(datum, chars = PREVIEW_CHARS) {
  if (!datum?.text) return note(datum ? "empty" : "null");
  return [datum.label && note(`${datum.label} `), datum.text.slice(0, chars)];
}

/** @param {Datum | null} datum */
function whole(datum) {
  if (!datum?.expanded) return make("pre", {}, inline(datum, Infinity));
  return datum.form === "hex" ? make("pre", { class: "hex" }, datum.expanded) : make("pre", {}, coloured(datum.expanded));
}

/**
 * @param {Datum | null} datum
 * @param {string} part
 * @param {SubjectsOf} subjectsOf
 */
function decodingNote(datum, part, subjectsOf) {
  const [id, format] = datum?.schema ?? [];
  return [
    id === undefined ? [] : make("p", { class: "soft" }, `${format} schema ${id || ""}`, subjectsOf(id, part),
      datum?.message && ` · message ${datum.message}`),
    datum?.hasUnknownFields ? make("p", { class: "warn" }, UNKNOWN_FIELDS) : [],
    datum?.error ? make("p", { class: "warn" }, `Not decoded: ${datum.error}.`) : [],
  ].flat();
}

/**
 * @param {KafkaRecord} record
 * @param {{subjectsOf: SubjectsOf, loadInFull: (() => void) | null, resend: () => void}} actions
 */
export function details(record, { subjectsOf, loadInFull, resend }) {
  const { key, value, headers } = record.shown;
  /** @type {(name: string, ...content: Child[]) => Element[]} */
  const part = (name, ...content) => [make("dt", {}, name), make("dd", {}, content)];
  const facts = [`Partition ${record.partition}`, `offset ${record.offset}`, `timestamp ${record.timestamp}`,
    record.valueBytes !== undefined && `value of ${counted(record.valueBytes, "byte")}`,
    record.transaction && `transaction ${record.transaction}`];

  return make("dl", {},
    part("Key", whole(key), ...decodingNote(key, "key", subjectsOf)),
    part("Value", whole(value), ...decodingNote(value, "value", subjectsOf)),
    headers.flatMap(([name, datum]) => part("Header", make("pre", { class: "json-name" }, name), whole(datum))),
    record.cut ? part("", tag("truncated", "warn"),
      loadInFull && make("button", { onclick: loadInFull }, "Load up to 1 MiB")) : null,
    part("", make("span", { class: "soft" }, facts.filter(Boolean).join(" · ")),
      make("button", { class: "steers resend", onclick: resend }, "Send again")));
}

/** @param {KafkaRecord & {held?: boolean}} record */
export function summary({ timestamp, partition, offset, transaction, held, shown: { key, value } }) {
  const error = key?.error ?? value?.error;
  const isIncomplete = key?.hasUnknownFields || value?.hasUnknownFields;
  return [
    time(timestamp),
    make("span", { class: "soft" }, `${partition}:${offset}`),
    make("span", { class: "key", title: key?.text.slice(0, PREVIEW_CHARS) ?? "" }, inline(key)),
    make("span", { class: "value" }, inline(value)),
    make("span", {},
      error && make("span", { title: error }, tag("not decoded", "warn")),
      isIncomplete && make("span", { title: UNKNOWN_FIELDS }, tag("unknown fields", "warn")),
      held && make("span", { title: HELD }, tag("held back", "warn")),
      transaction === "aborted" && tag("aborted", "bad"),
      transaction === "open" && tag("not committed yet", "warn")),
  ];
}
