// The brokers of the cluster, and the configuration of each.

import { encode, get, poll } from "./api.js";
import { staleNotice } from "./availability.js";
import { IEC_UNITS, el, patch, prose, size, table } from "./dom.js";

const POLL_MS = 5000;
/** @type {Record<string, string>} */
const SOURCES = { default: "Default", static: "Static", cluster: "Dynamic (cluster)", broker: "Dynamic (broker)" };

/** @type {import("./app.js").Page} */
export async function showBrokers(main, signal) {
  const content = el("div");
  async function load() {
    const cluster = await get("cluster", signal);
    patch(content, staleNotice(cluster), brokerTable(cluster));
  }
  await load();
  main.replaceChildren(el("h1", null, "Brokers"), el("p", { class: "quiet" }, "Select a broker to view its configuration."), content);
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
  /** @type {{name: string, value: string | null, sensitive: boolean, read_only: boolean, source: string, means: string | null}[]} */
  const all = (await get(`brokers/${encode(id)}/settings`, signal)).settings;
  all.sort((a, b) => Number(a.source === "default") - Number(b.source === "default"));
  const filter = /** @type {HTMLInputElement} */ (el("input", { type: "search", oninput: draw }));
  const list = el("div");
  function draw() {
    const text = filter.value.trim().toLowerCase();
    const rows = all.filter((config) => `${config.name} ${config.means ?? ""}`.toLowerCase().includes(text)).map((config) => [
      el("div", null, el("code", null, config.name), el("div", { class: "quiet" }, prose(config.means ?? ""))),
      config.sensitive ? el("em", { class: "quiet" }, "hidden") : el(config.source === "default" ? "span" : "strong", { class: "config-value" }, config.value || "–"),
      el("div", null, SOURCES[config.source], config.read_only && el("div", { class: "quiet" }, "read-only")),
    ]);
    list.replaceChildren(rows.length ? table(["Name", "Value", "Source~"], rows) : el("p", { class: "empty" }, "No configs match the filter."));
  }
  draw();
  main.replaceChildren(el("h1", null, `Broker ${id} configuration`),
    el("div", { class: "actions" }, el("label", { class: "wide" }, "Filter by name or description", filter)), list);
}
