// The records of a topic: search, live tail and export.

import { encoded, lines } from "./api.js";
import { named, warning } from "./availability.js";
import { commands } from "./commands.js";
import { count, make, renew, table } from "./dom.js";
import { HEADINGS, row } from "./record.js";
import { queryString, searchForm } from "./search_form.js";
import { produceButton } from "./writing.js";

/** A live tail keeps this many rows; more would make the page slow. */
const TAIL_ROWS = 500;
const LIMIT = 50;
/** The API's maximum. */
const LIMIT_MAX = 10_000;

/** @typedef {import("./search_form.js").Search} Search */
/**
 * What the table shows. `isComplete` means that the search reached the end of every partition.
 * @typedef {{search: Search, limit: number, records: {partition: number, offset: number, timestamp_ms: number}[], isComplete: boolean, isRunning: boolean}} View
 */

/**
 * @param {any} topic
 * @param {AbortSignal} left
 * @param {URLSearchParams} initial the search in the page's URL
 */
export function messages({ name, partitions }, left, initial) {
  const numbers = partitions.map((/** @type {any} */ one) => String(one.partition));
  const results = resultTable(name, left, run);
  const form = searchForm(numbers, initial, () => run(form.read(), LIMIT), results.stop);

  /**
   * @param {Search} search
   * @param {number} limit
   */
  function run(search, limit) {
    const query = queryString({ ...search, from: search.from === "newest" ? "" : search.from, limit: limit === LIMIT ? "" : limit });
    const hash = `#/topics/${encoded(name)}${query && `?${query}`}`;
    if (hash !== location.hash) history.pushState(null, "", hash);
    results.read(search, limit);
  }

  results.read(form.read(), Math.min(Math.max(Math.trunc(Number(initial.get("limit"))) || LIMIT, 1), LIMIT_MAX));
  return make("section", { "aria-label": "Records" }, form.element,
    make("div", { class: "actions" }, produceButton(name), commands(name, numbers.length === 1, results.view), results.exports),
    results.element);
}

/**
 * Shows records as the search finds them.
 * @param {string} topic
 * @param {AbortSignal} left
 * @param {(search: Search, limit: number) => void} run
 */
function resultTable(topic, left, run) {
  const path = `topics/${encoded(topic)}/messages`;
  const state = make("p", { class: "quiet", role: "status" });
  const progress = /** @type {HTMLProgressElement} */ (make("progress", { hidden: true, "aria-label": "Search progress" }));
  const [notice, holder, exports] = [make("div"), make("div", { class: "records" }), make("span")];
  const stop = /** @type {HTMLButtonElement} */ (make("button", { type: "button", disabled: true, onclick: () => reading.abort() }, "Stop"));
  const more = make("button", { type: "button", hidden: true }, "Load more");
  let reading = new AbortController();
  /** @type {View} */
  let current;
  left.addEventListener("abort", () => reading.abort());

  /**
   * @param {Search} search
   * @param {number} limit
   */
  async function read(search, limit) {
    reading.abort();
    const mine = (reading = new AbortController());
    /** @type {View} */
    const view = (current = { search, limit, records: [], isComplete: false, isRunning: true });
    const isTail = search.from === "now";
    const empty = table(HEADINGS, []);
    const body = /** @type {HTMLElement} */ (empty.querySelector("tbody"));
    holder.replaceChildren(empty);
    let [found, scanned, total, hasEnded] = [0, 0, 0, false];
    /** @type {any[]} */
    let waiting = [];
    const draw = () => {
      // Rows may contain tables.
      const rows = [...(table(HEADINGS, waiting.map((record) => row(record, topic, search.as))).querySelector("tbody")?.children ?? [])];
      for (const one of rows) one.className = "record";
      found += rows.length;
      for (const { marker, partition, offset, timestamp_ms } of waiting) if (!marker) view.records.push({ partition, offset, timestamp_ms });
      waiting = [];
      if (!isTail) return body.append(...rows);
      body.prepend(...rows.reverse());
      while (body.childElementCount > TAIL_ROWS) body.lastElementChild?.remove();
      view.records = view.records.slice(-TAIL_ROWS);
    };
    const report = (/** @type {string} */ remark) => {
      state.textContent = `${count(found)} found, ${count(scanned)} scanned${remark && ` (${remark})`}`;
    };
    [stop.disabled, progress.hidden, more.hidden] = [false, true, true];
    more.onclick = () => run(search, Math.min(10 * limit, LIMIT_MAX));
    state.textContent = "Searching …";
    renew(notice);
    renew(exports, exportLinks(path, search));
    try {
      for await (const line of lines(`${path}?${queryString({ ...search, limit: isTail ? LIMIT_MAX : limit })}`, mine.signal)) {
        if (line.message) {
          waiting.push(line.message);
          continue;
        }
        if (waiting.length) draw();
        if (line.problem) throw new Error(line.problem.message);
        const { ahead = 0, complete, unavailable_partitions: missing, ...rest } = line.end ?? line;
        [scanned, total, hasEnded, view.isComplete] = [rest.scanned, Math.max(total, ahead), Boolean(line.end), complete === true];
        [progress.hidden, progress.max, progress.value] = [isTail || !ahead, total || 1, total - ahead];
        const isLimited = complete === false && !isTail && found >= limit;
        more.hidden = !isLimited || limit === LIMIT_MAX;
        report(missing ? "incomplete" : isTail ? (hasEnded ? "live tail ended" : "live") : !hasEnded ? "searching" : isLimited ? "limit reached" : complete ? "" : "incomplete");
        renew(notice, missing && warning("Incomplete results.", `Records in unavailable partitions were not searched: ${named("partition", missing)}.`));
        renew(exports, missing ? "Export is disabled while a partition is unavailable." : exportLinks(path, search));
      }
      if (!hasEnded) throw new Error("The connection to the broker was closed.");
    } catch (error) {
      if (reading !== mine) return;
      draw();
      report(mine.signal.aborted ? "stopped" : "incomplete");
      if (!mine.signal.aborted) renew(notice, make("p", { class: "notice bad", role: "alert" }, make("strong", null, "Search failed. "), error instanceof Error ? error.message : String(error)));
    }
    view.isRunning = false;
    if (reading === mine) [stop.disabled, progress.hidden] = [true, true];
  }

  return { stop, read, exports, view: () => current, element: make("div", null, notice, make("div", { class: "actions status" }, state, progress), holder, more) };
}

/**
 * Links that download every record that matches the search.
 * @param {string} path
 * @param {Search} search
 */
function exportLinks(path, search) {
  const all = { ...search, from: ["newest", "now"].includes(search.from) ? "oldest" : search.from };
  const link = (/** @type {string} */ label, /** @type {Record<string, string>} */ options) =>
    make("a", { download: "", href: `api/${path}?${queryString({ ...all, ...options })}` }, label);
  return ["Export all matches as ", link("JSON Lines", { format: "jsonl" }), " or ", link("CSV", { format: "csv", as: "", isolation: "" })];
}
