// Chooses between the table of topics and one topic, and shows the partitions, consumers and configuration of that one.

import { read } from "./api.js";
import { rateChart, sampleTopics } from "./charts.js";
import { byId, link, make, soft, tag, update } from "./dom.js";
import { count, counted, knownLag, size, totalLag } from "./format.js";
import { groupLimits, noGroup } from "./group-limits.js";
import { brokerLink } from "./overview.js";
import { produceTo } from "./produce.js";
import { drawRecords, loadRecords } from "./records.js";
import { asFarAsVisible, href, load, place, state } from "./state.js";
import { table } from "./table.js";
import { createTopic, deleteTopic, editConfig, emptyTopic, growTopic } from "./topic-forms.js";
import { drawTopicTable, loadTopicTable } from "./topic-table.js";

/** @import { Configs, Group, Partition, Topic } from "./api.js" */
/** @import { Replica } from "./brokers.js" */

const REPLICAS_MS = 2000;

/** @type {Replica[]} the replicas of the topic whose partitions were shown last */
let stored = [];
/** The topic that was shown last. It stays in the picture of the nodes when another view is opened. */
let chosen = "";
/** @type {string | null} the topic that `dev` opens with, or "" for the table. It is null until there is a topic. */
let landing = null;
/** The topic that the last drawing showed, or "" for the table. */
let drawn = "";
/** @type {Topic | null} the chosen topic with its configuration */
let described = null;
/** The query that the Records tab had last, so that a look at another tab does not lose the search. */
let lastSearch = "";

export async function loadTopics() {
  /** @type {Topic[]} */
  const topics = (await read("topics")).topics;
  sampleTopics(topics);
  // Kafka does not call the Schema Registry's topic internal.
  state.topics = topics.map(topic => ({ ...topic, internal: topic.internal || topic.topic === "_schemas" }));

  // A newcomer sees the first record without a click. The choice is made once, so that a second topic does not take it away.
  const ordinary = state.topics.filter(topic => !topic.internal);
  if (landing && !ordinary.some(topic => topic.topic === landing)) landing = null;
  if (ordinary.length) landing ??= ordinary.length === 1 ? ordinary[0].topic : "";
}

/** The name of the topic that is open, or "" if there is none. */
function openName() {
  const { view, name } = place();
  if (view !== "topics") return "";
  return name || (location.hash ? "" : landing ?? "");
}

export function chosenTopic() {
  const name = openName(), topics = state.topics ?? [];
  if (name) chosen = name;
  else if (!topics.some(topic => topic.topic === chosen)) chosen = topics.find(topic => !topic.internal)?.topic ?? "";
  return chosen;
}

function current() {
  const name = openName();
  return state.topics?.find(topic => topic.topic === name);
}

export async function loadTopic() {
  const topic = current(), { view, part } = place();
  if (view === "topics" && state.topics && !openName()) loadTopicTable();
  if (!topic) return;
  if (!part) await loadRecords(topic);
  if (part === "partitions") {
    await load("the replicas", async () => (stored = await read("replicas", { topic: topic.topic })), REPLICAS_MS);
  }
  if (part === "configuration") {
    await load("the configuration", async () => (described = await read("topic", { topic: topic.topic })));
  }
}

/** @param {number[]} ids */
const brokerLinks = ids => ids.flatMap((id, at) => [at > 0 && ", ", brokerLink(id)]);

/**
 * A partition without a leader is worse than one that misses replicas.
 * @param {Partition} partition
 */
const severity = ({ leader, replicas, isr }) => (leader === null ? Number.MAX_SAFE_INTEGER : replicas.length - isr.length);

/** @param {Topic} topic */
function partitionTable({ topic, partitions }) {
  const onLeaders = new Map(stored.filter(replica => replica.topic === topic && !replica.isFuture)
    .map(replica => [`${replica.partition} ${replica.broker}`, replica]));
  const heads = ["Partition", "Leader", "Replicas", "ISR", "#Leader epoch", "#Start offset", "#End offset", "#Size",
    "Leader's directory"];
  const worstFirst = [...partitions].sort((a, b) => severity(b) - severity(a));

  return table(heads, worstFirst, row => row.partition, ({ partition, leader, replicas, isr, leaderEpoch, start, end }) => {
    const log = onLeaders.get(`${partition} ${leader}`);
    return [
      partition, leader === null ? tag("none", "bad") : brokerLink(leader), brokerLinks(replicas),
      [...brokerLinks(isr), " ", isr.length < replicas.length && tag(`${replicas.length - isr.length} missing`, "warn")],
      count(leaderEpoch), count(start), count(end),
      log ? size(log.bytes) : soft("?"), log ? make("code", {}, log.dir) : soft("?")];
  });
}

