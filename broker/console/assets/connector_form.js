// The dialog that creates a connector, or edits its configuration.

import { get, mutate } from "./api.js";
import { el, escapeBidi } from "./dom.js";
import { attempt } from "./forms.js";
import { openDialog } from "./sheet.js";

const TEMPLATE = { "connector.class": "", "tasks.max": "1", topics: "" };

/**
 * @param {string} path of a Connect cluster, or of an existing connector
 * @param {() => Promise<void>} onSaved
 */
export function openConnectorForm(path, onSaved) {
  const [isNew, content] = [!path.includes("/"), el("div", null, el("p", { class: "quiet" }, "Loading …"))];
  openDialog(isNew ? "New connector" : "Edit connector", content);
  attempt(content, async () => {
    const current = isNew ? { name: "", config: TEMPLATE } : await get(`connectors/${path}`);
    const name = /** @type {HTMLInputElement} */ (el("input", { value: current.name, required: true, disabled: !isNew, autocomplete: "off" }));
    const text = /** @type {HTMLTextAreaElement} */ (el("textarea", { rows: 14, spellcheck: "false", required: true }));
    text.value = escapeBidi(JSON.stringify(current.config, null, 2));
    const result = el("p", { role: "status" });
    function onsubmit(/** @type {Event} */ event) {
      event.preventDefault();
      attempt(result, async () => {
        const typed = JSON.parse(text.value);
        // Connectors' manuals often show the whole request for Connect's API.
        const config = typeof typed?.config === "object" ? typed.config : typed;
        // Connect takes strings, and a large number would already have been rounded.
        const rounded = Object.keys(config ?? {}).find((key) => Math.abs(config[key]) > Number.MAX_SAFE_INTEGER && typeof config[key] === "number");
        if (rounded) throw new Error(`Put the value of ${rounded} in quotes.`);
        await mutate(isNew ? "POST" : "PUT", `connectors/${path}`, isNew ? { name: name.value, config } : config);
        content.closest("dialog")?.close();
        await onSaved();
        return null;
      });
    }
    return el("div", null, el("form", { onsubmit }, el("label", { class: "wide" }, "Name", name), el("label", { class: "wide" }, "Configuration (JSON)", text),
      !isNew && el("p", { class: "quiet hint" }, "Values that may be secrets are shown as [hidden]. Leave that in place to keep them. Saving restarts the connector."),
      el("button", null, isNew ? "Create" : "Save")), result);
  });
}
