// Another topic, with the settings that people change.

import { change, encoded } from "./api.js";
import { make } from "./dom.js";
import { attempt, choice } from "./forms.js";
import { sheet } from "./sheet.js";

const HOUR_MS = 3_600_000;

export function creation() {
  const name = /** @type {HTMLInputElement} */ (make("input", { required: true, autocomplete: "off" }));
  const partitions = number({ min: 1 });
  const replicas = number({ min: 1 });
  const policy = choice([["", "Broker default"], "delete", "compact", "compact,delete"]);
  const hours = number({ min: 0, step: "any" });
  const megabytes = number({ min: 0, step: "any" });
  const inSync = number({ min: 1 });
  const largest = number({ min: 0 });
  const others = /** @type {HTMLTextAreaElement} */ (make("textarea", { placeholder: "compression.type=zstd", spellcheck: "false" }));
  const outcome = make("p", { role: "status" });

  function settings() {
    /** @type {[string, string][]} */
    const filled = [
      ["cleanup.policy", policy.value],
      ["retention.ms", hours.value && String(Math.round(Number(hours.value) * HOUR_MS))],
      ["retention.bytes", megabytes.value && String(Math.round(Number(megabytes.value) * 1_000_000))],
      ["min.insync.replicas", inSync.value],
      ["max.message.bytes", largest.value],
    ];
    for (const line of others.value.split("\n").filter((text) => text.trim())) {
      const place = line.indexOf("=");
      if (place < 1) throw new Error(`Invalid config "${line}". Use name=value.`);
      filled.push([line.slice(0, place).trim(), line.slice(place + 1).trim()]);
    }
    return Object.fromEntries(filled.filter(([, value]) => value));
  }

  function create(/** @type {Event} */ event) {
    event.preventDefault();
    attempt(outcome, async () => {
      await change("POST", "topics", {
        name: name.value,
        settings: settings(),
        ...(partitions.value && { partitions: Number(partitions.value) }),
        ...(replicas.value && { replicas: Number(replicas.value) }),
      });
      location.hash = `#/topics/${encoded(name.value)}`;
      return "";
    });
  }

  return sheet("Create topic", [
    make("form", { onsubmit: create },
      make("label", { class: "wide" }, "Name", name),
      make("label", null, "Partitions", partitions),
      make("label", null, "Replication factor", replicas),
      make("label", null, "Cleanup policy", policy),
      make("label", null, "Retention time (hours)", hours),
      make("label", null, "Retention size per partition (MB)", megabytes),
      make("label", null, "Min in-sync replicas", inSync),
      make("label", null, "Max message size (bytes)", largest),
      make("label", { class: "wide" }, "Other configs (name=value, one per line)", others),
      make("button", null, "Create")),
    outcome]);
}

/** @param {Record<string, unknown>} limits */
function number(limits) {
  return /** @type {HTMLInputElement} */ (make("input", { type: "number", placeholder: "Broker default", ...limits }));
}