/** @param {Topic} topic */
function consumers({ topic }) {
  if (!state.groups) return [];
  /** @param {Group} group */
  const own = group => group.offsets.filter(offset => offset.topic === topic);
  const groups = state.groups.filter(group => own(group).length > 0);
  const unread = state.groups.filter(group => group.whyUnknown).length;
  const doubt = unread > 0 && make("p", { class: "soft" }, `Unknown for ${counted(unread, "group")} that cannot be read.`);
  if (!groups.length) return [doubt || noGroup("No group consumes this topic")];

  groups.sort((a, b) => knownLag(own(b)) - knownLag(own(a)));
  return [table(["Group", "State", "Clients", "#Lag"], groups, ({ group }) => group, group => [
    make("a", { href: href("groups", group.group) }, group.group), group.state,
    group.members?.filter(({ assignment = {} }) => Object.hasOwn(assignment, topic)).map(member => member.client).join(", "),
    totalLag(own(group))]), doubt, groupLimits()];
}

/** @param {Topic} topic */
function configuration({ id, topic }) {
  if (described?.id !== id || described.topic !== topic) return [];
  /**
   * @param {Configs} configs
   * @param {string} kind
   */
  const list = (configs, kind) => make("div", { class: "configs" }, table(["Name", "Value", "#"], Object.entries(configs),
    ([name]) => name, ([name, value]) => [name, value ?? soft("hidden"),
      make("button", { class: "steers", "aria-label": `Edit ${name}`, onclick: () => editConfig(topic, name, value) }, "Edit")],
    { name: kind }));
  const own = described.configs ?? {};
  return [
    make("h3", {}, "Topic overrides"), Object.keys(own).length ? list(own, "overrides") : make("p", { class: "soft" }, "None."),
    make("h3", {}, "Broker defaults"), list(described.defaults ?? {}, "defaults"),
  ];
}

/**
 * @param {string} topic
 * @param {string} part
 */
const tabHref = (topic, part) => href("topics", topic, part) + (!part && lastSearch ? `?${lastSearch}` : "");

export function drawTopics() {
  const name = openName(), topic = current(), { part, query } = place(), isNew = name !== drawn;
  drawn = name;
  if (isNew || !part) lastSearch = query;
  byId("all-topics").hidden = Boolean(name);
  byId("topic").hidden = !topic;
  byId("no-topic").hidden = !name || Boolean(topic) || !state.topics;
  if (!name) return drawTopicTable(isNew);

  // The table may have been scrolled far down.
  if (isNew && byId("views").getBoundingClientRect().top < 0) scrollTo(0, 0);
  update(byId("no-topic"),
    state.failures.has("the topics") ? `Topic ${name} is unknown. ` : `${asFarAsVisible(`Topic ${name} does not exist`)} `,
    make("a", { href: href("topics") }, "All topics"));
  if (!topic) return;
  update(byId("topic-name"), topic.topic);
  update(byId("topic-rate"), rateChart(topic.topic));
  const tabs = [["", "Records"], ["partitions", "Partitions"], ["consumers", "Consumers"], ["configuration", "Configuration"]];
  update(byId("topic-tabs"), tabs.map(([name, text]) => link(tabHref(topic.topic, name), name === part, text)));
  byId("topic-actions").hidden = topic.internal;
  byId("grow-topic").hidden = part !== "partitions" || topic.internal;
  byId("grow-topic").onclick = () => growTopic(topic);
  byId("empty-topic").onclick = () => emptyTopic(topic);
  byId("delete-topic").onclick = () => deleteTopic(topic);
  byId("records").hidden = Boolean(part);
  if (!part) drawRecords(topic);
  update(byId("topic-part"), part === "partitions" ? partitionTable(topic)
    : part === "consumers" ? consumers(topic) : part ? configuration(topic) : null);
}

byId("produce").onclick = () => produceTo(chosen);
byId("new-topic").onclick = createTopic;
