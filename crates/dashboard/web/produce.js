// The forms that write a new record, or send an existing one again.

import { change, read, readRegistry } from "./api.js";
import { byId, dialog, field, make, update } from "./dom.js";
import { hexToBase64, pairs, pretty } from "./format.js";
import { href, place, state } from "./state.js";

/** @import { KafkaRecord } from "./api.js" */

const SUBJECT = "subject:";
const FORMS = [["text", "text"], ["hex", "bytes, written as hex"], ["null", "null"]];
const PARTS = ["key", "value"];

/** The topic that the form was opened for. */
let target = "";
/** The forms of the key and the value that it was opened with. */
let defaults = "";
/** @type {Map<string, string>} the example in each field, which another one may replace */
const examples = new Map();

/** @param {string} topic */
function showNewest(topic) {
  // If the topic's records are open, their address stays, because it holds the chosen decoders.
  const { name, query } = place();
  if (name !== topic || !query) location.hash = href("topics", topic);
  dispatchEvent(new Event("recordschanged"));
}

/** @param {string} part */
function entered(part) {
  const form = field(`new-${part}-form`).value, text = field(`new-${part}`).value;
  if (form === "null" || (part === "key" && !text)) return null;
  if (form.startsWith(SUBJECT)) return { json: { subject: form.slice(SUBJECT.length), text } };
  return form === "hex" ? { base64: hexToBase64(text) } : { text };
}

const openForm = dialog("record-dialog", async () => {
  const [key, value] = PARTS.map(entered), headers = pairs(field("new-headers").value);
  const partition = field("new-partition").value ? field("new-partition").valueAsNumber : null;
  await change({ produce: { topic: target, partition, key, value, headers } });
  showNewest(target);
});

/** @param {Error} error */
const complain = error => update(byId("record-alert"), error.message);

/** @param {string} part */
async function fillIn(part) {
  const form = field(`new-${part}-form`).value, input = field(`new-${part}`);
  input.disabled = form === "null";

  const example = form.startsWith(SUBJECT) ? await read("example", { subject: form.slice(SUBJECT.length) }) : "";
  if (form !== field(`new-${part}-form`).value || (input.value && input.value !== examples.get(part))) return;
  input.value = example && part === "value" ? pretty(example) : example;
  examples.set(part, input.value);
}

/**
 * Chooses the topic's own subjects, if it has any. Plain text in such a topic would stop its consumers.
 * @param {string} topic
 */
export async function produceTo(topic) {
  byId("produce").ariaBusy = "true";
  const found = state.about?.hasRegistry ? await readRegistry("/subjects").catch(error => error) : [];
  /** @type {string[]} */
  const subjects = found instanceof Error ? [] : found;
  const forms = [...FORMS, ...subjects.map(subject => [SUBJECT + subject, `JSON for the subject ${subject}`])];
  byId("produce").ariaBusy = null;

  // A draft stays together with its forms, but does not fit another topic or subject.
  const own = PARTS.map(part => (subjects.includes(`${topic}-${part}`) ? `${SUBJECT}${topic}-${part}` : "text"));
  const keepsDraft = topic === target && own.join() === defaults
    && PARTS.every(part => forms.some(([value]) => value === field(`new-${part}-form`).value));
  if (!keepsDraft) field("new-key").form?.reset();
  target = topic;
  defaults = own.join();
  update(byId("record-title"), `New record for ${topic}`);
  openForm();
  if (found instanceof Error) complain(found);

  for (const [at, part] of PARTS.entries()) {
    const form = keepsDraft ? field(`new-${part}-form`).value : own[at];
    update(byId(`new-${part}-form`), forms.map(([value, text]) => make("option", { value }, text)));
    field(`new-${part}-form`).value = form;
    fillIn(part).catch(complain);
  }
}

for (const part of PARTS) byId(`new-${part}-form`).onchange = () => fillIn(part).catch(complain);

let original = { topic: "", partition: 0, offset: 0 };
const openResend = dialog("resend-dialog", async () => {
  const to = field("resend-topic").value;
  await change({ resend: { ...original, to } });
  showNewest(to);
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
