// The brokers of the cluster, and the configuration of each.

import { encoded, get, repeat } from "./api.js";
import { staleNotice } from "./availability.js";
import { ROOM, make, prose, renew, size, table } from "./dom.js";

const INTERVAL_MS = 5000;
/** @type {Record<string, string>} */
const SOURCES = { default: "Default", static: "Static", cluster: "Dynamic (cluster)", broker: "Dynamic (broker)" };

/** @type {import("./app.js").Page} */
export async function showBrokers(main, signal) {
  const place = make("div");
  async function look() {
    const cluster = await get("cluster", signal);
    renew(place, staleNotice(cluster), brokerTable(cluster));
  }
  await look();
  main.replaceChildren(make("h1", null, "Brokers"), make("p", { class: "quiet" }, "Select a broker to view its configuration."), place);
  repeat(look, signal, INTERVAL_MS, true);
}

/** @param {any} cluster */
export function brokerTable(cluster) {
  return table(["Broker", "State", "Disk", "Listeners~", "Rack~"], cluster.nodes.map((/** @type {any} */ node) => {
    const { disk } = node;
    const [look, state] = node.in_service ? (cluster.stale ? ["warn", "No quorum"] : ["good", "Online"]) : ["bad", node.fenced ? "Offline" : "Unreachable"];
    return [
      make("a", { href: `#/brokers/${node.id}` }, `Broker ${node.id}`),
      make("span", null, make("span", { class: `state ${look}` }, state),
        node.id === cluster.controller_id && !cluster.stale && make("span", { class: "quiet" }, " (controller)")),
      disk ? make("span", null,
        make("meter", { min: 0, max: disk.total_bytes, high: disk.total_bytes * 0.85, optimum: 0, value: disk.total_bytes - disk.free_bytes, "aria-label": "Disk usage" }),
        ` ${size(disk.free_bytes, ROOM)} free of ${size(disk.total_bytes, ROOM)}`) : "–",
      make("div", null, node.listeners.map((/** @type {any} */ one) => make("div", null, `${one.host}:${one.port} `, make("span", { class: "quiet" }, one.name)))),
      node.rack ?? "–",
    ];
  }));
}

/** @type {import("./app.js").Page} */
export async function showBroker(main, signal, id) {
  /** @type {{name: string, value: string | null, sensitive: boolean, read_only: boolean, source: string, means: string | null}[]} */
  const all = (await get(`brokers/${encoded(id)}/settings`, signal)).settings;
  all.sort((a, b) => Number(a.source === "default") - Number(b.source === "default"));
  const filter = /** @type {HTMLInputElement} */ (make("input", { type: "search", oninput: draw }));
  const list = make("div");
  function draw() {
    const text = filter.value.trim().toLowerCase();
    const rows = all.filter((one) => `${one.name} ${one.means ?? ""}`.toLowerCase().includes(text)).map((one) => [
      make("div", null, make("code", null, one.name), make("div", { class: "quiet" }, prose(one.means ?? ""))),
      one.sensitive ? make("em", { class: "quiet" }, "hidden") : make(one.source === "default" ? "span" : "strong", { class: "config-value" }, one.value || "–"),
      make("div", null, SOURCES[one.source], one.read_only && make("div", { class: "quiet" }, "read-only")),
    ]);
    list.replaceChildren(rows.length ? table(["Name", "Value", "Source~"], rows) : make("p", { class: "empty" }, "No configs match the filter."));
  }
  draw();
  main.replaceChildren(make("h1", null, `Broker ${id} configuration`),
    make("div", { class: "actions" }, make("label", { class: "wide" }, "Filter by name or description", filter)), list);
}
