// The table of ACLs.

import { read } from "./api.js";
import { byId, empty, field, update } from "./dom.js";
import { redraw } from "./state.js";
import { table } from "./table.js";

const HEADS = ["Principal", "Permission", "Operation", "Resource", "Name", "Pattern", "Host"];

/** @type {string[][] | null | undefined} null without an authorizer */
let acls;

export async function loadAcls() {
  acls = (await read("acls"))?.sort() ?? null;
}

export function drawAcls() {
  if (!acls) return update(byId("acl-list"), acls === null && empty("The cluster has no authorizer."));
  const words = field("acl-filter").value.toLowerCase().split(" ");
  const listed = acls.filter(acl => words.every(word => acl.join(" ").toLowerCase().includes(word)));
  if (!listed.length) return update(byId("acl-list"), empty("No ACLs here."));
  update(byId("acl-list"), table(HEADS, listed, acl => JSON.stringify(acl), acl => acl, { hasOwnFilter: true }));
}

byId("acl-filter").oninput = redraw;
