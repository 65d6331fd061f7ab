// Calls the cluster. `read` and `change` work with every cluster. `get` and `send` are for the control API of `dev`.

/**
 * @typedef {{name: string, release: string, isDev: boolean, refusal: string | null, readOnly: string | null,
 *   hasRegistry: boolean}} About
 * @typedef {{clients: string, nodes: string, to: Record<string, string>}} Link
 * @typedef {{id: number, state: string, address: string | null, rack: string | null, failure?: string}} ClusterNode
 * @typedef {{mode?: string, bootstrap: string, controller: number | null, nodes: ClusterNode[]}} Cluster
 * @typedef {{partition: number, leader: number | null, leaderEpoch?: number, replicas: number[], isr: number[],
 *   start: number | null, end: number | null}} Partition
 * @typedef {Record<string, string | null>} Configs
 * @typedef {{topic: string, id: string, internal: boolean, partitions: Partition[],
 *   configs?: Configs, defaults?: Configs}} Topic
 * @typedef {{key: string, value: string | null, valueBase64?: string}} Header
 * @typedef {{partition: number, offset: number, timestamp: number, key: string | null, keyBase64?: string,
 *   value: string | null, valueBase64?: string, valueBytes?: number, headers: Header[], cut?: boolean,
 *   transaction?: "committed" | "aborted" | "open", line?: string,
 *   shown: {key: Datum | null, value: Datum | null, headers: [string, Datum | null][]}}} KafkaRecord
 * @typedef {{form: string, label?: string, text: string, expanded?: string, schema?: [number, string], error?: string,
 *   message?: string, inHeader?: string, hasUnknownFields?: boolean}} Datum
 * @typedef {{records: KafkaRecord[], older: string | null, newer: string, hasNewer: boolean, stoppedEarly: boolean,
 *   unavailable: number[], undecoded: number, whyUndecoded: string | null}} RecordPage
 * @typedef {{member?: string, client: string, instance?: string | null, host: string,
 *   assignment?: Record<string, number[]>}} Member
 * @typedef {{topic: string, partition: number, committed: number | null, end?: number | null, lag: number | null}} Offset
 * @typedef {{group: string, kind: string, state: string, coordinator?: number, members: Member[] | null, offsets: Offset[],
 *   lag: number | null, whyUnknown: string | null}} Group
 * @typedef {{seq: number, time: number, text: string, group?: string, kind?: string}} ClusterEvent
 * @typedef {{topic: string, partitions: number[], offsets?: Record<number, number>}} RequestedTopic
 * @typedef {{seq: number, time: number, node: number, from?: number, client: string, api: string, version: number,
 *   topics: RequestedTopic[], group: string | null, state: string, requestBytes: number,
 *   responseBytes: number | null, error: string | null, tookMs: number | null, rule: string | null}} KafkaRequest
 * @typedef {{name: string, nodes: number[], link: string, clients: string[]}} Rack
 * @typedef {{between: [string, string], delay: string, bytesPerSecond: number}} RackLink
 * @typedef {{reader: "follower" | "consumer", from: string, to: string | null, bytes: number}} RackTraffic
 * @typedef {{topic: string, partition: number, node: number, leader: number, bytes: number}} RackRead
 * @typedef {{client: string, rack: string | null, clientRack: string | null, connected: boolean,
 *   partitions: RackRead[]}} RackConsumer
 * @typedef {{racks: Rack[], links: RackLink[], traffic: RackTraffic[], consumers: RackConsumer[], truncated: boolean}} Racks
 * @typedef {Record<string, string | number | null | undefined>} Query
 */

/** A change has no such limit: the cluster ends each of its own waits. */
const LOOK_MS = 30_000;

/** A call that has failed. Its message is for people. */
export class Failure extends Error {
  /**
   * @param {number} status that of HTTP, or 0 if nothing has answered
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/**
 * @param {string} path
 * @param {RequestInit} options
 */
async function call(path, options) {
  let response, text;
  try {
    // The address of the page may have a password, which `fetch` refuses.
    response = await fetch(new URL(path, location.origin + location.pathname), options);
    text = await response.text();
  } catch {
    throw new Failure(0, `No response from ${location.host}.`);
  }
  if (response.ok) return JSON.parse(text);
  const isJson = response.headers.get("content-type")?.endsWith("+json");
  /** @type {string} */
  const why = (isJson ? JSON.parse(text).detail : text).trim().replace(/\.?$/, ".");
  // A message may start with a name, whose case must stay.
  const sentence = why.replace(/^(a|an|no|the|this) /, word => word[0].toUpperCase() + word.slice(1));
  throw new Failure(response.status, response.status === 403 ? `Access denied: ${why}` : sentence);
}

/**
 * @param {string} path
 * @param {Query} query what is null or empty is left out
 */
export function get(path, query = {}) {
  const given = Object.entries(query).filter(([, value]) => value != null && value !== "");
  const search = new URLSearchParams(given.map(([name, value]) => [name, String(value)]));
  return call(given.length ? `${path}?${search}` : path, { signal: AbortSignal.timeout(LOOK_MS) });
}

/**
 * @param {"PUT" | "POST" | "DELETE"} method
 * @param {string} path
 * @param {unknown} [body]
 */
export const send = (method, path, body) =>
  call(path, { method, headers: { "content-type": "application/json" }, body: JSON.stringify(body) });

/**
 * @param {string} route
 * @param {Query} [query]
 */
export const read = (route, query) => get(`page/api/${route}`, query);
/** @param {string} path */
export const readRegistry = path => read("registry", { path });
/** @param {Record<string, object>} request */
export const change = request => send("POST", "page/api/changes", request);
