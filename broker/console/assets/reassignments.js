// Replica moves: the progress notice on the Health page, and the form that changes a topic's replication factor.

import { encode, get, mutate } from "./api.js";
import { IEC_UNITS, count, el, size } from "./dom.js";
import { attempt } from "./forms.js";

/**
 * Returns a function that fetches the progress of reassignments and renders it, or returns null if there are none. From
 * its second call on, the notice includes an estimate, which is based on the bytes copied since the first call.
 * @param {AbortSignal} signal
 */
export function reassignmentNotice(signal) {
  /** @type {{atMs: number, bytes: number} | null} */
  let first = null;
  return async () => {
    const { partitions, remaining_bytes: bytes } = await get("reassignments", signal);
    if (partitions === 0 || bytes === null) first = null;
    if (partitions === 0) return null;
    const heading = el("strong", null, `Reassigning ${count(partitions)} ${partitions === 1 ? "partition" : "partitions"}. `);
    if (bytes === null) return el("p", { class: "notice" }, heading, "The remaining size is unknown, because a leader is unavailable.");
    if (first === null || bytes > first.bytes) first = { atMs: Date.now(), bytes };
    const minutes = Math.ceil(bytes * (Date.now() - first.atMs) / (first.bytes - bytes) / 60_000);
    return el("p", { class: "notice" }, heading, `${size(bytes, IEC_UNITS)} left to copy`, Number.isFinite(minutes) ? `, about ${count(Math.max(minutes, 1))} min to go.` : ".");
  };
}

/** @param {any} topic */
export function replicationFactorForm({ name, replication_factor: factor }) {
  const number = /** @type {HTMLInputElement} */ (el("input", { type: "number", required: true, min: 1, value: factor }));
  const result = el("p", { role: "status" });
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    attempt(result, async () => {
      const { partitions } = await mutate("POST", `topics/${encode(name)}/replicas`, { count: Number(number.value) });
      return partitions === 0 ? "The topic already has this replication factor." : "The change has started. The Health page shows its progress.";
    });
  };
  return el("details", null, el("summary", null, "Change the replication factor"),
    el("p", null, "New replicas are copied in the background while the topic stays available. With fewer replicas, the topic tolerates fewer broker failures."),
    el("form", { onsubmit: submit }, el("label", null, "New replication factor", number), el("button", null, "Change")),
    result);
}
