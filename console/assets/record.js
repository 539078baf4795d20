// A record in a table.

import { count, make, moment, table } from "./dom.js";
import { readable } from "./schema_text.js";

export const HEADINGS = ["Time (UTC)", "#Partition~", "#Offset", "Key", "Value"];
/** Characters that a row shows; more is there when somebody opens it. */
const SHORT = 160;

/**
 * @param {any} record
 * @param {string} path where it was read
 */
export function row(record, path) {
  const place = [moment(record.timestamp_ms), record.partition, count(record.offset)];
  if (record.marker) return [...place, "", make("em", { class: "quiet" }, `${record.marker} marker: here a transaction ends`)];
  const whole = `api/${path}?${new URLSearchParams({ from: record.offset, partition: record.partition, limit: "1", isolation: "read_uncommitted", format: "jsonl" })}`;
  const headers = record.headers.map((/** @type {any} */ header) => [header.name, header.value ? payload(header.value, whole) : nothing("null")]);
  return [
    ...place,
    record.key ? payload(record.key, whole) : nothing("null"),
    make("div", null,
      record.transaction === "aborted" && make("span", { class: "state bad" }, "aborted: readers of committed records never see it"),
      record.transaction === "pending" && make("span", { class: "state warn" }, "not committed yet"),
      record.value ? payload(record.value, whole) : nothing(record.key ? "null: the key is deleted" : "null"),
      headers.length > 0 && make("details", null, make("summary", null, record.header_count ? `The first ${headers.length} of ${record.header_count} headers` : headers.length > 1 ? `${headers.length} headers` : "1 header"), table(["Name", "Value"], headers))),
  ];
}

/** @param {string} words */
const nothing = (words) => make("em", { class: "quiet" }, words);

/**
 * @param {any} told
 * @param {string} whole
 */
function payload(told, whole) {
  const text = told.json ?? (told.text === undefined ? spaced(told.hex) : visible(told.text));
  if (!text) return nothing("empty");
  const laidOut = told.hex === undefined ? readable(text) : text;
  const notes = [told.schema, told.hex !== undefined && "bytes", told.cut && `cut, of ${count(told.bytes)} bytes`].filter(Boolean).join(", ");
  return make("div", null,
    text.length <= SHORT && !text.includes("\n")
      ? make("code", null, text)
      : make("details", null, make("summary", null, make("code", null, `${text.slice(0, SHORT).replace(/[\ud800-\udbff]$/, "")} …`)), make("pre", null, laidOut)),
    notes && make("div", { class: "quiet" }, notes, told.cut && [": ", make("a", { href: whole, download: "" }, "all of it")]));
}

/**
 * Nobody would see control characters, as those that colour a terminal.
 * @param {string} text
 */
const visible = (text) => text.replace(/[\0-\x08\v\f\x0e-\x1f\x7f]/g, (one) => `\\x${one.charCodeAt(0).toString(16).padStart(2, "0")}`);

/**
 * Sixteen bytes a line.
 * @param {string} hex
 */
function spaced(hex) {
  return (hex.match(/.{1,32}/g) ?? []).map((line) => line.replace(/..(?=.)/g, "$& ")).join("\n");
}
