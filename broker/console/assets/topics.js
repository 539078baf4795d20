// The topic list, with throughput, size and lag.

import { encode, get, poll } from "./api.js";
import { lagOrder, lagText, partialGroupsNotice, staleNotice, topicStatus } from "./availability.js";
import { count, el, patch, size, sparkline } from "./dom.js";
import { listing } from "./listing.js";
import { newTopicButton } from "./new_topic.js";

const POLL_MS = 2000;
/** Lag is more expensive to compute. */
const LAG_POLL_MS = 10_000;
/** Samples per sparkline. */
const SAMPLES = 30;

/** A topic's latest counters and recent rates. @typedef {{written: number, bytes: number | null, atMs: number, records: number[], traffic: number[]}} Rates */

/** @typedef {{group: string, lag: number | null, lag_at_least?: number}} MaxLag */

/** @type {import("./app.js").Page} */
export async function showTopics(main, signal) {
  /** @type {Map<string, Rates>} */
  let rates = new Map();
  /** @type {Map<string, MaxLag>} */
  let maxLag = new Map();
  /** @type {any[]} */
  let topics = [];
  const [metadataNotice, lagNotice] = [el("div"), el("div")];
  const showInternal = /** @type {HTMLInputElement} */ (el("input", { type: "checkbox", onchange: () => draw() }));
  const list = listing([
    { title: "Name", value: (topic) => topic.name, show: (topic) => el("div", null, el("a", { href: `#/topics/${encode(topic.name)}` }, topic.name), topicStatus(topic)) },
    { title: "#Records/s", value: ({ name }) => rates.get(name)?.records.at(-1), show: ({ name, written }) => (written === null ? "–" : rate(rates.get(name)?.records, count)) },
    { title: "#Bytes/s~", value: ({ name }) => rates.get(name)?.traffic.at(-1), show: ({ name, bytes }) => (bytes === null ? "–" : rate(rates.get(name)?.traffic, size)) },
    { title: "#Size~", value: (topic) => topic.bytes, show: (topic) => size(topic.bytes) },
    { title: "#Partitions~", value: (topic) => topic.partitions, show: (topic) => count(topic.partitions) },
    { title: "#Replication factor~", value: (topic) => topic.replicas },
    { title: "#Max lag", value: ({ name }) => lagOrder(maxLag.get(name)), show: ({ name }) => lagLink(maxLag.get(name)) },
  ], "No topics yet.");

  function draw() {
    list.show(topics.filter((topic) => showInternal.checked || !topic.internal));
  }

  async function load() {
    const data = await get("topics", signal);
    topics = data.topics;
    patch(metadataNotice, staleNotice(data));
    const [atMs, next] = [performance.now(), new Map()];
    for (const { name, written, bytes } of topics) {
      const before = rates.get(name);
      // The count is unknown while a partition has no leader.
      if (written === null) {
        if (before) next.set(name, before);
        continue;
      }
      const [records, traffic] = [before?.records ?? [], before?.traffic ?? []];
      if (before) {
        const seconds = (atMs - before.atMs) / 1000;
        // Retention can make a delta negative, so clamp it to 0.
        records.push(Math.max(0, (written - before.written) / seconds));
        if (bytes !== null && before.bytes !== null) traffic.push(Math.max(0, (bytes - before.bytes) / seconds));
      }
      next.set(name, { written, bytes, atMs, records: records.slice(-SAMPLES), traffic: traffic.slice(-SAMPLES) });
    }
    rates = next;
    draw();
  }

  await load();
  main.replaceChildren(
    el("h1", null, "Topics"),
    metadataNotice,
    lagNotice,
    el("div", { class: "actions" },
      el("label", { class: "wide" }, "Filter by name", list.filter),
      el("label", null, showInternal, "Show internal topics"),
      newTopicButton()),
    list.element,
  );
  poll(load, signal, POLL_MS, true);
  poll(async () => {
    const data = await get("lag", signal);
    maxLag = new Map(Object.entries(data.topics));
    patch(lagNotice, partialGroupsNotice(data));
    draw();
  }, signal, LAG_POLL_MS);
}

/**
 * @param {number[] | undefined} values
 * @param {(value: number) => string} format
 */
function rate(values, format) {
  if (!values?.length) return "…";
  return el("span", null, values.some(Boolean) && sparkline(values), ` ${format(Math.round(values[values.length - 1]))}`);
}

/** @param {MaxLag | undefined} maxLag */
function lagLink(maxLag) {
  if (!maxLag) return "–";
  return el("a", { href: `#/groups/${encode(maxLag.group)}`, title: `Group with the highest lag: ${maxLag.group}` }, lagText(maxLag));
}
