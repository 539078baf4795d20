// Making elements. Texts are set as texts, never read as HTML, so that what people write into topics stays what it is.

/** @typedef {Node | string | number | null | undefined | false} Child */

/**
 * An element. Names that begin with "on" are listeners, the others are attributes; false and null leave one out.
 * @param {string} tag
 * @param {Record<string, unknown> | null} [attributes]
 * @param {...(Child | Child[])} children
 * @returns {HTMLElement}
 */
export function make(tag, attributes, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes ?? {})) {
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
    return [child instanceof Node ? child : withoutBidi(String(child))];
  });
}

/**
 * Replaces bidi control characters with escapes. In a name they would reorder the text around it.
 * @param {string} text
 */
export const withoutBidi = (text) =>
  text.replace(/[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/g, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`);

/**
 * A table. A heading that begins with # is over numbers, and a phone has no room for a column whose heading ends with ~.
 * @param {string[]} headings
 * @param {Child[][]} rows
 */
export function table(headings, rows) {
  const looks = headings.map((heading) => [heading.startsWith("#") && "number", heading.endsWith("~") && "roomy"].filter(Boolean).join(" ") || null);
  const head = headings.map((heading, place) => make("th", { scope: "col", class: looks[place] }, heading.replace(/^#|~$/g, "")));
  const body = rows.map((row) => make("tr", null, ...row.map((cell, place) => make("td", { class: looks[place] }, cell))));
  const holder = make("div", { class: "scroll" }, make("table", null, make("thead", null, make("tr", null, ...head)), make("tbody", null, ...body)));
  // Who has no mouse scrolls what has the focus.
  new ResizeObserver(() => { holder.tabIndex = holder.scrollWidth > holder.clientWidth ? 0 : -1; }).observe(holder);
  return holder;
}

/**
 * A few numbers side by side, each with its name. What is null is left out.
 * @param {...([string, Child | Child[]] | null | false)} all
 */
export function facts(...all) {
  return make("dl", { class: "facts" }, all.flatMap((one) => (one ? [make("div", null, make("dt", null, one[0]), make("dd", null, one[1]))] : [])));
}

/**
 * A sentence of the broker's, whose commands stand between backticks.
 * @param {string} text
 */
export function prose(text) {
  return text.split("`").map((part, place) => (place % 2 ? make("code", null, part) : part));
}

/**
 * Makes what an element has inside into what is given, and touches nothing that is the same already: so a page that is drawn
 * again and again keeps its focus, its selection and its place. Elements that stay keep their old listeners.
 * @param {Element} element
 * @param {...(Child | Child[])} children
 */
export function renew(element, ...children) {
  const all = nodes(children);
  all.forEach((given, place) => {
    const fresh = given instanceof Node ? given : document.createTextNode(given);
    const old = element.childNodes[place];
    if (old instanceof Element && fresh instanceof Element && old.tagName === fresh.tagName) {
      for (const { name } of [...old.attributes, ...fresh.attributes]) {
        const value = fresh.getAttribute(name);
        // Whoever looks has opened it, or closed it; and how wide a table is nobody knows before it is drawn.
        if (["open", "tabindex"].includes(name) || old.getAttribute(name) === value) continue;
        if (value === null) old.removeAttribute(name);
        else old.setAttribute(name, value);
      }
      renew(old, ...fresh.childNodes);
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
 * @param {string[]} [units] of bytes on disks and in memory `ROOM`, as other tools tell them
 */
export function size(bytes, units = ["B", "kB", "MB", "GB", "TB"]) {
  if (bytes === null || bytes === undefined) return "–";
  const step = units === ROOM ? 1024 : 1000;
  let unit = 0;
  while (bytes >= step && unit < units.length - 1) {
    bytes /= step;
    unit += 1;
  }
  return `${unit && bytes < 100 ? bytes.toFixed(1) : Math.round(bytes)} ${units[unit]}`;
}

export const ROOM = ["B", "KiB", "MiB", "GiB", "TiB"];

/**
 * @param {number | null | undefined} value
 */
export function count(value) {
  return value === null || value === undefined ? "–" : value.toLocaleString("en");
}

/** The last one that a date can have. Some programs write nanoseconds. */
const LAST_MS = 8.64e15;

/**
 * A moment as people and other programs read it.
 * @param {number} ms
 */
export function moment(ms) {
  return ms < 0 ? "–" : ms > LAST_MS ? `${count(ms)} ms` : new Date(ms).toISOString().replace("T", " ").replace("Z", "");
}

/**
 * A curve of the last values.
 * @param {number[]} values
 */
export function curve(values) {
  const most = Math.max(...values, 1);
  const points = values.map((value, place) => `${(place * 100) / Math.max(values.length - 1, 1)},${19 - (18 * value) / most}`);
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
