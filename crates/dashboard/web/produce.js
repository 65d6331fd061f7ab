// The forms that write a new record, or send an existing one again.

import { change, read, readRegistry } from "./api.js";
import { byId, dialog, field, make, update } from "./dom.js";
import { counted, explainSyntax } from "./format.js";
import { encodingOf, entered, offerForms, showEncoding, typical, usualEncoding } from "./produce-part.js";
import { readPage } from "./scan.js";
import { href, place, state } from "./state.js";

/** @import { KafkaRecord } from "./api.js" */
/** @import { Encoding, Part } from "./produce-part.js" */
/**
 * @typedef {{topic: string, partition: number, offset: number | null}} Written
 * @typedef {{partitioner: string | null, alternatives: string[], keys: number, agreeing: number}} Placement
 */

/** @type {Part[]} */
const PARTS = ["key", "value"];
/** Among so many of the newest records, one is likely to have a key, and one to have a value. */
const SAMPLED_RECORDS = 50;
/** How long the form waits for the subjects, unless the records have shown that the registry works. */
const SUBJECTS_MS = 1500;

/** The topic that the form was opened for. */
let target = "";
/** @type {Encoding[]} the encodings of the key and the value that it was opened with */
let defaults = [];

/** @param {Written} written */
function showNewest(written) {
  // If the topic's records are open, their address stays, because it holds the chosen decoders.
  const { name, query } = place();
  if (name !== written.topic || !query) location.hash = href("topics", written.topic);
  dispatchEvent(new CustomEvent("recordschanged", { detail: written }));
}

/** Reads lines of the form `name=value`. Spaces in a value belong to it. */
function enteredHeaders() {
  return field("new-headers").value.split("\n").filter(line => line.trim()).map(line => {
    const at = line.indexOf("=");
    if (at < 0) throw new Error(`Expected name=value, but got: ${line}`);
    return [line.slice(0, at).trim(), line.slice(at + 1)];
  });
}

const openForm = dialog("record-dialog", async () => {
  const [key, value] = PARTS.map(entered);
  const partition = field("new-partition").value ? field("new-partition").valueAsNumber : null;
  const partitioner = field("new-partitioner").value;
  const produce = { topic: target, partition, partitioner, key, value, headers: enteredHeaders() };
  showNewest({ topic: target, ...await change({ produce }).catch(explainSyntax) });
});

/** @param {Error} error */
const complain = error => update(byId("record-alert"), error.message);

/**
 * Finds out how the topic's other producers write. A login that may only write learns less.
 * @param {string} topic
 */
async function study(topic) {
  /** @type {Promise<string[] | Error>} */
  const listing = state.about?.hasRegistry ? readRegistry("/subjects").catch(error => error) : Promise.resolve([]);
  /** @type {Promise<null>} */
  const deadline = new Promise(resolve => setTimeout(resolve, SUBJECTS_MS, null));
  /** @type {[KafkaRecord[], Placement | null]} */
  const [records, placement] = await Promise.all([
    readPage(topic, { limit: SAMPLED_RECORDS, maxBytes: 1 }).then(page => page.records, () => []),
    read("placement", { topic }).catch(() => null),
  ]);

  const newestFirst = records.reverse();
  const samples = PARTS.map(part => typical(newestFirst.map(record => record.shown[part])));
  const listed = await (samples.some(datum => datum?.schema) ? listing : Promise.race([listing, deadline]));
  const subjects = Array.isArray(listed) ? listed : null;
  const encodings = await Promise.all(PARTS.map((part, at) => usualEncoding(topic, part, subjects, samples[at])));
  return { subjects: subjects ?? [], encodings, placement, listing };
}

/** @param {Placement | null} placement */
function showPlacement(placement) {
  const note = byId("new-placement");
  const { partitioner = null, alternatives = [], keys = 0, agreeing = 0 } = placement ?? {};
  if (partitioner) field("new-partitioner").value = partitioner;
  note.className = agreeing < keys || alternatives.length ? "warn" : "soft";

  const share = `${agreeing} of ${counted(keys, "recent key")}`;
  const tied = [partitioner, ...alternatives].join(", ");
  if (alternatives.length) update(note, `Several partitioners fit ${share}: ${tied}. Choose that of the topic's producers.`);
  else if (partitioner) update(note, `Chosen because it fits ${share}.`);
  else if (keys) update(note, "No partitioner fits the recent keys. To follow a key's other records, enter their partition.");
  else update(note, "No keys could be read that show which partitioner other producers use.");
}

/** @param {string} topic */
export async function produceTo(topic) {
  byId("produce").ariaBusy = "true";
  const { subjects, encodings, placement, listing } = await study(topic);
  byId("produce").ariaBusy = null;

  // A draft does not fit another topic or subject. Its choices stay as long as the topic's records suggest no others.
  const keepsDraft = topic === target && encodings.every(({ form }, at) => form === defaults[at].form);
  const keepsChoices = keepsDraft && JSON.stringify(encodings) === JSON.stringify(defaults);
  const chosen = keepsChoices ? PARTS.map(encodingOf) : encodings;
  if (!keepsDraft) field("new-key").form?.reset();
  target = topic;
  defaults = encodings;

  update(byId("record-title"), `New record for ${topic}`);
  showPlacement(placement);
  openForm();

  for (const [at, part] of PARTS.entries()) {
    offerForms(part, subjects, chosen[at].form);
    const isOffered = encodingOf(part).form === chosen[at].form;
    if (!isOffered) offerForms(part, subjects, encodings[at].form);
    showEncoding(part, isOffered ? chosen[at] : encodings[at]).catch(complain);
  }

  // Subjects that arrive late are offered too, but change no choice.
  const listed = await listing;
  if (defaults !== encodings) return;
  if (listed instanceof Error) complain(listed);
  else if (listed !== subjects) PARTS.forEach(part => offerForms(part, listed, encodingOf(part).form));
}

for (const part of PARTS) {
  /** @param {Partial<Encoding>} forgotten */
  const show = forgotten => showEncoding(part, { ...encodingOf(part), ...forgotten }).catch(complain);
  byId(`new-${part}-form`).onchange = () => show({ version: "", message: "" });
  byId(`new-${part}-version`).onchange = byId(`new-${part}-message`).onchange = () => show({});
}
byId("new-partitioner").onchange = () => update(byId("new-placement"));

let original = { topic: "", partition: 0, offset: 0 };
const openResend = dialog("resend-dialog", async () => {
  const to = field("resend-topic").value;
  showNewest({ topic: to, ...await change({ resend: { ...original, to } }) });
});

/**
 * @param {string} topic
 * @param {KafkaRecord} record
 */
export function resend(topic, { partition, offset }) {
  original = { topic, partition, offset };
  update(byId("resend-title"), `Send offset ${offset} of ${topic}-${partition} again`);
  update(byId("resend-topic"), state.topics?.filter(one => !one.internal).map(one => make("option", {}, one.topic)));
  field("resend-topic").value = topic;
  openResend();
}
