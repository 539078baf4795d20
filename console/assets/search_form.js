// The search form of a topic's records. A search has the parameter names of the HTTP API, in the page's URL too.

import { make } from "./dom.js";
import { choice } from "./forms.js";

/**
 * `from` is "newest", "oldest", "now" or an offset. `since_ms` overrides it. An empty string is the default.
 * @typedef {{partition: string, from: string, since_ms: string, contains: string, filter: string, as: string, isolation: string}} Search
 */

/** @param {Record<string, string | number>} parameters */
export function queryString(parameters) {
  return String(new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== "").map(([name, value]) => [name, String(value)])));
}

/**
 * @param {string[]} partitions
 * @param {URLSearchParams} initial
 * @param {() => void} submit
 * @param {HTMLElement} stop the button that cancels a search
 */
export function searchForm(partitions, initial, submit, stop) {
  const given = (/** @type {string} */ name) => initial.get(name) ?? "";
  const input = (/** @type {Record<string, unknown>} */ attributes) => /** @type {HTMLInputElement} */ (make("input", attributes));
  const isOffset = /^\d+$/.test(given("from"));
  const isTime = /^\d{1,14}$/.test(given("since_ms"));
  // A link to a partition that does not exist must fail, not search all partitions.
  const partition = choice([["", "All"], ...new Set([...partitions, given("partition")].filter(Boolean))]);
  const from = choice([["newest", "Newest"], ["oldest", "Oldest"], ["offset", "Offset"], ["time", "Timestamp"], ["now", "Live tail"]]);
  const offset = input({ type: "number", min: 0, value: isOffset ? given("from") : 0, required: true });
  const startMs = isTime ? Number(given("since_ms")) : Math.floor(Date.now() / 1000 - 3600) * 1000;
  const time = input({ type: "datetime-local", step: startMs % 1000 ? "any" : 1, required: true, value: new Date(startMs).toISOString().slice(0, 23) });
  const contains = input({ type: "search", value: given("contains") });
  const filter = input({ type: "search", value: given("filter"), placeholder: "$.customer.id == 17", spellcheck: "false", "aria-describedby": "syntax" });
  const view = choice([["", "Auto"], ["text", "Text"], ["hex", "Hex"]]);
  const uncommitted = input({ type: "checkbox", checked: given("isolation") === "read_uncommitted" });
  partition.value = given("partition");
  from.value = isTime ? "time" : isOffset ? "offset" : ["oldest", "now"].includes(given("from")) ? given("from") : "newest";
  view.value = ["text", "hex"].includes(given("as")) ? given("as") : "";

  const [offsetLabel, timeLabel] = [make("label", null, "Offset", offset), make("label", { class: "wide" }, "Time (UTC)", time)];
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
  const element = make("form", { class: "search", onsubmit: (/** @type {Event} */ event) => { event.preventDefault(); submit(); }, oninput: update },
    make("label", null, "Partition", partition),
    make("label", null, "Start from", from), offsetLabel, timeLabel,
    make("label", null, "Format", view),
    make("label", { class: "wide" }, "Contains text", contains),
    make("label", { class: "wide" }, "Filter expression", filter),
    make("label", null, uncommitted, "Read uncommitted"),
    make("button", null, "Search"), stop,
    syntax());
  return { element, read };
}

function syntax() {
  const code = (/** @type {string} */ text) => make("code", null, text);
  return make("p", { id: "syntax", class: "quiet hint roomy" },
    "In a filter, ", code("$"), " is the value, ", code("key"), " the key and ", code("headers.name"), " a header. ", code("$.items[*].sku"),
    " is any array element. Operators: ", code("== != < <= > >= contains && || !"), ". Quote strings.");
}
