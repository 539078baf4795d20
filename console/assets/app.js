// Which page is shown. Each is a function that fills `main`; what it still does ends with `signal` when another comes.

import { Refusal, get } from "./api.js";
import { showBroker, showBrokers } from "./brokers.js";
import { make } from "./dom.js";
import { showHealth } from "./health.js";
import { showOverview } from "./overview.js";
import { showTopic } from "./topic.js";
import { showTopics } from "./topics.js";
import { showGroup, showGroups } from "./groups.js";
import { showSchemas, showSubject } from "./schemas.js";
import { showConnect } from "./connect.js";
import { showConnectors } from "./connectors.js";
import { showSecurity } from "./security.js";

/** @typedef {(main: HTMLElement, signal: AbortSignal, name: string) => Promise<void>} Page */

/** @type {Record<string, [Page, Page?]>} */
const pages = {
  "": [showHome],
  brokers: [showBrokers, showBroker],
  topics: [showTopics, showTopic],
  groups: [showGroups, showGroup],
  schemas: [showSchemas, showSubject],
  security: [showSecurity, showSecurity],
  connectors: [showConnectors],
  clients: [showConnect, showConnect],
};

/** An answer that comes sooner needs no excuse. */
const PATIENCE_MS = 300;

const main = /** @type {HTMLElement} */ (document.querySelector("main"));
let leaving = new AbortController();

/** The user and their cluster permissions, fetched once. @type {any} */
let me = null;

async function identify() {
  me ??= await get("me");
  const [home, brokers] = document.querySelectorAll("header nav a");
  home.textContent = me.can.describe_cluster ? "Health" : "Overview";
  brokers.toggleAttribute("hidden", !me.can.describe_cluster);
  document.querySelector("header .principal")?.replaceChildren(make("span", null, me.anonymous ? "" : me.principal));
}

/** @type {Page} */
async function showHome(main, signal) {
  await identified.catch(identify);
  signal.throwIfAborted();
  await (me.can.describe_cluster ? showHealth(main, signal, "") : showOverview(main, signal, me.principal));
}

async function show() {
  leaving.abort();
  leaving = new AbortController();
  const { signal } = leaving;
  // Earlier versions had the client examples at #/connect.
  if (/^#\/connect(\/|$)/.test(location.hash)) history.replaceState(null, "", location.hash.replace("connect", "clients"));
  const [first = "", ...names] = location.hash.replace(/^#\/?|\?.*/g, "").split("/");
  for (const link of document.querySelectorAll("header nav a")) {
    const isHere = link.getAttribute("href") === `#/${first}`;
    if (isHere) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  const before = main.firstChild;
  const excuse = setTimeout(() => {
    if (main.firstChild === before) main.replaceChildren(make("p", { class: "quiet", role: "status" }, "Loading …"));
  }, PATIENCE_MS);
  try {
    const name = names.map(decodeURIComponent).join("/");
    const page = (name && pages[first]?.[1]) || pages[first]?.[0] || showHome;
    await page(main, signal, name);
    main.querySelector(".tabs [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });
  } catch (error) {
    if (signal.aborted) return;
    const message = error instanceof Error ? error.message : String(error);
    main.replaceChildren(make("h1", null, error instanceof Refusal && error.isForbidden ? "Access denied" : "Cannot load this page"), make("p", { role: "alert", class: "notice bad" }, message),
      make("div", { class: "actions" }, make("button", { type: "button", onclick: show }, "Retry")));
  } finally {
    clearTimeout(excuse);
  }
  if (!signal.aborted) document.title = first ? `${main.querySelector("h1")?.textContent} · Ottla` : "Ottla";
}

addEventListener("hashchange", async () => {
  scrollTo(0, 0);
  await show();
  main.focus({ preventScroll: true });
});
document.querySelector(".skip")?.addEventListener("click", (event) => {
  // Its address would be taken for a page's.
  event.preventDefault();
  main.focus();
});
const identified = identify();
// Only the landing page depends on it, and reports the error.
identified.catch(() => {});
show();
