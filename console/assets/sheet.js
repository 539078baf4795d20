// Modal dialogs.

import { make } from "./dom.js";

/**
 * Opens a dialog, and removes it from the page when it closes.
 * @param {string} title
 * @param {...import("./dom.js").Child} content
 */
export function openSheet(title, ...content) {
  const dialog = /** @type {HTMLDialogElement} */ (make("dialog", { "aria-label": title, onclose: () => dialog.remove() },
    make("div", { class: "actions" }, make("h2", null, title), make("button", { type: "button", onclick: () => dialog.close() }, "Close")),
    content));
  document.querySelector("main")?.append(dialog);
  dialog.showModal();
  dialog.querySelector("input")?.focus();
}

/**
 * A button that opens a dialog. The content keeps its state between openings.
 * @param {string} title of both
 * @param {import("./dom.js").Child[]} content
 * @param {() => void} [prepare] runs before the dialog opens
 */
export function sheet(title, content, prepare) {
  const open = () => {
    prepare?.();
    openSheet(title, ...content);
  };
  return make("button", { type: "button", onclick: open }, title);
}
