// One topic: its records, its partitions, its settings.

import { change, encoded, get } from "./api.js";
import { named, staleNotice } from "./availability.js";
import { count, facts, make, size } from "./dom.js";
import { attempt, choice, deletion } from "./forms.js";
import { topicGroups } from "./groups.js";
import { listing } from "./listing.js";
import { messages } from "./messages.js";
import { recordPage } from "./record.js";
import { settings } from "./settings.js";

/** @type {[string, string][]} */
const PARTS = [["", "Records"], ["/partitions", "Partitions"], ["/groups", "Consumer groups"], ["/settings", "Configuration"]];

/** @type {import("./app.js").Page} */
export async function showTopic(main, signal, path) {
  // No name of a topic has a slash.
  const [name, part = "", partition = "", offset = ""] = path.split("/");
  const topic = await get(`topics/${encoded(name)}`, signal);
  const tabs = PARTS.map(([place, words]) =>
    make("a", { href: `#/topics/${encoded(name)}${place}`, "aria-current": place === (part && part !== "records" ? `/${part}` : "") && "page" }, words));
  const content = async () => {
    if (part === "partitions") return partitions(topic);
    if (part === "groups") return [await topicGroups(name, signal)];
    if (part === "settings") return [settings(topic), ...ends(topic)];
    if (part === "records" && offset) return recordPage(name, { partition, offset }, signal);
    return [messages(topic, signal, new URLSearchParams(/\?(.*)/.exec(location.hash)?.[1]))];
  };
  const offline = topic.partitions.filter(isOffline).map((/** @type {any} */ one) => one.partition);
  const notices = make("div", null, staleNotice(topic),
    offline.length > 0 && make("p", { class: "notice bad" }, make("strong", null, "Offline: "), `${named("partition", offline)}. Clients cannot produce to or consume from offline partitions.`));
  main.replaceChildren(make("h1", null, name), notices, make("nav", { class: "tabs", "aria-label": "Topic" }, ...tabs), ...(await content()));
}

/** @param {any} partition */
const isOffline = (partition) => partition.available === false;

/** @param {any} partition */
function status(partition) {
  const [look, words] = isOffline(partition) ? ["bad", "Offline"] : partition.isr.length < partition.replicas.length ? ["warn", "Under-replicated"] : ["good", "Online"];
  return { look, words };
}

/** @param {any} topic */
function partitions(topic) {
  const { partitions: all } = topic;
  const sum = (/** @type {(one: any) => number} */ of) => all.reduce((/** @type {number} */ most, /** @type {any} */ one) => most + (of(one) || 0), 0);
  const list = listing(/** @type {import("./listing.js").Column<any>[]} */ ([
    { title: "#Partition", value: (one) => one.partition },
    { title: "Status", value: (one) => status(one).words, show: (one) => make("span", { class: `state ${status(one).look}` }, status(one).words) },
    { title: "#Leader", value: (one) => one.leader, show: (one) => one.leader ?? "none" },
    { title: "Replicas~", value: (one) => one.replicas.join(", ") },
    { title: "ISR~", value: (one) => one.isr.length, show: (one) => make("span", { class: one.isr.length < one.replicas.length && "state warn" }, one.isr.join(", ")) },
    { title: "#Start offset~", value: (one) => one.first_offset, show: (one) => count(one.first_offset) },
    { title: "#End offset", value: (one) => one.next_offset, show: (one) => count(one.next_offset) },
    { title: "#Size~", value: (one) => one.bytes, show: (one) => size(one.bytes) },
  ]), "The topic has no partitions.");
  list.show(all);
  const known = facts(
    ["Partitions", count(all.length)],
    ["Records (estimated)", all.some(isOffline) ? "unknown" : count(sum((one) => one.next_offset - one.first_offset))],
    ["Size (one replica)", size(all.some((/** @type {any} */ one) => one.bytes === null) ? null : sum((one) => one.bytes))]);
  return [known, list.element, topic.internal ? "" : growth(topic)];
}

/** @param {any} topic */
function growth({ name, partitions: { length } }) {
  const number = /** @type {HTMLInputElement} */ (make("input", { type: "number", required: true, min: length + 1, value: length + 1 }));
  const outcome = make("p", { role: "status" });
  const grow = (/** @type {Event} */ event) => {
    event.preventDefault();
    attempt(outcome, async () => {
      await change("POST", `topics/${encoded(name)}/partitions`, { count: Number(number.value) });
      dispatchEvent(new Event("hashchange"));
      return "";
    });
  };
  return make("details", null, make("summary", null, "Add partitions"),
    make("p", null, "Adding partitions changes which partition each key maps to. You cannot reduce the partition count later."),
    make("form", { onsubmit: grow }, make("label", null, "New partition count", number), make("button", null, "Add")),
    outcome);
}

/**
 * The end of its records, and its own.
 * @param {any} topic
 */
function ends({ name, partitions: all }) {
  const numbers = all.map((/** @type {any} */ one) => String(one.partition));
  const partition = choice([["", "All"], ...numbers], { onchange: () => { before.disabled = !partition.value; } });
  const before = /** @type {HTMLInputElement} */ (make("input", { type: "number", min: 0, disabled: true, placeholder: "All" }));
  const purge = deletion("Delete records", name, async () => {
    if (before.validity.badInput) throw new Error("\"Before offset\" must be a number.");
    const query = new URLSearchParams();
    if (partition.value) query.set("partition", partition.value);
    if (!before.disabled && before.value) query.set("before", before.value);
    const { partitions } = await change("DELETE", `topics/${encoded(name)}/messages?${query}`);
    return `Records deleted. New start offset: ${partitions.slice(0, 5).map((/** @type {any} */ one) => `${count(one.first_offset)} (partition ${one.partition})`).join(", ")}${partitions.length > 5 ? ", …" : "."}`;
  });
  purge.querySelector("summary")?.after(make("div", { class: "actions" }, make("label", null, "Partition", partition), make("label", null, "Before offset", before)));
  return [
    make("h2", null, "Danger zone"),
    purge,
    deletion("Delete topic", name, async () => {
      await change("DELETE", `topics/${encoded(name)}`);
      location.hash = "#/topics";
      return "";
    }),
  ];
}
