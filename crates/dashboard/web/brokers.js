// The page of one broker: its log directories, its clients, and its configuration with the source of each value.

import { read } from "./api.js";
import { byId, empty, field, link, make, soft, tag, update } from "./dom.js";
import { count, counted, size } from "./format.js";
import { brokerTag, diskUse, knownBrokers } from "./overview.js";
import { href, load, place, redraw } from "./state.js";
import { table } from "./table.js";

/** @import { Broker } from "./overview.js" */
/**
 * @typedef {{path: string, error: string | null, replicas: number | null, bytes: number | null, totalBytes: number | null,
 *   usableBytes: number | null}} Disk
 * @typedef {{topic: string, partition: number, broker: number, dir: string, bytes: number, isFuture: boolean}} Replica
 * @typedef {{name: string, value: string | null, source: string}} Layer
 * @typedef {Layer & {isSensitive: boolean, isReadOnly: boolean, overrides: Layer[]}} Config
 * @typedef {{user: string, client: string, requests: number, producedBytes: number, fetchedBytes: number,
 *   throttledMs: number}} Client
 * @typedef {{id: number, disks: {rows?: Disk[], error?: string}, configs: {rows?: Config[], error?: string},
 *   replicas: Replica[], clients?: Client[]}} Described
 */

const BROKER_MS = 2000;
/** @type {Record<string, string>} in the order of their precedence */
const SOURCES = {
  broker: "dynamic, this broker", cluster: "dynamic, cluster", static: "static", default: "default", unknown: "unknown",
};

/** @type {Map<string, Described>} */
const described = new Map();

/** The id in the address, or else that of the first broker. */
const chosenId = () => place().name || String(knownBrokers()?.[0]?.id ?? "");
const chosenBroker = () => knownBrokers()?.find(broker => String(broker.id) === chosenId());

export function loadBroker() {
  const id = chosenId();
  // A request to a broker that is not running would only wait for its timeout.
  if (!/^\d+$/.test(id) || (knownBrokers() && chosenBroker()?.state !== "running")) return;
  load(`broker ${id}`, async () => described.set(id, await read("broker", { id })), BROKER_MS);
}

/** @param {number | null} bytes */
const sizeOrUnknown = bytes => (bytes === null ? soft("?") : size(bytes));

/** @param {Described["disks"]} disks */
function diskTable({ rows, error }) {
  if (!rows) return make("p", { class: "notice" }, `Cannot read the log directories: ${error}`);
  if (!rows.length) return make("p", { class: "soft" }, "The broker reports no log directories to this login.");
  return table(["Log directory", "State", "#Replicas", "#Data", "#Free", "#Disk used"], rows, disk => disk.path, disk => [
    [make("code", {}, disk.path), disk.error && make("p", { class: "bad" }, disk.error)],
    disk.error ? tag("offline", "bad") : tag("online", "good"),
    disk.replicas === null ? soft("?") : count(disk.replicas),
    sizeOrUnknown(disk.bytes), sizeOrUnknown(disk.usableBytes), diskUse(disk)]);
}

/** @param {Replica[]} replicas */
function replicaTable(replicas) {
  const largestFirst = [...replicas].sort((a, b) => b.bytes - a.bytes);
  const key = (/** @type {Replica} */ { topic, partition, dir }) => `${topic}-${partition} ${dir}`;
  return table(["Partition", "Log directory", "#Size"], largestFirst, key, ({ topic, partition, dir, bytes, isFuture }) => [
    [make("a", { href: href("topics", topic, "partitions") }, `${topic}-${partition}`), " ",
      isFuture && tag("moving here")],
    make("code", {}, dir), size(bytes)]);
}

