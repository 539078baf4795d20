// The router. A page is a function that fills `main`; `signal` cancels its work on navigation.

import { ApiError, get } from "./api.js";
import { showBackup } from "./backup.js";
import { showBroker, showBrokers } from "./brokers.js";
import { el } from "./dom.js";
import { showHealth } from "./health.js";
import { showMirrors } from "./mirrors.js";
import { showOverview } from "./overview.js";
import { showTopic } from "./topic.js";
import { showTopics } from "./topics.js";
import { showGroup, showGroups } from "./groups.js";
import { showSchemas, showSubject } from "./schemas.js";
import { showConnect } from "./connect.js";
import { showConnectors } from "./connectors.js";
import { showSecurity } from "./security.js";
import { showStorage } from "./storage.js";
import { showTransactions } from "./transactions.js";

/** @typedef {(main: HTMLElement, signal: AbortSignal, name: string) => Promise<void>} Page */

/** @type {Record<string, [Page, Page?]>} */
const pages = {
  "": [showHome],
  brokers: [showBrokers, showBroker],
  topics: [showTopics, showTopic],
  groups: [showGroups, showGroup],
  transactions: [showTransactions],
  storage: [showStorage],
  backup: [showBackup],
  mirrors: [showMirrors],
  schemas: [showSchemas, showSubject],
  security: [showSecurity, showSecurity],
  connectors: [showConnectors],
  clients: [showConnect, showConnect],
};

/** A page that loads faster shows no loading indicator. */
const LOADING_DELAY_MS = 300;

const main = /** @type {HTMLElement} */ (document.querySelector("main"));
let navigation = new AbortController();

/** The user and their cluster permissions, fetched once. @type {any} */
let me = null;

async function identify() {
  me ??= await get("me");
  const [home] = document.querySelectorAll("header nav a");
  home.textContent = me.can.describe_cluster ? "Health" : "Overview";
  for (const page of ["brokers", "storage", "backup", "mirrors"]) document.querySelector(`header a[href="#/${page}"]`)?.toggleAttribute("hidden", !me.can.describe_cluster);
  document.querySelector("header .principal")?.replaceChildren(el("span", null, me.anonymous ? "" : me.principal));
}

/** @type {Page} */
async function showHome(main, signal) {
  await identified.catch(identify);
  signal.throwIfAborted();
  await (me.can.describe_cluster ? showHealth(main, signal, "") : showOverview(main, signal, me.principal));
}

async function show() {
  navigation.abort();
  navigation = new AbortController();
  const { signal } = navigation;
  // Earlier versions had the client examples at #/connect.
  if (/^#\/connect(\/|$)/.test(location.hash)) history.replaceState(null, "", location.hash.replace("connect", "clients"));
  const [first = "", ...names] = location.hash.replace(/^#\/?|\?.*/g, "").split("/");
  for (const link of document.querySelectorAll("header nav a")) {
    const isCurrent = link.getAttribute("href") === `#/${first}`;
    if (isCurrent) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  const before = main.firstChild;
  const timer = setTimeout(() => {
    if (main.firstChild === before) main.replaceChildren(el("p", { class: "quiet", role: "status" }, "Loading …"));
  }, LOADING_DELAY_MS);
  try {
    const name = names.map(decodeURIComponent).join("/");
    const page = (name && pages[first]?.[1]) || pages[first]?.[0] || showHome;
    await page(main, signal, name);
    main.querySelector(".tabs [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });
  } catch (error) {
    if (signal.aborted) return;
    const message = error instanceof Error ? error.message : String(error);
    main.replaceChildren(el("h1", null, error instanceof ApiError && error.isForbidden ? "Access denied" : "Cannot load this page"), el("p", { role: "alert", class: "notice bad" }, message),
      el("div", { class: "actions" }, el("button", { type: "button", onclick: show }, "Retry")));
  } finally {
    clearTimeout(timer);
  }
  if (!signal.aborted) document.title = first ? `${main.querySelector("h1")?.textContent} · Ottla` : "Ottla";
}

addEventListener("hashchange", async () => {
  scrollTo(0, 0);
  await show();
  main.focus({ preventScroll: true });
});
document.querySelector(".skip")?.addEventListener("click", (event) => {
  // The router would treat the link's hash as a route.
  event.preventDefault();
  main.focus();
});
const identified = identify();
// Only the landing page depends on it, and reports the error.
identified.catch(() => {});
show();
