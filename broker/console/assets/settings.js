// The configuration of a topic, a group or a broker: each config's value, description and source, and its editor.

import { encode, get, mutate } from "./api.js";
import { el, prose, table } from "./dom.js";
import { attempt, select } from "./forms.js";

/** @typedef {{name: string, value: string | null, default?: string | null, source: string, means: string | null, sensitive?: boolean, read_only?: boolean}} Setting */
/** Null removes the override. `isCluster` selects the default of all brokers. @typedef {(setting: string, value: string | null, isCluster: boolean) => void} Alter */

/** @type {Record<string, string>} */
const OVERRIDE_SOURCES = { topic: "topic override", group: "group override", broker: "broker config" };
/** @type {Record<string, string>} */
const BROKER_SOURCES = { default: "Default", static: "Static", cluster: "Dynamic (cluster)", broker: "Dynamic (broker)" };

/** @param {{name: string, settings: Setting[]}} topic */
export const topicSettings = ({ name, settings }) => editor(`topics/${encode(name)}/settings`, settings, false);

/**
 * @param {string} id
 * @param {AbortSignal} signal
 */
export async function brokerSettings(id, signal) {
  const path = `brokers/${encode(id)}/settings`;
  return editor(path, (await get(path, signal)).settings, true);
}

/**
 * A section that loads the group's configs when it is opened.
 * @param {string} groupPath
 * @param {string} protocol
 * @param {AbortSignal} signal
 */
export function groupSettings(groupPath, protocol, signal) {
  const [path, content] = [`${groupPath}/settings`, el("div")];
  // The configs of other group types have no effect on this group.
  const applies = (/** @type {Setting} */ { name }) => name.startsWith(`${protocol}.`) || (protocol === "share" && name.startsWith("errors."));
  const ontoggle = () => attempt(content, async () => editor(path, (await get(path, signal)).settings, false, applies));
  return el("details", { ontoggle }, el("summary", null, "Configuration"), content);
}

/**
 * @param {string} path
 * @param {Setting[]} all
 * @param {boolean} isBroker
 * @param {(config: Setting) => boolean} [isShown]
 */
function editor(path, all, isBroker, isShown = () => true) {
  const filter = /** @type {HTMLInputElement} */ (el("input", { type: "search", oninput: () => draw() }));
  const list = el("div");
  const result = el("p", { role: "status" });
  const isSet = (/** @type {Setting} */ { source }) => (isBroker ? source !== "default" : ["topic", "group"].includes(source));

  /** @type {Alter} */
  function alter(setting, value, isCluster) {
    attempt(result, async () => {
      all = (await mutate("PATCH", isCluster ? `${path}?cluster=true` : path, { [setting]: value })).settings;
      draw();
      // Restore focus for keyboard users.
      /** @type {HTMLElement | null} */ (list.querySelector(`[aria-label="Edit ${CSS.escape(setting)}"]`))?.focus();
      const config = all.find(({ name }) => name === setting);
      if (value === null) return `${setting} was reset to its default.`;
      if (isCluster && config?.source === "broker") return `${setting} was set for the cluster, but this broker keeps its own value.`;
      return `${setting} was set${config?.sensitive ? "" : ` to ${value}`}.`;
    }).then(() => result.scrollIntoView({ block: "nearest" }));
  }

  /** @param {Setting} config */
  function row(config) {
    const name = el("div", null, el("code", null, config.name), el("div", { class: "quiet" }, prose(config.means ?? "")));
    const value = config.sensitive ? el("em", { class: "quiet" }, "hidden") : el(isSet(config) ? "strong" : "span", null, config.value || "–");
    const cell = el("div", { class: "config-value" }, value, " ", !isBroker && el("span", { class: "quiet" }, OVERRIDE_SOURCES[config.source]), " ",
      !config.read_only && el("button", { type: "button", "aria-label": `Edit ${config.name}`, onclick: () => edit(cell, config, isBroker, alter) }, "Edit"));
    return [name, cell, isBroker ? el("div", null, BROKER_SOURCES[config.source], config.read_only && el("div", { class: "quiet" }, "read-only")) : config.default || "–"];
  }

  function draw() {
    const text = filter.value.trim().toLowerCase();
    const matches = all.filter((config) => isShown(config) && `${config.name} ${config.means ?? ""}`.toLowerCase().includes(text));
    matches.sort((a, b) => Number(isSet(b)) - Number(isSet(a)));
    list.replaceChildren(matches.length ? table(["Name", "Value", isBroker ? "Source~" : "Default~"], matches.map(row))
      : el("p", { class: "empty" }, all.length ? "No configs match the filter." : "You need the DESCRIBE_CONFIGS permission on this topic to view its configuration."));
  }

  draw();
  return el("section", { "aria-label": "Configuration" },
    el("div", { class: "actions" }, el("label", { class: "wide" }, "Filter by name or description", filter)), result, list);
}

/**
 * Turns a value into a form.
 * @param {HTMLElement} cell
 * @param {Setting} config
 * @param {boolean} isBroker
 * @param {Alter} alter
 */
function edit(cell, { name, value, source, sensitive }, isBroker, alter) {
  // A secret is never shown, so saving its empty field would erase it.
  const input = /** @type {HTMLInputElement} */ (el("input", { value: value ?? "", type: sensitive && "password", required: sensitive, autocomplete: "off", spellcheck: "false", "aria-label": name }));
  const scope = select([["cluster", "All brokers"], ["broker", "This broker"]], { "aria-label": "Scope" });
  if (source === "broker" || sensitive) scope.value = "broker";
  const save = (/** @type {Event} */ event) => {
    event.preventDefault();
    alter(name, input.value, isBroker && scope.value === "cluster");
  };
  const isDynamic = (isBroker ? ["broker", "cluster"] : ["topic", "group"]).includes(source);
  cell.replaceChildren(el("form", { onsubmit: save }, input, isBroker && scope, el("button", null, "Save"),
    isDynamic && el("button", { type: "button", onclick: () => alter(name, null, source === "cluster") }, "Reset to default")));
  input.focus();
}
