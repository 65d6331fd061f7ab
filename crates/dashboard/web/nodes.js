// The picture of the cluster: each node with its replicas, and the buttons that give it a fault.

import { get, send } from "./api.js";
import { byId, make, soft, tag, update } from "./dom.js";
import { counted } from "./format.js";
import { CLUSTER, href, redraw, refresh, state } from "./state.js";

/** @import { ClusterNode, Link, Partition, Topic } from "./api.js" */

/** The picture has room for so many topics, and for so many replicas of each on a node. */
const TOPICS = 4, REPLICAS = 36;
const MOVE_MS = 700;

/** @type {Map<number, string>} the button whose change is under way, by node */
const pressed = new Map();

/** @param {ClusterNode} node */
export const isDown = node => ["killed", "stopped", "failed"].includes(node.state);

/** @param {ClusterNode} node */
const severityOf = node => (isDown(node) ? "bad" : node.state === "running" ? "good" : "warn");

/**
 * While the cluster does not answer, a node that was up may be in any state.
 * @param {ClusterNode} node
 */
export const stateTag = node =>
  (state.failures.has(CLUSTER) && !isDown(node) ? tag("unknown", "warn") : tag(node.state, severityOf(node)));

export async function loadLinks() {
  const nodes = state.cluster?.nodes ?? [];
  await Promise.all(nodes.map(async ({ id }) => state.links.set(id, await get(`v1/nodes/${id}/link`))));
}

/**
 * Whom a node is cut off from.
 * @param {Link | undefined} link
 */
function cuts(link) {
  const all = link ? Object.entries({ clients: link.clients, nodes: link.nodes, ...link.to }) : [];
  return all.filter(([, how]) => how !== "up").map(([whom]) => (whom in (link?.to ?? {}) ? `node ${whom}` : whom));
}

/** @param {number} id */
export const isCutOff = id => cuts(state.links.get(id)).length > 0;

/** @param {number} id */
const cutRackOf = id => state.racks?.racks.find(rack => rack.link !== "up" && rack.nodes.includes(id));

/**
 * Why clients get no response from a node, such as `frozen` or `cut off`, or null if they do.
 * @param {number} id
 */
export function obstacleAt(id) {
  const node = state.cluster?.nodes.find(node => node.id === id);
  if (node && node.state !== "running") return node.state;
  return cutRackOf(id) || cuts(state.links.get(id)).includes("clients") ? "cut off" : null;
}

/**
 * Why a consumer may get no new records from a node that responds to it, or null.
 * @param {number} id
 */
export const stalenessAt = id => (cuts(state.links.get(id)).includes("nodes") ? "isolated" : null);

/**
 * A button that cannot be used is not `disabled`, which would take the focus from it.
 * @param {ClusterNode} node
 * @param {string} text
 * @param {boolean} isPossible
 * @param {string} path
 * @param {unknown} body
 */
function button({ id }, text, isPossible, path, body) {
  const isBusy = pressed.get(id) === text;
  const onclick = async () => {
    if (!isPossible || isBusy) return;
    pressed.set(id, text);
    state.failedChange = "";
    redraw();
    try {
      const response = await send("PUT", `v1/nodes/${id}${path}`, body);
      // If this was the node of the page's own port, no later request may tell.
      if (!path) Object.assign(state.cluster?.nodes.find(node => node.id === id) ?? {}, response);
    } catch (error) {
      state.failedChange = `${text} node ${id}: ${/** @type {Error} */ (error).message}`;
    }
    if (pressed.get(id) === text) pressed.delete(id);
    refresh();
  };
  const aria = { "aria-label": `${text} node ${id}`, "aria-disabled": String(!isPossible), "aria-busy": String(isBusy) };
  return make("button", { onclick, ...aria }, text);
}

/** @param {ClusterNode} node */
function buttons(node) {
  const link = state.links.get(node.id);
  return make("div", { class: "bar steers" },
    make("span", { class: "joined" },
      button(node, "Run", node.state !== "running" && node.state !== "starting", "", { state: "running" }),
      button(node, "Freeze", node.state === "running", "", { state: "frozen" }),
      button(node, "Kill", !isDown(node), "", { state: "killed" })),
    cuts(link).length
      ? button(node, "Reconnect", true, "/link", { clients: "up", nodes: "up", to: {} })
      : button(node, "Cut off", true, "/link", { clients: "drop", nodes: "drop" }));
}

