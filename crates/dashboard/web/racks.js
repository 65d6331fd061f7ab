// The view of the racks of `dev`: how much traffic crosses them, and which consumers cause it.

import { get } from "./api.js";
import { byId, empty, field, make, update } from "./dom.js";
import { consumerList } from "./rack-consumers.js";
import { picture } from "./rack-picture.js";
import { figures, matrix, sampleTraffic } from "./rack-traffic.js";
import { redraw, state } from "./state.js";

/** @import { Racks } from "./api.js" */
/** @import { Flow } from "./rack-traffic.js" */

/** @type {Flow[]} */
let flows = [];

/** The nodes tell, so a cluster without racks is never asked for them. */
export const hasRacks = () => Boolean(state.cluster?.nodes.some(node => node.rack)) && state.racks?.racks.length !== 0;

export async function loadRacks() {
  /** @type {Racks} */
  const racks = await get("v1/racks");
  flows = sampleTraffic(racks.traffic);
  state.racks = racks;
}

export function drawRacks() {
  const view = byId("rack-view");
  if (!state.racks) return update(view, empty("Loading…"));

  const { racks, links, consumers, truncated } = state.racks;
  update(view, figures(flows), picture(racks, links, flows, view.clientWidth));
  update(byId("rack-consumers"), consumerList(consumers, racks, field("consumer-filter").value),
    truncated && make("p", { class: "warn", "data-key": "truncated" }, "The cluster cannot keep track of all consumers."));
  update(byId("rack-totals"), matrix("Replication", "follower", racks, flows), matrix("Consumers", "consumer", racks, flows));
}

field("consumer-filter").addEventListener("input", redraw);
new ResizeObserver(redraw).observe(byId("rack-view"));
