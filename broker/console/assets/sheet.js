// Modal dialogs.

import { el } from "./dom.js";

/**
 * Opens a dialog, and removes it from the page when it closes. Returns a signal that aborts then.
 * @param {string} title
 * @param {...import("./dom.js").Child} content
 */
export function openDialog(title, ...content) {
  const closed = new AbortController();
  const dialog = /** @type {HTMLDialogElement} */ (el("dialog", { "aria-label": title, onclose: () => { dialog.remove(); closed.abort(); } },
    el("div", { class: "actions" }, el("h2", null, title), el("button", { type: "button", onclick: () => dialog.close() }, "Close")),
    content));
  document.querySelector("main")?.append(dialog);
  dialog.showModal();
  dialog.querySelector("input")?.focus();
  return closed.signal;
}

/**
 * A button that opens a dialog. The content keeps its state between openings.
 * @param {string} title of the button and the dialog
 * @param {import("./dom.js").Child[]} content
 * @param {() => void} [prepare] runs before the dialog opens
 */
export function modalButton(title, content, prepare) {
  const open = () => {
    prepare?.();
    openDialog(title, ...content);
  };
  return el("button", { type: "button", onclick: open }, title);
}
