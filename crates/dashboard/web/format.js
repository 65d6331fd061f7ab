// Numbers, dates and JSON as people read them, and what people type as data.

import { make } from "./dom.js";

/** Longer JSON gets no colours: each of them is an element. */
const COLOURED_CHARS = 50_000;
/** Deeper JSON is not indented further, or its text would grow with the square of its depth. */
const DEEPEST = 32;
const JSON_TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"?|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+|\s+/g;

/**
 * What is not known is never shown as 0.
 * @param {number | null | undefined} number
 */
export const count = number => number?.toLocaleString("en") ?? "?";
/**
 * @param {number} number
 * @param {string} noun
 */
export const counted = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;

/** @typedef {{lag: number | null}[]} Lags A lag is negative if its commit is beyond the end, and then counts as unknown. */

/** @param {Lags} offsets */
export const knownLag = offsets => offsets.reduce((sum, { lag }) => sum + Math.max(lag ?? 0, 0), 0);

/**
 * The sum of the lags. It is a lower bound if some are unknown.
 * @param {Lags} offsets
 */
export function totalLag(offsets) {
  const known = offsets.filter(({ lag }) => lag !== null && lag >= 0).length;
  return known === 0 ? count(null) : `${known < offsets.length ? "≥ " : ""}${count(knownLag(offsets))}`;
}

/** @param {number} bytes */
export function size(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"], power = Math.floor(Math.log2(Math.max(bytes, 1)) / 10);
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)} ${units[power]}`;
}

/**
 * The local date and time, as in `2026-01-31 09:30:00.250`.
 * @param {number} ms
 */
export function date(ms) {
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  if (ms === -1) return "no timestamp";
  return Number.isNaN(local.getTime()) ? `${ms} ms` : local.toISOString().replace("T", " ").slice(0, -1);
}

/** @param {number} ms */
export const time = ms => make("span", { class: "time" }, date(ms));

/**
 * How long ago a time was, such as `3 minutes ago`.
 * @param {number} ms
 */
export function age(ms) {
  const seconds = Math.max(0, (Date.now() - ms) / 1000);
  const [unit, length] = /** @type {const} */ ([["day", 86_400], ["hour", 3600], ["minute", 60]])
    .find(([, length]) => seconds >= 2 * length) ?? ["second", 1];
  return `${counted(Math.floor(seconds / length), unit)} ago`;
}

/**
 * Colours JSON, or its beginning, without changing its text.
 * @param {string} json
 * @returns {(Node | string)[]}
 */
export function coloured(json) {
  if (json.length > COLOURED_CHARS) return [json];
  const tokens = json.match(JSON_TOKENS) ?? [];
  return tokens.map((token, at) => {
    if (/^[\s{}[\],:]/.test(token)) return token;
    const kind = tokens[at + 1] === ":" ? "name" : token.startsWith('"') ? "string" : "literal";
    return make("span", { class: `json-${kind}` }, token);
  });
}

/**
 * Indents a schema or an example that is an object or array of JSON. Only white space changes: as values of JavaScript,
 * large numbers would be rounded, and keys sorted or dropped.
 * @param {string} text
 * @returns {string | null} null if it is something else
 */
function indented(text) {
  if (!/^\s*[[{]/.test(text)) return null;
  try {
    JSON.parse(text);
  } catch {
    return null;
  }

  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, DEEPEST))}`;
  return text.replace(JSON_TOKENS, token => {
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    if (/^[[{,]$/.test(token)) return token + newLine();
    if (/^[\]}]$/.test(token)) return newLine() + token;
    return token === ":" ? ": " : token.trim();
  });
}

/** @param {string} schema */
export function whole(schema) {
  const json = indented(schema);
  return make("pre", {}, json === null ? schema : coloured(json));
}

/** @param {string} text JSON is indented, and other text stays as it is */
export const pretty = text => indented(text) ?? text;

/** @param {string} text */
export function hexToBase64(text) {
  const digits = text.replace(/\s/g, "");
  if (/[^0-9a-f]/i.test(digits) || digits.length % 2) throw new Error("Write each byte as two hex digits, such as 00 ff 1a.");
  return btoa(digits.replace(/../g, pair => String.fromCharCode(parseInt(pair, 16))));
}

/**
 * Reads lines of the form `name=value`.
 * @param {string} text
 * @returns {[string, string][]}
 */
export function pairs(text) {
  return text.split("\n").filter(line => line.trim()).map(line => {
    const at = line.indexOf("=");
    if (at < 0) throw new Error(`Expected name=value, but got: ${line}`);
    return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
  });
}

/**
 * Throws an error again. If it comes from the JSON parser, it says where to look, without the parser's terms.
 * @param {Error} error
 * @returns {never}
 */
export function explainSyntax(error) {
  error.message = error.message.replace(/invalid JSON: (.*) at line (\d+) column (\d+)/, (_, reason, line, column) =>
    reason.startsWith("EOF")
      ? "the JSON ends too early. Check its brackets and quotes"
      : `this is not JSON. Check the quotes and commas near line ${line}, column ${column}`);
  throw error;
}
