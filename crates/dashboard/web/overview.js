// Whether the cluster is healthy: the findings, the brokers, running reassignments, and the busiest topics and groups.

import { read } from "./api.js";
import { lagChart, rateChart, recentWrites } from "./charts.js";
import { byId, empty, make, soft, tag, update } from "./dom.js";
import { count, counted, knownLag, size, totalLag } from "./format.js";
import { groupLimits } from "./group-limits.js";
import { CLUSTER, href, state } from "./state.js";
import { table } from "./table.js";

/**
 * @typedef {{id: number, state: string, address: string | null, rack: string | null, replicas: number, leaders: number,
 *   bytes: number | null, totalBytes: number | null, usableBytes: number | null, roomBytes: number | null,
 *   mayShareDiskWith: number[] | null}} Broker
 * @typedef {{topic: string, partition: number, adding: number[], removing: number[]}} Move
 * @typedef {{leader: number, voters: number[], caughtUp: number[]}} Quorum
 * @typedef {{ok: boolean | null, findings: {severity: string, message: string}[], brokers: Broker[], quorum: Quorum | null,
 *   moves: Move[], topics: number, partitions: number, viewOf: number | null}} Overview
 */

export const HEALTH = "the cluster's health";
const LISTED = 6;
const FULL_PERCENT = 90;

/** @type {Overview | null} */
let overview = null;

export async function loadOverview() {
  overview = await read("overview");
}

export function healthTag() {
  if (state.failures.has(HEALTH)) return tag("Unreachable", "bad");
  if (!overview) return null;
  return overview.ok ? tag("Healthy", "good") : overview.ok === null ? tag("Health unknown", "warn") : tag("Unhealthy", "bad");
}

const isOutdated = () => state.failures.has(HEALTH) || state.failures.has(CLUSTER);

/**
 * After a failed check, the last result still tells which brokers there are, but not how they are doing.
 * @returns {Overview | null}
 */
function present() {
  if (!overview || !isOutdated()) return overview;
  const brokers = overview.brokers.map(broker => ({ ...broker, state: "unknown" }));
  return { ...overview, ok: null, brokers, findings: [], quorum: null, moves: [], viewOf: null };
}

/** Says whose view the overview shows, if the brokers disagree. */
export function viewWarning() {
  const id = present()?.viewOf ?? null;
  return id === null ? [] : [`The brokers disagree about the cluster. The overview shows the view of broker ${id}.`];
}

export const knownBrokers = () => present()?.brokers;
/** @param {Broker} broker */
export const brokerTag = ({ state }) => tag(state, state === "running" ? "good" : state === "unknown" ? "warn" : "bad");
/** @param {number} id */
export const brokerLink = id => make("a", { href: href("brokers", String(id)), title: `Broker ${id}` }, id);

/** @param {{totalBytes: number | null, usableBytes: number | null}} disk */
export function diskUse({ totalBytes, usableBytes }) {
  if (!totalBytes || usableBytes === null) return soft("?");
  const percent = Math.round(100 * (1 - usableBytes / totalBytes));
  return make("span", { class: percent >= FULL_PERCENT ? "bad" : null }, `${percent}% of ${size(totalBytes)}`);
}

/** @param {Broker} broker */
function room({ roomBytes, mayShareDiskWith }) {
  if (roomBytes === null) return soft("?");
  const sharers = mayShareDiskWith ?? [];
  const shared = sharers.length ? ` Brokers ${sharers.join(", ")} seem to use the same disk.` : "";
  return make("span", { class: roomBytes ? null : "bad", title: `Free space, less the reserve and a margin.${shared}` },
    size(roomBytes), sharers.length ? soft(" shared") : null);
}

