// DOM and formatting helpers. Strings become text nodes, never HTML, which prevents XSS.

/** @typedef {Node | string | number | null | undefined | false} Child */

/**
 * Creates an element. `on*` attributes are event listeners; false and null omit an attribute.
 * @param {string} tag
 * @param {Record<string, unknown> | null} [attrs]
 * @param {...(Child | Child[])} children
 * @returns {HTMLElement}
 */
export function el(tag, attrs, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attrs ?? {})) {
    if (typeof value === "function") {
      element.addEventListener(name.slice(2), /** @type {EventListener} */ (value));
    } else if (value !== false && value !== null && value !== undefined) {
      element.setAttribute(name, value === true ? "" : String(value));
    }
  }
  element.append(...nodes(children));
  return element;
}

/**
 * @param {(Child | Child[])[]} children
 * @returns {(Node | string)[]}
 */
function nodes(children) {
  return children.flat().flatMap((child) => {
    if (child === null || child === undefined || child === false) return [];
    return [child instanceof Node ? child : escapeBidi(String(child))];
  });
}

/**
 * Replaces bidi control characters with escapes. In a name they would reorder the text around it.
 * @param {string} text
 */
export const escapeBidi = (text) =>
  text.replace(/[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/g, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`);

/**
 * A heading that starts with # marks a numeric column. One that ends with ~ is hidden on phones.
 * @param {string[]} headings
 * @param {Child[][]} rows
 */
export function table(headings, rows) {
  const classes = headings.map((heading) => [heading.startsWith("#") && "number", heading.endsWith("~") && "desktop"].filter(Boolean).join(" ") || null);
  const head = headings.map((heading, index) => el("th", { scope: "col", class: classes[index] }, heading.replace(/^#|~$/g, "")));
  const body = rows.map((row) => el("tr", null, ...row.map((cell, index) => el("td", { class: classes[index] }, cell))));
  const holder = el("div", { class: "scroll" }, el("table", null, el("thead", null, el("tr", null, ...head)), el("tbody", null, ...body)));
  // Keyboard users can scroll only a focusable element.
  new ResizeObserver(() => { holder.tabIndex = holder.scrollWidth > holder.clientWidth ? 0 : -1; }).observe(holder);
  return holder;
}

/**
 * A row of labelled values. Null entries are omitted.
 * @param {...([string, Child | Child[]] | null | false)} all
 */
export function facts(...all) {
  return el("dl", { class: "facts" }, all.flatMap((one) => (one ? [el("div", null, el("dt", null, one[0]), el("dd", null, one[1]))] : [])));
}

/**
 * Renders a message, with text between backticks as code.
 * @param {string} text
 */
export function prose(text) {
  return text.split("`").map((part, index) => (index % 2 ? el("code", null, part) : part));
}

/**
 * Updates an element's children in place, changing only what differs, so that a refresh
 * preserves focus, selection and scroll position. Reused elements keep their old listeners.
 * @param {Element} element
 * @param {...(Child | Child[])} children
 */
export function patch(element, ...children) {
  const all = nodes(children);
  all.forEach((child, index) => {
    const fresh = child instanceof Node ? child : document.createTextNode(child);
    const old = element.childNodes[index];
    if (old instanceof Element && fresh instanceof Element && old.tagName === fresh.tagName) {
      for (const { name } of [...old.attributes, ...fresh.attributes]) {
        const value = fresh.getAttribute(name);
        // The user controls `open`, and `tabindex` depends on a table's rendered width.
        if (["open", "tabindex"].includes(name) || old.getAttribute(name) === value) continue;
        if (value === null) old.removeAttribute(name);
        else old.setAttribute(name, value);
      }
      patch(old, ...fresh.childNodes);
    } else if (old instanceof Text && fresh instanceof Text) {
      if (old.data !== fresh.data) old.data = fresh.data;
    } else if (old) {
      old.replaceWith(fresh);
    } else {
      element.append(fresh);
    }
  });
  while (element.childNodes.length > all.length) element.lastChild?.remove();
}

/**
 * @param {number | null | undefined} bytes
 * @param {string[]} [units] `IEC_UNITS` for disk and memory, to match other tools
 */
export function size(bytes, units = ["B", "kB", "MB", "GB", "TB"]) {
  if (bytes === null || bytes === undefined) return "–";
  const step = units === IEC_UNITS ? 1024 : 1000;
  let unit = 0;
  while (bytes >= step && unit < units.length - 1) {
    bytes /= step;
    unit += 1;
  }
  return `${unit && bytes < 100 ? bytes.toFixed(1) : Math.round(bytes)} ${units[unit]}`;
}

export const IEC_UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

/**
 * @param {number | null | undefined} value
 */
export function count(value) {
  return value === null || value === undefined ? "–" : value.toLocaleString("en");
}

/** The maximum of `Date`. Some producers write nanoseconds, which exceed it. */
const DATE_MAX_MS = 8.64e15;

/**
 * Formats a timestamp in UTC.
 * @param {number} ms
 */
export function utcTime(ms) {
  return ms < 0 ? "–" : ms > DATE_MAX_MS ? `${count(ms)} ms` : new Date(ms).toISOString().replace("T", " ").replace("Z", "");
}

/** @param {number | null | undefined} ms */
export function age(ms) {
  if (ms === null || ms === undefined) return "–";
  const units = /** @type {[number, string][]} */ ([[86_400_000, "days"], [3_600_000, "h"], [60_000, "min"]]);
  const [unit, name] = units.find(([one]) => ms >= 2 * one) ?? [1000, "s"];
  return `${count(Math.round(ms / unit))} ${name}`;
}

/** @param {Record<string, number[]>} topics */
export function partitionList(topics) {
  const all = Object.entries(topics).filter(([, partitions]) => partitions.length).map(([topic, partitions]) => `${topic}: ${ranges(partitions)}`);
  return all.length ? all.join("; ") : "None";
}

/** @param {number[]} numbers */
function ranges(numbers) {
  /** @type {[number, number][]} */
  const spans = [];
  for (const number of numbers.toSorted((a, b) => a - b)) {
    const last = spans.at(-1);
    if (last?.[1] === number - 1) last[1] = number;
    else spans.push([number, number]);
  }
  return spans.map(([first, last]) => (first === last ? first : `${first}–${last}`)).join(", ");
}

/**
 * A number with its noun: "1 record" or "2 records".
 * @param {number} number
 * @param {string} noun
 */
export const counted = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;

/**
 * An inline SVG chart of recent values.
 * @param {number[]} values
 */
export function sparkline(values) {
  const max = Math.max(...values, 1);
  const points = values.map((value, index) => `${(index * 100) / Math.max(values.length - 1, 1)},${19 - (18 * value) / max}`);
  const svg = document.createElementNS("http://www.w3.org/2000/svg", "svg");
  svg.setAttribute("class", "rate");
  svg.setAttribute("viewBox", "0 0 100 20");
  svg.setAttribute("preserveAspectRatio", "none");
  svg.setAttribute("aria-hidden", "true");
  const line = document.createElementNS("http://www.w3.org/2000/svg", "polyline");
  line.setAttribute("points", points.join(" "));
  svg.append(line);
  return svg;
}
