// The brokers of the cluster, and the configuration of each.

import { get, poll } from "./api.js";
import { staleNotice } from "./availability.js";
import { IEC_UNITS, el, patch, size, table } from "./dom.js";
import { brokerSettings } from "./settings.js";

const POLL_MS = 5000;

/** @type {import("./app.js").Page} */
export async function showBrokers(main, signal) {
  const content = el("div");
  async function load() {
    const cluster = await get("cluster", signal);
    patch(content, staleNotice(cluster), brokerTable(cluster));
  }
  await load();
  main.replaceChildren(el("h1", null, "Brokers"), el("p", { class: "quiet" }, "Select a broker to view or edit its configuration."), content);
  poll(load, signal, POLL_MS, true);
}

/** @param {any} cluster */
export function brokerTable(cluster) {
  return table(["Broker", "State", "Disk", "Listeners~", "Rack~"], cluster.nodes.map((/** @type {any} */ node) => {
    const { disk } = node;
    const [style, state] = node.in_service ? (cluster.stale ? ["warn", "No quorum"] : ["good", "Online"]) : ["bad", node.fenced ? "Offline" : "Unreachable"];
    return [
      el("a", { href: `#/brokers/${node.id}` }, `Broker ${node.id}`),
      el("span", null, el("span", { class: `state ${style}` }, state),
        node.id === cluster.controller_id && !cluster.stale && el("span", { class: "quiet" }, " (controller)")),
      disk ? el("span", null,
        el("meter", { min: 0, max: disk.total_bytes, high: disk.total_bytes * 0.85, optimum: 0, value: disk.total_bytes - disk.free_bytes, "aria-label": "Disk usage" }),
        ` ${size(disk.free_bytes, IEC_UNITS)} free of ${size(disk.total_bytes, IEC_UNITS)}`) : "–",
      el("div", null, node.listeners.map((/** @type {any} */ listener) => el("div", null, `${listener.host}:${listener.port} `, el("span", { class: "quiet" }, listener.name)))),
      node.rack ?? "–",
    ];
  }));
}

/** @type {import("./app.js").Page} */
export async function showBroker(main, signal, id) {
  const settings = await brokerSettings(id, signal);
  main.replaceChildren(el("h1", null, `Broker ${id} configuration`), settings);
}
