// A record's key, value or header value: a short preview, and a viewer for the whole content.

import { copyButton } from "./clipboard.js";
import { count, el, size } from "./dom.js";
import { attempt } from "./forms.js";
import { highlighted, isJson, jsonTree, visible } from "./json_view.js";

const PREVIEW_CHARS = 160;
/** Plain text is laid out in pieces of this length, because megabytes at once would freeze the page. */
const CHUNK_CHARS = 200_000;

/**
 * Exactly one of `json`, `text` and `hex` is set.
 * @typedef {{bytes: number, cut: boolean, json?: string, text?: string, hex?: string, schema?: string, schema_id?: number,
 *   message_indexes?: number[], decode_error?: string}} Payload
 */

/** @param {Payload} payload */
export const content = (payload) => payload.json ?? payload.text ?? payload.hex ?? "";

/** @param {string} label */
export const placeholder = (label) => el("em", { class: "quiet" }, label);

/**
 * Sixteen bytes per line.
 * @param {string} hex
 */
export const formatHex = (hex) => (hex.match(/.{1,32}/g) ?? []).map((line) => line.replace(/..(?=.)/g, "$& ")).join("\n");

/** @param {Payload} payload */
const displayed = (payload) => (payload.hex === undefined ? content(payload) : formatHex(payload.hex));

/**
 * The end of a piece of text, moved so that it does not split a surrogate pair.
 * @param {string} text
 * @param {number} end
 */
const boundary = (text, end) => (/[\ud800-\udbff]/.test(text[end - 1] ?? "") ? end + 1 : end);

/**
 * For a table cell. The viewer is built when the user expands the preview.
 * @param {Payload} payload
 * @param {() => Promise<Payload>} loadFull
 */
export function preview(payload, loadFull) {
  const text = displayed(payload);
  if (!text) return placeholder("empty");
  const isStructured = payload.cut ? /^\s*[{[]/.test(text) : isJson(text);
  const start = text.slice(0, boundary(text, PREVIEW_CHARS));
  const line = el("code", { class: "payload" }, isStructured ? highlighted(start) : visible(start), start.length < text.length && " …");
  if (!isStructured && start === text && !text.includes("\n") && !payload.cut) return el("div", null, line, notes(payload));
  const note = notes(payload);
  const details = el("details", { class: "preview", ontoggle: () => {
    if (details.childElementCount === 1) details.append(viewer(payload, loadFull));
  } }, el("summary", null, line));
  return el("div", null, details, note);
}

/** @param {Payload} payload */
function notes({ schema, schema_id, hex, cut, bytes, decode_error }) {
  const all = [schema, schema && schema_id !== undefined && `schema ID ${schema_id}`, hex !== undefined && "hex", cut && `truncated, ${count(bytes)} bytes in total`];
  return el("div", { class: "notes" },
    el("div", { class: "quiet" }, all.filter(Boolean).join(", ")),
    decode_error && el("div", { class: "warn" }, `Cannot decode: ${decode_error}`));
}

/**
 * @param {Payload} payload
 * @param {() => Promise<Payload>} loadFull
 * @returns {HTMLElement}
 */
export function viewer(payload, loadFull) {
  const text = displayed(payload);
  const tree = payload.cut ? null : jsonTree(text);
  const body = el("div", null, tree ?? plain(text));
  const raw = tree && el("button", { type: "button", "aria-pressed": "false", onclick: () => {
    raw?.setAttribute("aria-pressed", String(body.contains(tree)));
    body.replaceChildren(body.contains(tree) ? plain(text) : tree);
  } }, "Raw");
  const result = el("span", { role: "status" });
  const load = () => attempt(result, async () => {
    result.textContent = "Loading …";
    element.replaceWith(viewer(await loadFull(), loadFull));
    return null;
  });
  const element = el("div", { class: "viewer" },
    el("div", { class: "actions small" },
      payload.cut && el("button", { type: "button", onclick: load }, `Load all ${size(payload.bytes)}`),
      copyButton("Copy", async () => content(payload.cut ? await loadFull() : payload)), raw, result),
    body, notes(payload));
  return element;
}

/** @param {string} text */
function plain(text) {
  const shown = el("pre", { tabindex: 0 });
  const more = el("button", { type: "button", onclick: extend });
  let end = 0;
  function extend() {
    const start = end;
    end = boundary(text, start + CHUNK_CHARS);
    for (const part of visible(text.slice(start, end))) shown.append(part);
    more.hidden = end >= text.length;
    more.textContent = `Show more (${count(text.length - end)} characters remaining)`;
  }
  extend();
  return el("div", null, shown, more);
}
