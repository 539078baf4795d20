// A record's key, value or header value: a short preview, and a viewer for the whole content.

import { copyButton } from "./clipboard.js";
import { count, make, size } from "./dom.js";
import { attempt } from "./forms.js";
import { highlighted, isJson, jsonTree, visible } from "./json_view.js";

const PREVIEW_CHARS = 160;
/** Plain text is laid out in pieces of this length, because megabytes at once would freeze the page. */
const PIECE_CHARS = 200_000;

/**
 * Exactly one of `json`, `text` and `hex` is set.
 * @typedef {{bytes: number, cut: boolean, json?: string, text?: string, hex?: string, schema?: string, schema_id?: number,
 *   message_indexes?: number[], decode_error?: string}} Payload
 */

/** @param {Payload} payload */
export const content = (payload) => payload.json ?? payload.text ?? payload.hex ?? "";

/** @param {string} words */
export const absent = (words) => make("em", { class: "quiet" }, words);

/**
 * Sixteen bytes per line.
 * @param {string} hex
 */
export const spaced = (hex) => (hex.match(/.{1,32}/g) ?? []).map((line) => line.replace(/..(?=.)/g, "$& ")).join("\n");

/** @param {Payload} payload */
const displayed = (payload) => (payload.hex === undefined ? content(payload) : spaced(payload.hex));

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
  if (!text) return absent("empty");
  const isStructured = payload.cut ? /^\s*[{[]/.test(text) : isJson(text);
  const start = text.slice(0, boundary(text, PREVIEW_CHARS));
  const line = make("code", { class: "payload" }, isStructured ? highlighted(start) : visible(start), start.length < text.length && " …");
  if (!isStructured && start === text && !text.includes("\n") && !payload.cut) return make("div", null, line, notes(payload));
  const note = notes(payload);
  const details = make("details", { class: "preview", ontoggle: () => {
    if (details.childElementCount === 1) details.append(viewer(payload, loadFull));
  } }, make("summary", null, line));
  return make("div", null, details, note);
}

/** @param {Payload} payload */
function notes({ schema, schema_id, hex, cut, bytes, decode_error }) {
  const all = [schema, schema && schema_id !== undefined && `schema ID ${schema_id}`, hex !== undefined && "hex", cut && `truncated, ${count(bytes)} bytes in total`];
  return make("div", { class: "notes" },
    make("div", { class: "quiet" }, all.filter(Boolean).join(", ")),
    decode_error && make("div", { class: "warn" }, `Cannot decode: ${decode_error}`));
}

/**
 * @param {Payload} payload
 * @param {() => Promise<Payload>} loadFull
 * @returns {HTMLElement}
 */
export function viewer(payload, loadFull) {
  const text = displayed(payload);
  const tree = payload.cut ? null : jsonTree(text);
  const body = make("div", null, tree ?? plain(text));
  const raw = tree && make("button", { type: "button", "aria-pressed": "false", onclick: () => {
    raw?.setAttribute("aria-pressed", String(body.contains(tree)));
    body.replaceChildren(body.contains(tree) ? plain(text) : tree);
  } }, "Raw");
  const outcome = make("span", { role: "status" });
  const load = () => attempt(outcome, async () => {
    outcome.textContent = "Loading …";
    element.replaceWith(viewer(await loadFull(), loadFull));
    return null;
  });
  const element = make("div", { class: "viewer" },
    make("div", { class: "actions small" },
      payload.cut && make("button", { type: "button", onclick: load }, `Load all ${size(payload.bytes)}`),
      copyButton("Copy", async () => content(payload.cut ? await loadFull() : payload)), raw, outcome),
    body, notes(payload));
  return element;
}

/** @param {string} text */
function plain(text) {
  const shown = make("pre", { tabindex: 0 });
  const more = make("button", { type: "button", onclick: extend });
  let end = 0;
  function extend() {
    const start = end;
    end = boundary(text, start + PIECE_CHARS);
    for (const part of visible(text.slice(start, end))) shown.append(part);
    more.hidden = end >= text.length;
    more.textContent = `Show more (${count(text.length - end)} characters remaining)`;
  }
  extend();
  return make("div", null, shown, more);
}
