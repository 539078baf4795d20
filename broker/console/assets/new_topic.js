// The Create topic dialog, with the most common configs.

import { encode, mutate } from "./api.js";
import { el } from "./dom.js";
import { attempt, select } from "./forms.js";
import { modalButton } from "./sheet.js";

const HOUR_MS = 3_600_000;

export function newTopicButton() {
  const name = /** @type {HTMLInputElement} */ (el("input", { required: true, autocomplete: "off" }));
  const partitions = number({ min: 1 });
  const replicas = number({ min: 1 });
  const policy = select([["", "Broker default"], "delete", "compact", "compact,delete"]);
  const hours = number({ min: 0, step: "any" });
  const megabytes = number({ min: 0, step: "any" });
  const inSync = number({ min: 1 });
  const maxBytes = number({ min: 0 });
  const others = /** @type {HTMLTextAreaElement} */ (el("textarea", { placeholder: "compression.type=zstd", spellcheck: "false" }));
  const result = el("p", { role: "status" });

  function settings() {
    /** @type {[string, string][]} */
    const configs = [
      ["cleanup.policy", policy.value],
      ["retention.ms", hours.value && String(Math.round(Number(hours.value) * HOUR_MS))],
      ["retention.bytes", megabytes.value && String(Math.round(Number(megabytes.value) * 1_000_000))],
      ["min.insync.replicas", inSync.value],
      ["max.message.bytes", maxBytes.value],
    ];
    for (const line of others.value.split("\n").filter((text) => text.trim())) {
      const index = line.indexOf("=");
      if (index < 1) throw new Error(`Invalid config "${line}". Use name=value.`);
      configs.push([line.slice(0, index).trim(), line.slice(index + 1).trim()]);
    }
    return Object.fromEntries(configs.filter(([, value]) => value));
  }

  function create(/** @type {Event} */ event) {
    event.preventDefault();
    attempt(result, async () => {
      await mutate("POST", "topics", {
        name: name.value,
        settings: settings(),
        ...(partitions.value && { partitions: Number(partitions.value) }),
        ...(replicas.value && { replicas: Number(replicas.value) }),
      });
      location.hash = `#/topics/${encode(name.value)}`;
      return "";
    });
  }

  return modalButton("Create topic", [
    el("form", { onsubmit: create },
      el("label", { class: "wide" }, "Name", name),
      el("label", null, "Partitions", partitions),
      el("label", null, "Replication factor", replicas),
      el("label", null, "Cleanup policy", policy),
      el("label", null, "Retention time (hours)", hours),
      el("label", null, "Retention size per partition (MB)", megabytes),
      el("label", null, "Min in-sync replicas", inSync),
      el("label", null, "Max message size (bytes)", maxBytes),
      el("label", { class: "wide" }, "Other configs (name=value, one per line)", others),
      el("button", null, "Create")),
    result]);
}

/** @param {Record<string, unknown>} limits */
function number(limits) {
  return /** @type {HTMLInputElement} */ (el("input", { type: "number", placeholder: "Broker default", ...limits }));
}
