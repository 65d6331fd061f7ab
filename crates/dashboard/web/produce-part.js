// The fields of the Produce form for the key or for the value: its text, and how that becomes bytes.

import { read, readRegistry } from "./api.js";
import { byId, field, make, update } from "./dom.js";
import { hexToBase64, pretty } from "./format.js";
import { isSubjectOf, versionsOf } from "./schemas.js";

/** @import { Datum } from "./api.js" */
/**
 * @typedef {"key" | "value"} Part
 * @typedef {{form: string, version: string, message: string, naming: string}} Encoding an empty version is the latest one
 */

const SUBJECT = "subject:";
const FORMS = [["text", "text"], ["hex", "bytes, written as hex"], ["int32", "int32"], ["int64", "int64"], ["null", "null"]];
/** The form until the visitor chooses one, where any default could stop the topic's consumers. */
const UNKNOWN = "unknown";
const NAMINGS = [["prefix", "an id prefix"], ["guidInHeader", "a GUID in a header"], ["idInHeader", "an id in a header"]];
/** So many of a subject's newest versions are searched for a GUID. */
const SEARCHED_VERSIONS = 20;

for (const part of ["key", "value"]) {
  const options = NAMINGS.map(([value, text]) => make("option", { value }, text));
  byId(`new-${part}-schema`).append(make("label", {}, "Named by ", make("select", { id: `new-${part}-naming` }, options)));
}

/** @type {Map<Part, string>} the example in each field, which another one may replace */
const examples = new Map();
/** @type {Map<Part, Encoding>} what each part was last asked to show. A late response for another one is dropped. */
const wanted = new Map();

/**
 * @param {Part} part
 * @returns {Encoding}
 */
export const encodingOf = part => ({
  form: field(`new-${part}-form`).value,
  version: field(`new-${part}-version`).value,
  message: field(`new-${part}-message`).value,
  naming: field(`new-${part}-naming`).value,
});

/** @param {Encoding} encoding */
const schemaOf = ({ form, version, message }) => ({
  subject: form.slice(SUBJECT.length),
  version: version ? Number(version) : null,
  message: message || null,
});

/**
 * The bytes of Kafka's `IntegerSerializer` or `LongSerializer`.
 * @param {string} text
 * @param {number} bits
 */
function integerToBase64(text, bits) {
  const number = /^\s*-?\d+\s*$/.test(text) ? BigInt(text) : null;
  if (number === null || BigInt.asIntN(bits, number) !== number) throw new Error(`"${text}" is not an int${bits}.`);
  return hexToBase64(BigInt.asUintN(bits, number).toString(16).padStart(bits / 4, "0"));
}

/**
 * The key or the value, as the server takes it.
 * @param {Part} part
 */
export function entered(part) {
  const encoding = encodingOf(part);
  const text = field(`new-${part}`).value;
  if (encoding.form === "null" || (part === "key" && !text)) return null;

  switch (encoding.form) {
    case UNKNOWN: throw new Error(`Choose what the ${part} is. The topic may need a schema that cannot be read now.`);
    case "text": return { text };
    case "hex": return { base64: hexToBase64(text) };
    case "int32": return { base64: integerToBase64(text, 32) };
    case "int64": return { base64: integerToBase64(text, 64) };
    default: return { json: { schema: schemaOf(encoding), text, naming: encoding.naming } };
  }
}

/**
 * The version of a subject that has the schema with a GUID.
 * @param {string} guid
 * @param {string} subject
 * @returns {Promise<{subject: string, version: number} | undefined>}
 */
async function versionOfGuid(guid, subject) {
  const path = `/subjects/${encodeURIComponent(subject)}/versions`;
  /** @type {number[]} */
  const versions = await readRegistry(path);
  for (const version of versions.reverse().slice(0, SEARCHED_VERSIONS)) {
    const registered = await readRegistry(`${path}/${version}`);
    if (registered.guid === guid) return registered;
  }
  return undefined;
}

/**
 * The key or the value that shows best what the topic's consumers expect.
 * @param {(Datum | null)[]} data the newest first
 */
export function typical(data) {
  const decoded = data.find(datum => datum?.schema && !datum.error);
  const newest = data.find(Boolean);
  if (decoded) return decoded;

  // Among binary data, which has a label, some seems to name a schema by chance.
  return newest?.label ? newest : data.find(datum => datum?.error) ?? newest;
}

