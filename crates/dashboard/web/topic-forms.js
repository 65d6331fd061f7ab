// The forms that create, change, empty and delete a topic.

import { change } from "./api.js";
import { byId, confirmDeletion, dialog, field, update } from "./dom.js";
import { pairs } from "./format.js";
import { href, refresh } from "./state.js";

/** @import { Topic } from "./api.js" */

/** What the open form is for. */
const target = { topic: "", name: "" };

export const createTopic = dialog("topic-dialog", async () => {
  const topic = field("new-name").value.trim(), configs = Object.fromEntries(pairs(field("new-configs").value));
  const [partitions, replicas] = ["new-partitions", "new-replicas"].map(id => field(id).valueAsNumber || null);
  await change({ createTopic: { topic, partitions, replicas, configs } });
  field("new-name").form?.reset();
  location.hash = href("topics", topic);
  refresh();
});

/** @param {Topic} topic */
export function deleteTopic({ topic, id }) {
  confirmDeletion(`topic ${topic}`, "Its records and the offsets committed for it will be lost.", async () => {
    await change({ deleteTopic: { topic, id } });
    location.hash = href("topics");
    refresh();
  });
}

/** @param {Topic} topic */
export function emptyTopic({ topic, id }) {
  const consequence = "The topic and its configuration stay.";
  confirmDeletion(`all records of ${topic}`, consequence, async () => {
    await change({ emptyTopic: { topic, id } }).finally(() => dispatchEvent(new Event("recordschanged")));
  });
}

const openGrowth = dialog("grow-dialog", () =>
  change({ growTopic: { topic: target.topic, partitions: field("grow-count").valueAsNumber } }).then(refresh));

/** @param {Topic} topic */
export function growTopic({ topic, partitions }) {
  target.topic = topic;
  update(byId("grow-title"), `Add partitions to ${topic}`);
  field("grow-count").min = field("grow-count").value = String(partitions.length + 1);
  openGrowth();
}

const openConfig = dialog("config-dialog", () =>
  change({ setConfig: { ...target, value: field("config-default").checked ? null : field("config-value").value } })
    .then(refresh));
byId("config-default").onchange = () => void (field("config-value").disabled = field("config-default").checked);

/**
 * @param {string} topic
 * @param {string} name
 * @param {string | null} value
 */
export function editConfig(topic, name, value) {
  Object.assign(target, { topic, name });
  update(byId("config-title"), `${name} of ${topic}`);
  byId("config-warning").hidden = !/retention|cleanup|unclean/.test(name);
  field("config-value").value = value ?? "";
  field("config-value").disabled = field("config-default").checked = false;
  openConfig();
  field("config-value").select();
}
