// The editor for a key, value or header value in the produce form.

import { encode, get } from "./api.js";
import { el, escapeBidi } from "./dom.js";
import { select } from "./forms.js";
import { isJson } from "./json_view.js";
import { content, formatHex } from "./payload.js";

/** @typedef {import("./payload.js").Payload} Payload */
/** @typedef {{text: string | null, encoding?: "hex", schema?: number, indexes?: number[]}} Encoded */

/**
 * @param {string} name the label
 * @param {{rows: number, hasSchemas?: boolean, isEmptyNull?: boolean}} options
 */
export function payloadField(name, { rows, hasSchemas = false, isEmptyNull = false }) {
  const input = /** @type {HTMLTextAreaElement} */ (el("textarea", { rows, spellcheck: "false", "aria-label": name }));
  const subject = /** @type {HTMLInputElement} */ (el("input", { list: "subjects", autocomplete: "off", required: true }));
  const subjectLabel = el("label", null, `${name} subject`, subject);
  const format = select([["text", "Text"], ["hex", "Hex"], ["null", name === "Value" ? "Null (tombstone)" : "Null"]], { onchange: update });
  if (hasSchemas) format.append(el("option", { value: "subject" }, "Schema of another subject"));
  /** The record that is being resent. @type {{format: string, text: string, exact: Encoded, indexes?: number[]} | null} */
  let original = null;

  function update() {
    input.disabled = format.value === "null";
    subjectLabel.hidden = subject.disabled = format.value !== "subject";
  }

  /**
   * Adds a schema to the formats, and selects it.
   * @param {number} id
   * @param {string} label
   */
  function useSchema(id, label) {
    format.prepend(el("option", { value: id }, label));
    format.value = String(id);
    update();
  }

  /**
   * @param {Payload | null} payload as the console shows it
   * @param {Payload | null} bytes the same in hex
   */
  function fill(payload, bytes) {
    if (!payload || !bytes) {
      format.value = "null";
    } else if (payload.json !== undefined && payload.schema_id !== undefined) {
      useSchema(payload.schema_id, `${payload.schema}, schema ID ${payload.schema_id}`);
      input.value = payload.json;
    } else {
      format.value = payload.text === undefined ? "hex" : "text";
      input.value = payload.text ?? formatHex(content(bytes));
    }
    // Bidi controls would scramble the editor. In JSON their escapes mean the same.
    if (isJson(input.value)) input.value = escapeBidi(input.value);
    // A textarea changes line endings, and encoding JSON again may give other bytes. So an unedited field is sent as it was read.
    const exact = payload?.text !== undefined || !bytes ? { text: payload?.text ?? null } : { text: content(bytes), encoding: /** @type {const} */ ("hex") };
    original = { format: format.value, text: input.value, exact, indexes: payload?.message_indexes };
    update();
  }

  /** @returns {Promise<Encoded>} */
  async function read() {
    const text = input.value;
    if (original?.format === format.value && original.text === text) return original.exact;
    if (format.value === "null" || (isEmptyNull && !text)) return { text: null };
    if (format.value === "text") return { text };
    if (format.value === "hex") return { text: text.replace(/\s/g, ""), encoding: "hex" };
    if (format.value === "subject") return { text, schema: (await get(`schemas/subjects/${encode(subject.value)}/versions/latest`)).id };
    return { text, schema: Number(format.value), indexes: original?.format === format.value ? original.indexes : undefined };
  }

  update();
  return { useSchema, fill, read, elements: [el("label", { class: "wide" }, name, input), el("label", null, `${name} format`, format), subjectLabel] };
}
