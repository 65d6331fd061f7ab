// From which replica each consumer reads, and what keeps it from reading in its own rack.

import { send } from "./api.js";
import { empty, make, soft, tag } from "./dom.js";
import { count, counted, size } from "./format.js";
import { obstacleAt, stalenessAt } from "./nodes.js";
import { href, redraw, refresh, state } from "./state.js";

/** @import { Rack, RackConsumer, RackRead } from "./api.js" */
/** @typedef {RackRead & {state?: "reading" | "ended" | "disconnected"}} Read */

const CONSUMERS = 50;
/** Until a consumer is expanded, each of its brokers shows so many topics, and so many partitions of each. */
const TOPICS = 3, PARTITIONS = 8;

/** @type {string | null} the key of the consumer that shows all its partitions */
let expanded = null;

/**
 * @template T, K
 * @param {T[]} items
 * @param {(item: T) => K} key
 */
function grouped(items, key) {
  /** @type {Map<K, T[]>} */
  const groups = new Map();
  for (const item of items) {
    if (!groups.has(key(item))) groups.set(key(item), []);
    groups.get(key(item))?.push(item);
  }
  return [...groups];
}

/**
 * @param {RackConsumer} consumer
 * @param {Rack[]} racks
 */
function hint({ rack, clientRack }, racks) {
  if (clientRack === null) {
    return ["It has no ", make("code", {}, "client.rack"), ", so it reads from the leaders, wherever they are."];
  }
  const setting = make("code", {}, `client.rack=${clientRack}`);
  if (!racks.some(({ name }) => name === clientRack)) return ["No broker is in the rack of ", setting, "."];
  return rack === clientRack ? null : ["It sets ", setting, ", but is placed in another rack."];
}

/**
 * Buttons that place a client in a rack, or take it out again. The cluster cannot tell where a client without a rack is.
 * @param {RackConsumer} consumer
 * @param {Rack[]} racks
 */
function placing({ client, rack }, racks) {
  /** @type {(text: string, label: string, name: string, clients: string[]) => Element} */
  const button = (text, label, name, clients) => {
    const onclick = async () => {
      state.failedChange = "";
      try {
        await send("PUT", `v1/racks/${encodeURIComponent(name)}`, { clients });
      } catch (error) {
        state.failedChange = `${label}: ${/** @type {Error} */ (error).message}`;
      }
      refresh();
    };
    return make("button", { onclick, "aria-label": label }, text);
  };

  const home = racks.find(({ clients }) => clients.includes(client));
  if (home) {
    const others = home.clients.filter(other => other !== client);
    return make("div", { class: "steers placing" },
      button("Remove from rack", `Remove ${client} from rack ${home.name}`, home.name, others));
  }
  if (rack !== null || !client) return null;
  return make("div", { class: "steers placing" }, soft("Place in rack"),
    racks.map(({ name, clients }) => button(name, `Place ${client} in rack ${name}`, name, [...clients, client])));
}

/**
 * What a consumer reads now. For one that is gone, it is what it read last.
 * @param {RackConsumer} consumer
 */
function currentReads({ connected, partitions }) {
  /** @type {Read[]} */
  const reads = partitions;
  // A node that is down has closed the connection, but the consumer still waits for it.
  return reads.filter(({ state, node }) => state === "reading" || (state === "disconnected" && (!connected || obstacleAt(node))));
}

/** @param {RackRead} read */
const roleOf = ({ node, leader }) => (node === leader ? "leader" : leader === -1 ? "no leader" : "follower");

/** @param {RackRead} read */
function chip(read) {
  const title = `${read.topic}-${read.partition}: ${roleOf(read)}, ${size(read.bytes)} read`;
  return make("span", { class: `replica ${read.node === read.leader ? "leader" : ""}`, role: "img", title, "aria-label": title },
    read.partition);
}

/**
 * What a consumer reads from one broker.
 * @param {number} node
 * @param {RackRead[]} reads
 * @param {string | null} ownRack
 * @param {Rack[]} racks
 * @param {boolean} isExpanded
 */
