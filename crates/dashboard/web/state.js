// What the page knows of the cluster, and where the visitor is.

/** @import { About, Cluster, ClusterEvent, Failure, Group, Link, Racks, Topic } from "./api.js" */

/** The name of the look on which all others depend. */
export const CLUSTER = "the cluster";

export const state = {
  /** @type {About | null} */
  about: null,
  /** @type {(Cluster & {warnings?: string[]}) | null} the nodes of `dev`, for visitors who can use its control API */
  cluster: null,
  /** @type {Map<number, Link>} */
  links: new Map(),
  /** @type {Racks | null} */
  racks: null,
  /** @type {Topic[] | null} */
  topics: null,
  /** @type {Group[] | null} */
  groups: null,
  /** @type {string | null} why there may be groups that are not listed */
  groupGap: null,
  /** @type {ClusterEvent[]} oldest first */
  events: [],
  /** Why the last change for a node or a rack has failed. */
  failedChange: "",
  /** @type {Map<string, Failure>} the looks that have failed, by their names */
  failures: new Map(),
};

/**
 * Ends a statement that something is absent. Kafka leaves out what a login may not see, and does not say so.
 * @param {string} statement
 */
export const asFarAsVisible = statement => (state.cluster ? `${statement}.` : `${statement}, as far as this login can see.`);

/** Draws the page again. */
export const redraw = () => dispatchEvent(new Event("redraw"));

/** A request is repeated only after so many times as long as it took, so that a large cluster is asked less often. */
const REST = 4, LONGEST_REST_MS = 4000;
/** @type {Set<string>} */
const underWay = new Set();
/** @type {Map<string, number>} */
const restsUntil = new Map();

/** Asks the cluster now, and not only at the next second. */
export function refresh() {
  restsUntil.clear();
  dispatchEvent(new Event("refresh"));
}

/**
 * Runs a request unless the last one of this name is still under way, so that a slow one neither piles up nor delays the others.
 * @param {string} name
 * @param {() => Promise<unknown>} request
 * @param {number} leastRestMs
 */
export async function load(name, request, leastRestMs = 0) {
  const began = performance.now();
  if (underWay.has(name) || began < (restsUntil.get(name) ?? 0)) return;

  underWay.add(name);
  await request().then(() => state.failures.delete(name), failure => state.failures.set(name, failure));
  underWay.delete(name);

  const now = performance.now();
  restsUntil.set(name, now + Math.max(leastRestMs, Math.min(LONGEST_REST_MS, REST * (now - began))));
  redraw();
}

/** Reads `#/topics/orders/partitions`, `#/topics/orders?search=7` and the like. `#orders` is short for that topic. */
export function place() {
  const [, path, query] = /^#?([^?]*)\??(.*)$/.exec(location.hash) ?? [];
  const [short, view, name = "", part = "", record = ""] = path.split("/");
  // In `dev`, the nodes are shown above every view.
  const first = short || state.about?.isDev ? "topics" : "overview";
  try {
    return { view: view || first, name: decodeURIComponent(short || name), part, record, query };
  } catch {
    return { view: "topics", name: "", part: "", record: "", query: "" };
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
