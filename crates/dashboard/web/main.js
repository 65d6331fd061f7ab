// Asks the cluster each second for what is in view, draws it, and says what does not answer.

import { drawAcls, loadAcls } from "./acls.js";
import { get, read } from "./api.js";
import { drawBrokers, loadBroker } from "./brokers.js";
import { byId, link, make, update } from "./dom.js";
import { drawGroups, loadGroups } from "./groups.js";
import { drawEvents, drawNewestEvent, drawRequests, loadEvents, loadRequests } from "./request-log.js";
import { drawNodes, isDown, loadLinks } from "./nodes.js";
import { HEALTH, drawOverview, healthTag, loadOverview, viewWarning } from "./overview.js";
import { drawRacks, hasRacks, loadRacks } from "./racks.js";
import { drawSchemas, loadSchemas } from "./schemas.js";
import { CLUSTER, href, load, place, redraw, refresh, state } from "./state.js";
import { chosenTopic, drawTopics, loadTopic, loadTopics } from "./topics.js";

/** @import { ClusterNode } from "./api.js" */

const REFRESH_MS = 1000;
/** The pauses between two checks of the health, while the overview is shown and otherwise. */
const OVERVIEW_MS = 2000, HEALTH_MS = 5000;
/** The pause between two looks at the racks in other views, which only show whether one is cut off. */
const RACKS_MS = 3000;
const VIEWS = [
  { id: "overview", text: "Overview", draw: drawOverview },
  { id: "topics", text: "Topics", draw: drawTopics },
  { id: "groups", text: "Groups", draw: drawGroups },
  { id: "brokers", text: "Brokers", draw: drawBrokers },
  { id: "racks", text: "Racks", draw: drawRacks, needsRacks: true },
  { id: "schemas", text: "Schemas", draw: drawSchemas },
  { id: "acls", text: "ACLs", draw: drawAcls },
  { id: "requests", text: "Request log", draw: drawRequests, needsControl: true },
  { id: "events", text: "Events", draw: drawEvents, needsControl: true },
];

async function loadCluster() {
  state.about = await read("about");
  state.cluster = state.about?.isDev && !state.about.refusal ? await get("v1/cluster") : null;
}

async function loadAll() {
  if (document.hidden) return;
  redraw();
  await load(CLUSTER, loadCluster);
  if (!state.about || state.failures.has(CLUSTER)) return;

  const { view, part } = place();
  if (state.cluster) {
    load("the network links", loadLinks);
    load("the events", loadEvents);
    if (hasRacks()) load("the racks", loadRacks, view === "racks" ? 0 : RACKS_MS);
    if (view === "requests") load("the request log", loadRequests);
  }

  const health = load(HEALTH, loadOverview, view === "overview" || view === "brokers" ? OVERVIEW_MS : HEALTH_MS);
  if (view === "brokers") health.then(loadBroker);
  if (view === "overview" || view === "groups" || part === "consumers") load("the groups", loadGroups);
  if (view === "schemas") load("the schemas", loadSchemas);
  if (view === "acls") load("the ACLs", loadAcls);
  await load("the topics", loadTopics);
  await loadTopic();
}

/** @param {ClusterNode} node */
const portOf = node => node.address?.split(":").at(-1);

/** Says that the page's own port is closed. A connection that is open outlives the node, so answers may still come. */
function portNotice() {
  const nodes = state.cluster?.nodes ?? [], own = nodes.find(node => portOf(node) === location.port);
  const failure = state.failures.get(CLUSTER), isSilent = failure?.status === 0;
  if (!isSilent && !(own && isDown(own))) return null;
  // With all nodes down, any one of the ports may be the one that stays open.
  const others = nodes.filter(node => node !== own && portOf(node) && (!isDown(node) || (isSilent && nodes.every(isDown))));
  const links = others.map(node => {
    const host = `${location.hostname}:${portOf(node)}`;
    return make("a", { href: `//${host}/${location.hash}` }, `node ${node.id} (${host})`);
  });
  return make("p", { class: "notice bad", "data-key": "port" },
    own && isDown(own) && `This dashboard was loaded from node ${own.id}, which is down. `,
    isSilent && `${failure.message} The data shown is out of date. `,
    links.length > 0 && "Switch to ", links.flatMap((link, at) => [link, at + 1 < links.length ? " or " : "."]));
}

function notices() {
  const { failedChange, failures } = state, refusal = state.about?.refusal;
  const dismiss = () => {
    state.failedChange = "";
    redraw();
  };
  const failed = [...failures].filter(([, failure]) => failure.status !== 0 || !failures.has(CLUSTER));
  const warnings = failures.has(CLUSTER) ? [] : state.cluster?.warnings ?? viewWarning();
  return [
    portNotice(),
    ...warnings.map(text => make("p", { class: "notice", "data-key": text }, text)),
    refusal ? make("p", { class: "notice", "data-key": "refusal" },
      `This is a read-only view with an anonymous client's permissions. ${refusal}`) : null,
    failedChange ? make("p", { class: "notice bad", "data-key": "change" },
      failedChange, " ", make("button", { onclick: dismiss }, "Dismiss")) : null,
    failed.length ? make("p", { class: "notice", "data-key": "looks" },
      `Cannot read ${failed[0][0]}: ${failed[0][1].message}`) : null,
  ];
}

function draw() {
  const { about, cluster } = state;
  document.body.classList.toggle("read-only", Boolean(about?.readOnly));
  document.body.classList.toggle("stale", state.failures.has(CLUSTER));
  update(byId("notices"), notices());
  if (!about) return;

  update(byId("release"), about.release);
  update(byId("health"), !state.failures.has(CLUSTER) && healthTag());
  update(byId("about"), cluster && `${cluster.mode === "kraft" ? "KRaft" : "ZooKeeper"} mode · `, make("code", {}, about.name),
    about.readOnly && make("span", { title: about.readOnly }, " · read-only"));
  byId("picture").hidden = !cluster;
  drawNodes(chosenTopic());
  drawNewestEvent();

  const views = VIEWS.filter(view => (cluster || !view.needsControl) && (hasRacks() || !view.needsRacks));
  const shown = views.find(view => view.id === place().view) ?? views[0];
  update(byId("views"), views.map(view => link(href(view.id), view === shown, view.text)));
  for (const view of VIEWS) byId(view.id).hidden = view !== shown;
  shown.draw();

  // The title tells the browser's tabs, bookmarks and history entries apart.
  document.title = [place().name, shown.text, "minikafka"].filter(Boolean).join(" · ");
}

let isDue = false;
addEventListener("redraw", () => {
  if (isDue) return;
  isDue = true;
  requestAnimationFrame(() => {
    isDue = false;
    draw();
  });
});
addEventListener("hashchange", () => {
  // What only the last view has asked for is not asked again.
  for (const name of state.failures.keys()) if (name !== CLUSTER && name !== HEALTH) state.failures.delete(name);
  refresh();
});
addEventListener("refresh", loadAll);
document.addEventListener("visibilitychange", loadAll);
setInterval(loadAll, REFRESH_MS);
loadAll();
