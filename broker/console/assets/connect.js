// The Client setup page: example code and configuration.

import { encode, get } from "./api.js";
import { copyButton } from "./clipboard.js";
import { el, prose } from "./dom.js";
import { attempt, select } from "./forms.js";

/** @type {Record<string, string>} */
const AUTH_HINTS = {
  none: "This listener requires no authentication.",
  password: "Replace PASSWORD with your password.",
  certificate: "This listener requires a client certificate. Create one with `ottla cert client NAME`.",
};

/** The selection persists until the console is reloaded. */
let listener = "";
let topic = "orders";

/** @type {import("./app.js").Page} */
export async function showConnect(main, signal, name) {
  const load = () => get(`snippets?topic=${encode(topic)}&listener=${encode(listener)}`, signal);
  const data = await load();
  const content = el("div", null, example(data, name));
  const reload = (/** @type {Event} */ event) => {
    event.preventDefault();
    [listener, topic] = [listeners.value, topics.value];
    attempt(content, async () => el("div", null, example(await load(), name)));
  };
  const listeners = select(data.listeners.map((/** @type {any} */ one) => [one.name, `${one.address}, ${one.protocol}`]), { onchange: reload });
  listeners.value = data.listener;
  const topics = /** @type {HTMLInputElement} */ (el("input", { value: topic, pattern: "[A-Za-z0-9._\\-]+", required: true, spellcheck: "false", autocomplete: "off" }));
  main.replaceChildren(
    el("h1", null, "Client setup"),
    el("p", { class: "quiet" }, "Example code and configuration for connecting a client to this cluster."),
    el("form", { onsubmit: reload }, el("label", null, "Listener", listeners), el("label", null, "Topic", topics), el("button", null, "Update example")),
    content,
  );
}

/**
 * The selected example, with tabs for the others.
 * @param {any} data
 * @param {string} name
 */
function example(data, name) {
  const selected = data.snippets.find((/** @type {any} */ one) => one.name === name) ?? data.snippets[0];
  if (!selected) return [el("p", { class: "notice" }, prose("This listener authenticates clients with OAuth tokens. Get a token from your identity provider. `docs/security.md` lists the claims that the broker requires."))];
  const tabs = data.snippets.map((/** @type {any} */ one) =>
    el("a", { href: `#/clients/${one.name}`, "aria-current": one === selected && "page" }, one.title.replace(/ \(.*/, "")));
  const text = el("pre", null, selected.text);
  const caLink = data.authority && el("a", { download: "ca.pem", href: `data:application/x-pem-file,${encodeURIComponent(data.authority)}` }, "ca.pem");
  return [
    el("nav", { class: "tabs", "aria-label": "Clients" }, tabs),
    el("h2", null, `${selected.title}: ${selected.file}`),
    el("p", { class: "quiet" }, prose(AUTH_HINTS[data.login]), caLink && " Download the CA certificate ", caLink, caLink && " and save it in the same directory."),
    text,
    el("div", { class: "actions" }, copyButton("Copy", () => selected.text, text)),
  ];
}
