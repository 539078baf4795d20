// A table of as many rows as there are: narrowed by typing, sorted by its headings, and a page at a time, so that ten thousand
// rows are as quick as ten.

import { count, make, renew, table } from "./dom.js";

/** Of so many rows a browser makes a table at once. */
const ROWS = 100;

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title as `table` takes it
 * @property {(row: Row) => string | number | null | undefined} value by which rows are sorted
 * @property {(row: Row) => import("./dom.js").Child} [show] what stands there, if it is not the value
 */

/**
 * @template Row
 * @param {Column<Row>[]} columns the first has the name
 * @param {string} none what is said when there is no row at all
 */
export function listing(columns, none) {
  /** @type {Row[]} */
  let rows = [];
  let [by, isDown, page] = [0, false, 0];
  const filter = /** @type {HTMLInputElement} */ (make("input", { type: "search", oninput: () => turn(0) }));
  const holder = make("div");
  const state = make("span", { class: "quiet", role: "status" });
  const back = /** @type {HTMLButtonElement} */ (make("button", { type: "button", onclick: () => turn(page - 1) }, "Previous"));
  const on = /** @type {HTMLButtonElement} */ (make("button", { type: "button", onclick: () => turn(page + 1) }, "Next"));
  const pager = make("div", { class: "actions" }, back, on, state);

  /** @param {number} next */
  function turn(next) {
    page = next;
    draw();
  }

  /** @param {number} place */
  function sort(place) {
    // Of numbers the largest are looked for.
    isDown = place === by ? !isDown : columns[place].title.startsWith("#");
    by = place;
    turn(0);
  }

  function draw() {
    const text = filter.value.trim().toLowerCase();
    const wanted = rows.filter((row) => String(columns[0].value(row)).toLowerCase().includes(text));
    const keyed = wanted.map((row) => /** @type {const} */ ([columns[by].value(row) ?? -1, row]));
    keyed.sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0) * (isDown ? -1 : 1));
    page = Math.max(0, Math.min(page, Math.ceil(keyed.length / ROWS) - 1));
    const first = page * ROWS;
    const shown = keyed.slice(first, first + ROWS).map(([, row]) => columns.map(({ value, show = value }) => show(row)));
    pager.hidden = !rows.length;
    if (!rows.length) return renew(holder, make("p", { class: "empty" }, none));
    const drawn = table(columns.map(({ title }) => title), shown);
    drawn.querySelectorAll("th").forEach((heading, place) => {
      const [order, arrow] = place !== by ? ["none", ""] : isDown ? ["descending", " ↓"] : ["ascending", " ↑"];
      heading.setAttribute("aria-sort", order);
      heading.replaceChildren(make("button", { type: "button", onclick: () => sort(place) }, heading.textContent, arrow));
    });
    renew(holder, drawn);
    const last = first + shown.length;
    state.textContent = shown.length ? `${count(first + 1)} to ${count(last)} of ${count(keyed.length)}` : "No names match the filter.";
    [back.disabled, on.disabled] = [page === 0, last === keyed.length];
    back.hidden = on.hidden = keyed.length <= ROWS;
  }

  return {
    /** The field by which rows are found. */
    filter,
    element: make("div", null, holder, pager),
    /** @param {Row[]} all */
    show(all) {
      rows = all;
      draw();
    },
  };
}
