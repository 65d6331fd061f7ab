// The list of groups, and the members of one with its lag in each partition.

import { ROWS, byId, empty, link, make, soft, table, tag, update } from "./dom.js";
import { count } from "./format.js";
import { href, place, state } from "./state.js";

/** @import { Group, Member } from "./api.js" */

/** The group that was shown last. It stays when another one comes before it. */
let chosen = "";

/** @param {Member[]} members */
function memberTable(members) {
  const heads = ["Client", "Host", "Partitions", "Member id"];
  return table(heads, members, member => member.member ?? members.indexOf(member), member => [
    [member.client, member.instance && soft(` (instance ${member.instance})`)],
    member.host,
    Object.entries(member.assignment ?? {}).map(([topic, partitions]) => make("div", {}, `${topic}: ${partitions.join(", ")}`)),
    soft(member.member)]);
}

/** @param {Group} group */
function lagTable({ offsets, members }) {
  const most = offsets.reduce((most, offset) => Math.max(most, offset.lag ?? 0), 1);
  const heads = ["Topic", "Partition", "Consumer", "#Committed", "#End offset", "#Lag", ""];
  return table(heads, offsets, offset => `${offset.topic}-${offset.partition}`, ({ topic, partition, committed, end, lag }) => {
    // A topic may be called `constructor`, which every object has.
    const readers = members?.filter(({ assignment = {} }) =>
      Object.hasOwn(assignment, topic) && assignment[topic].includes(partition));
    return [
      make("a", { href: href("topics", topic) }, topic), partition, readers?.map(member => member.client).join(", "),
      committed === null ? soft("none") : count(committed), count(end), count(lag),
      make("progress", { max: most, value: lag ?? 0, "aria-hidden": "true" })];
  });
}

/** @param {Group} group */
function detail(group) {
  const { members, offsets, coordinator } = group;
  return [
    make("div", { class: "bar" }, make("h2", {}, group.group),
      tag(group.state, group.state === "Stable" ? "good" : group.state === "Empty" ? "" : "warn"),
      soft(`${group.kind} group`, coordinator !== undefined && ` · coordinated by node ${coordinator}`)),
    make("h3", {}, "Members"),
    members?.length ? memberTable(members) : make("p", { class: "soft" }, members ? "None." : "Unknown."),
    make("h3", {}, "Lag"),
    offsets.length ? lagTable(group) : make("p", { class: "soft" }, "The group has no committed offsets."),
  ];
}

export function drawGroups() {
  const { groups } = state;
  if (!groups) return;
  chosen = place().name || (groups.find(group => group.group === chosen) ?? groups[0])?.group || "";
  const group = groups.find(group => group.group === chosen);
  update(byId("group-list"), groups.slice(0, ROWS).map(({ group, lag }) =>
    link(href("groups", group), group === chosen, make("span", {}, group), soft(`lag ${count(lag)}`))),
  groups.length > ROWS && empty(`${groups.length - ROWS} more are not shown.`));
  update(byId("group"), group ? detail(group) : empty(chosen ? `Group ${chosen} does not exist.` : "No groups yet."));
}
