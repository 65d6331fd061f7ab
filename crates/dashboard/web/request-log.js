// What has happened: the requests of clients, and the events of the cluster.

import { get } from "./api.js";
import { byId, empty, field, hasSelection, make, soft, tag, update } from "./dom.js";
import { count, time } from "./format.js";
import { href, recordHref, redraw, state } from "./state.js";
import { table } from "./table.js";

/** @import { ClusterEvent, KafkaRequest } from "./api.js" */

/** As many requests as the cluster keeps. */
const KEPT = 10_000;
const SHOWN = 200;
const OFFSETS_SHOWN = 12;
/** Clients send these all the time, even if nothing happens. */
const ROUTINE = /^(Share)?Fetch$|Heartbeat$/;

/**
 * Follows one of the cluster's two lists. Each request asks again from the first entry that may still change, or else from the
 * last one. If that entry is gone, as after a reset or a new start, the list is read anew.
 * @template {{seq: number, time: number, state?: string}} T
 * @param {"requests" | "events"} name
 * @param {T[]} known oldest first
 * @returns {Promise<T[]>}
 */
async function follow(name, known) {
  // Without a match, this is -1: the last one.
  const from = known.findIndex(entry => entry.state === "waiting"), first = known.at(from);
  /** @type {T[]} */
  const found = (await get(`v1/${name}`, { since: first?.seq }))[name];
  if (first && (found[0]?.seq !== first.seq || found[0].time !== first.time)) return follow(name, []);
  return [...known.slice(0, from), ...found].slice(-KEPT);
}

/** @type {KafkaRequest[]} */
let requests = [];

export async function loadRequests() {
  if (field("requests-live").checked && !hasSelection(byId("request-list"))) requests = await follow("requests", requests);
}

export async function loadEvents() {
  state.events = await follow("events", state.events);
}

/** @param {KafkaRequest} request */
function subject({ topics, group }) {
  const named = topics.map(({ topic, partitions }) => (partitions.length ? `${topic}: ${partitions.join(", ")}` : topic));
  return (group ? [`group ${group}`, ...named] : named).join(" · ");
}

/** @param {KafkaRequest} request */
function offsetLinks({ topics }) {
  const all = topics.flatMap(({ topic, offsets = {} }) =>
    Object.entries(offsets).map(([partition, offset]) => ({ topic, partition: Number(partition), offset })));
  const links = all.slice(0, OFFSETS_SHOWN).flatMap(({ topic, partition, offset }) => {
    const text = `${topics.length > 1 ? `${topic}-` : ""}${partition}:${offset}`;
    return [offset < 0 ? soft(text) : make("a", { href: recordHref(topic, partition, offset) }, text), " "];
  });
  return [...links, all.length > OFFSETS_SHOWN && soft(`and ${all.length - OFFSETS_SHOWN} more`)];
}

/** @param {KafkaRequest} request */
function outcome({ error, state }) {
  if (error) return tag(error, "bad");
  if (state === "closed") return tag("connection closed", "warn");
  return state === "waiting" ? tag("waiting") : soft(state === "unanswered" ? "no response expected" : "ok");
}

export function drawRequests() {
  const words = field("request-filter").value.toLowerCase().split(" ").filter(Boolean);
  const onlyFaults = field("only-faults").checked, hasRoutine = field("routine").checked;
  const matching = requests.filter(request => {
    const { api, client, error, rule } = request;
    if (!error && !rule && (onlyFaults || (!hasRoutine && ROUTINE.test(api)))) return false;
    return words.every(word => [api, client, error, rule, subject(request)].join(" ").toLowerCase().includes(word));
  });
  const heads = ["Time", "Node", "Client", "Request", "About", "Part.:offset", "Outcome", "#Bytes in", "#Bytes out", "#ms"];
  const list = table(heads, matching.slice(-SHOWN).reverse(), request => request.seq, request => [
    time(request.time), request.node, request.from === undefined ? request.client : `node ${request.from}`,
    [request.api, soft(`\u00a0v${request.version}`)], subject(request), offsetLinks(request),
    [outcome(request), " ", request.rule && tag(`rule ${request.rule}`, "warn")],
    count(request.requestBytes), request.responseBytes?.toLocaleString("en"), request.tookMs?.toFixed(1)]);
  update(byId("request-list"), matching.length ? list : empty(requests.length ? "No request matches." : "No requests yet."),
    matching.length > SHOWN && empty(`Showing the latest ${SHOWN} of ${count(matching.length)}. Use the filter to find others.`));
}

/**
 * @param {ClusterEvent[]} events oldest first
 * @param {boolean} linksToGroups
 */
export function eventTable(events, linksToGroups) {
  return make("div", { class: "events" }, table(["Time", "Event"], [...events].reverse(), event => event.seq, event => [
    time(event.time),
    [event.text, " ", linksToGroups && event.group && make("a", { href: href("groups", event.group) }, "Show\u00a0group")]]));
}

export function drawEvents() {
  update(byId("events"), state.events.length ? eventTable(state.events, true) : empty("No events yet."));
}

export function drawNewestEvent() {
  const event = state.events.at(-1);
  update(byId("newest-event"), event && [time(event.time), " ", make("span", {}, event.text)]);
}

for (const id of ["request-filter", "only-faults", "routine"]) byId(id).oninput = redraw;
