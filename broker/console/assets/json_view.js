// Highlighted, foldable JSON. Tokens are shown as they were written, apart from escaped letters: parsing would round large numbers and drop duplicate keys.

import { el } from "./dom.js";

/** Longer JSON is shown as plain text, because an element per token would freeze the page. */
const HIGHLIGHT_MAX_CHARS = 300_000;
/** Bounds the recursion. */
const DEPTH_MAX = 100;
/** The last string may be unterminated, because previews are truncated. */
const TOKEN = /"[^"\\]*(?:\\.?[^"\\]*)*"?|[{}[\]:,]|\s+|[^\s{}[\]:,"]+/gs;
/** Control characters other than tab and newline, zero-width spaces, and the bidi controls that reorder the text around them. */
const INVISIBLE = /([\0-\x08\v-\x1f\x7f-\x9f\u061c\u200b\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]+)/;

/**
 * The text, with invisible characters replaced by marked escapes.
 * @param {string} text
 */
export function visible(text) {
  const escape = (/** @type {string} */ character) => {
    const digits = character.charCodeAt(0).toString(16);
    return digits.length > 2 ? `\\u${digits.padStart(4, "0")}` : `\\x${digits.padStart(2, "0")}`;
  };
  return text.split(INVISIBLE).map((part, index) => (index % 2 ? el("span", { class: "escape" }, [...part].map(escape).join("")) : part));
}

/**
 * Whether the text is a complete JSON object or array.
 * @param {string} text
 */
export function isJson(text) {
  if (!/^\s*[{[]/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Decodes the escapes that some producers write for all non-ASCII characters. Other escapes stay, and so do lone surrogates.
 * @param {string} text
 */
const unescaped = (text) => text.replace(/\\ud[89ab][\da-f]{2}\\ud[c-f][\da-f]{2}|\\u(?!00[0-9]|d[89a-f])[\da-f]{4}|\\./gi,
  (escape) => (escape.length > 2 ? JSON.parse(`"${escape.toLowerCase()}"`) : escape));

/**
 * @param {string} text
 * @param {boolean} isName
 */
function token(text, isName) {
  const kind = text.startsWith('"') ? (isName ? "name" : "string") : /^-?\d/.test(text) ? "number" : /^[tfn]/.test(text) ? "literal" : null;
  return kind ? [el("span", { class: `json-${kind}` }, visible(unescaped(text)))] : visible(text);
}

/**
 * Highlights JSON, or the start of it, and keeps its whitespace.
 * @param {string} text
 */
export function highlighted(text) {
  const tokens = text.match(TOKEN) ?? [];
  return tokens.flatMap((one, index) => token(one, tokens[index + 1] === ":"));
}

/**
 * Indents JSON and adds a fold button to each object and array. Returns null for other text, and for JSON that is too large.
 * @param {string} text
 */
export function jsonTree(text) {
  if (text.length > HIGHLIGHT_MAX_CHARS || !isJson(text)) return null;
  const tokens = (text.match(TOKEN) ?? []).filter((one) => one.trim());
  let at = 0;
  /**
   * Appends the next value, and returns false if it is nested too deeply.
   * @param {HTMLElement} parent
   * @param {number} depth
   * @returns {boolean}
   */
  function value(parent, depth) {
    const open = tokens[at++];
    const close = open === "{" ? "}" : open === "[" ? "]" : null;
    if (!close || tokens[at] === close) {
      parent.append(...(close ? [open + tokens[at++]] : token(open, false)));
      return true;
    }
    if (depth === DEPTH_MAX) return false;
    const body = el("span");
    let items = 0;
    for (; tokens[at] !== close; items++) {
      body.append(`${items ? tokens[at++] : ""}\n${"  ".repeat(depth + 1)}`);
      if (open === "{") {
        body.append(...token(tokens[at], true), ": ");
        at += 2;
      }
      if (!value(body, depth + 1)) return false;
    }
    at++;
    body.append(`\n${"  ".repeat(depth)}`);
    const size = `${items} ${open === "{" ? "field" : "item"}${items === 1 ? "" : "s"}`;
    parent.append(open, el("button", { type: "button", class: "fold", "aria-expanded": "true", "aria-label": size }), body, close);
    return true;
  }
  const tree = el("pre", { onclick: fold });
  return value(tree, 0) ? tree : null;
}

/** @param {Event} event */
function fold({ target }) {
  if (!(target instanceof HTMLButtonElement && target.nextSibling instanceof HTMLElement)) return;
  target.nextSibling.hidden = !target.nextSibling.hidden;
  target.setAttribute("aria-expanded", String(!target.nextSibling.hidden));
}
