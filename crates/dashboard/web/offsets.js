// The dialog that resets the offsets of a group. It commits only the offsets that its preview shows, and only while that holds.

import { change } from "./api.js";
import { byId, dialog, field, make, soft, update } from "./dom.js";
import { count, counted, date } from "./format.js";
import { refresh, state } from "./state.js";
import { table } from "./table.js";

/** @import { Group } from "./api.js" */
/**
 * @typedef {{topic: string, partition: number, current: number | null, offset: number, distance: number | null,
 *   lag: number, adjustment: keyof typeof ADJUSTMENTS | null}} Preview
 */

const POSITIONS = { earliest: "the start of the log", latest: "the end of the log", time: "a time", offset: "an offset" };
const ADJUSTMENTS = {
  beforeStart: "Clamped to the start",
  beyondEnd: "Clamped to the end",
  noLaterRecord: "No later record, so the end",
};
/** The preview waits this long for the next keystroke. */
const TYPING_MS = 200;
const HOUR_MS = 3_600_000;

/**
 * @param {string | number} value
 * @param {string | number} text
 */
const option = (value, text = value) => make("option", { value }, text);
/**
 * @param {string} text
 * @param {Element} input
 */
const labelled = (text, input) => make("label", { class: "grow" }, text, input);

document.body.append(make("dialog", { id: "offsets-dialog", "aria-labelledby": "offsets-title" }, make("form", {},
  make("h2", { id: "offsets-title" }),
  make("div", { class: "bar" },
    labelled("Topic", make("select", { id: "offsets-topic" })),
    labelled("Partition", make("select", { id: "offsets-partition" }))),
  make("div", { class: "bar" },
    labelled("Continue from",
      make("select", { id: "offsets-to" }, Object.entries(POSITIONS).map(([value, text]) => option(value, text)))),
    labelled("Local time", make("input", { id: "offsets-time", type: "datetime-local", step: 1, required: "" })),
    labelled("Offset",
      make("input", { id: "offsets-offset", type: "number", min: 0, max: Number.MAX_SAFE_INTEGER, required: "" }))),
  make("div", { id: "offsets-preview" }),
  make("p", { id: "offsets-summary", role: "status" }),
  make("p", { id: "offsets-text", class: "soft" }),
  make("p", { id: "offsets-error", role: "alert" }),
  make("div", { class: "bar end" },
    make("button", { type: "button" }, "Cancel"),
    make("button", { id: "offsets-submit", type: "submit", class: "primary" }, "Reset offsets")))));

/** @type {Pick<Group, "group" | "offsets">} */
let target = { group: "", offsets: [] };
/** @type {Preview[]} */
let shown = [];
/** Counts how often the dialog was opened, so that each time its table starts without a filter. */
let openings = 0;
/** Counts the changes of the form, so that the response for an earlier one is dropped. */
let revision = 0;

const open = dialog("offsets-dialog", async () => {
  const partitions = shown.map(({ topic, partition }) => [topic, partition]);
  const previewed = shown.map(({ current, offset }) => ({ current, offset }));
  await change({ setOffsets: { group: target.group, partitions, to: { previewed } } }).catch(async failure => {
    // The preview may be outdated, or a part of it may have been committed.
    await preview(0);
    throw failure;
  });
  refresh();
});

/** As in kafka-consumer-groups, a topic stands for all its partitions, and all topics for the partitions of the group. */
function scope() {
  const topic = field("offsets-topic").value, partition = field("offsets-partition").value;
  if (!topic) return { partitions: target.offsets.map(row => [row.topic, row.partition]) };
  return partition ? { partitions: [[topic, Number(partition)]] } : { topics: [topic] };
}

/** Null while the time or the offset is incomplete. */
function position() {
  const to = field("offsets-to").value;
  if (to !== "time" && to !== "offset") return to;
  const input = field(`offsets-${to}`);
  if (!input.validity.valid) return null;
  return to === "time" ? { time: new Date(input.value).getTime() } : { offset: input.valueAsNumber };
}

/** @param {Preview} row */
function effect({ distance, lag }) {
  if (distance === null) return `${count(lag)} to read`;
  if (distance === 0) return soft("no change");
  return `${count(Math.abs(distance))} ${distance < 0 ? "repeated" : "skipped"}`;
}

/** @param {Preview} row */
const notes = ({ current, distance, adjustment }) =>
  [current !== null && distance === null && "Was out of range", adjustment && ADJUSTMENTS[adjustment]].filter(Boolean);

