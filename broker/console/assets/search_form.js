// The search form of a topic's records. A search has the parameter names of the HTTP API, in the page's URL too.

import { el } from "./dom.js";
import { select } from "./forms.js";

/**
 * `from` is "newest", "oldest", "now" or an offset. `since_ms` overrides it. An empty string is the default.
 * @typedef {{partition: string, from: string, since_ms: string, contains: string, filter: string, as: string, isolation: string}} Search
 */

/** @param {Record<string, string | number>} params */
export function queryString(params) {
  return String(new URLSearchParams(Object.entries(params).filter(([, value]) => value !== "").map(([name, value]) => [name, String(value)])));
}

/**
 * @param {string[]} partitions
 * @param {URLSearchParams} initial
 * @param {() => void} submit
 * @param {HTMLElement} stop the button that cancels a search
 */
export function searchForm(partitions, initial, submit, stop) {
  const param = (/** @type {string} */ name) => initial.get(name) ?? "";
  const input = (/** @type {Record<string, unknown>} */ attrs) => /** @type {HTMLInputElement} */ (el("input", attrs));
  const isOffset = /^\d+$/.test(param("from"));
  const isTime = /^\d{1,14}$/.test(param("since_ms"));
  // A link to a partition that does not exist must fail, not search all partitions.
  const partition = select([["", "All"], ...new Set([...partitions, param("partition")].filter(Boolean))]);
  const from = select([["newest", "Newest"], ["oldest", "Oldest"], ["offset", "Offset"], ["time", "Timestamp"], ["now", "Live tail"]]);
  const offset = input({ type: "number", min: 0, value: isOffset ? param("from") : 0, required: true });
  const startMs = isTime ? Number(param("since_ms")) : Math.floor(Date.now() / 1000 - 3600) * 1000;
  const time = input({ type: "datetime-local", step: startMs % 1000 ? "any" : 1, required: true, value: new Date(startMs).toISOString().slice(0, 23) });
  const contains = input({ type: "search", value: param("contains") });
  const filter = input({ type: "search", value: param("filter"), placeholder: "$.customer.id == 17", spellcheck: "false", "aria-describedby": "syntax" });
  const view = select([["", "Auto"], ["text", "Text"], ["hex", "Hex"]]);
  const uncommitted = input({ type: "checkbox", checked: param("isolation") === "read_uncommitted" });
  partition.value = param("partition");
  from.value = isTime ? "time" : isOffset ? "offset" : ["oldest", "now"].includes(param("from")) ? param("from") : "newest";
  view.value = ["text", "hex"].includes(param("as")) ? param("as") : "";

  const [offsetLabel, timeLabel] = [el("label", null, "Offset", offset), el("label", { class: "wide" }, "Time (UTC)", time)];
  function update() {
    // A hidden field must not fail validation.
    offsetLabel.hidden = offset.disabled = from.value !== "offset";
    timeLabel.hidden = time.disabled = from.value !== "time";
  }
  update();

  /** @returns {Search} */
  const read = () => ({
    partition: partition.value,
    from: { offset: offset.value, time: "" }[from.value] ?? from.value,
    since_ms: from.value === "time" ? String(Date.parse(`${time.value}Z`)) : "",
    contains: contains.value,
    filter: filter.value,
    as: view.value,
    isolation: uncommitted.checked ? "read_uncommitted" : "",
  });
  const element = el("form", { class: "search", onsubmit: (/** @type {Event} */ event) => { event.preventDefault(); submit(); }, oninput: update },
    el("label", null, "Partition", partition),
    el("label", null, "Start from", from), offsetLabel, timeLabel,
    el("label", null, "Format", view),
    el("label", { class: "wide" }, "Contains text", contains),
    el("label", { class: "wide" }, "Filter expression", filter),
    el("label", null, uncommitted, "Read uncommitted"),
    el("button", null, "Search"), stop,
    syntax());
  return { element, read };
}

function syntax() {
  const code = (/** @type {string} */ text) => el("code", null, text);
  return el("p", { id: "syntax", class: "quiet hint desktop" },
    "In a filter, ", code("$"), " is the value, ", code("key"), " the key and ", code("headers.name"), " a header. ", code("$.items[*].sku"),
    " is any array element. Operators: ", code("== != < <= > >= contains && || !"), ". Quote strings.");
}
