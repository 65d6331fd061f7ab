// What has happened: the requests of clients, and the events of the cluster.

import { get } from "./api.js";
import { byId, empty, field, hasSelection, make, soft, tag, update } from "./dom.js";
import { count, time } from "./format.js";
import { obstacleAt } from "./nodes.js";
import { href, place, recordHref, redraw, state } from "./state.js";
import { table } from "./table.js";

/** @import { ClusterEvent, KafkaRequest, RequestedTopic } from "./api.js" */
/**
 * @typedef {RequestedTopic & {error?: string, errors?: Record<number, string>}} TopicResult
 * @typedef {Omit<KafkaRequest, "topics"> & {topics: TopicResult[], errorMessage?: string}} LoggedRequest
 */

/** As many requests as the cluster keeps, and as many failures from before those. */
const KEPT = 10_000, FAILURES_KEPT = 1000;
const OFFSETS_SHOWN = 12;
/** Clients send these all the time, even if nothing happens. */
const ROUTINE = /^(Share)?Fetch$|Heartbeat$/;
/** The checkboxes of the filter, by their names in the address. */
const CHECKBOXES = { faults: "only-faults", routine: "routine" };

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
  const response = await get(`v1/${name}`, { since: first?.seq });
  /** @type {T[]} */
  const found = [...response.earlierFailures ?? [], ...response[name]];
  if (first && (found[0]?.seq !== first.seq || found[0].time !== first.time)) return follow(name, []);
  return [...known.slice(0, from), ...found];
}

/** @type {LoggedRequest[]} */
let requests = [];

/**
 * A consumer that stops leaves a fetch behind, so its closed connection is no failure.
 * @param {LoggedRequest} request
 */
const hasFailed = ({ api, error, state }) => error !== null || (state === "closed" && !api.endsWith("Fetch"));

/** @param {LoggedRequest} request */
const isFault = request =>
  hasFailed(request) || request.rule !== null || (request.state === "waiting" && obstacleAt(request.node) !== null);

/** New rows would move the text that is being selected. */
const isPaused = () => field("requests-live").checked && hasSelection(byId("request-list"));

export async function loadRequests() {
  if (!field("requests-live").checked || isPaused()) return;
  const all = await follow("requests", requests);
  requests = [...all.slice(0, -KEPT).filter(hasFailed).slice(-FAILURES_KEPT), ...all.slice(-KEPT)];
}

export async function loadEvents() {
  state.events = (await follow("events", state.events)).slice(-KEPT);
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

/** @param {LoggedRequest} request */
function outcome({ error, state, node }) {
  if (error) return tag(error, "bad");
  if (state === "closed") return tag("connection closed", "warn");
  if (state !== "waiting") return soft(state === "unanswered" ? "no response expected" : "ok");

  const obstacle = obstacleAt(node);
  return obstacle ? tag(`waiting, node is ${obstacle}`, "warn") : tag("waiting");
}

/**
 * Which topics and partitions have failed, and the broker's message.
 * @param {LoggedRequest} request
 */
function explanation({ topics, error: first, errorMessage }) {
  /** @type {(name: string, error: string) => string} */
  const named = (name, error) => (error === first ? name : `${name} (${error})`);
  const failed = topics.flatMap(({ topic, error, errors }) => {
    if (errors) return Object.entries(errors).map(([partition, own]) => named(`${topic}-${partition}`, own));
    return error ? [named(topic, error)] : [];
  });

  const more = failed.length > OFFSETS_SHOWN ? ` and ${failed.length - OFFSETS_SHOWN} more` : "";
  const where = failed.length > 0 && `Failed: ${failed.slice(0, OFFSETS_SHOWN).join(", ")}${more}.`;
  const text = [where, errorMessage].filter(Boolean).join(" ");
  return text && make("p", { class: "why" }, text);
}

/** A request is logged when a node reads it, so the log lacks those that fail before that. */
function unreadNotices() {
  return (state.cluster?.nodes ?? []).filter(({ id }) => obstacleAt(id)).map(({ id }) =>
    make("p", { class: "notice", "data-key": `node ${id}` },
      `Node ${id} is ${obstacleAt(id)}. Requests to it fail or time out, and are not listed here unless it reads them later.`));
}

/** @type {string | null} the query of the address that the fields of the filter agree with */
let appliedQuery = null;

function readFilterFromAddress() {
  const { query } = place();
  if (query === appliedQuery) return;
  appliedQuery = query;

  const given = new URLSearchParams(query);
  field("request-filter").value = given.get("filter") ?? "";
  for (const [name, id] of Object.entries(CHECKBOXES)) field(id).checked = given.has(name);
}

function writeFilterToAddress() {
  const given = new URLSearchParams();
  if (field("request-filter").value) given.set("filter", field("request-filter").value);
  for (const [name, id] of Object.entries(CHECKBOXES)) if (field(id).checked) given.set(name, "true");

  // The entry is replaced, or the history would get one for each letter.
  appliedQuery = given.toString();
  history.replaceState(null, "", href("requests") + (appliedQuery && `?${appliedQuery}`));
  redraw();
}

const pauseNote = make("span", { id: "requests-paused", role: "status" });
byId("requests-live").closest(".bar")?.append(pauseNote);

export function drawRequests() {
  readFilterFromAddress();
  update(pauseNote, isPaused() && tag("paused while text is selected", "warn"));

  const words = field("request-filter").value.toLowerCase().split(" ").filter(Boolean);
  const onlyFaults = field("only-faults").checked, hasRoutine = field("routine").checked;
  const matching = requests.filter(request => {
    const { api, client, error, errorMessage, rule } = request;
    if (!isFault(request) && (onlyFaults || (!hasRoutine && ROUTINE.test(api)))) return false;
    const text = [api, client, error, errorMessage, rule, subject(request)].join(" ").toLowerCase();
    return words.every(word => text.includes(word));
  });

  const heads = ["Time", "Node", "Client", "Request", "About", "Part.:offset", "Outcome", "#Bytes in", "#Bytes out", "#ms"];
  const list = table(heads, matching.reverse(), request => request.seq, request => [
    time(request.time), request.node, request.from === undefined ? request.client : `node ${request.from}`,
    [request.api, soft(`\u00a0v${request.version}`)], subject(request), offsetLinks(request),
    [outcome(request), " ", request.rule && tag(`rule ${request.rule}`, "warn"), explanation(request)],
    count(request.requestBytes), request.responseBytes?.toLocaleString("en"), request.tookMs?.toFixed(1)],
  { hasOwnFilter: true });
  update(byId("request-list"), unreadNotices(),
    matching.length ? list : empty(requests.length ? "No request matches." : "No requests yet."));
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

for (const id of ["request-filter", ...Object.values(CHECKBOXES)]) byId(id).oninput = writeFilterToAddress;
