// Is it well? If not, why, and what to do. The findings are those of `ottla doctor`.

import { Refusal, get, repeat } from "./api.js";
import { staleNotice } from "./availability.js";
import { brokerTable } from "./brokers.js";
import { ROOM, count, facts, make, moment, prose, renew, size, table } from "./dom.js";

const INTERVAL_MS = 5000;
const DAY_MS = 24 * 3600 * 1000;

/** @typedef {{check: string, level: "ok" | "warn" | "fail", what: string, cure: string | null}} Finding */

/** @type {import("./app.js").Page} */
export async function showHealth(main, signal) {
  async function look() {
    try {
      renew(main, drawn(await get("cluster", signal)));
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof Refusal && error.isForbidden) throw error;
      // It may be starting: the next look tells.
      renew(main, make("div", null, make("h1", { class: "state warn" }, "Cluster status unknown"),
        make("p", { class: "notice warn", role: "alert" }, error instanceof Error ? error.message : String(error))));
    }
  }
  await look();
  repeat(look, signal, INTERVAL_MS, true);
}

/** @param {any} cluster */
function drawn(cluster) {
  /** @type {Finding[]} */
  const findings = cluster.findings;
  const [failed, warned, well] = ["fail", "warn", "ok"].map((level) => findings.filter((finding) => finding.level === level));
  const serving = cluster.nodes.filter((/** @type {any} */ node) => node.in_service).length;
  return make("div", null,
    make("h1", { class: `state ${failed.length || cluster.stale ? "bad" : warned.length ? "warn" : "good"}` },
      failed.length || cluster.stale ? "Cluster is unhealthy" : warned.length ? "Cluster has warnings" : "Cluster is healthy"),
    staleNotice(cluster),
    make("div", { role: "status" }, [...failed, ...warned].map((finding) =>
      make("div", { class: `notice ${finding.level === "fail" ? "bad" : "warn"}` },
        make("p", null, make("strong", null, prose(sentence(finding.what)))), finding.cure && make("p", null, prose(sentence(finding.cure)), ".")))),
    facts(
      [cluster.stale ? "Brokers reachable" : "Brokers online",
        make("span", { class: (cluster.stale || serving < cluster.nodes.length) && "bad" }, count(serving), make("small", null, ` of ${count(cluster.nodes.length)}`))],
      ["Topics", [count(cluster.topics), make("small", null, ` (${count(cluster.partitions)} partitions)`)]],
      ["Log size (this broker)", [room(cluster.logs.bytes), cluster.logs.limit_bytes !== null && make("small", null, ` (limit ${room(cluster.logs.limit_bytes)})`)]],
      ["Memory (this broker)", room(cluster.memory_bytes)],
    ),
    make("h2", null, "Brokers"),
    brokerTable(cluster),
    cluster.certificates.length > 0 && make("h2", null, "TLS certificates (this broker)"),
    cluster.certificates.length > 0 && table(["Listener", "Subject", "Expires (UTC)"], cluster.certificates.map((/** @type {any} */ one) => {
      const days = Math.floor((one.expires_ms - Date.now()) / DAY_MS);
      return [one.listener, one.subject, `${moment(one.expires_ms).slice(0, 16)}, ${days < 0 ? "expired" : `in ${count(days)} days`}`];
    })),
    well.length > 0 && make("details", { open: well.length === findings.length }, make("summary", null, "Passed checks"),
      make("ul", null, well.map((finding) => make("li", null, prose(sentence(finding.what)))))),
    make("p", { class: "quiet" }, `Ottla ${cluster.version} · Cluster ID ${cluster.cluster_id} · Reported by broker ${cluster.node_id}`),
  );
}

/** @param {number} bytes */
const room = (bytes) => size(bytes, ROOM);

/** @param {string} text */
const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);
