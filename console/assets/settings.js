// The settings of a topic: what each is and means, and what it would be without this topic's own value.

import { change, encoded } from "./api.js";
import { make, prose, table } from "./dom.js";
import { attempt } from "./forms.js";

const SOURCES = { topic: "topic override", broker: "broker config", default: "" };

/** @typedef {{name: string, value: string | null, default: string | null, source: keyof typeof SOURCES, means: string}} Setting */

/** @param {{name: string, settings: Setting[]}} topic */
export function settings({ name, settings: all }) {
  const filter = /** @type {HTMLInputElement} */ (make("input", { type: "search", oninput: () => draw() }));
  const list = make("div");
  const outcome = make("p", { role: "status" });

  /**
   * @param {string} setting
   * @param {string | null} value null takes the topic's own value away
   */
  function alter(setting, value) {
    attempt(outcome, async () => {
      all = (await change("PATCH", `topics/${encoded(name)}/settings`, { [setting]: value })).settings;
      draw();
      // Who has no mouse goes on from there.
      /** @type {HTMLElement | null} */ (list.querySelector(`[aria-label="Edit ${CSS.escape(setting)}"]`))?.focus();
      return value === null ? `${setting} was reset to its default.` : `${setting} was set to ${value}.`;
    });
  }

  function draw() {
    const text = filter.value.trim().toLowerCase();
    const wanted = all.filter((one) => `${one.name} ${one.means}`.toLowerCase().includes(text));
    // What was changed comes first.
    wanted.sort((a, b) => Number(b.source === "topic") - Number(a.source === "topic"));
    list.replaceChildren(wanted.length ? table(["Name", "Value", "Default~"], wanted.map((one) => row(one, alter)))
      : make("p", { class: "empty" }, all.length ? "No configs match the filter." : "You need the DESCRIBE_CONFIGS permission on this topic to view its configuration."));
  }

  draw();
  return make("section", { "aria-label": "Configuration" },
    make("div", { class: "actions" }, make("label", { class: "wide" }, "Filter by name or description", filter)), outcome, list);
}

/**
 * @param {Setting} one
 * @param {(setting: string, value: string | null) => void} alter
 */
function row(one, alter) {
  const shown = [
    make(one.source === "topic" ? "strong" : "span", null, one.value || "–"), " ",
    make("span", { class: "quiet" }, SOURCES[one.source]), " ",
  ];
  const cell = make("div", null, ...shown, make("button", { type: "button", "aria-label": `Edit ${one.name}`, onclick: () => edit() }, "Edit"));
  function edit() {
    const value = /** @type {HTMLInputElement} */ (make("input", { value: one.value ?? "", autocomplete: "off", spellcheck: "false", "aria-label": one.name }));
    const save = (/** @type {Event} */ event) => {
      event.preventDefault();
      alter(one.name, value.value);
    };
    cell.replaceChildren(make("form", { onsubmit: save }, value, make("button", null, "Save"),
      one.source === "topic" && make("button", { type: "button", onclick: () => alter(one.name, null) }, "Reset to default")));
    value.focus();
  }
  return [make("div", null, make("code", null, one.name), make("div", { class: "quiet" }, prose(one.means ?? ""))), cell, one.default || "–"];
}
