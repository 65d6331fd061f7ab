// Compares two texts line by line.

import { make } from "./dom.js";

/** Beyond this many pairs of lines, all lines between the first and the last change count as changed. */
const MOST_PAIRS = 4_000_000;

/**
 * Marks the lines that are not part of a longest common subsequence.
 * @param {string[]} older
 * @param {string[]} newer
 * @returns {string[]} each starts with `-`, `+` or a space
 */
function marked(older, newer) {
  if (older.length * newer.length > MOST_PAIRS) return [...older.map(line => `- ${line}`), ...newer.map(line => `+ ${line}`)];

  const common = Array.from({ length: older.length + 1 }, () => new Uint16Array(newer.length + 1));
  for (let a = older.length - 1; a >= 0; a--) {
    for (let b = newer.length - 1; b >= 0; b--) {
      common[a][b] = older[a] === newer[b] ? common[a + 1][b + 1] + 1 : Math.max(common[a + 1][b], common[a][b + 1]);
    }
  }

  const lines = [];
  for (let a = 0, b = 0; a < older.length || b < newer.length;) {
    if (older[a] === newer[b]) {
      lines.push(`  ${older[a++]}`);
      b++;
    } else {
      lines.push(a < older.length && common[a + 1][b] === common[a][b] ? `- ${older[a++]}` : `+ ${newer[b++]}`);
    }
  }
  return lines;
}

/** @param {string[]} texts the older and the newer one */
export function diff(texts) {
  const [older, newer] = texts.map(text => text.split("\n")), shorter = Math.min(older.length, newer.length);
  let head = 0, tail = 0;
  while (head < shorter && older[head] === newer[head]) head++;
  while (head + tail < shorter && older.at(-1 - tail) === newer.at(-1 - tail)) tail++;

  const [before, after] = [older.slice(0, head), older.slice(older.length - tail)].map(lines => lines.map(line => `  ${line}\n`));
  const middle = marked(older.slice(head, older.length - tail), newer.slice(head, newer.length - tail));
  return make("pre", { class: "diff" }, before.join(""),
    middle.map(line => make(line[0] === "-" ? "del" : line[0] === "+" ? "ins" : "span", {}, `${line}\n`)), after.join(""));
}
