// The topic page: records, partitions, consumer groups and configuration.

import { encode, get, mutate } from "./api.js";
import { idList, staleNotice } from "./availability.js";
import { count, el, facts, size } from "./dom.js";
import { attempt, deleteForm, select } from "./forms.js";
import { topicGroups } from "./groups.js";
import { listing } from "./listing.js";
import { messages } from "./messages.js";
import { replicationFactorForm } from "./reassignments.js";
import { recordPage } from "./record.js";
import { topicSettings } from "./settings.js";

/** @type {[string, string][]} */
const TABS = [["", "Records"], ["/partitions", "Partitions"], ["/groups", "Consumer groups"], ["/settings", "Configuration"]];

/** @type {import("./app.js").Page} */
export async function showTopic(main, signal, path) {
  // Topic names cannot contain a slash.
  const [name, part = "", partition = "", offset = ""] = path.split("/");
  const topic = await get(`topics/${encode(name)}`, signal);
  const tabs = TABS.map(([suffix, label]) =>
    el("a", { href: `#/topics/${encode(name)}${suffix}`, "aria-current": suffix === (part && part !== "records" ? `/${part}` : "") && "page" }, label));
  const content = async () => {
    if (part === "partitions") return partitions(topic);
    if (part === "groups") return [await topicGroups(name, signal)];
    if (part === "settings") return [topicSettings(topic), ...dangerZone(topic)];
    if (part === "records" && offset) return recordPage(name, { partition, offset }, signal);
    return [messages(topic, signal, new URLSearchParams(/\?(.*)/.exec(location.hash)?.[1]))];
  };
  const offline = topic.partitions.filter(isOffline).map((/** @type {any} */ one) => one.partition);
  const notices = el("div", null, staleNotice(topic),
    offline.length > 0 && el("p", { class: "notice bad" }, el("strong", null, "Offline: "), `${idList("partition", offline)}. Clients cannot produce to or consume from offline partitions.`));
  main.replaceChildren(el("h1", null, name), notices, el("nav", { class: "tabs", "aria-label": "Topic" }, ...tabs), ...(await content()));
}

/** @param {any} partition */
const isOffline = (partition) => partition.available === false;

/** @param {any} partition */
function status(partition) {
  const [style, label] = isOffline(partition) ? ["bad", "Offline"] : partition.isr.length < partition.replicas.length ? ["warn", "Under-replicated"] : ["good", "Online"];
  return { style, label };
}

/** @param {any} topic */
function partitions(topic) {
  const { partitions: all } = topic;
  const sum = (/** @type {(one: any) => number} */ of) => all.reduce((/** @type {number} */ total, /** @type {any} */ one) => total + (of(one) || 0), 0);
  const isTiered = all.some((/** @type {any} */ one) => one.tiered_bytes !== null);
  const list = listing(/** @type {import("./listing.js").Column<any>[]} */ ([
    { title: "#Partition", value: (one) => one.partition },
    { title: "Status", value: (one) => status(one).label, show: (one) => el("span", { class: `state ${status(one).style}` }, status(one).label) },
    { title: "#Leader", value: (one) => one.leader, show: (one) => one.leader ?? "none" },
    { title: "Replicas~", value: (one) => one.replicas.join(", ") },
    { title: "ISR~", value: (one) => one.isr.length, show: (one) => el("span", { class: one.isr.length < one.replicas.length && "state warn" }, one.isr.join(", ")) },
    { title: "#Start offset~", value: (one) => one.first_offset, show: (one) => count(one.first_offset) },
    { title: "#End offset", value: (one) => one.next_offset, show: (one) => count(one.next_offset) },
    { title: isTiered ? "#Local size~" : "#Size~", value: (one) => one.bytes, show: (one) => size(one.bytes) },
    ...(isTiered ? [{ title: "#In the bucket~", value: (/** @type {any} */ one) => one.tiered_bytes, show: (/** @type {any} */ one) => size(one.tiered_bytes) }] : []),
  ]), "The topic has no partitions.");
  list.show(all);
  const summary = facts(
    ["Partitions", count(all.length)],
    ["Records (estimated)", all.some(isOffline) ? "unknown" : count(sum((one) => one.next_offset - one.first_offset))],
    [isTiered ? "Local size (one replica)" : "Size (one replica)", size(all.some((/** @type {any} */ one) => one.bytes === null) ? null : sum((one) => one.bytes))],
    isTiered && ["In the bucket", size(sum((one) => one.tiered_bytes))]);
  return [summary, list.element, topic.internal ? "" : addPartitionsForm(topic), replicationFactorForm(topic)];
}

/** @param {any} topic */
function addPartitionsForm({ name, partitions: { length } }) {
  const number = /** @type {HTMLInputElement} */ (el("input", { type: "number", required: true, min: length + 1, value: length + 1 }));
  const result = el("p", { role: "status" });
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    attempt(result, async () => {
      await mutate("POST", `topics/${encode(name)}/partitions`, { count: Number(number.value) });
      dispatchEvent(new Event("hashchange"));
      return "";
    });
  };
  return el("details", null, el("summary", null, "Add partitions"),
    el("p", null, "Adding partitions changes which partition each key maps to. You cannot reduce the partition count later."),
    el("form", { onsubmit: submit }, el("label", null, "New partition count", number), el("button", null, "Add")),
    result);
}

/**
 * The forms that delete records and the topic.
 * @param {any} topic
 */
function dangerZone({ name, partitions: all }) {
  const numbers = all.map((/** @type {any} */ one) => String(one.partition));
  const partition = select([["", "All"], ...numbers], { onchange: () => { before.disabled = !partition.value; } });
  const before = /** @type {HTMLInputElement} */ (el("input", { type: "number", min: 0, disabled: true, placeholder: "All" }));
  const purge = deleteForm("Delete records", name, async () => {
    if (before.validity.badInput) throw new Error("\"Before offset\" must be a number.");
    const query = new URLSearchParams();
    if (partition.value) query.set("partition", partition.value);
    if (!before.disabled && before.value) query.set("before", before.value);
    const { partitions } = await mutate("DELETE", `topics/${encode(name)}/messages?${query}`);
    return `Records deleted. New start offset: ${partitions.slice(0, 5).map((/** @type {any} */ one) => `${count(one.first_offset)} (partition ${one.partition})`).join(", ")}${partitions.length > 5 ? ", …" : "."}`;
  });
  purge.querySelector("summary")?.after(el("div", { class: "actions" }, el("label", null, "Partition", partition), el("label", null, "Before offset", before)));
  return [
    el("h2", null, "Danger zone"),
    purge,
    deleteForm("Delete topic", name, async () => {
      await mutate("DELETE", `topics/${encode(name)}`);
      location.hash = "#/topics";
      return "";
    }),
  ];
}