/**
 * The encoding that the topic's consumers expect: that of its newest record, or else the topic's own subject.
 * Plain text in such a topic would stop them.
 * @param {string} topic
 * @param {Part} part
 * @param {string[] | null} subjects null if the registry has not listed them
 * @param {Datum | null | undefined} newest
 * @returns {Promise<Encoding>}
 */
export async function usualEncoding(topic, part, subjects, newest) {
  const { schema, inHeader, message = "" } = newest ?? {};
  const guid = inHeader?.includes("-") ? inHeader : null;
  const naming = guid ? "guidInHeader" : inHeader ? "idInHeader" : "prefix";
  const own = subjects?.find(subject => subject === `${topic}-${part}`)
    ?? subjects?.find(subject => isSubjectOf(subject, topic, part));

  let registered;
  if (subjects && schema?.[0]) [registered] = await versionsOf(schema[0], topic, part);
  else if (own && guid) registered = await versionOfGuid(guid, own).catch(() => undefined);
  if (registered && subjects?.includes(registered.subject)) {
    return { form: SUBJECT + registered.subject, version: String(registered.version), message, naming };
  }
  if (own) return { form: SUBJECT + own, version: "", message, naming };

  const plain = { version: "", message: "", naming };
  const mayNeedSchema = newest ? schema || newest.error : !subjects;
  if (mayNeedSchema) return { ...plain, form: UNKNOWN };
  return { ...plain, form: FORMS.find(([form]) => form === newest?.form)?.[0] ?? "text" };
}

/**
 * Fills a list, which is hidden if it is empty.
 * @param {string} id
 * @param {string[][]} options the value and the text of each
 * @param {string} chosen
 */
function offer(id, options, chosen) {
  update(byId(id), options.map(([value, text]) => make("option", { value }, text)));
  field(id).value = options.some(([value]) => value === chosen) ? chosen : options[0]?.[0] ?? "";
  /** @type {HTMLElement} */ (byId(id).parentElement).hidden = options.length === 0;
}

/**
 * @param {Part} part
 * @param {string[]} subjects
 * @param {string} chosen
 */
export function offerForms(part, subjects, chosen) {
  const ofSubjects = subjects.map(subject => [SUBJECT + subject, `JSON for the subject ${subject}`]);
  const unknown = chosen === UNKNOWN ? [[UNKNOWN, "not known: choose one"]] : [];
  offer(`new-${part}-form`, [...unknown, ...FORMS, ...ofSubjects], chosen);
}

/**
 * Replaces the text, unless the visitor has changed it.
 * @param {Part} part
 * @param {string} example
 */
function showExample(part, example) {
  const input = field(`new-${part}`);
  if (input.value && input.value !== examples.get(part)) return;
  input.value = example && part === "value" ? pretty(example) : example;
  examples.set(part, input.value);
}

/**
 * Shows the versions, the messages and an example for the chosen form.
 * @param {Part} part
 * @param {Encoding} encoding
 */
export async function showEncoding(part, encoding) {
  const { form, version, message, naming } = encoding;
  wanted.set(part, encoding);
  field(`new-${part}-naming`).value = naming;
  field(`new-${part}`).disabled = form === "null";
  byId(`new-${part}-schema`).hidden = !form.startsWith(SUBJECT);

  // The form can be sent before the lists are loaded, so the choices must be in them at once.
  offer(`new-${part}-version`, version ? [[version, `v${version}`]] : [], version);
  offer(`new-${part}-message`, message ? [[message, message]] : [], message);
  if (!form.startsWith(SUBJECT)) return showExample(part, "");

  const schema = schemaOf(encoding);
  /** @type {[number[], {messages: string[], text: string}]} */
  const [versions, example] = await Promise.all([
    readRegistry(`/subjects/${encodeURIComponent(schema.subject)}/versions`),
    read("example", schema),
  ]);
  if (wanted.get(part) !== encoding) return;

  offer(`new-${part}-version`, [["", "latest"], ...versions.reverse().map(one => [String(one), `v${one}`])], version);
  offer(`new-${part}-message`, example.messages.map(name => [name, name]), message);
  showExample(part, example.text);
}
