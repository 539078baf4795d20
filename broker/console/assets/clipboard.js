// Copy buttons.

import { el } from "./dom.js";

const FEEDBACK_MS = 2000;

/**
 * @param {string} label
 * @param {() => string | Promise<string>} text
 * @param {HTMLElement} [source] the element that shows the text; it is selected, so that the user sees what was copied
 */
export function copyButton(label, text, source) {
  const button = el("button", { type: "button", "aria-live": "polite", onclick: async () => {
    try {
      await copy(await text(), button);
      button.textContent = "Copied";
    } catch (error) {
      button.textContent = `Copy failed: ${error instanceof Error ? error.message : error}`;
    }
    if (source) getSelection()?.selectAllChildren(source);
    setTimeout(() => { button.textContent = label; }, FEEDBACK_MS);
  } }, label);
  return button;
}

/**
 * @param {string} text
 * @param {HTMLElement} button
 */
async function copy(text, button) {
  if (await navigator.clipboard?.writeText(text).then(() => true, () => false)) return;
  // The Clipboard API is missing on pages served over plain HTTP from another host. The copy event works there.
  const fill = (/** @type {ClipboardEvent} */ event) => {
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
  };
  document.addEventListener("copy", fill);
  getSelection()?.selectAllChildren(button);
  const isCopied = document.execCommand("copy");
  document.removeEventListener("copy", fill);
  if (!isCopied) throw new Error("the browser denied clipboard access");
}
