// What forms have in common: how they tell what became of it, choices, and names to be typed before anything is deleted.

import { make, withoutBidi } from "./dom.js";

/** What was begun last, by where it tells its outcome. @type {WeakMap<HTMLElement, symbol>} */
const newest = new WeakMap();

/**
 * Does something, and puts into `outcome` what came of it or why it was refused, unless something else was begun since.
 * @param {HTMLElement} outcome
 * @param {() => Promise<import("./dom.js").Child>} act
 */
export async function attempt(outcome, act) {
  const mine = Symbol();
  newest.set(outcome, mine);
  const told = await act().then((answer) => make("span", null, answer),
    (error) => make("span", { class: "bad" }, error instanceof Error ? error.message : String(error)));
  if (newest.get(outcome) === mine) outcome.replaceChildren(told);
}

/**
 * @param {(string | [string, string])[]} options values, or values with words for them
 * @param {Record<string, unknown>} [attributes]
 */
export function choice(options, attributes) {
  const all = options.map((one) => (typeof one === "string" ? [one, one] : one));
  return /** @type {HTMLSelectElement} */ (make("select", attributes, ...all.map(([value, words]) => make("option", { value }, words))));
}

/**
 * Takes something away for good, after somebody has typed its name. A field has no place for the ends of lines.
 * @param {string} words what it is
 * @param {string} name
 * @param {() => Promise<import("./dom.js").Child>} remove
 */
export function deletion(words, name, remove) {
  const typed = /** @type {HTMLInputElement} */ (make("input", { autocomplete: "off", oninput: () => { button.disabled = withoutBidi(typed.value) !== withoutBidi(name).replace(/[\r\n]/g, ""); } }));
  const button = /** @type {HTMLButtonElement} */ (make("button", { class: "danger", disabled: true }, "Delete"));
  const outcome = make("p", { role: "status" });
  const form = make("form", { onsubmit: (/** @type {Event} */ event) => { event.preventDefault(); attempt(outcome, remove); } },
    make("label", null, "Type the name to confirm", typed), button);
  return make("details", null, make("summary", null, words), form, outcome);
}
