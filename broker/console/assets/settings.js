// A topic's Configuration tab: each config's value, description and default.

import { encode, mutate } from "./api.js";
import { el, prose, table } from "./dom.js";
import { attempt } from "./forms.js";

const SOURCES = { topic: "topic override", broker: "broker config", default: "" };

/** @typedef {{name: string, value: string | null, default: string | null, source: keyof typeof SOURCES, means: string}} Setting */

/** @param {{name: string, settings: Setting[]}} topic */
export function settings({ name, settings: all }) {
  const filter = /** @type {HTMLInputElement} */ (el("input", { type: "search", oninput: () => draw() }));
  const list = el("div");
  const result = el("p", { role: "status" });

  /**
   * @param {string} setting
   * @param {string | null} value null removes the topic override
   */
  function alter(setting, value) {
    attempt(result, async () => {
      all = (await mutate("PATCH", `topics/${encode(name)}/settings`, { [setting]: value })).settings;
      draw();
      // Restore focus for keyboard users.
      /** @type {HTMLElement | null} */ (list.querySelector(`[aria-label="Edit ${CSS.escape(setting)}"]`))?.focus();
      return value === null ? `${setting} was reset to its default.` : `${setting} was set to ${value}.`;
    });
  }

  function draw() {
    const text = filter.value.trim().toLowerCase();
    const matches = all.filter((config) => `${config.name} ${config.means}`.toLowerCase().includes(text));
    // Topic overrides come first.
    matches.sort((a, b) => Number(b.source === "topic") - Number(a.source === "topic"));
    list.replaceChildren(matches.length ? table(["Name", "Value", "Default~"], matches.map((config) => row(config, alter)))
      : el("p", { class: "empty" }, all.length ? "No configs match the filter." : "You need the DESCRIBE_CONFIGS permission on this topic to view its configuration."));
  }

  draw();
  return el("section", { "aria-label": "Configuration" },
    el("div", { class: "actions" }, el("label", { class: "wide" }, "Filter by name or description", filter)), result, list);
}

/**
 * @param {Setting} config
 * @param {(setting: string, value: string | null) => void} alter
 */
function row(config, alter) {
  const shown = [
    el(config.source === "topic" ? "strong" : "span", null, config.value || "–"), " ",
    el("span", { class: "quiet" }, SOURCES[config.source]), " ",
  ];
  const cell = el("div", null, ...shown, el("button", { type: "button", "aria-label": `Edit ${config.name}`, onclick: () => edit() }, "Edit"));
  function edit() {
    const value = /** @type {HTMLInputElement} */ (el("input", { value: config.value ?? "", autocomplete: "off", spellcheck: "false", "aria-label": config.name }));
    const save = (/** @type {Event} */ event) => {
      event.preventDefault();
      alter(config.name, value.value);
    };
    cell.replaceChildren(el("form", { onsubmit: save }, value, el("button", null, "Save"),
      config.source === "topic" && el("button", { type: "button", onclick: () => alter(config.name, null) }, "Reset to default")));
    value.focus();
  }
  return [el("div", null, el("code", null, config.name), el("div", { class: "quiet" }, prose(config.means ?? ""))), cell, config.default || "–"];
}