function source(node, reads, ownRack, racks, isExpanded) {
  const rack = racks.find(rack => rack.nodes.includes(node))?.name;
  // A consumer waits for a broker that is frozen or cut off until its request times out.
  const obstacle = obstacleAt(node) ?? stalenessAt(node);
  const distance = ownRack !== null && (rack === ownRack ? tag("own rack", "good") : tag("other rack", "warn"));
  const roles = grouped(reads, roleOf).sort(([a], [b]) => a.localeCompare(b))
    .map(([role, { length }], at) =>
      `${role} ${role === "no leader" ? "for" : "of"} ${at === 0 ? counted(length, "partition") : count(length)}`);

  const [mostTopics, mostPartitions] = isExpanded ? [Infinity, Infinity] : [TOPICS, PARTITIONS];
  const topics = grouped(reads, read => read.topic);
  const rows = topics.slice(0, mostTopics).map(([topic, all]) => make("div", { class: "replicas", "data-key": topic },
    make("a", { href: href("topics", topic, "partitions"), title: topic }, topic),
    make("div", {}, all.slice(0, mostPartitions).map(chip),
      all.length > mostPartitions && soft(`+${all.length - mostPartitions}`))));

  const isShortened = topics.length > mostTopics || topics.some(([, all]) => all.length > mostPartitions);
  return { isShortened, element: make("div", { class: "source", "data-key": node },
    make("p", {}, obstacle ? tag(obstacle, "bad") : distance,
      make("span", { class: "where", title: rack }, `Node ${node}`, rack !== undefined && soft(` in ${rack}`)),
      soft(`(${roles.join(", ")})`)),
    make("div", {}, rows, topics.length > mostTopics && soft(`+${counted(topics.length - mostTopics, "topic")}`))) };
}

/**
 * @param {RackConsumer} consumer
 * @param {Rack[]} racks
 */
function row(consumer, racks) {
  const { client, rack, clientRack, connected, partitions } = consumer;
  const key = JSON.stringify([client, rack, clientRack]), isExpanded = expanded === key, advice = hint(consumer, racks);
  const reads = currentReads(consumer);
  const sources = grouped(reads, read => read.node).sort(([a], [b]) => a - b)
    .map(([node, fromNode]) => source(node, fromNode, rack, racks, isExpanded));
  const onclick = () => {
    expanded = isExpanded ? null : key;
    redraw();
  };

  const bytes = partitions.reduce((sum, read) => sum + read.bytes, 0);
  const facts = [rack === null ? "no rack" : `rack ${rack}`, `${size(bytes)} read`, !connected && "disconnected"];
  return make("li", { class: connected ? null : "disconnected", "data-key": key },
    make("div", { class: "who" }, make("b", { title: client }, client || soft("no client id")),
      make("p", { class: "soft" }, facts.filter(Boolean).join(" · ")), advice && make("p", { class: "warn" }, advice),
      placing(consumer, racks)),
    make("div", {}, sources.map(({ element }) => element), reads.length === 0 && soft("It fetches nothing."),
      (isExpanded || sources.some(({ isShortened }) => isShortened)) && make("button",
        { onclick, "aria-expanded": String(isExpanded) }, isExpanded ? "Show fewer" : `Show all ${count(reads.length)}`)));
}

/**
 * @param {RackConsumer[]} all
 * @param {Rack[]} racks
 * @param {string} filter
 */
export function consumerList(all, racks, filter) {
  const wanted = filter.trim().toLowerCase();
  const found = all.filter(consumer =>
    [consumer.client, ...currentReads(consumer).map(read => read.topic)].some(name => name.toLowerCase().includes(wanted)));
  if (found.length === 0) return [empty(all.length ? "No consumer matches." : "No consumer has fetched yet.")];

  found.sort((a, b) => Number(b.connected) - Number(a.connected) || a.client.localeCompare(b.client, "en", { numeric: true }));
  return [
    make("ul", { class: "readers" }, found.slice(0, CONSUMERS).map(consumer => row(consumer, racks))),
    found.length > CONSUMERS && empty(`${count(found.length - CONSUMERS)} more are not shown. Use the filter to find them.`),
  ];
}