/**
 * @param {number} node
 * @param {string} topic
 * @param {Partition} partition
 */
function replica(node, topic, { partition, leader, isr }) {
  const [kind, role] = leader === node ? ["leader", "leader"] : isr.includes(node) ? ["", "in sync"] : ["behind", "out of sync"];
  const name = `${topic}-${partition}`, title = `${name}: ${role}`;
  return make("span", { class: `replica ${kind}`, "data-key": name, role: "img", title, "aria-label": title }, partition);
}

/**
 * A node stays the leader in the metadata until a controller elects another one, even if it serves nobody.
 * @param {number} id
 * @param {Partition[]} partitions
 */
function leadership(id, partitions) {
  if (!state.topics || state.failures.has("the topics")) return "leaders unknown";
  const led = partitions.filter(partition => partition.leader === id).length;
  return led > 0 && obstacleAt(id) ? `${counted(led, "partition")} waiting for it` : `leads ${counted(led, "partition")}`;
}

/**
 * @param {ClusterNode & {warning?: string}} node it has a warning from the response to a change, until the next look
 * @param {Topic[]} topics
 */
function card(node, topics) {
  const cut = cuts(state.links.get(node.id));
  const cutRack = cutRackOf(node.id);
  const severity = severityOf(node);
  const own = (state.topics ?? []).filter(topic => !topic.internal || topics.includes(topic));
  const all = own.flatMap(topic => topic.partitions);
  const rows = topics.map(({ topic, partitions }) => {
    const here = partitions.filter(partition => partition.replicas.includes(node.id));
    return make("div", { class: "replicas", "data-key": topic },
      make("a", { href: href("topics", topic, "partitions"), title: topic, tabindex: -1 }, topic),
      make("div", {}, here.slice(0, REPLICAS).map(partition => replica(node.id, topic, partition)),
        here.length > REPLICAS && soft(`+${here.length - REPLICAS}`)));
  });
  return make("article", { class: `card node ${severity} ${cut.length || cutRack ? "cut" : ""}`, "data-key": node.id },
    make("div", { class: "bar" },
      make("h2", {}, make("a", { href: href("brokers", String(node.id)), title: "Disks and configuration" }, `Node ${node.id}`)),
      stateTag(node),
      node.id === state.cluster?.controller && tag("controller")),
    make("p", { class: "soft" }, [node.address, node.rack && `rack ${node.rack}`, leadership(node.id, all)]
      .filter(Boolean).join(" · ")),
    make("div", { class: "grow" }, rows),
    cut.length > 0 && make("p", { class: "warn", "data-key": "cut" }, `Cut off from ${cut.join(" and ")}`),
    cutRack && make("p", { class: "warn", "data-key": "rack" }, make("a", { href: href("racks") }, "Its rack"), " is cut off"),
    node.failure && make("p", { class: "bad", "data-key": "failure" }, node.failure),
    node.warning && make("p", { class: "warn", "data-key": "warning" }, `Warning: ${node.warning}`),
    buttons(node));
}

function leaders() {
  const all = /** @type {NodeListOf<HTMLElement>} */ (byId("nodes").querySelectorAll(".leader"));
  return new Map([...all].map(leader => [leader.dataset.key, leader]));
}

/** @param {string} chosen the topic that must be in the picture */
export function drawNodes(chosen) {
  const own = (state.topics ?? []).filter(topic => !topic.internal || topic.topic === chosen);
  const isLate = own.findIndex(topic => topic.topic === chosen) >= TOPICS;
  const topics = own.filter((topic, at) => at < TOPICS - Number(isLate) || topic.topic === chosen);
  const before = leaders();
  update(byId("nodes"), (state.cluster?.nodes ?? []).map(node => card(node, topics)));
  if (matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  for (const [name, leader] of leaders()) {
    const old = before.get(name);
    if (!old?.isConnected || old === leader) continue;
    const from = old.getBoundingClientRect(), to = leader.getBoundingClientRect();
    const translate = [`${from.x - to.x}px ${from.y - to.y}px`, "0 0"];
    leader.animate({ translate }, { duration: MOVE_MS, easing: "ease-in-out" });
  }
}
