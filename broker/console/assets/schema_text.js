// Schema formatting and line diffs.

import { el } from "./dom.js";

const WIDTH = 100;
/** Deeper indentation is unreadable and would dominate the output. */
const INDENT_MAX = 20;
/** Unchanged lines shown around a change. */
const CONTEXT = 3;
/** The most line pairs to compare. Above it, all the lines are shown as changed. */
const PAIRS_MAX = 4_000_000;

/**
 * Indents JSON, keeping short values on one line and numbers as written. Other text is not reformatted.
 * @param {string} text
 * @returns {string}
 */
export function formatSchema(text) {
  try {
    JSON.parse(text);
  } catch {
    return text.trimEnd();
  }
  const tokens = text.match(/"(?:[^"\\]|\\.)*"|[{}[\]:,]|[^\s{}[\]:,"]+/g) ?? [];
  let at = 0;
  /**
   * Returns the next value's text and whether it fits on one line.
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
    // One field per line, so that adding a field adds one line to the diff.
    if (isFlat && width <= WIDTH && objects < (open === "[" ? 1 : 2)) return [open + items.join(", ") + close, true];
    const line = `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
    return [`${open}${line}  ${items.join(`,${line}  `)}${line}${close}`, false];
  }
  return value(0)[0];
}

/**
 * Marks each line: `-` removed, `+` added, a space unchanged.
 * @param {string} old
 * @param {string} current
 * @returns {[string, string][]}
 */
export function diffLines(old, current) {
  const [a, b] = [old.split("\n"), current.split("\n")];
  let first = 0;
  while (first < a.length && first < b.length && a[first] === b[first]) first++;
  let last = 0;
  while (last < a.length - first && last < b.length - first && a[a.length - 1 - last] === b[b.length - 1 - last]) last++;
  /** @type {(mark: string) => (line: string) => [string, string]} */
  const marked = (mark) => (line) => [mark, line];
  return [
    ...a.slice(0, first).map(marked(" ")),
    ...lcsDiff(a.slice(first, a.length - last), b.slice(first, b.length - last)),
    ...a.slice(a.length - last).map(marked(" ")),
  ];
}

/**
 * Diffs by longest common subsequence (LCS).
 * @param {string[]} a
 * @param {string[]} b
 * @returns {[string, string][]}
 */
function lcsDiff(a, b) {
  const width = b.length + 1;
  const isLong = a.length * b.length > PAIRS_MAX;
  // The LCS length of each pair of suffixes.
  const common = new Uint32Array(isLong ? 0 : (a.length + 1) * width);
  for (let i = a.length - 1; i >= 0 && !isLong; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      common[i * width + j] = a[i] === b[j]
        ? common[(i + 1) * width + j + 1] + 1
        : Math.max(common[(i + 1) * width + j], common[i * width + j + 1]);
    }
  }
  /** @type {[string, string][]} */
  const lines = [];
  let [i, j] = [0, 0];
  while (i < a.length || j < b.length) {
    if (!isLong && i < a.length && j < b.length && a[i] === b[j]) lines.push([" ", a[i++]]), j++;
    else if (i < a.length && (j === b.length || isLong || common[(i + 1) * width + j] >= common[i * width + j + 1])) lines.push(["-", a[i++]]);
    else lines.push(["+", b[j++]]);
  }
  return lines;
}

/**
 * Renders the changed lines with context.
 * @param {string} old
 * @param {string} current
 */
export function diffView(old, current) {
  const lines = diffLines(old, current);
  const isNear = new Uint8Array(lines.length);
  lines.forEach(([mark], index) => {
    if (mark !== " ") isNear.fill(1, Math.max(0, index - CONTEXT), index + CONTEXT + 1);
  });
  if (!isNear.includes(1)) return el("p", { class: "quiet" }, "The two versions are identical.");
  const shown = lines.flatMap(([mark, line], index) => {
    if (!isNear[index]) return isNear[index - 1] || index === 0 ? ["  …\n"] : [];
    const text = `${mark} ${line}`;
    return [mark === "+" ? el("ins", null, text) : mark === "-" ? el("del", null, text) : `${text}\n`];
  });
  return el("pre", null, shown);
}
