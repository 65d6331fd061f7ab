// What a visitor sees whom /v1 refuses: /cluster.json and /records.json, turned into the types of /v1.

import { look } from "./api.js";
import { state } from "./state.js";

/** @import { KafkaRecord, Partition, RecordPage } from "./api.js" */

/**
 * @typedef {object} Seen
 * @property {number | null} controller
 * @property {{id: number, address: string, rack: string | null, isFenced: boolean}[]} brokers
 * @property {{name: string, id: string, isInternal: boolean, records: number | null, partitions: Partition[]}[]} topics
 * @property {{group: string, kind: string, state: string, lag: number | null, members: {clientId: string, host: string}[] | null,
 *   offsets: {topic: string, partition: number, offset: number, lag: number | null}[]}[]} groups
 * @property {{number: number, at: number, text: string}[]} events
 */

export async function loadAsClient() {
  /** @type {Seen} */
  const { controller, brokers, topics, groups, events } = await look("cluster.json");
  const nodes = brokers.map(broker => ({ ...broker, state: broker.isFenced ? "fenced" : "running" }));
  state.cluster = { controller, nodes, bootstrap: brokers.map(broker => broker.address).join() };
  state.topics = topics.map(topic => ({ ...topic, topic: topic.name, internal: topic.isInternal }));
  state.groups = groups.map(group => ({
    ...group,
    members: group.members?.map(member => ({ client: member.clientId, host: member.host })) ?? null,
    offsets: group.offsets.map(offset => ({ ...offset, committed: offset.offset })),
  }));
  state.events = events.map(event => ({ seq: event.number, time: event.at, text: event.text }));
}

/**
 * @param {string} topic
 * @returns {Promise<RecordPage>}
 */
export async function newestAsClient(topic) {
  /** @type {{records: (Omit<KafkaRecord, "headers"> & {headers: [string, string | null][]})[]}} */
  const seen = await look("records.json", { topic });
  const records = seen.records.map(record => ({ ...record, headers: record.headers.map(([key, value]) => ({ key, value })) }));
  return { records, older: null, newer: "", hasNewer: false, stoppedEarly: false, unavailable: [] };
}
