// The form that selects records. Its content is also the query of the page's address, so a search can be shared.

import { byId, field } from "./dom.js";
import { date } from "./format.js";

/** @import { Query } from "./api.js" */

const form = /** @type {HTMLFormElement} */ (byId("seek"));
const controls = () => /** @type {NodeListOf<HTMLInputElement>} */ (form.querySelectorAll("[name]"));

/** @param {number} ms */
const localTime = ms => date(ms).slice(0, -4).replace(" ", "T");

export function showSeekFields() {
  for (const id of ["offset", "time"]) field(id).hidden = field(id).disabled = field("from").value !== id;
  field("time").value ||= localTime(Date.now() - 60_000);
}

/** The query for the address. A time is in milliseconds, so that it means the same in every time zone. */
export function queryOfForm() {
  const filled = [...controls()].filter(one => !one.disabled && (one.type === "checkbox" ? one.checked : one.value));
  /** @param {HTMLInputElement} one */
  const valueOf = one => (one.name === "time" ? String(new Date(one.value).getTime()) : one.value);
  return new URLSearchParams(filled.map(one => [one.name, valueOf(one)])).toString();
}

/**
 * The part of a query that only says how records are shown.
 * @param {string} query
 */
export const decodersOf = query =>
  new URLSearchParams([...new URLSearchParams(query)].filter(([name]) => name === "keyAs" || name === "valueAs")).toString();

/**
 * Splits the query of the address into the search, and the cursor of its page if it has one.
 * @param {string} query
 */
export function splitCursor(query) {
  const values = new URLSearchParams(query);
  const name = ["before", "after"].find(one => values.has(one));
  const cursor = name ? { [name]: values.get(name) ?? "" } : null;
  values.delete("before");
  values.delete("after");
  return { search: values.toString(), cursor };
}

/** @param {string} query */
export function fillForm(query) {
  const values = new URLSearchParams(query);
  for (const control of controls()) {
    const value = values.get(control.name) ?? "";
    if (control.type === "checkbox") control.checked = Boolean(value);
    else control.value = control.name === "time" && value ? localTime(Number(value)) : value;
    // The address may name a partition or a decoder that does not exist.
    if (control instanceof HTMLSelectElement && control.selectedIndex < 0) control.selectedIndex = 0;
  }
  showSeekFields();
}

/** What the form selects, as the server takes it. */
export function selection() {
  const start = field("from").value;
  /** @type {Record<string, Query>} */
  const starts = {
    oldest: { offset: 0 },
    offset: { offset: field("offset").valueAsNumber || 0 },
    time: { time: new Date(field("time").value).getTime() },
  };

  const [, path, equals] = /^\s*(.*?)\s*=\s*(.*?)\s*$/.exec(field("where").value) ?? [];
  /** @type {Query} */
  const filter = {
    search: field("search").value,
    ignoreCase: String(!field("match-case").checked),
    key: field("exact-key").value,
    field: path,
    equals,
    tombstones: field("tombstones").checked ? "true" : "",
    partition: field("partition").value,
    keyAs: field("key-as").value,
    valueAs: field("value-as").value,
  };
  return { from: starts[start] ?? {}, filter, isOldestFirst: Boolean(start) };
}

/** @param {Query} filter */
export const isFiltered = filter => Boolean(filter.search || filter.key || filter.field || filter.tombstones);

for (const id of ["from", "partition", "key-as", "value-as", "match-case", "tombstones"]) {
  byId(id).onchange = () => {
    showSeekFields();
    form.requestSubmit();
  };
}
for (const id of ["search", "exact-key", "where"]) byId(id).oninput = () => field(id).value || form.requestSubmit();
