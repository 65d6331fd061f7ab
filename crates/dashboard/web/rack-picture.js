// The picture of the racks: each with its brokers, the links with their traffic, and the buttons that cut a rack off.

import { send } from "./api.js";
import { make, soft, tag } from "./dom.js";
import { size } from "./format.js";
import { isCutOff, stateTag } from "./nodes.js";
import { perSecond, sum } from "./rack-traffic.js";
import { href, redraw, refresh, state } from "./state.js";

/** @import { Rack, RackLink, RackTraffic } from "./api.js" */
/** @import { Flow } from "./rack-traffic.js" */

/** With less room for each rack, the links are listed below the racks instead of spanning them. */
const COLUMN_PX = 195;
const THICKEST_PX = 7;
/** @type {[RackTraffic["reader"], string][]} */
const READERS = [["follower", "replication"], ["consumer", "consumers"]];

/** @type {Map<string, string>} the button whose change is under way, by rack */
const pressed = new Map();

/** @param {Rack} rack */
function button({ name, link }) {
  const [text, wanted] = link === "up" ? ["Cut off", "drop"] : ["Reconnect", "up"];
  const isBusy = pressed.get(name) === text;
  const onclick = async () => {
    if (isBusy) return;
    pressed.set(name, text);
    state.failedChange = "";
    redraw();
    try {
      await send("PUT", `v1/racks/${encodeURIComponent(name)}`, { link: wanted });
    } catch (error) {
      state.failedChange = `${text} rack ${name}: ${/** @type {Error} */ (error).message}`;
    }
    if (pressed.get(name) === text) pressed.delete(name);
    refresh();
  };
  return make("button", { class: "steers", onclick, "aria-label": `${text} rack ${name}`, "aria-busy": String(isBusy) }, text);
}

/** @param {number} id */
function broker(id) {
  const node = state.cluster?.nodes.find(node => node.id === id);
  return make("li", { "data-key": id }, make("b", {}, make("a", { href: href("brokers", String(id)) }, `Node ${id}`)),
    node && stateTag(node),
    id === state.cluster?.controller && tag("controller"), isCutOff(id) && tag("cut off", "warn"));
}

/**
 * @param {Flow[]} flows
 * @param {RackTraffic["reader"]} reader
 * @param {string} from
 * @param {string | null} to
 */
const between = (flows, reader, from, to) => sum(flows, flow => flow.reader === reader && flow.from === from && flow.to === to);

/**
 * @param {Rack} rack
 * @param {Flow[]} flows
 */
function card(rack, flows) {
  const { name, nodes, link, clients } = rack, isCut = link !== "up";
  /** @type {(text: string, kind: string, rate: number) => Element} */
  const line = (text, kind, rate) =>
    make("p", { class: `inside ${kind}` }, soft(text), make("span", { class: rate > 0 ? "flowing" : "soft" }, perSecond(rate)));
  return make("article", { class: `rack ${isCut ? "cut" : ""}`, "data-key": name },
    make("div", { class: "head" }, make("h2", {}, soft("Rack "), name), button(rack)),
    make("ul", {}, nodes.map(broker)),
    isCut && make("p", { class: "warn", "data-key": "cut" }, "Its brokers are cut off from other racks and all clients."),
    clients.length > 0 && make("p", { class: "soft placed", "data-key": "clients", title: clients.join(", ") },
      `Clients: ${clients.join(", ")}`),
    make("div", {}, make("h3", {}, "Within the rack"),
      READERS.map(([reader, text]) => line(text, reader, between(flows, reader, name, name).rate))));
}

/**
 * @param {RackLink} link
 * @param {boolean} isCut
 */
function caption({ delay, bytesPerSecond }, isCut) {
  const limit = bytesPerSecond > 0 && `max ${size(bytesPerSecond)}/s`;
  const facts = [delay === "0s" ? "no delay" : delay.replace(/(\d)([^\d.])/, "$1 $2"), isCut ? "cut off" : limit];
  return make("span", { class: `tag ${isCut ? "warn" : ""}`, title: "The one-way delay, and the limit for each direction" },
    facts.filter(Boolean).join(" · "));
}

/**
 * A link has a line for each kind of reader. Each half of a line is an arrow, with the rate that arrives at its end.
 * @param {RackLink} link
 * @param {Rack[]} racks
 * @param {Flow[]} flows
 * @param {number} peak the rate of the thickest arrow
 */
function wire(link, racks, flows, peak) {
  const [first, last] = link.between.map(name => racks.findIndex(rack => rack.name === name)).sort((a, b) => a - b);
  const [left, right] = [racks[first], racks[last]], isCut = left.link !== "up" || right.link !== "up";
  const arrows = READERS.flatMap(([reader, text]) => [[right, left], [left, right]].map(([from, to]) => {
    const { bytes, rate } = between(flows, reader, from.name, to.name);
    const title = `${text} from ${from.name} to ${to.name}: ${perSecond(rate)}, ${size(bytes)} in total`;

    // An idle half continues the opposite arrow, which would otherwise seem to start at a rack in between.
    const opposite = between(flows, reader, to.name, from.name).rate, isTail = rate === 0 && opposite > 0;
    const drawn = isTail ? opposite : rate;
    const thickness = drawn > 0 ? 1 + Math.ceil((THICKEST_PX - 1) * drawn / peak) : 1;
    const kind = `arrow ${reader} ${to === left ? "left" : "right"} ${drawn > 0 ? "flowing" : ""} ${isTail ? "tail" : ""}`;
    return make("span", { class: kind, style: `--thickness: ${thickness}px`, role: "img", title, "aria-label": title },
      rate > 0 && perSecond(rate));
  }));

  // Each rack has two columns of the grid, so a link runs from the middle of one rack to that of the other.
  const style = `--from: ${2 * first + 2}; --to: ${2 * last + 2}`;
  /** @param {Rack} rack */
  const end = ({ name }) => make("b", {}, name);
  return { length: last - first, first, element: make("div",
    { class: `wire ${isCut ? "cut" : ""}`, "data-key": JSON.stringify([left.name, right.name]), style },
    make("p", {}, end(left), caption(link, isCut), end(right)), arrows) };
}

/**
 * @param {Rack[]} racks
 * @param {RackLink[]} links
 * @param {Flow[]} flows
 * @param {number} widthPx
 */
export function picture(racks, links, flows, widthPx) {
  const peak = flows.reduce((most, { from, to, rate }) => (to !== null && from !== to && rate > most ? rate : most), 0);
  const wires = links.map(link => wire(link, racks, flows, peak)).sort((a, b) => a.length - b.length || a.first - b.first);
  const isWide = widthPx >= racks.length * COLUMN_PX;
  return make("div", { class: `rack-picture ${isWide ? "wide" : ""}`, style: `--racks: ${racks.length}` },
    make("div", { class: "racks" }, racks.map(rack => card(rack, flows))),
    wires.length > 0 && [
      make("div", { class: "wires" }, wires.map(({ element }) => element)),
      make("p", { class: "legend soft" }, READERS.map(([reader, text]) => make("span", { class: reader }, make("i", {}), text)),
        make("span", {}, "Each arrow shows what arrives at its end.")),
    ]);
}
