// What to write into a program so that it finds this broker.

import { encoded, get } from "./api.js";
import { copyButton } from "./clipboard.js";
import { make, prose } from "./dom.js";
import { attempt, choice } from "./forms.js";

/** @type {Record<string, string>} */
const NEEDS = {
  none: "This listener requires no authentication.",
  password: "Replace PASSWORD with your password.",
  certificate: "This listener requires a client certificate. Create one with `ottla cert client NAME`.",
};

/** What is chosen, while the page is open. */
let listener = "";
let topic = "orders";

/** @type {import("./app.js").Page} */
export async function showConnect(main, signal, name) {
  const ask = () => get(`snippets?topic=${encoded(topic)}&listener=${encoded(listener)}`, signal);
  const found = await ask();
  const place = make("div", null, drawn(found, name));
  const again = (/** @type {Event} */ event) => {
    event.preventDefault();
    [listener, topic] = [listeners.value, topics.value];
    attempt(place, async () => make("div", null, drawn(await ask(), name)));
  };
  const listeners = choice(found.listeners.map((/** @type {any} */ one) => [one.name, `${one.address}, ${one.protocol}`]), { onchange: again });
  listeners.value = found.listener;
  const topics = /** @type {HTMLInputElement} */ (make("input", { value: topic, pattern: "[A-Za-z0-9._\\-]+", required: true, spellcheck: "false", autocomplete: "off" }));
  main.replaceChildren(
    make("h1", null, "Client setup"),
    make("p", { class: "quiet" }, "Example code and configuration for connecting a client to this cluster."),
    make("form", { onsubmit: again }, make("label", null, "Listener", listeners), make("label", null, "Topic", topics), make("button", null, "Update example")),
    place,
  );
}

/**
 * The example that is looked at, and the way to the others.
 * @param {any} found
 * @param {string} name
 */
function drawn(found, name) {
  const chosen = found.snippets.find((/** @type {any} */ one) => one.name === name) ?? found.snippets[0];
  if (!chosen) return [make("p", { class: "notice" }, prose("This listener authenticates clients with OAuth tokens. Get a token from your identity provider. `docs/security.md` lists the claims that the broker requires."))];
  const tabs = found.snippets.map((/** @type {any} */ one) =>
    make("a", { href: `#/clients/${one.name}`, "aria-current": one === chosen && "page" }, one.title.replace(/ \(.*/, "")));
  const text = make("pre", null, chosen.text);
  const authority = found.authority && make("a", { download: "ca.pem", href: `data:application/x-pem-file,${encodeURIComponent(found.authority)}` }, "ca.pem");
  return [
    make("nav", { class: "tabs", "aria-label": "Clients" }, tabs),
    make("h2", null, `${chosen.title}: ${chosen.file}`),
    make("p", { class: "quiet" }, prose(NEEDS[found.login]), authority && " Download the CA certificate ", authority, authority && " and save it in the same directory."),
    text,
    make("div", { class: "actions" }, copyButton("Copy", () => chosen.text, text)),
  ];
}
