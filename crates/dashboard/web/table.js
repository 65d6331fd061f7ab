// Tables. A long one can be sorted by any column and filtered, and shows only its first rows.

import { empty, make, soft } from "./dom.js";
import { place, redraw } from "./state.js";

/** @import { Child } from "./dom.js" */
/**
 * What the visitor has chosen for a table. Without a column, the rows keep the order that they are given in.
 * @typedef {{filter: string, column: number | null, isDescending: boolean}} Choice
 */

/** A browser draws more rows than this too slowly to do it each second. */
export const ROWS = 500;
/** A table with more rows than this is long. */
const SHORT_ROWS = 12;
const UNITS = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
const TEXTS = new Intl.Collator("en", { numeric: true });

/** @type {Map<string, Choice>} by the name of the table */
const choices = new Map();

/** @param {string} name */
function choiceFor(name) {
  const choice = choices.get(name) ?? { filter: "", column: null, isDescending: false };
  choices.set(name, choice);
  return choice;
}

/**
 * The number that a cell shows, such as `≥ 1,200` or `1.5 MiB`. NaN if it is unknown.
 * @param {string} text
 */
function numberIn(text) {
  const [, digits, unit] = /(\d[\d,.]*) ?(\w*)/.exec(text) ?? [];
  return parseFloat(digits?.replaceAll(",", "")) * 1024 ** (UNITS.indexOf(unit) + 1);
}

/**
 * Unknown numbers come last in both directions.
 * @param {Element[]} rows
 * @param {number} column
 * @param {{isNumeric: boolean, isDescending: boolean}} how
 */
function sorted(rows, column, { isNumeric, isDescending }) {
  const sign = isDescending ? -1 : 1;
  const entries = rows.map(row => {
    const text = row.children[column].textContent ?? "";
    return { row, text, number: numberIn(text) };
  });
  entries.sort((a, b) => {
    if (!isNumeric) return sign * TEXTS.compare(a.text, b.text);
    return Number(Number.isNaN(a.number)) - Number(Number.isNaN(b.number)) || sign * (a.number - b.number) || 0;
  });
  return entries.map(({ row }) => row);
}

/**
 * The rows that the filter names, as `orders-5` or `5` names a partition, or else those that have each of its words.
 * @param {Element[]} rows
 * @param {string} filter
 */
function filtered(rows, filter) {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean), name = words.join("-");
  const named = rows.filter(row => {
    const key = row.getAttribute("data-key")?.toLowerCase().split(" ")[0];
    return key === name || (/^\d+$/.test(name) && key?.endsWith(`-${name}`));
  });
  if (named.length) return named;

  return rows.filter(row => {
    const text = [...row.children].map(cell => cell.textContent).join(" ").toLowerCase();
    return words.every(word => text.includes(word));
  });
}

/**
 * @param {string} head
 * @param {number} column
 * @param {Choice | null} choice null if the table cannot be sorted
 */
function headCell(head, column, choice) {
  const isNumeric = head.startsWith("#"), text = head.replace("#", ""), kind = isNumeric ? "number" : null;
  if (!choice || !text) return make("th", { class: kind }, text);

  const isChosen = choice.column === column, direction = choice.isDescending ? "descending" : "ascending";
  const onclick = () => {
    Object.assign(choice, { column, isDescending: isChosen ? !choice.isDescending : isNumeric });
    redraw();
  };
  return make("th", { class: kind, "aria-sort": isChosen ? direction : null }, make("button", { type: "button", onclick }, text));
}

/**
 * @param {string} name
 * @param {string} filter
 * @param {string} amount
 */
const filterBar = (name, filter, amount) => make("div", { class: "bar", "data-key": name },
  // The input belongs to no form, or Enter would send the dialog that it stands in.
  make("input",
    { type: "search", form: "", value: filter, placeholder: "Filter", "aria-label": "Filter the table", "data-table": name }),
  soft(amount));

/**
 * A head that begins with `#` stands over numbers.
 * @template T
 * @param {string[]} heads
 * @param {T[]} items the worst first
 * @param {(item: T) => string | number} key
 * @param {(item: T) => (Child | Child[])[]} cells
 * @param {{hasOwnFilter?: boolean, name?: string}} options the name tells tables with the same heads apart
 */
export function table(heads, items, key, cells, { hasOwnFilter = false, name: own = "" } = {}) {
  const { view, name: subject } = place(), name = JSON.stringify([view, subject, heads, own]);
  const choice = choiceFor(name), { filter, column, isDescending } = choice;
  const isLong = items.length > SHORT_ROWS || Boolean(filter) || column !== null;

  // Rows beyond the limit are made only if they may move up.
  const kinds = heads.map(head => ({ class: head.startsWith("#") ? "number" : null }));
  const all = (filter || column !== null ? items : items.slice(0, ROWS)).map(item =>
    make("tr", { "data-key": key(item) }, cells(item).map((cell, at) => make("td", kinds[at], cell))));
  const matching = filter ? filtered(all, filter) : all;
  const rows = column === null ? matching : sorted(matching, column, { isNumeric: heads[column].startsWith("#"), isDescending });

  const total = filter ? rows.length : items.length;
  const head = make("tr", {}, heads.map((text, at) => headCell(text, at, isLong ? choice : null)));
  return make("div", { class: "table" },
    isLong && !hasOwnFilter && filterBar(name, filter, `${filter ? `${total} of ` : ""}${items.length} rows`),
    make("div", { class: "scroll" }, make("table", {}, make("thead", {}, head), make("tbody", {}, rows.slice(0, ROWS)))),
    total > ROWS && empty(`${total - ROWS} more are not shown. Sort or filter to see them.`));
}

addEventListener("input", ({ target }) => {
  if (!(target instanceof HTMLInputElement) || !target.dataset.table) return;
  choiceFor(target.dataset.table).filter = target.value;
  redraw();
});
