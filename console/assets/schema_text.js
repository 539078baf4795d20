// Schemas as people read them, and what has changed from one to the next.

import { make } from "./dom.js";

const WIDTH = 100;
/** Nobody sees more, and it would be most of the text. */
const INDENTED_MAX = 20;
/** Lines around a change. */
const AROUND = 3;
/** Pairs of lines that are compared at most; where more differ, all are shown as changed. */
const PAIRS_MAX = 4_000_000;

/**
 * A JSON text where short things stand in one line; whatever else it is, as it came. Numbers stay as they are written.
 * @param {string} text
 * @returns {string}
 */
export function readable(text) {
  try {
    JSON.parse(text);
  } catch {
    return text.trimEnd();
  }
  const tokens = text.match(/"(?:[^"\\]|\\.)*"|[{}[\]:,]|[^\s{}[\]:,"]+/g) ?? [];
  let at = 0;
  /**
   * The text, and whether it is in one line.
   * @param {number} depth
   * @returns {[string, boolean]}
   */
  function value(depth) {
    const open = tokens[at++] ?? "";
    if (open !== "{" && open !== "[") return [open, true];
    const items = [];
    let [width, objects, isFlat] = [2 * depth, 0, true];
    while (!"}]".includes(tokens[at] ?? "}")) {
      const name = open === "{" ? `${tokens[at]}: ` : "";
      at += name ? 2 : 0;
      objects += tokens[at] === "{" ? 1 : 0;
      const [item, isLine] = value(depth + 1);
      items.push(name + item);
      width += name.length + item.length + 2;
      isFlat &&= isLine;
      if (tokens[at] === ",") at++;
    }
    const close = tokens[at++] ?? "";
    // Fields have a line each, so that one more is one line more.
    if (isFlat && width <= WIDTH && objects < (open === "[" ? 1 : 2)) return [open + items.join(", ") + close, true];
    const line = `\n${"  ".repeat(Math.min(depth, INDENTED_MAX))}`;
    return [`${open}${line}  ${items.join(`,${line}  `)}${line}${close}`, false];
  }
  return value(0)[0];
}

/**
 * The lines of two texts: `-` was taken away, `+` is new, a space stands before what both have.
 * @param {string} old
 * @param {string} now
 * @returns {[string, string][]}
 */
export function compared(old, now) {
  const [a, b] = [old.split("\n"), now.split("\n")];
  let first = 0;
  while (first < a.length && first < b.length && a[first] === b[first]) first++;
  let last = 0;
  while (last < a.length - first && last < b.length - first && a[a.length - 1 - last] === b[b.length - 1 - last]) last++;
  /** @type {(mark: string) => (line: string) => [string, string]} */
  const marked = (mark) => (line) => [mark, line];
  return [
    ...a.slice(0, first).map(marked(" ")),
    ...middle(a.slice(first, a.length - last), b.slice(first, b.length - last)),
    ...a.slice(a.length - last).map(marked(" ")),
  ];
}

/**
 * By the longest list of lines that both have.
 * @param {string[]} a
 * @param {string[]} b
 * @returns {[string, string][]}
 */
function middle(a, b) {
  const width = b.length + 1;
  const isLong = a.length * b.length > PAIRS_MAX;
  // How many lines are common to what begins at each pair.
  const common = new Uint32Array(isLong ? 0 : (a.length + 1) * width);
  for (let at = a.length - 1; at >= 0 && !isLong; at--) {
    for (let to = b.length - 1; to >= 0; to--) {
      common[at * width + to] = a[at] === b[to]
        ? common[(at + 1) * width + to + 1] + 1
        : Math.max(common[(at + 1) * width + to], common[at * width + to + 1]);
    }
  }
  /** @type {[string, string][]} */
  const lines = [];
  let [at, to] = [0, 0];
  while (at < a.length || to < b.length) {
    if (!isLong && at < a.length && to < b.length && a[at] === b[to]) lines.push([" ", a[at++]]), to++;
    else if (at < a.length && (to === b.length || isLong || common[(at + 1) * width + to] >= common[at * width + to + 1])) lines.push(["-", a[at++]]);
    else lines.push(["+", b[to++]]);
  }
  return lines;
}

/**
 * What has changed, with a few lines around it.
 * @param {string} old
 * @param {string} now
 */
export function difference(old, now) {
  const lines = compared(old, now);
  const isNear = new Uint8Array(lines.length);
  lines.forEach(([mark], place) => {
    if (mark !== " ") isNear.fill(1, Math.max(0, place - AROUND), place + AROUND + 1);
  });
  if (!isNear.includes(1)) return make("p", { class: "quiet" }, "The two versions are identical.");
  const shown = lines.flatMap(([mark, line], place) => {
    if (!isNear[place]) return isNear[place - 1] || place === 0 ? ["  …\n"] : [];
    const text = `${mark} ${line}`;
    return [mark === "+" ? make("ins", null, text) : mark === "-" ? make("del", null, text) : `${text}\n`];
  });
  return make("pre", null, shown);
}