/** @param {Preview[]} rows */
function summary(rows) {
  const sum = (/** @type {(row: Preview) => number} */ number) => rows.reduce((sum, row) => sum + Math.max(number(row), 0), 0);
  const repeated = sum(row => -(row.distance ?? 0)), skipped = sum(row => row.distance ?? 0);
  const unknown = rows.filter(row => row.distance === null).length, lag = `The lag will be ${count(sum(row => row.lag))}.`;
  if (unknown === rows.length) return lag;
  const without = unknown ? `, not counting ${counted(unknown, "partition")} without a valid offset` : "";
  return `${counted(repeated, "record")} will be repeated and ${count(skipped)} skipped${without}. ${lag}`;
}

function drawPreview() {
  const name = (/** @type {Preview} */ row) => `${row.topic}-${row.partition}`;
  const rows = [...shown].sort((a, b) => Math.abs(b.distance ?? b.lag) - Math.abs(a.distance ?? a.lag));
  update(byId("offsets-preview"), rows.length > 0 && table(["Partition", "#Current", "#New", "Records"], rows, name, row => [
    name(row), row.current === null ? soft("none") : count(row.current), count(row.offset),
    [effect(row), ...notes(row).map(note => make("div", { class: "soft" }, note))]], { name: `preview ${openings}` }));
}

/**
 * @param {Preview[]} rows
 * @param {string} [instead] what to say if there are none
 */
function show(rows, instead) {
  shown = rows;
  drawPreview();
  update(byId("offsets-summary"), rows.length ? summary(rows) : instead);
  field("offsets-submit").disabled = rows.length === 0;
}

/** @param {number} delay in milliseconds */
async function preview(delay) {
  const own = ++revision, chosen = field("offsets-to").value;
  for (const kind of ["time", "offset"]) {
    const input = field(`offsets-${kind}`);
    /** @type {HTMLElement} */ (input.parentElement).hidden = input.disabled = kind !== chosen;
  }
  field("offsets-submit").disabled = true;
  update(byId("offsets-error"));

  const to = position();
  if (!to) return show([], chosen === "time" ? "Enter a date and a time." : "Enter an offset of 0 or more.");
  await new Promise(resolve => setTimeout(resolve, delay));
  if (own !== revision) return;

  try {
    const rows = await change({ setOffsets: { group: target.group, ...scope(), to, dryRun: true } });
    if (own === revision) show(rows);
  } catch (error) {
    if (own !== revision) return;
    show([]);
    update(byId("offsets-error"), /** @type {Error} */ (error).message);
  }
}

/** @param {number} [chosen] */
function listPartitions(chosen) {
  const select = field("offsets-partition"), own = target.offsets.filter(row => row.topic === field("offsets-topic").value);
  select.replaceChildren(option("", "All partitions"), ...own.map(row => option(row.partition)));
  select.value = String(chosen ?? "");
  select.disabled = own.length === 0;
}

/** @param {Group} group */
function remarks({ kind, members }) {
  const running = state.cluster ? "Running consumers are removed from the group, and rejoin at the new offsets. "
    + "If they keep committing, no preview holds, so stop them first."
    : "The group has members. Stop its consumers first.";
  return [
    members?.length && running,
    kind === "share" && "A share group also forgets which records it has acknowledged, and their delivery counts.",
    kind === "streams" && "The application's state stores and internal topics are not cleared.",
    "The counts include transaction markers and records that compaction has removed.",
  ].filter(Boolean).join(" ");
}

/**
 * Opens the dialog.
 * @param {Group} group
 * @param {{title?: string, topic?: string, partition?: number, offset?: number}} [preset]
 */
export function resetOffsets(group, { title, topic, partition, offset } = {}) {
  target = group;
  openings++;
  update(byId("offsets-title"), title ?? `Reset offsets of ${group.group}`);
  update(byId("offsets-text"), remarks(group));

  const topics = [...new Set(group.offsets.map(row => row.topic))];
  field("offsets-topic").replaceChildren(option("", "All topics"), ...topics.map(topic => option(topic)));
  field("offsets-topic").value = topic ?? (topics.length === 1 ? topics[0] : "");
  listPartitions(partition);
  field("offsets-to").value = offset === undefined ? "earliest" : "offset";
  field("offsets-offset").value = String(offset ?? "");
  field("offsets-time").value = date(Date.now() - HOUR_MS).replace(/\.\d+$/, "");

  show([], "Loading the preview…");
  preview(0);
  open();
}

addEventListener("redraw", () => byId("offsets-dialog").hasAttribute("open") && drawPreview());
byId("offsets-topic").onchange = () => {
  listPartitions();
  preview(0);
};
for (const name of ["partition", "to"]) byId(`offsets-${name}`).onchange = () => preview(0);
for (const name of ["time", "offset"]) byId(`offsets-${name}`).oninput = () => preview(TYPING_MS);
