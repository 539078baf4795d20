// The Storage page: what the scrubber has verified, the replicas under repair, and the sizes of tiered topics.

import { encode, get, poll } from "./api.js";
import { idList, staleNotice, warning } from "./availability.js";
import { count, counted, el, patch, prose, size, table, utcTime } from "./dom.js";
import { listing } from "./listing.js";

const POLL_MS = 5000;
/** @type {Record<string, [string, string]>} */
const STATES = { offline: ["bad", "Offline"], corrupt: ["bad", "Has corrupt records"], refetching: ["warn", "Copying from the leader"] };

/** @param {string} name */
const topicLink = (name) => el("a", { href: `#/topics/${encode(name)}/partitions` }, name);

/** @type {import("./app.js").Page} */
export async function showStorage(main, signal) {
  const tiered = listing([
    { title: "Topic", value: (topic) => topic.name, show: (topic) => topicLink(topic.name) },
    { title: "#Local (one replica)", value: (topic) => topic.local_bytes, show: (topic) => size(topic.local_bytes) },
    { title: "#In the bucket", value: (topic) => topic.tiered_bytes, show: (topic) => size(topic.tiered_bytes) },
  ], "No topic has records in tiered storage.");
  const content = el("div");
  async function load() {
    const storage = await get("storage", signal);
    patch(content, staleNotice(storage), repairs(storage.brokers), scrubber(storage.brokers));
    tiered.show(storage.tiered_topics);
  }
  await load();
  main.replaceChildren(el("h1", null, "Storage"), content, el("h2", null, "Tiered storage"),
    el("p", { class: "quiet" }, prose("Topics with `remote.storage.enable=true`. Records that are in both places count in both columns.")), tiered.element);
  poll(load, signal, POLL_MS, true);
}

/** @param {any[]} brokers */
function repairs(brokers) {
  const silent = brokers.filter(({ status }) => !status).map(({ id }) => id);
  const rows = brokers.flatMap(({ id, status }) => (status?.replicas ?? []).map((/** @type {any} */ { topic, partition, state }) => {
    const [style, label] = STATES[state] ?? ["warn", state];
    return [topicLink(topic), partition, id, el("span", { class: `state ${style}` }, label)];
  }));
  const unnamed = brokers.reduce((sum, { status }) => sum + (status?.damaged ?? 0), 0) - rows.length;
  return el("section", null, el("h2", null, "Repairs"),
    el("p", { class: "quiet" }, "A damaged replica is copied again from its leader. For a partition's only replica, the broker's log has the remedy."),
    silent.length > 0 && warning("This list may be incomplete.", `No report from ${idList("broker", silent)}.`),
    rows.length > 0 && table(["Topic", "#Partition", "#Broker", "State"], rows),
    unnamed > 0 && el("p", { class: "warn" }, `Not listed: ${counted(unnamed, "damaged replica")}.`),
    !rows.length && !unnamed && !silent.length && el("p", { class: "empty" }, "No replica is known to be damaged."));
}

/** @param {any[]} brokers */
function scrubber(brokers) {
  const lastPass = (/** @type {any} */ status) => {
    if (!status?.scrubber_enabled) return el("span", { class: "state warn" }, status ? "Turned off" : "Unknown");
    return status.last_pass_ms ? utcTime(status.last_pass_ms).slice(0, 19) : "Not finished yet";
  };
  return el("section", null, el("h2", null, "Scrubber"),
    el("p", { class: "quiet" }, "Each broker rereads its logs in the background to find corruption. The numbers count from the broker's start."),
    table(["Broker", "Last full pass (UTC)", "#Passes~", "#Verified~", "#Corruptions", "#Replicas repaired"], brokers.map(({ id, status }) =>
      [`Broker ${id}`, lastPass(status), count(status?.passes), size(status?.scrubbed_bytes), count(status?.corruptions), count(status?.repaired)])));
}
