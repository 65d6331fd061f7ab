// Says what the list of groups and their lags may leave out, wherever they are shown.

import { empty, make } from "./dom.js";
import { asFarAsVisible, state } from "./state.js";

/**
 * Says that no such group is listed, and whether there may be one all the same.
 * @param {string} statement
 */
export const noGroup = statement => empty(state.groupGap ? `Unknown, because ${state.groupGap}.` : asFarAsVisible(statement));

/** Kafka drops the offsets of a topic that the login may not describe, and does not say so. */
export function groupLimits() {
  const limits = [
    state.groupGap && `Groups may be missing, because ${state.groupGap}.`,
    !state.cluster && "Lags cover only the topics that this login can see.",
  ].filter(Boolean);
  return limits.length > 0 && make("p", { class: "limits soft", "data-key": "limits" }, limits.join(" "));
}
