// The Transactions page. An open transaction holds back every read_committed consumer of its partitions.

import { get, poll } from "./api.js";
import { staleNotice, warning } from "./availability.js";
import { age, el, partitionList, patch } from "./dom.js";
import { listing } from "./listing.js";

const POLL_MS = 5000;

/** @type {import("./app.js").Page} */
export async function showTransactions(main, signal) {
  const list = listing([
    { title: "Transactional ID", value: (one) => one.id },
    { title: "State", value: (one) => one.state },
    { title: "Partitions~", value: (one) => partitionList(one.partitions) },
    { title: "#Open for", value: (one) => one.age_ms, show: (one) => age(one.age_ms) },
    { title: "#Timeout~", value: (one) => one.timeout_ms, show: (one) => age(one.timeout_ms) },
    { title: "#Producer ID~", value: (one) => one.producer_id },
    { title: "#Coordinator~", value: (one) => one.coordinator },
  ], "No transaction is open.");
  const notices = el("div");
  async function load() {
    const response = await get("transactions", signal);
    patch(notices, staleNotice(response) || !response.complete && warning("Some transactions may be missing.", "A transaction coordinator is unavailable."));
    list.show(response.transactions);
    // An empty partial list does not mean that none is open.
    list.element.hidden = !response.complete && !response.transactions.length;
  }
  await load();
  main.replaceChildren(el("h1", null, "Open transactions"),
    el("p", { class: "quiet" }, "Consumers that use read_committed wait at the first record of an open transaction, until it ends or times out."), notices,
    el("div", { class: "actions" }, el("label", { class: "wide" }, "Filter by transactional ID", list.filter)), list.element);
  poll(load, signal, POLL_MS, true);
}
