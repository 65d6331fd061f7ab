// The list of groups, the members, lag and events of one, and the buttons that change its offsets or delete it.

import { change, get, read } from "./api.js";
import { lagChart, sampleGroups } from "./charts.js";
import { byId, confirmDeletion, empty, field, link, make, soft, tag, update } from "./dom.js";
import { age, count, counted, knownLag, totalLag } from "./format.js";
import { groupLimits, noGroup } from "./group-limits.js";
import { eventTable } from "./request-log.js";
import { resetOffsets } from "./offsets.js";
import { readPage } from "./scan.js";
import { asFarAsVisible, href, place, recordHref, redraw, refresh, state } from "./state.js";
import { brokerLink } from "./overview.js";
import { ROWS, table } from "./table.js";

/** @import { Group, Member, Offset } from "./api.js" */

/** A group is unstable if this many members have left it recently, or it has rebalanced this often without a new member. */
const UNSTABLE_FROM = 3;
const RECENT_MINUTES = 5;
const EVENTS_SHOWN = 20;
const MEMBER_ID_CHARS = 6;
/** How many records Skip reads to find one that is not aborted. */
const SKIP_RECORDS = 500;

/** The group that was shown last. It stays when another one comes before it. */
let chosen = "";
/** @type {{group: string, time: number | null} | null} */
let lastCommit = null;

export async function loadGroups() {
  const response = await read("groups").catch(failure => {
    // Lags that are no longer measured must not look current.
    state.groups = null;
    throw failure;
  });
  state.groupGap = response.gap;
  state.groups = /** @type {Group[]} */ (response.groups).sort((a, b) => knownLag(b.offsets) - knownLag(a.offsets));
  sampleGroups(state.groups);

  const group = place().view === "groups" && (place().name || chosen || state.groups?.[0]?.group);
  if (state.cluster && group && state.groups?.some(known => known.group === group)) {
    lastCommit = { group, time: (await get(`v1/groups/${encodeURIComponent(group)}/last-commit`)).time };
  }
}

/** @param {Member[]} members */
function memberTable(members) {
  const heads = ["Client", "Host", "Partitions", "Member id"];
  return table(heads, members, member => member.member ?? members.indexOf(member), member => [
    [member.client, member.instance && soft(` (instance ${member.instance})`)],
    member.host,
    Object.entries(member.assignment ?? {}).map(([topic, partitions]) => make("div", {}, `${topic}: ${partitions.join(", ")}`)),
    soft(member.member)]);
}

/**
 * Offers to skip the next record. It is not at the committed offset if that is a transaction marker, aborted or deleted.
 * @param {Group} group
 * @param {Offset} row
 */
async function skip(group, row) {
  const { topic, partition, committed } = row, query = { partition, offset: committed ?? 0, limit: SKIP_RECORDS, maxBytes: 1 };
  try {
    const page = await readPage(topic, query);
    const next = page.records.find(record => record.transaction !== "aborted");
    if (!next) throw new Error(`Found no record to skip in ${topic}-${partition}. Use Reset instead.`);
    const title = `Skip offset ${next.offset} of ${topic}-${partition}`;
    resetOffsets(group, { title, topic, partition, offset: next.offset + 1 });
  } catch (error) {
    state.failedChange = /** @type {Error} */ (error).message;
    refresh();
  }
}

/**
 * @param {Group} group
 * @param {Offset} row
 */
function offsetButtons(group, row) {
  const name = `${row.topic}-${row.partition}`, hasLag = (row.lag ?? 0) > 0;
  const reset = () => resetOffsets(group, { topic: row.topic, partition: row.partition });
  return make("span", { class: "joined steers" },
    make("button", {
      onclick: () => hasLag && skip(group, row), "aria-label": `Skip a record of ${name}`, "aria-disabled": String(!hasLag),
    }, "Skip"),
    make("button", { onclick: reset, "aria-label": `Reset ${name}` }, "Reset"));
}

/**
 * @param {Group} group
 * @param {string} topic
 */
function topicButtons(group, topic) {
  const consequence = `Consumers of ${group.group} that read it again will start where their auto.offset.reset says.`;
  const remove = () => confirmDeletion(`the offsets for ${topic}`, consequence, async () => {
    await change({ deleteOffsets: { group: group.group, topic } });
    refresh();
  });
  return make("span", { class: "joined steers" },
    make("button", { onclick: () => resetOffsets(group, { topic }), "aria-label": `Reset topic ${topic}` }, "Reset"),
    make("button", { onclick: remove, "aria-label": `Delete offsets for ${topic}` }, "Delete offsets"));
}

/** @param {Group} group */
function topicTable(group) {
  /** @type {Map<string, Offset[]>} */
  const topics = new Map(group.offsets.map(row => [row.topic, []]));
  for (const row of group.offsets) topics.get(row.topic)?.push(row);
  const worstFirst = [...topics].sort(([, a], [, b]) => knownLag(b) - knownLag(a));
  return table(["Topic", "#Lag", "#"], worstFirst, ([topic]) => topic, ([topic, offsets]) =>
    [make("a", { href: href("topics", topic) }, topic), totalLag(offsets), topicButtons(group, topic)]);
}

/** @param {Offset} row */
function lagLink({ topic, partition, committed, lag }) {
  if (lag !== null && lag < 0) return tag(`${count(-lag)} beyond the end`, "bad");
  if (lag === null && committed === null) return make("span", { title: "Nothing is committed yet" }, count(null));
  if (!lag) return count(lag);
  const title = "Show the record at the committed offset";
  return make("a", { href: recordHref(topic, partition, committed ?? 0), title }, count(lag));
}

/**
 * Most clients keep their library's client id, so that alone does not tell the members apart.
 * @param {Member} member
 */
