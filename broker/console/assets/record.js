// One record: as a row of the search results, and on a page of its own.

import { ApiError, encode, streamJson } from "./api.js";
import { copyButton } from "./clipboard.js";
import { count, el, facts, table, utcTime } from "./dom.js";
import { content, placeholder, preview, viewer } from "./payload.js";
import { HEADER_PREFIX, origin } from "./replay.js";
import { resendButton } from "./writing.js";

export const HEADINGS = ["Timestamp (UTC)", "#Partition", "#Offset", "Key", "Value", "Actions"];

/** Fetches the record without truncation. @typedef {(as?: string) => Promise<any>} Loader */

/**
 * @param {string} topic
 * @param {{partition: number | string, offset: number | string}} position
 * @param {Record<string, string>} options
 */
const recordPath = (topic, { partition, offset }, options) =>
  `topics/${encode(topic)}/messages?${new URLSearchParams({ partition: String(partition), offset: String(offset), isolation: "read_uncommitted", ...options })}`;

/**
 * @param {string} topic
 * @param {{partition: number | string, offset: number | string}} position
 * @param {Record<string, string>} options
 * @param {AbortSignal} [signal]
 */
async function fetchRecord(topic, position, options, signal) {
  let record = null;
  for await (const line of streamJson(recordPath(topic, position, options), signal)) {
    if (line.problem) throw new ApiError(line.problem.message);
    if (line.end?.unavailable_partitions) throw new ApiError(`Partition ${position.partition} of ${topic} is unavailable.`);
    record = line.message ?? ("offset" in line ? line : record);
  }
  if (record) return record;
  throw new ApiError(`Partition ${position.partition} of ${topic} has no record at offset ${position.offset}. It may have been deleted or compacted.`);
}

/**
 * @param {string} topic
 * @param {any} record
 * @returns {Loader}
 */
const loader = (topic, record) => (as) => fetchRecord(topic, record, { format: "jsonl", ...(as && { as }) });

/**
 * What "Resend" starts with: the record, readable and in hex, and where it goes. A dead letter stands for its original, whose
 * headers and often key and value it lacks.
 * @param {string} topic
 * @param {any} position
 * @returns {Promise<import("./writing.js").Resendable>}
 */
async function resendable(topic, position) {
  const both = async (/** @type {Loader} */ load) => [await load(), await load("hex")];
  const letter = await both(loader(topic, position));
  const source = origin(letter[0]);
  if (!source) return { topic, partition: position.partition, record: letter[0], bytes: letter[1] };
  const hasCopy = Boolean(letter[1].key ?? letter[1].value);
  const original = await both(loader(source.topic, source)).catch((error) => (hasCopy ? null : Promise.reject(error)));
  // The topic may have been created again, with other records at the same offsets.
  const isOriginal = original && (hasCopy ? ["key", "value"].every((part) => original[1][part]?.hex === letter[1][part]?.hex) : original[0].timestamp_ms <= letter[0].timestamp_ms);
  if (!isOriginal && !hasCopy) throw new ApiError("This dead letter has no copy of its record, and the original is gone.");
  const [record, bytes] = (isOriginal ? original : letter).map((one) => ({ ...one, headers: one.headers.filter((/** @type {any} */ { name }) => !name.startsWith(HEADER_PREFIX)) }));
  return { topic: source.topic, partition: source.partition, record, bytes };
}

/**
 * @param {any} record
 * @param {string} topic
 * @param {string} as the display format of the search
 */
export function row(record, topic, as) {
  const link = el("a", { href: `#/topics/${encode(topic)}/records/${record.partition}/${record.offset}` }, count(record.offset));
  const position = [utcTime(record.timestamp_ms), record.partition, link];
  if (record.marker) return [...position, "", marker(record), ""];
  const load = loader(topic, record);
  const { length } = record.headers;
  const title = record.header_count ? `First ${count(length)} of ${count(record.header_count)} headers` : length > 1 ? `${length} headers` : "1 header";
  return [
    ...position,
    record.key ? preview(record.key, async () => (await load(as)).key) : placeholder("null"),
    el("div", null, transaction(record), deadLetter(record),
      record.value ? preview(record.value, async () => (await load(as)).value) : nullValue(record),
      length > 0 && el("details", null, el("summary", null, title), headers(record, () => load(as)))),
    el("div", { class: "actions small" },
      record.value && copyButton("Copy value", async () => content(record.value.cut ? (await load(as)).value : record.value)),
      resendButton("Resend", () => resendable(topic, record))),
  ];
}

/** @param {any} record */
const marker = (record) => placeholder(`Transaction marker (${record.marker})`);

/** @param {any} record */
const nullValue = (record) => placeholder(record.key ? "null (tombstone)" : "null");

/** @param {any} record */
function transaction(record) {
  if (record.transaction === "aborted") return el("div", { class: "state bad" }, "Aborted transaction");
  return record.transaction === "pending" && el("div", { class: "state warn" }, "Uncommitted");
}

/**
 * Explains a share group's dead-letter record (KIP-1191) from its headers, and links to the original.
 * @param {any} record
 */
function deadLetter(record) {
  const source = origin(record);
  if (!source) return false;
  const { topic, partition, offset, group, deliveries, message } = source;
  return el("p", null, el("span", { class: "state warn" }, "Dead letter"), ` ${message} `,
    "Group ", el("a", { href: `#/groups/${encode(group)}` }, group), " gave up on ",
    el("a", { href: `#/topics/${encode(topic)}/records/${partition}/${offset}` }, `${topic}, partition ${partition}, offset ${offset}`),
    deliveries && ` after ${deliveries} ${deliveries === "1" ? "delivery" : "deliveries"}`, ".");
}

/**
 * @param {any} record
 * @param {() => Promise<any>} load
 */
function headers(record, load) {
  return table(["Name", "Value"], record.headers.map((/** @type {any} */ { name, value }, /** @type {number} */ index) =>
    [name, value ? preview(value, async () => (await load()).headers[index].value) : placeholder("null")]));
}

/**
 * The page that a link to a record opens.
 * @param {string} topic
 * @param {{partition: string, offset: string}} position
 * @param {AbortSignal} signal
 */
export async function recordPage(topic, position, signal) {
  const record = await fetchRecord(topic, position, { max_bytes: "65536" }, signal);
  const summary = facts(["Partition", record.partition], ["Offset", count(record.offset)], ["Timestamp (UTC)", utcTime(record.timestamp_ms)]);
  if (record.marker) return [summary, marker(record)];
  const load = loader(topic, record);
  const part = (/** @type {string} */ title, /** @type {import("./dom.js").Child[]} */ ...children) =>
    el("section", { "aria-label": title }, el("h2", null, title), children);
  const fullView = (/** @type {"key" | "value"} */ name) =>
    (record[name].bytes ? viewer(record[name], async () => (await load())[name]) : placeholder("empty"));
  return [
    el("div", null, summary, deadLetter(record)),
    el("div", { class: "actions" }, resendButton("Edit and resend", () => resendable(topic, record)), copyButton("Copy link", () => location.href),
      copyButton("Copy record as JSON", async () => JSON.stringify(await load())),
      el("span", null, el("a", { href: `api/${recordPath(topic, record, { format: "jsonl" })}`, download: "" }, "Download")), transaction(record)),
    part("Key", record.key ? fullView("key") : placeholder("null")),
    part("Value", record.value ? fullView("value") : nullValue(record)),
    part("Headers", record.headers.length ? headers(record, load) : placeholder("none"),
      record.header_count && el("p", { class: "quiet" }, `Download the record to see all ${count(record.header_count)} headers.`)),
  ];
}
