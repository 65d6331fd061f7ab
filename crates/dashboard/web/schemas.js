// The subjects of the Schema Registry, the versions of one, and the form for a new version.

import { change, readRegistry } from "./api.js";
import { diff } from "./diff.js";
import { byId, dialog, empty, field, link, make, soft, tag, update } from "./dom.js";
import { explainSyntax, pretty, whole } from "./format.js";
import { href, place, redraw, refresh, state } from "./state.js";
import { ROWS } from "./table.js";

/**
 * @typedef {{subject: string, version: number, id: number, schemaType?: string, schema: string,
 *   references?: {name: string, subject: string, version: number}[]}} SchemaVersion
 */

/** @type {string[] | null} */
let subjects = null;
/** @type {{versions: number[], shown: SchemaVersion, other: SchemaVersion | null, level: string} | null} */
let described = null;

const chosen = () => place().name || subjects?.[0] || "";

export async function loadSchemas() {
  if (!state.about?.hasRegistry) return;
  subjects = await readRegistry("/subjects");
  const name = encodeURIComponent(chosen()), path = `/subjects/${name}/versions`;
  if (!subjects?.includes(chosen())) return;

  // Not every registry has this parameter, or lets every user read its settings.
  const config = readRegistry(`/config/${name}?defaultToGlobal=true`).catch(() => ({}));
  const versions = await readRegistry(path), { part, record } = place();
  const shown = await readRegistry(`${path}/${versions.includes(Number(part)) ? part : "latest"}`);
  const other = versions.includes(Number(record)) ? await readRegistry(`${path}/${record}`) : null;
  described = { versions, shown, other, level: (await config).compatibilityLevel ?? "" };
}

/**
 * Whether a subject is the default one for the keys or the values of a topic, in any context.
 * @param {string} subject
 * @param {string} topic
 * @param {string} part
 */
export const isSubjectOf = (subject, topic, part) => subject.replace(/^:\.[^:]*:/, "") === `${topic}-${part}`;

/**
 * Where a schema is registered: in the topic's own subject, or else in a few others. The subject selects the context of the id.
 * @param {number} id
 * @param {string} topic
 * @param {string} part
 */
export async function versionsOf(id, topic, part) {
  /** @type {{subject: string, version: number}[]} */
  const all = await readRegistry(`/schemas/ids/${id}/versions?subject=${topic}-${part}`).catch(() => []);
  const own = all.filter(({ subject }) => isSubjectOf(subject, topic, part));
  return (own.length ? own : all).slice(0, 3);
}

function enteredReferences() {
  try {
    return JSON.parse(field("schema-references").value || "[]");
  } catch {
    throw new Error('Write the references as JSON, such as [{"name": "a.proto", "subject": "a", "version": 1}].');
  }
}

const openForm = dialog("schema-dialog", async () => {
  const subject = field("schema-subject").value.trim();
  const schema = { schemaType: field("schema-type").value, schema: field("schema-text").value, references: enteredReferences() };
  await change({ register: { subject, schema } }).catch(explainSyntax);
  location.hash = href("schemas", subject);
  refresh();
});

/** @param {Partial<SchemaVersion>} version what to start from */
function register({ subject = "", schemaType = "AVRO", schema, references }) {
  field("schema-subject").value = subject;
  field("schema-type").value = schemaType;
  field("schema-text").value = schema ? pretty(schema) : "";
  field("schema-references").value = references ? JSON.stringify(references) : "";
  openForm();
}

/** @param {SchemaVersion[]} pair */
const comparison = pair => diff(pair.sort((a, b) => a.version - b.version).map(({ schema, references = [] }) =>
  [pretty(schema), ...references.map(({ name, subject, version }) => `${name} is ${subject} v${version}`)].join("\n")));

function detail() {
  if (state.about?.refusal) return [empty("Viewing schemas requires access to the control API (see --steer).")];
  if (!state.about?.hasRegistry) return [empty("No Schema Registry is configured (see --schema-registry).")];
  if (!subjects) return [];
  if (!subjects.includes(chosen())) return [empty(chosen() ? `Subject ${chosen()} does not exist.` : "No schemas yet.")];
  if (described?.shown.subject !== chosen()) return [];

  const { versions, level, shown, other } = described, { subject, version, id, schemaType = "AVRO", references = [] } = shown;
  const { part, record } = place();
  const missing = [part, record].find(number => number && number !== "latest" && !versions.includes(Number(number)));
  if (missing) {
    return [empty(`Subject ${subject} has no version ${missing}.`),
      make("p", { class: "empty" }, make("a", { href: href("schemas", subject) }, "Show the latest version"))];
  }

  const others = versions.slice(-ROWS).filter(number => number !== version).map(number =>
    link(href("schemas", subject, String(version), String(number)), number === other?.version, `v${number}`));
  return [
    make("div", { class: "bar" }, make("h2", {}, subject), tag(schemaType),
      make("span", { class: "soft grow" }, `id ${id} · ${level}`),
      make("nav", { class: "pills", "aria-label": "Versions" },
        versions.slice(-ROWS).map(number => link(href("schemas", subject, String(number)), number === version, `v${number}`))),
      make("button", { id: "new-version", class: "steers", onclick: () => register(shown) }, "New version")),
    others.length > 0 && make("div", { class: "bar" }, soft("Compare with"),
      make("nav", { class: "pills", "aria-label": "Compare with" }, others)),
    other ? comparison([other, shown]) : whole(shown.schema),
    ...references.map(reference => make("p", { class: "soft" }, `${reference.name} is `,
      make("a", { href: href("schemas", reference.subject, String(reference.version)) },
        `${reference.subject} v${reference.version}`))),
  ];
}

export function drawSchemas() {
  const filter = field("subject-filter").value.toLowerCase();
  const listed = (subjects ?? []).filter(subject => subject.toLowerCase().includes(filter));
  update(byId("subject-list"),
    listed.slice(0, ROWS).map(subject => link(href("schemas", subject), subject === chosen(), make("span", {}, subject))),
    listed.length > ROWS && empty(`${listed.length - ROWS} more: use the filter.`));
  byId("new-schema").hidden = !state.about?.hasRegistry;
  update(byId("subject"), detail());
}

byId("subject-filter").oninput = redraw;
byId("new-schema").onclick = () => register({});