const memberName = ({ client, instance, member, host }) =>
  make("div", { title: member }, instance ?? `${client} …${member?.slice(-MEMBER_ID_CHARS)}`, soft(` ${host}`));

/**
 * A commit beyond the end is the worst, and an unknown lag is worse than none.
 * @param {Offset} row
 */
const severity = ({ lag }) => (lag === null ? 0.5 : lag < 0 ? Number.MAX_SAFE_INTEGER : lag);

/** @param {Group} group */
function lagTable(group) {
  const { offsets, members } = group;
  const most = offsets.reduce((most, offset) => Math.max(most, offset.lag ?? 0), 1);
  const heads = ["Topic", "Partition", "Consumer", "#Committed", "#End offset", "#Lag", "", "#"];
  const worstFirst = [...offsets].sort((a, b) => severity(b) - severity(a));
  return table(heads, worstFirst, offset => `${offset.topic}-${offset.partition}`, row => {
    const { topic, partition, committed, end, lag } = row;
    // A topic may be called `constructor`, which every object has.
    const readers = members?.filter(({ assignment = {} }) =>
      Object.hasOwn(assignment, topic) && assignment[topic].includes(partition));
    return [
      make("a", { href: href("topics", topic) }, topic), partition, readers?.map(memberName),
      committed === null ? soft("none") : count(committed), count(end), lagLink(row),
      make("progress", { max: most, value: lag ?? 0, "aria-hidden": "true" }), offsetButtons(group, row)];
  });
}

/**
 * A group in a rebalance loop is Stable most of the time, so only its events show the problem. Empty for a healthy group.
 * @param {string} group
 */
function instability(group) {
  const since = Date.now() - RECENT_MINUTES * 60_000;
  const recent = state.events.filter(event => event.group === group && event.time >= since);
  const [joins, leaves, rebalances] = ["joined", "left", "rebalance"].map(kind => recent.filter(one => one.kind === kind).length);
  // Members that leave for good are no loop. A cooperative group rebalances twice for each new member.
  const lastJoin = recent.map(event => event.kind).lastIndexOf("joined");
  const returns = recent.filter((event, at) => event.kind === "left" && at < lastJoin).length;
  if (Math.max(returns, rebalances - 2 * joins - leaves) < UNSTABLE_FROM) return "";
  return `${counted(leaves, "leave")} and ${counted(rebalances, "rebalance")} in the last ${RECENT_MINUTES} minutes`;
}

/** @param {Group} group */
function groupButtons(group) {
  const reset = () => resetOffsets(group);
  const remove = () => confirmDeletion(`group ${group.group}`, "Its committed offsets will be lost.", async () => {
    await change({ deleteGroup: { group: group.group } });
    location.hash = href("groups");
    refresh();
  });
  return make("span", { class: "actions steers", "data-key": "actions" },
    group.offsets.length > 0 && make("button", { "data-key": "reset", onclick: reset }, "Reset offsets"),
    make("button", { "data-key": "delete", onclick: remove }, "Delete"));
}

/** @param {Group} group */
function detail(group) {
  const { members, offsets, coordinator, whyUnknown } = group, trouble = instability(group.group);
  const events = state.events.filter(event => event.group === group.group).slice(-EVENTS_SHOWN);
  return [
    make("div", { class: "bar group-head" }, make("h2", {}, group.group),
      tag(group.state, group.state === "Stable" && !trouble ? "good" : group.state === "Empty" ? "" : "warn"),
      trouble && tag(trouble, "bad"),
      make("span", { class: "soft facts" }, group.kind && `${group.kind} group`,
        group.state !== "Unknown" && coordinator !== undefined && [" · coordinated by node ", brokerLink(coordinator)],
        lastCommit?.group === group.group && lastCommit.time !== null && ` · last commit ${age(lastCommit.time)}`),
      group.lag !== null && lagChart(group.group), groupButtons(group)),
    whyUnknown && make("p", { class: "notice" }, `Cannot read this group: ${whyUnknown}`),
    make("h3", {}, "Members"),
    members?.length ? memberTable(members)
      : make("p", { class: "soft" }, group.state !== "Unknown" ? "None." : "Unknown."),
    make("h3", {}, "Lag", offsets.length > 0 && soft(` ${totalLag(offsets)}`)),
    offsets.length
      ? make("div", {}, topicTable(group), make("h3", {}, "Partitions"), make("div", { class: "lags" }, lagTable(group)))
      : make("p", { class: "soft" }, whyUnknown ? "Unknown." : asFarAsVisible("The group has no committed offsets")),
    ...(events.length ? [make("h3", {}, "Latest events"), eventTable(events, false)] : []),
  ];
}

export function drawGroups() {
  const { groups } = state;
  if (!groups) {
    update(byId("group-list"));
    return update(byId("group"), state.failures.has("the groups") && empty("The groups are unknown."));
  }

  chosen = place().name || (groups.find(group => group.group === chosen) ?? groups[0])?.group || "";
  const group = groups.find(group => group.group === chosen);
  const listed = groups.filter(({ group }) => group.toLowerCase().includes(field("group-filter").value.toLowerCase()));
  update(byId("group-list"), listed.slice(0, ROWS).map(({ group, offsets }) =>
    link(href("groups", group), group === chosen, make("span", {}, group),
      instability(group) && tag("unstable", "bad"), soft(`lag ${totalLag(offsets)}`))),
  groupLimits(),
  listed.length > ROWS && empty(`${listed.length - ROWS} more: use the filter.`));
  update(byId("group"), group ? detail(group) : noGroup(chosen ? `Group ${chosen} does not exist` : "No groups yet"));
}

byId("group-filter").oninput = redraw;