/** @param {Client[]} clients */
function clientTable(clients) {
  if (!clients.length) return soft("No client has connected in the last minutes.");
  const traffic = (/** @type {Client} */ client) => client.producedBytes + client.fetchedBytes;
  const sorted = [...clients].sort((a, b) => b.throttledMs - a.throttledMs || traffic(b) - traffic(a));
  const heads = ["User", "Client id", "#Requests", "#Produced", "#Fetched", "#Throttled"];
  return table(heads, sorted, one => JSON.stringify([one.user, one.client]), one => [
    one.user, one.client || soft("none"), count(one.requests), size(one.producedBytes), size(one.fetchedBytes),
    one.throttledMs ? tag(`${count(one.throttledMs / 1000)} s`, "warn") : soft("no")]);
}

/**
 * @param {string | null} value
 * @param {boolean} isSensitive
 */
const valueOf = (value, isSensitive) =>
  (isSensitive ? soft("hidden") : value === null ? soft("not set") : value || soft("empty"));

/** @param {Config} config */
function configRow({ name, value, source, isSensitive, isReadOnly, overrides }) {
  const overridden = overrides.map(layer => make("p", { class: "soft" },
    "overrides ", layer.name !== name && `${layer.name}=`, valueOf(layer.value, isSensitive), ` (${SOURCES[layer.source]})`));
  const title = isReadOnly ? "Changing it needs a restart" : "It can be changed while the broker runs";
  return make("tr", { "data-key": name },
    make("td", { title }, name),
    make("td", {}, make("p", {}, valueOf(value, isSensitive)), overridden),
    make("td", {}, source === "default" ? soft(SOURCES[source]) : tag(SOURCES[source], source === "static" ? "" : "good")));
}

/** @param {Described["configs"]} configs */
function configTable({ rows, error }) {
  if (!rows) return make("p", { class: "notice" }, `Cannot read the configuration: ${error}`);
  const filter = field("broker-filter").value.trim().toLowerCase(), ranks = Object.keys(SOURCES);
  const listed = rows.filter(({ name, value, source }) =>
    `${name}=${value ?? ""} ${SOURCES[source]}`.toLowerCase().includes(filter));
  if (!listed.length) return empty("No property matches the filter.");

  // What somebody has set comes first, because the defaults are hundreds.
  listed.sort((a, b) => ranks.indexOf(a.source) - ranks.indexOf(b.source));
  return make("table", {}, make("thead", {}, make("tr", {}, ["Name", "Value", "Source"].map(text => make("th", {}, text)))),
    make("tbody", {}, listed.map(configRow)));
}

/** @param {Broker} broker */
function heading(broker) {
  const { id, address, rack, replicas, leaders } = broker;
  const facts = [address, rack && `rack ${rack}`, counted(replicas, "replica"), `leads ${counted(leaders, "partition")}`];
  return make("div", { class: "bar" },
    make("h2", {}, `Broker ${id}`), brokerTag(broker), soft(facts.filter(Boolean).join(" · ")));
}

/** @param {Described} details */
const sections = ({ disks, clients, replicas }) => [
  make("div", { class: "disks" }, make("h3", {}, "Disks"), diskTable(disks)),
  replicas.length > 0
    && make("div", { class: "brief", "data-key": "replicas" }, make("h3", {}, "Partitions on the disks"), replicaTable(replicas)),
  clients && make("div", { class: "brief", "data-key": "clients" }, make("h3", {}, "Clients"), clientTable(clients)),
];

export function drawBrokers() {
  const brokers = knownBrokers(), broker = chosenBroker();
  update(byId("broker-list"), brokers?.map(one =>
    link(href("brokers", String(one.id)), one === broker, make("span", {}, `Broker ${one.id}`), brokerTag(one))));

  const details = broker?.state === "running" ? described.get(chosenId()) : undefined;
  byId("broker-configuration").hidden = !details;
  if (!broker) {
    return update(byId("broker"), empty(brokers ? `The cluster has no broker ${chosenId()}.` : "Looking for the brokers…"));
  }

  const absence = broker.state === "running" ? "Waiting for the broker…"
    : `This broker is ${broker.state}. Only a running broker reports its disks and its configuration.`;
  update(byId("broker"), heading(broker), details ? sections(details) : empty(absence));
  update(byId("broker-configs"), details && configTable(details.configs));
}

byId("broker-filter").oninput = redraw;
