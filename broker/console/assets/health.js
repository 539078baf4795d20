// The Health page: the findings of `ottla doctor`, with their remedies.

import { ApiError, get, poll } from "./api.js";
import { brokerTable } from "./brokers.js";
import { IEC_UNITS, count, el, facts, patch, size, table, utcTime } from "./dom.js";
import { problemNotices, sentence } from "./findings.js";
import { reassignmentNotice } from "./reassignments.js";

const POLL_MS = 5000;
const DAY_MS = 24 * 3600 * 1000;

/** @type {import("./app.js").Page} */
export async function showHealth(main, signal) {
  const loadReassignments = reassignmentNotice(signal);
  async function load() {
    try {
      const cluster = await get("cluster", signal);
      // A starting broker and a controller-only node serve the cluster's status but not this route.
      const reassignments = await loadReassignments().catch(() => null);
      if (!signal.aborted) patch(main, render(cluster, reassignments));
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof ApiError && error.isForbidden) throw error;
      // The broker may be starting, so keep polling.
      patch(main, el("div", null, el("h1", { class: "state warn" }, "Cluster status unknown"),
        el("p", { class: "notice warn", role: "alert" }, error instanceof Error ? error.message : String(error))));
    }
  }
  await load();
  poll(load, signal, POLL_MS, true);
}

/**
 * @param {any} cluster
 * @param {HTMLElement | null} reassignments
 */
function render(cluster, reassignments) {
  /** @type {import("./findings.js").Finding[]} */
  const findings = cluster.findings;
  const [failed, warned, passed] = ["fail", "warn", "ok"].map((level) => findings.filter((finding) => finding.level === level));
  const serving = cluster.nodes.filter((/** @type {any} */ node) => node.in_service).length;
  return el("div", null,
    el("h1", { class: `state ${failed.length || cluster.stale ? "bad" : warned.length ? "warn" : "good"}` },
      failed.length || cluster.stale ? "Cluster is unhealthy" : warned.length ? "Cluster has warnings" : "Cluster is healthy"),
    problemNotices(findings),
    el("div", null, reassignments),
    facts(
      [cluster.stale ? "Brokers reachable" : "Brokers online",
        el("span", { class: (cluster.stale || serving < cluster.nodes.length) && "bad" }, count(serving), el("small", null, ` of ${count(cluster.nodes.length)}`))],
      ["Topics", [count(cluster.topics), el("small", null, ` (${count(cluster.partitions)} partitions)`)]],
      ["Log size (this broker)", [iecSize(cluster.logs.bytes), cluster.logs.limit_bytes !== null && el("small", null, ` (limit ${iecSize(cluster.logs.limit_bytes)})`)]],
      ["Memory (this broker)", iecSize(cluster.memory_bytes)],
    ),
    el("h2", null, "Brokers"),
    brokerTable(cluster),
    cluster.certificates.length > 0 && el("h2", null, "TLS certificates (this broker)"),
    cluster.certificates.length > 0 && table(["Listener", "Subject", "Expires (UTC)"], cluster.certificates.map((/** @type {any} */ one) => {
      const days = Math.floor((one.expires_ms - Date.now()) / DAY_MS);
      return [one.listener, one.subject, `${utcTime(one.expires_ms).slice(0, 16)}, ${days < 0 ? "expired" : `in ${count(days)} days`}`];
    })),
    passed.length > 0 && el("details", { open: passed.length === findings.length }, el("summary", null, "Passed checks"),
      el("ul", null, passed.map(({ check, what }) => el("li", null, sentence(/^\d/.test(what) ? `${check}: ${what}` : what))))),
    el("p", { class: "quiet" }, `Ottla ${cluster.version} · Cluster ID ${cluster.cluster_id} · Reported by broker ${cluster.node_id}`),
  );
}

/** @param {number} bytes */
const iecSize = (bytes) => size(bytes, IEC_UNITS);
