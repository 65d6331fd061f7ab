// What the page knows of the cluster, and where the visitor is.

/** @import { Cluster, ClusterEvent, Failure, Group, Link, Topic } from "./api.js" */

export const state = {
  /** @type {Cluster | null} */
  cluster: null,
  /** @type {Map<number, Link>} */
  links: new Map(),
  /** @type {Topic[] | null} */
  topics: null,
  /** @type {Group[] | null} */
  groups: null,
  /** @type {ClusterEvent[]} oldest first */
  events: [],
  /** Why /v1 shows nothing to this visitor. The page then has only what a client of Kafka sees. */
  refusal: "",
  /** Why the last order for a node has failed. */
  failedOrder: "",
  /** @type {Map<string, Failure>} the looks that have failed, by their names */
  failures: new Map(),
};

/** Draws the page again. */
export const redraw = () => dispatchEvent(new Event("redraw"));
/** Asks the cluster now, and not only at the next second. */
export const refresh = () => dispatchEvent(new Event("refresh"));

/** @type {Set<string>} */
const underWay = new Set();

/**
 * Runs a look unless the last one of this name is still under way, so that a slow one neither piles up nor delays the others.
 * @param {string} name
 * @param {() => Promise<unknown>} look
 */
export async function load(name, look) {
  if (underWay.has(name)) return;
  underWay.add(name);
  await look().then(() => state.failures.delete(name), failure => state.failures.set(name, failure));
  underWay.delete(name);
  redraw();
}

/** Reads `#/topics/orders/partitions` and the like. `#orders` is short for that topic. */
export function place() {
  const [short, view, name = "", part = "", record = ""] = location.hash.slice(1).split("/");
  try {
    return { view: view || "topics", name: decodeURIComponent(short || name), part, record };
  } catch {
    return { view: "topics", name: "", part: "", record: "" };
  }
}

/** @param {string[]} parts */
export const href = (...parts) => `#/${parts.map(encodeURIComponent).join("/")}`;

/**
 * The address of one record, in the Records tab of its topic.
 * @param {string} topic
 * @param {number} partition
 * @param {number} offset
 */
export const recordHref = (topic, partition, offset) => `${href("topics", topic, "")}/${partition}:${offset}`;
