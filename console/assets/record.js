// One record: as a row of the search results, and on a page of its own.

import { Refusal, encoded, lines } from "./api.js";
import { copyButton } from "./clipboard.js";
import { count, facts, make, moment, table } from "./dom.js";
import { absent, content, preview, viewer } from "./payload.js";
import { resendButton } from "./writing.js";

export const HEADINGS = ["Timestamp (UTC)", "#Partition", "#Offset", "Key", "Value", "Actions"];

/** Fetches the record without truncation. @typedef {(as?: string) => Promise<any>} Loader */

/**
 * @param {string} topic
 * @param {{partition: number | string, offset: number | string}} position
 * @param {Record<string, string>} options
 */
const recordPath = (topic, { partition, offset }, options) =>
  `topics/${encoded(topic)}/messages?${new URLSearchParams({ partition: String(partition), offset: String(offset), isolation: "read_uncommitted", ...options })}`;

/**
 * @param {string} topic
 * @param {{partition: number | string, offset: number | string}} position
 * @param {Record<string, string>} options
 * @param {AbortSignal} [signal]
 */
async function fetchRecord(topic, position, options, signal) {
  let record = null;
  for await (const line of lines(recordPath(topic, position, options), signal)) {
    if (line.problem) throw new Refusal(line.problem.message);
    if (line.end?.unavailable_partitions) throw new Refusal(`Partition ${position.partition} of ${topic} is unavailable.`);
    record = line.message ?? ("offset" in line ? line : record);
  }
  if (record) return record;
  throw new Refusal(`Partition ${position.partition} of ${topic} has no record at offset ${position.offset}. It may have been deleted or compacted.`);
}

/**
 * @param {string} topic
 * @param {any} record
 * @returns {Loader}
 */
const loader = (topic, record) => (as) => fetchRecord(topic, record, { format: "jsonl", ...(as && { as }) });

/**
 * @param {any} record
 * @param {string} topic
 * @param {string} as the display format of the search
 */
export function row(record, topic, as) {
  const link = make("a", { href: `#/topics/${encoded(topic)}/records/${record.partition}/${record.offset}` }, count(record.offset));
  const position = [moment(record.timestamp_ms), record.partition, link];
  if (record.marker) return [...position, "", marker(record), ""];
  const load = loader(topic, record);
  const { length } = record.headers;
  const title = record.header_count ? `First ${count(length)} of ${count(record.header_count)} headers` : length > 1 ? `${length} headers` : "1 header";
  return [
    ...position,
    record.key ? preview(record.key, async () => (await load(as)).key) : absent("null"),
    make("div", null, transaction(record),
      record.value ? preview(record.value, async () => (await load(as)).value) : nullValue(record),
      length > 0 && make("details", null, make("summary", null, title), headers(record, () => load(as)))),
    make("div", { class: "actions small" },
      record.value && copyButton("Copy value", async () => content(record.value.cut ? (await load(as)).value : record.value)),
      resendButton("Resend", topic, load)),
  ];
}

/** @param {any} record */
const marker = (record) => absent(`Transaction marker (${record.marker})`);

/** @param {any} record */
const nullValue = (record) => absent(record.key ? "null (tombstone)" : "null");

/** @param {any} record */
function transaction(record) {
  if (record.transaction === "aborted") return make("div", { class: "state bad" }, "Aborted transaction");
  return record.transaction === "pending" && make("div", { class: "state warn" }, "Uncommitted");
}

/**
 * @param {any} record
 * @param {() => Promise<any>} load
 */
function headers(record, load) {
  return table(["Name", "Value"], record.headers.map((/** @type {any} */ { name, value }, /** @type {number} */ index) =>
    [name, value ? preview(value, async () => (await load()).headers[index].value) : absent("null")]));
}

/**
 * The page that a link to a record opens.
 * @param {string} topic
 * @param {{partition: string, offset: string}} position
 * @param {AbortSignal} signal
 */
export async function recordPage(topic, position, signal) {
  const record = await fetchRecord(topic, position, { max_bytes: "65536" }, signal);
  const summary = facts(["Partition", record.partition], ["Offset", count(record.offset)], ["Timestamp (UTC)", moment(record.timestamp_ms)]);
  if (record.marker) return [summary, marker(record)];
  const load = loader(topic, record);
  const part = (/** @type {string} */ title, /** @type {import("./dom.js").Child[]} */ ...children) =>
    make("section", { "aria-label": title }, make("h2", null, title), children);
  const whole = (/** @type {"key" | "value"} */ name) =>
    (record[name].bytes ? viewer(record[name], async () => (await load())[name]) : absent("empty"));
  return [
    summary,
    make("div", { class: "actions" }, resendButton("Edit and resend", topic, load), copyButton("Copy link", () => location.href),
      copyButton("Copy record as JSON", async () => JSON.stringify(await load())),
      make("span", null, make("a", { href: `api/${recordPath(topic, record, { format: "jsonl" })}`, download: "" }, "Download")), transaction(record)),
    part("Key", record.key ? whole("key") : absent("null")),
    part("Value", record.value ? whole("value") : nullValue(record)),
    part("Headers", record.headers.length ? headers(record, load) : absent("none"),
      record.header_count && make("p", { class: "quiet" }, `Download the record to see all ${count(record.header_count)} headers.`)),
  ];
}
