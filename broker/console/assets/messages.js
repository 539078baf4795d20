// The records of a topic: search, live tail and export.

import { encode, streamJson } from "./api.js";
import { idList, warning } from "./availability.js";
import { commandButton } from "./commands.js";
import { count, el, patch, table } from "./dom.js";
import { HEADINGS, row } from "./record.js";
import { openReplay } from "./replay.js";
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
 * @param {AbortSignal} signal
 * @param {URLSearchParams} initial the search in the page's URL
 */
export function messages({ name, partitions, settings }, signal, initial) {
  const isQueue = settings.some((/** @type {any} */ one) => one.name === "errors.deadletterqueue.group.enable" && one.value === "true");
  const numbers = partitions.map((/** @type {any} */ one) => String(one.partition));
  const results = resultTable(name, signal, run);
  const form = searchForm(numbers, initial, () => run(form.read(), LIMIT), results.stop);

  /**
   * @param {Search} search
   * @param {number} limit
   */
  function run(search, limit) {
    const query = queryString({ ...search, from: search.from === "newest" ? "" : search.from, limit: limit === LIMIT ? "" : limit });
    const hash = `#/topics/${encode(name)}${query && `?${query}`}`;
    if (hash !== location.hash) history.pushState(null, "", hash);
    results.read(search, limit);
  }

  results.read(form.read(), Math.min(Math.max(Math.trunc(Number(initial.get("limit"))) || LIMIT, 1), LIMIT_MAX));
  return el("section", { "aria-label": "Records" }, form.element,
    el("div", { class: "actions" }, produceButton(name),
      isQueue && el("button", { type: "button", onclick: () => openReplay(name, results.view().search) }, "Replay dead letters"),
      commandButton(name, numbers.length === 1, results.view), results.exports),
    results.element);
}

/**
 * Shows records as the search finds them.
 * @param {string} topic
 * @param {AbortSignal} signal
 * @param {(search: Search, limit: number) => void} run
 */
function resultTable(topic, signal, run) {
  const path = `topics/${encode(topic)}/messages`;
  const state = el("p", { class: "quiet", role: "status" });
  const progress = /** @type {HTMLProgressElement} */ (el("progress", { hidden: true, "aria-label": "Search progress" }));
  const [notice, holder, exports] = [el("div"), el("div", { class: "records" }), el("span")];
  const stop = /** @type {HTMLButtonElement} */ (el("button", { type: "button", disabled: true, onclick: () => active.abort() }, "Stop"));
  const more = el("button", { type: "button", hidden: true }, "Load more");
  let active = new AbortController();
  /** @type {View} */
  let current;
  signal.addEventListener("abort", () => active.abort());

  /**
   * @param {Search} search
   * @param {number} limit
   */
  async function read(search, limit) {
    active.abort();
    const request = (active = new AbortController());
    /** @type {View} */
    const view = (current = { search, limit, records: [], isComplete: false, isRunning: true });
    const isTail = search.from === "now";
    const empty = table(HEADINGS, []);
    const body = /** @type {HTMLElement} */ (empty.querySelector("tbody"));
    holder.replaceChildren(empty);
    let [found, scanned, total, hasEnded] = [0, 0, 0, false];
    /** @type {any[]} */
    let pending = [];
    const flush = () => {
      // Rows may contain tables.
      const rows = [...(table(HEADINGS, pending.map((record) => row(record, topic, search.as))).querySelector("tbody")?.children ?? [])];
      for (const one of rows) one.className = "record";
      found += rows.length;
      for (const { marker, partition, offset, timestamp_ms } of pending) if (!marker) view.records.push({ partition, offset, timestamp_ms });
      pending = [];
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
    patch(notice);
    patch(exports, exportLinks(path, search));
    try {
      for await (const line of streamJson(`${path}?${queryString({ ...search, limit: isTail ? LIMIT_MAX : limit })}`, request.signal)) {
        if (line.message) {
          pending.push(line.message);
          continue;
        }
        if (pending.length) flush();
        if (line.problem) throw new Error(line.problem.message);
        const { ahead = 0, complete, unavailable_partitions: missing, ...rest } = line.end ?? line;
        [scanned, total, hasEnded, view.isComplete] = [rest.scanned, Math.max(total, ahead), Boolean(line.end), complete === true];
        [progress.hidden, progress.max, progress.value] = [isTail || !ahead, total || 1, total - ahead];
        const isLimited = complete === false && !isTail && found >= limit;
        more.hidden = !isLimited || limit === LIMIT_MAX;
        report(missing ? "incomplete" : isTail ? (hasEnded ? "live tail ended" : "live") : !hasEnded ? "searching" : isLimited ? "limit reached" : complete ? "" : "incomplete");
        patch(notice, missing && warning("Incomplete results.", `Records in unavailable partitions were not searched: ${idList("partition", missing)}.`));
        patch(exports, missing ? "Export is disabled while a partition is unavailable." : exportLinks(path, search));
      }
      if (!hasEnded) throw new Error("The connection to the broker was closed.");
    } catch (error) {
      if (active !== request) return;
      flush();
      report(request.signal.aborted ? "stopped" : "incomplete");
      if (!request.signal.aborted) patch(notice, el("p", { class: "notice bad", role: "alert" }, el("strong", null, "Search failed. "), error instanceof Error ? error.message : String(error)));
    }
    view.isRunning = false;
    if (active === request) [stop.disabled, progress.hidden] = [true, true];
  }

  return { stop, read, exports, view: () => current, element: el("div", null, notice, el("div", { class: "actions status" }, state, progress), holder, more) };
}

/**
 * Links that download every record that matches the search.
 * @param {string} path
 * @param {Search} search
 */
function exportLinks(path, search) {
  const all = { ...search, from: ["newest", "now"].includes(search.from) ? "oldest" : search.from };
  const link = (/** @type {string} */ label, /** @type {Record<string, string>} */ options) =>
    el("a", { download: "", href: `api/${path}?${queryString({ ...all, ...options })}` }, label);
  return ["Export all matches as ", link("JSON Lines", { format: "jsonl" }), " or ", link("CSV", { format: "csv", as: "", isolation: "" })];
}
