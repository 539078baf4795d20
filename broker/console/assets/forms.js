// Form helpers: result reporting, selects and delete confirmation.

import { el, escapeBidi } from "./dom.js";

/** The latest action for each result element. @type {WeakMap<HTMLElement, symbol>} */
const newest = new WeakMap();

/**
 * Runs an action and shows its result or error in `result`, unless a newer action has started.
 * @param {HTMLElement} result
 * @param {() => Promise<import("./dom.js").Child>} action
 */
export async function attempt(result, action) {
  const token = Symbol();
  newest.set(result, token);
  const content = await action().then((value) => el("span", null, value),
    (error) => el("span", { class: "bad" }, error instanceof Error ? error.message : String(error)));
  if (newest.get(result) === token) result.replaceChildren(content);
}

/**
 * @param {(string | [string, string])[]} options values, or [value, label] pairs
 * @param {Record<string, unknown>} [attrs]
 */
export function select(options, attrs) {
  const all = options.map((one) => (typeof one === "string" ? [one, one] : one));
  return /** @type {HTMLSelectElement} */ (el("select", attrs, ...all.map(([value, label]) => el("option", { value }, label))));
}

/**
 * A delete form that requires typing the name. Line breaks are ignored: an input cannot hold them.
 * @param {string} label
 * @param {string} name
 * @param {() => Promise<import("./dom.js").Child>} remove
 */
export function deleteForm(label, name, remove) {
  const input = /** @type {HTMLInputElement} */ (el("input", { autocomplete: "off", oninput: () => { button.disabled = escapeBidi(input.value) !== escapeBidi(name).replace(/[\r\n]/g, ""); } }));
  const button = /** @type {HTMLButtonElement} */ (el("button", { class: "danger", disabled: true }, "Delete"));
  const result = el("p", { role: "status" });
  const form = el("form", { onsubmit: (/** @type {Event} */ event) => { event.preventDefault(); attempt(result, remove); } },
    el("label", null, "Type the name to confirm", input), button);
  return el("details", null, el("summary", null, label), form, result);
}
