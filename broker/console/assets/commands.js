// Shell commands to copy, such as those that print the records of the current view.

import { get } from "./api.js";
import { copyButton } from "./clipboard.js";
import { el } from "./dom.js";
import { attempt } from "./forms.js";
import { modalButton } from "./sheet.js";

/** Kafka's console consumer cannot stop at the end of a partition. This ends it if records were deleted in the meantime. */
const TIMEOUT_MS = "10000";
/** The broker sorts this many offsets of each partition at once, so up to this limit the newest records are exact. */
const WINDOW_RECORDS = 500;

/** Control characters, which a terminal treats as keystrokes when pasted, and invisible ones. */
const UNSAFE_CHARS = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u;

/**
 * Quotes any string as one shell word.
 * @param {string} word
 */
export function shellQuote(word) {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  if (!UNSAFE_CHARS.test(word)) return `'${word.replaceAll("'", "'\\''")}'`;
  const escaped = [...new TextEncoder().encode(word)].map((byte) =>
    byte > 0x1f && byte < 0x7f && byte !== 0x27 && byte !== 0x5c ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, "0")}`);
  return `$'${escaped.join("")}'`;
}

/** Connection settings for CLI tools. @typedef {{broker: string, isPlaintext: boolean, kcat: string[]}} Access */

/** @typedef {import("./messages.js").View} View */

/**
 * The first offset and the number of records that the view shows of each partition.
 * @param {View} view
 */
function ranges({ records }) {
  /** @type {Map<number, {first: number, count: number}>} */
  const spans = new Map();
  for (const { partition, offset } of records) {
    const { first, count } = spans.get(partition) ?? { first: offset, count: 0 };
    spans.set(partition, { first: Math.min(first, offset), count: count + 1 });
  }
  return [...spans].sort(([a], [b]) => a - b).map(([partition, { first, count }]) => [partition, first, count].map(String));
}

/**
 * The arguments of `ottla consume` that select the view's records: one list per command.
 * @param {View} view
 * @param {boolean} isOne whether the topic has only one partition
 * @returns {string[][]}
 */
function selections(view, isOne) {
  const { search: { partition, from, since_ms, contains, filter }, records, limit, isComplete, isRunning } = view;
  const only = partition ? ["-p", partition] : [];
  const isSingle = isOne || partition !== "";
  if (from === "now" && (isRunning || !records.length)) return [only];
  const isNewestByTime = from === "newest" && !contains && !filter && limit <= WINDOW_RECORDS;
  // The search reads partitions in turns, so where it stopped in each cannot be expressed as one limit.
  if (records.length && (from === "now" || !(isComplete || isSingle || isNewestByTime))) {
    return ranges(view).map(([index, first, count]) => ["-p", index, "--offset", first, "-n", count, "-e"]);
  }
  if (from === "newest") {
    // An upper bound leaves out the records that were produced after the search.
    const end = Math.max(...records.map((one) => (isSingle ? one.offset : one.timestamp_ms))) + 1;
    const until = Number.isSafeInteger(end) && end > 0 ? [isSingle ? "--until-offset" : "--until-ms", String(end)] : [];
    return [[...only, "--newest", String(records.length || limit), ...until]];
  }
  const start = since_ms ? ["--since-ms", since_ms] : from === "oldest" ? ["--from-beginning"] : ["--offset", from];
  return [[...only, ...start, "-n", String(records.length || limit), "-e"]];
}

/**
 * For each tool that can print the view's records, its name and its commands.
 * @param {Access} access
 * @param {string} topic
 * @param {boolean} isOne whether the topic has only one partition
 * @param {View} view
 * @returns {[string, string[][]][]}
 */
function toolCommands({ broker, isPlaintext, kcat }, topic, isOne, view) {
  const { partition, from, contains, filter } = view.search;
  const text = JSON.stringify(contains);
  const texts = contains && `(key contains ${text} || value contains ${text} || headers[*] contains ${text})`;
  const condition = [texts, filter && (contains ? `(${filter})` : filter)].filter(Boolean).join(" && ");
  const isolation = view.search.isolation || "read_committed";
  const config = (/** @type {string} */ flag) => (isPlaintext ? [] : [flag, "client.properties"]);
  const ottla = selections(view, isOne).map((selection) => ["ottla", "consume", "-b", broker, ...config("--command-config"), ...selection,
    "--isolation-level", isolation, ...(condition ? [`--filter=${condition}`] : []), "-o", "json", "--", topic]);
  const isLive = from === "now" && (view.isRunning || !view.records.length);
  if (condition || !(isLive || view.records.length)) return [["ottla", ottla]];
  const kcatBase = ["kcat", "-b", broker, ...kcat, "-X", `isolation.level=${isolation}`, "-C", "-J", "-t", topic];
  const kafkaBase = ["kafka-console-consumer.sh", "--bootstrap-server", broker, ...config("--consumer.config"), "--topic", topic,
    "--isolation-level", isolation, "--property", "print.key=true"];
  const only = (/** @type {string} */ flag) => (partition ? [flag, partition] : []);
  return [
    ["ottla", ottla],
    ["kcat", isLive ? [[...kcatBase, ...only("-p"), "-o", "end"]] : ranges(view).map(([index, first, count]) => [...kcatBase, "-p", index, "-o", first, "-c", count, "-e"])],
    ["kafka-console-consumer", isLive ? [[...kafkaBase, ...only("--partition")]]
      : ranges(view).map(([index, first, count]) => [...kafkaBase, "--partition", index, "--offset", first, "--max-messages", count, "--timeout-ms", TIMEOUT_MS])],
  ];
}

/**
 * @param {string} topic
 * @param {boolean} isOne
 * @param {() => View} currentView
 */
export function commandButton(topic, isOne, currentView) {
  const list = el("div");
  return modalButton("CLI command", [list], () => attempt(list, async () => {
    list.replaceChildren();
    const [access, view] = [await fetchAccess(), currentView()];
    const isLive = view.search.from === "now" && (view.isRunning || !view.records.length);
    return el("div", null,
      el("p", { class: "quiet" }, isLive ? "Prints new records until you press Ctrl-C." : "Prints the records in the current view, then exits.",
        !access.isPlaintext && [" See ", el("a", { href: "#/clients/properties" }, "Client setup"), " for the contents of client.properties."]),
      toolCommands(access, topic, isOne, view).map(([name, all], index) =>
        commandDetails(name, all.map((words) => words.map(shellQuote).join(" ")).join("\n"), index === 0)));
  }));
}

/**
 * A collapsible script with a copy button.
 * @param {string} title
 * @param {string} script
 * @param {boolean} [open]
 */
export function commandDetails(title, script, open = false) {
  const text = el("pre", null, script);
  return el("details", { open }, el("summary", null, title), text, el("div", { class: "actions" }, copyButton("Copy", () => script, text)));
}

/**
 * An `ottla` command line for this cluster.
 * @param {Access} access
 * @param {string[]} words
 */
export const ottlaCommand = ({ broker, isPlaintext }, words) =>
  ["ottla", ...words, "-b", broker, ...(isPlaintext ? [] : ["--command-config", "client.properties"])].map(shellQuote).join(" ");

/**
 * The address and settings that the Client setup page shows.
 * @param {AbortSignal} [signal]
 * @returns {Promise<Access>}
 */
export async function fetchAccess(signal) {
  const { listener, listeners, snippets } = await get("snippets", signal);
  const { address, protocol } = listeners.find((/** @type {any} */ one) => one.name === listener);
  /** @type {string} */
  const kcat = snippets.find((/** @type {any} */ one) => one.name === "kcat")?.text ?? "";
  return { broker: address, isPlaintext: protocol === "PLAINTEXT", kcat: [...kcat.matchAll(/-X (\S+)/g)].flatMap(([, setting]) => ["-X", setting]) };
}
