// Dead-letter records (KIP-1191): where they came from, and replaying them.

import { encode, mutate, streamJson } from "./api.js";
import { count, counted, el, prose, table } from "./dom.js";
import { attempt } from "./forms.js";
import { content } from "./payload.js";
import { queryString } from "./search_form.js";
import { openDialog } from "./sheet.js";

export const HEADER_PREFIX = "__dlq.";
const RECORDS_PER_REQUEST = 100;
/** The browser holds the position of each record. */
const RECORDS_MAX = 100_000;
const SKIPPED_SHOWN = 20;

/**
 * What the headers of a dead letter say, or null for another record.
 * @param {any} record
 */
export function origin(record) {
  const [topic, partition, offset, group, deliveries, message] = ["topic", "partition", "offset", "group", "delivery.count", "message"].map((name) => {
    const value = record.headers.findLast((/** @type {any} */ header) => header.name === `${HEADER_PREFIX}errors.${name}`)?.value;
    return value ? content(value) : "";
  });
  return topic && group && /^\d+$/.test(partition) && /^\d+$/.test(offset) ? { topic, partition, offset, group, deliveries, message } : null;
}

/**
 * Counts the matches of the search, and replays them once the user has confirmed that. Records that arrive later, such as
 * those that fail again, are left alone.
 * @param {string} topic
 * @param {import("./search_form.js").Search} search
 */
export function openReplay(topic, search) {
  const body = el("div", null, "Counting …");
  const closed = openDialog("Replay dead letters", body);
  attempt(body, async () => {
    const from = ["newest", "now"].includes(search.from) ? "oldest" : search.from;
    /** @type {{partition: number, offset: number}[]} */
    const records = [];
    for await (const { partition, offset } of streamJson(`topics/${encode(topic)}/messages?${queryString({ ...search, from, isolation: "", format: "jsonl", max_bytes: 0 })}`, closed)) {
      if (records.push({ partition, offset }) > RECORDS_MAX) throw new Error(`More than ${count(RECORDS_MAX)} records match. Narrow the search, or use the command ottla replay.`);
    }
    if (!records.length) return "No records match the search.";
    const overwrite = /** @type {HTMLInputElement} */ (el("input", { type: "checkbox" }));
    const result = el("div", { role: "status" });
    const form = el("form", { onsubmit: (/** @type {Event} */ event) => {
      event.preventDefault();
      form.remove();
      replay(topic, records, overwrite.checked, closed, result);
    } }, el("label", { class: "whole" }, overwrite, "Also replay to compacted topics, where a record replaces any newer one with its key"), el("button", null, `Replay ${counted(records.length, "record")}`));
    return el("div", null, el("p", null, prose("All records that match the search go back to their original partitions, without the `__dlq.*` headers. Every group of those topics gets them again. The queue keeps its records.")), form, result);
  });
}

/**
 * @param {string} topic
 * @param {{partition: number, offset: number}[]} records
 * @param {boolean} overwrite_keys
 * @param {AbortSignal} closed
 * @param {HTMLElement} result
 */
async function replay(topic, records, overwrite_keys, closed, result) {
  /** @type {Map<string, number>} */
  const replayed = new Map();
  /** @type {any[]} */
  const skipped = [];
  let problem = "";
  for (let at = 0; at < records.length && !problem && !closed.aborted; at += RECORDS_PER_REQUEST) {
    result.textContent = `${count(at)} of ${count(records.length)} done. Closing this dialog stops the replay.`;
    const chunk = records.slice(at, at + RECORDS_PER_REQUEST);
    const response = await mutate("POST", `topics/${encode(topic)}/replay`, { records: chunk, overwrite_keys })
      .catch((error) => ({ replayed: {}, skipped: [], problem: { message: error.message, record: chunk[0] } }));
    for (const [name, number] of Object.entries(response.replayed)) replayed.set(name, (replayed.get(name) ?? 0) + number);
    skipped.push(...response.skipped);
    if (response.problem) problem = `The replay stopped at offset ${response.problem.record.offset} of partition ${response.problem.record.partition}, which may have been sent: ${response.problem.message}`;
  }
  const totals = [...replayed].map(([name, number]) => `Replayed ${counted(number, "record")} to ${name}. `).join("") || "No record was replayed. ";
  result.replaceChildren(el("div", null,
    el("p", { class: `notice ${problem ? "bad" : skipped.length ? "warn" : "good"}` }, totals, skipped.length > 0 && `Skipped ${counted(skipped.length, "record")}. `, problem),
    skipped.length > 0 && table(["#Partition", "#Offset", "Skipped because"], skipped.slice(0, SKIPPED_SHOWN).map((one) => [one.partition, one.offset, one.reason]))));
}
