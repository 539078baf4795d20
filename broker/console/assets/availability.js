// Warnings for partial or stale results, so that users never mistake them for complete.

import { count, el } from "./dom.js";

/**
 * "partition 1" or "partitions 1, 4".
 * @param {string} noun
 * @param {number[]} ids
 */
export function idList(noun, ids) {
  return `${noun}${ids.length > 1 ? "s" : ""} ${ids.slice(0, 20).join(", ")}${ids.length > 20 ? ` and ${count(ids.length - 20)} more` : ""}`;
}

/**
 * @param {string} title
 * @param {string} text
 */
export const warning = (title, text) => el("p", { class: "notice warn", role: "status" }, el("strong", null, title), ` ${text}`);

/** @param {{stale?: boolean}} response */
export function staleNotice({ stale }) {
  return stale && warning("Stale metadata.", "This broker cannot reach the active controller. Brokers, leaders and ISRs show their last known state.");
}

/** @param {{complete?: boolean, unreachable_brokers?: number[], unavailable_coordinators?: number}} response */
export function partialGroupsNotice({ complete, unreachable_brokers: brokers = [], unavailable_coordinators: coordinators = 0 }) {
  const causes = [brokers.length && `Unreachable: ${idList("broker", brokers)}. `, coordinators && `${count(coordinators)} of the __consumer_offsets partitions ${coordinators > 1 ? "are" : "is"} unavailable. `];
  return complete === false && warning("Some consumer groups may be missing.", `${causes.filter(Boolean).join("")}Groups whose coordinator is unavailable cannot be listed, and their lag is unknown.`);
}

/**
 * Lag is null if a partition or coordinator is unavailable. `lag_at_least` is then the part that is known.
 * @param {{lag?: number | null, lag_at_least?: number}} entry
 * @param {string} [cause] why the lag is unknown
 */
export function lagText({ lag, lag_at_least: known }, cause = "A partition or group coordinator is unavailable") {
  if (lag !== null) return lag === undefined ? "…" : count(lag);
  return el("span", { class: "warn", title: cause }, known ? `≥ ${count(known)}` : "unknown");
}

/**
 * Sorts unknown lag by its known part.
 * @param {{lag?: number | null, lag_at_least?: number} | undefined} entry
 */
export const lagOrder = (entry) => entry?.lag ?? entry?.lag_at_least;

/** @param {{offline_partitions: number, under_replicated_partitions: number}} topic */
export function topicStatus({ offline_partitions: offline, under_replicated_partitions: underReplicated }) {
  return [
    offline > 0 && el("span", { class: "badge bad" }, `${count(offline)} offline`),
    underReplicated > 0 && el("span", { class: "badge warn" }, `${count(underReplicated)} under-replicated`),
  ];
}