/** @param {Overview} overview */
function brokerTable({ brokers }) {
  const heads = ["Broker", "State", "Address", "Rack", "#Replicas", "#Leaders", "#Data", "#Disk used", "#Room"];
  // Those in trouble come first, because a long table does not fit the screen.
  const sorted = [...brokers].sort((a, b) => Number(a.state === "running") - Number(b.state === "running"));
  return table(heads, sorted, broker => broker.id, broker => [
    make("a", { href: href("brokers", String(broker.id)) }, `Broker ${broker.id}`), brokerTag(broker),
    broker.address, broker.rack, count(broker.replicas), count(broker.leaders),
    broker.bytes === null ? soft("?") : size(broker.bytes),
    diskUse(broker), room(broker)]);
}

/** @param {Quorum} quorum */
const controllers = ({ leader, voters, caughtUp }) => make("p", { class: "bar" }, soft("Controllers"), voters.map(id =>
  id === leader ? tag(`${id} is active`, "good") : caughtUp.includes(id) ? tag(`${id} follows`) : tag(`${id} is behind`, "bad")));

/** @param {Move[]} moves */
const reassignments = moves => make("div", { "data-key": "moves" }, make("h3", {}, counted(moves.length, "running reassignment")),
  table(["Topic", "Partition", "Adding", "Removing"], moves, move => `${move.topic}-${move.partition}`,
    ({ topic, partition, adding, removing }) =>
      [make("a", { href: href("topics", topic, "partitions") }, topic), partition, adding.join(", "), removing.join(", ")]));

/**
 * The chart of a group's lag, or its lower bound while the lag of a partition is unknown.
 * @param {string} name
 */
function lagOf(name) {
  const group = state.groups?.find(({ group }) => group === name);
  return group?.lag === null ? soft(`lag ${totalLag(group.offsets)}`) : lagChart(name);
}

/**
 * @param {string} title
 * @param {string} view
 * @param {[string, number][] | undefined} ranks
 * @param {(name: string) => Element} chart
 */
function ranking(title, view, ranks, chart) {
  const rows = ranks?.sort((a, b) => b[1] - a[1]).slice(0, LISTED).map(([name]) =>
    make("a", { href: href(view, name), "data-key": name }, make("span", {}, name), chart(name)));
  const absence = soft(view === "groups" && state.groupGap ? "Unknown." : "None.");
  return make("div", {}, make("h3", {}, title), make("div", { class: "list" }, rows?.length === 0 ? absence : rows));
}

export function drawOverview() {
  const shown = present();
  if (!shown) return update(byId("overview"), empty(`Connecting to ${state.about?.name}…`));

  const { findings, brokers, quorum, moves, topics, partitions } = shown;
  const total = counted(brokers.length, "broker");
  const running = brokers.filter(broker => broker.state === "running").length;
  const racks = new Set(brokers.map(broker => broker.rack).filter(Boolean)).size;
  const facts = [racks && counted(racks, "rack"), counted(topics, "topic") + " (including internal)",
    counted(partitions, "partition"),
    state.groups && (state.groupGap ? "at least " : "") + counted(state.groups.length, "group")];

  const ordinary = state.topics?.filter(topic => !topic.internal);
  update(byId("overview"), make("div", {},
    make("div", { class: "bar" },
      make("h2", {}, isOutdated() ? `The state of ${total} is unknown` : `${running} of ${total} running`),
      soft(isOutdated() && "Last seen: ", facts.filter(Boolean).join(" · "))),
    make("ul", { class: "findings" }, findings.map(({ severity, message }) =>
      make("li", {}, tag(severity, severity === "problem" ? "bad" : "warn"), " ", message))),
    quorum && controllers(quorum),
    moves.length > 0 && reassignments(moves),
    make("div", { class: "columns" },
      ranking("Busiest topics", "topics", ordinary?.map(({ topic }) => [topic, recentWrites(topic)]), rateChart),
      make("div", {},
        ranking("Largest lags", "groups", state.groups?.map(({ group, offsets }) => [group, knownLag(offsets)]), lagOf),
        state.groups && groupLimits())),
    make("h3", {}, "Brokers"), brokerTable(shown)));
}
