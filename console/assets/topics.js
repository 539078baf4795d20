// All topics: how fast they grow, how large they are, and who is behind.

import { encoded, get, repeat } from "./api.js";
import { lagOrder, lagText, partialGroupsNotice, staleNotice, topicStatus } from "./availability.js";
import { count, curve, make, renew, size } from "./dom.js";
import { listing } from "./listing.js";
import { creation } from "./new_topic.js";

const INTERVAL_MS = 2000;
/** What groups have left to read is more work to find out. */
const LAG_INTERVAL_MS = 10_000;
/** Of a curve. */
const VALUES = 30;

/** What was written each second since the page was opened. @typedef {{written: number, bytes: number | null, atMs: number, records: number[], traffic: number[]}} Seen */

/** @typedef {{group: string, lag: number | null, lag_at_least?: number}} Slowest */

/** @type {import("./app.js").Page} */
export async function showTopics(main, signal) {
  /** @type {Map<string, Seen>} */
  let seen = new Map();
  /** @type {Map<string, Slowest>} */
  let slowest = new Map();
  /** @type {any[]} */
  let topics = [];
  const [metadataNotice, lagNotice] = [make("div"), make("div")];
  const isInternalShown = /** @type {HTMLInputElement} */ (make("input", { type: "checkbox", onchange: () => draw() }));
  const list = listing([
    { title: "Name", value: (topic) => topic.name, show: (topic) => make("div", null, make("a", { href: `#/topics/${encoded(topic.name)}` }, topic.name), topicStatus(topic)) },
    { title: "#Records/s", value: ({ name }) => seen.get(name)?.records.at(-1), show: ({ name, written }) => (written === null ? "–" : rate(seen.get(name)?.records, count)) },
    { title: "#Bytes/s~", value: ({ name }) => seen.get(name)?.traffic.at(-1), show: ({ name, bytes }) => (bytes === null ? "–" : rate(seen.get(name)?.traffic, size)) },
    { title: "#Size~", value: (topic) => topic.bytes, show: (topic) => size(topic.bytes) },
    { title: "#Partitions~", value: (topic) => topic.partitions, show: (topic) => count(topic.partitions) },
    { title: "#Replication factor~", value: (topic) => topic.replicas },
    { title: "#Max lag", value: ({ name }) => lagOrder(slowest.get(name)), show: ({ name }) => behind(slowest.get(name)) },
  ], "No topics yet.");

  function draw() {
    list.show(topics.filter((topic) => isInternalShown.checked || !topic.internal));
  }

  async function look() {
    const found = await get("topics", signal);
    topics = found.topics;
    renew(metadataNotice, staleNotice(found));
    const [atMs, now] = [performance.now(), new Map()];
    for (const { name, written, bytes } of topics) {
      const before = seen.get(name);
      // While nobody leads it, it is not known how far it is.
      if (written === null) {
        if (before) now.set(name, before);
        continue;
      }
      const [records, traffic] = [before?.records ?? [], before?.traffic ?? []];
      if (before) {
        const seconds = (atMs - before.atMs) / 1000;
        // What retention takes away was written long ago.
        records.push(Math.max(0, (written - before.written) / seconds));
        if (bytes !== null && before.bytes !== null) traffic.push(Math.max(0, (bytes - before.bytes) / seconds));
      }
      now.set(name, { written, bytes, atMs, records: records.slice(-VALUES), traffic: traffic.slice(-VALUES) });
    }
    seen = now;
    draw();
  }

  await look();
  main.replaceChildren(
    make("h1", null, "Topics"),
    metadataNotice,
    lagNotice,
    make("div", { class: "actions" },
      make("label", { class: "wide" }, "Filter by name", list.filter),
      make("label", null, isInternalShown, "Show internal topics"),
      creation()),
    list.element,
  );
  repeat(look, signal, INTERVAL_MS, true);
  repeat(async () => {
    const found = await get("lag", signal);
    slowest = new Map(Object.entries(found.topics));
    renew(lagNotice, partialGroupsNotice(found));
    draw();
  }, signal, LAG_INTERVAL_MS);
}

/**
 * @param {number[] | undefined} values
 * @param {(value: number) => string} words
 */
function rate(values, words) {
  if (!values?.length) return "…";
  return make("span", null, values.some(Boolean) && curve(values), ` ${words(Math.round(values[values.length - 1]))}`);
}

/** @param {Slowest | undefined} slowest */
function behind(slowest) {
  if (!slowest) return "–";
  return make("a", { href: `#/groups/${encoded(slowest.group)}`, title: `Group with the highest lag: ${slowest.group}` }, lagText(slowest));
}
