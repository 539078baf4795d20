// A table with filtering, sorting and pagination. Only one page is rendered, so
// large lists stay fast.

import { count, el, patch, table } from "./dom.js";

/** Rows per page. */
const PAGE_ROWS = 100;

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title a heading in the format of `table`
 * @property {(row: Row) => string | number | null | undefined} value the sort key
 * @property {(row: Row) => import("./dom.js").Child} [show] renders the cell; defaults to `value`
 */

/**
 * @template Row
 * @param {Column<Row>[]} columns the filter matches the first column
 * @param {string} emptyText shown when there are no rows
 * @param {boolean} [startsDescending]
 */
export function listing(columns, emptyText, startsDescending = false) {
  /** @type {Row[]} */
  let rows = [];
  let [sortBy, isDesc, page] = [0, startsDescending, 0];
  const filter = /** @type {HTMLInputElement} */ (el("input", { type: "search", oninput: () => goToPage(0) }));
  const holder = el("div");
  const state = el("span", { class: "quiet", role: "status" });
  const prev = /** @type {HTMLButtonElement} */ (el("button", { type: "button", onclick: () => goToPage(page - 1) }, "Previous"));
  const next = /** @type {HTMLButtonElement} */ (el("button", { type: "button", onclick: () => goToPage(page + 1) }, "Next"));
  const pager = el("div", { class: "actions" }, prev, next, state);

  /** @param {number} target */
  function goToPage(target) {
    page = target;
    draw();
  }

  /** @param {number} index */
  function sort(index) {
    // Numeric columns sort descending first.
    isDesc = index === sortBy ? !isDesc : columns[index].title.startsWith("#");
    sortBy = index;
    goToPage(0);
  }

  function draw() {
    const text = filter.value.trim().toLowerCase();
    const matches = rows.filter((row) => String(columns[0].value(row)).toLowerCase().includes(text));
    const keyed = matches.map((row) => /** @type {const} */ ([columns[sortBy].value(row) ?? -1, row]));
    keyed.sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0) * (isDesc ? -1 : 1));
    page = Math.max(0, Math.min(page, Math.ceil(keyed.length / PAGE_ROWS) - 1));
    const first = page * PAGE_ROWS;
    const shown = keyed.slice(first, first + PAGE_ROWS).map(([, row]) => columns.map(({ value, show = value }) => show(row)));
    pager.hidden = !rows.length;
    if (!rows.length) return patch(holder, el("p", { class: "empty" }, emptyText));
    const element = table(columns.map(({ title }) => title), shown);
    element.querySelectorAll("th").forEach((heading, index) => {
      const [order, arrow] = index !== sortBy ? ["none", ""] : isDesc ? ["descending", " ↓"] : ["ascending", " ↑"];
      heading.setAttribute("aria-sort", order);
      heading.replaceChildren(el("button", { type: "button", onclick: () => sort(index) }, heading.textContent, arrow));
    });
    patch(holder, element);
    const last = first + shown.length;
    state.textContent = shown.length ? `${count(first + 1)} to ${count(last)} of ${count(keyed.length)}` : "No names match the filter.";
    [prev.disabled, next.disabled] = [page === 0, last === keyed.length];
    prev.hidden = next.hidden = keyed.length <= PAGE_ROWS;
  }

  return {
    /** The filter input, which the caller places. */
    filter,
    element: el("div", null, holder, pager),
    /** @param {Row[]} all */
    show(all) {
      rows = all;
      draw();
    },
  };
}
