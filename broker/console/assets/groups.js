// The consumer group pages: members, offsets and lag.

import { encode, get, poll } from "./api.js";
import { lagOrder, lagText, partialGroupsNotice, staleNotice, warning } from "./availability.js";
import { age, count, el, facts, partitionList, patch, sparkline, table, utcTime } from "./dom.js";
import { deleteGroupForm, deleteOffsetsForm, resetForm } from "./group_changes.js";
import { listing } from "./listing.js";
import { groupSettings } from "./settings.js";

const POLL_MS = 5000;
const HISTORY_POLL_MS = 60_000;
/** Limits rendering time. */
const MAX_ROWS = 200;

/** @typedef {{id: string, state: string, protocol: string, lag?: number | null, lag_at_least?: number}} GroupRow */

/**
 * A table of groups, with a warning if the list is partial.
 * @param {string} emptyText the text for an empty list
 */
export function groupList(emptyText) {
  const list = listing([
    { title: "Group ID", value: (/** @type {GroupRow} */ group) => group.id, show: ({ id }) => el("a", { href: `#/groups/${encode(id)}` }, id) },
    { title: "State", value: (group) => group.state, show: (group) => state(group.state) },
    { title: "Protocol~", value: (group) => group.protocol },
    { title: "#Lag", value: lagOrder, show: lagText },
  ], emptyText);
  const notices = el("div");
  return {
    filter: list.filter,
    element: el("div", null, notices, list.element),
    /** @param {any} response */
    show(response) {
      patch(notices, staleNotice(response), partialGroupsNotice(response));
      list.show(response.groups);
      // An empty partial list does not mean that there are no groups.
      list.element.hidden = response.complete === false && !response.groups.length;
    },
  };
}

/** @type {import("./app.js").Page} */
export async function showGroups(main, signal) {
  const list = groupList("No consumer groups yet.");
  list.show(await get("groups", signal));
  main.replaceChildren(el("h1", null, "Consumer groups"),
    el("div", { class: "actions" }, el("label", { class: "wide" }, "Filter by group ID", list.filter)), list.element);
  poll(async () => list.show(await get("groups?lag=true", signal)), signal, POLL_MS);
}

/**
 * The groups that have committed offsets on a topic, with their lag on that topic.
 * @param {string} topic
 * @param {AbortSignal} signal
 */
export async function topicGroups(topic, signal) {
  const list = groupList("No consumer group has committed offsets on this topic.");
  // The topic's page already warns of stale metadata.
  const load = async () => list.show({ ...(await get(`topics/${encode(topic)}/groups`, signal)), stale: false });
  await load();
  poll(load, signal, POLL_MS, true);
  return list.element;
}

/** @param {string} name */
function state(name) {
  const style = { Stable: "good", Empty: "quiet", Dead: "quiet" }[name] ?? "warn";
  return el("span", { class: `state ${style}` }, name);
}

/** @type {import("./app.js").Page} */
export async function showGroup(main, signal, id) {
  const path = `groups/${encode(id)}`;
  const [overview, history, tables] = [el("div"), el("section", { hidden: true, "aria-label": "Lag history" }), el("div")];
  async function load() {
    const group = await get(`${path}?behind=true`, signal);
    const missing = group.partitions.filter((/** @type {any} */ one) => one.available === false).length;
    patch(overview, missing > 0 && warning("Lag is incomplete.", `Unavailable partitions are not counted: ${count(missing)} of ${count(group.partitions.length)}.`), summary(group));
    patch(tables, ...groupTables(group));
    return group;
  }
  async function loadHistory() {
    const { moments } = await get(`${path}/history`, signal);
    const known = moments.filter((/** @type {any} */ one) => one.lag !== null);
    history.hidden = known.length < 2;
    if (!history.hidden) history.replaceChildren(...plot(known));
  }
  const group = await load();
  const topics = [...new Set(group.partitions.map((/** @type {any} */ one) => one.topic))];
  main.replaceChildren(
    el("h1", null, id),
    overview,
    history,
    tables,
    el("h2", null, "Actions"),
    ...(group.protocol === "classic" ? [] : [groupSettings(path, group.protocol, signal)]),
    resetForm(path, topics, load),
    ...(topics.length ? [deleteOffsetsForm(path, topics, load)] : []),
    deleteGroupForm("Delete group", id, path),
  );
  poll(load, signal, POLL_MS, true);
  poll(loadHistory, signal, HISTORY_POLL_MS);
}

/** @param {any} group */
function summary(group) {
  return facts(
    ["State", state(group.state)],
    ["Total lag", lagText(group)],
    ["Time lag", age(group.behind_ms)],
    ...(group.protocol === "share" ? inFlight(group.partitions) : []),
    ["Members", count(group.members.length)],
    ["Coordinator", `Broker ${group.coordinator}`],
    ["Protocol", [group.protocol, group.assignor && el("small", null, ` ${group.assignor}`)]],
  );
}

/**
 * @param {any[]} partitions
 * @returns {[string, string][]}
 */
function inFlight(partitions) {
  const isKnown = partitions.every((one) => one.deliveries);
  return [["In flight", isKnown ? count(partitions.reduce((sum, one) => sum + one.deliveries.in_flight, 0)) : "–"]];
}

/**
 * The offset and member tables.
 * @param {any} group
 */
function groupTables({ members, partitions, protocol }) {
  const isShare = protocol === "share";
  const offsetTitle = isShare ? "#Start offset~" : "#Committed offset~";
  // If not all partitions fit, show those with the highest lag.
  const shown = partitions.length > MAX_ROWS ? partitions.toSorted((/** @type {any} */ a, /** @type {any} */ b) => (b.lag ?? -1) - (a.lag ?? -1)).slice(0, MAX_ROWS) : partitions;
  const membersById = new Map(members.map((/** @type {any} */ one) => [one.id, one]));
  // A share group's partitions have no single consumer, so their deliveries take that column's place.
  const lastTitles = isShare ? ["#In flight", "#Retrying~", "#Dead-lettering~", "#Max. deliveries~"] : ["Consumer~"];
  const lastCells = (/** @type {any} */ { deliveries, member }) => (isShare
    ? ["in_flight", "retrying", "dead_lettering", "max_delivery_count"].map((name) => count(deliveries?.[name]))
    : [member === null ? "–" : membersById.get(member)?.client_id]);
  return [
    el("h2", null, "Offsets"),
    partitions.length
      ? table(["Topic", "#Partition", offsetTitle, "#End offset~", "#Lag", "#Time lag", ...lastTitles], shown.map((/** @type {any} */ one) => [
        el("a", { href: `#/topics/${encode(one.topic)}` }, one.topic), one.partition, count(one.committed), count(one.next_offset), one.available === false ? lagText(one) : count(one.lag), age(one.behind_ms),
        ...lastCells(one),
      ]))
      : el("p", { class: "empty" }, "The group has no committed offsets."),
    partitions.length > MAX_ROWS && el("p", { class: "quiet" }, `${count(partitions.length - MAX_ROWS)} more partitions with lower lag are not shown.`),
    el("h2", null, "Members"),
    members.length
      ? table(["Client ID", "Host", "Assignment", "Member ID~"], members.slice(0, MAX_ROWS).map((/** @type {any} */ one) => [one.client_id, one.host.replace(/^\//, ""), partitionList(one.assigned), el("code", null, one.id)]))
      : el("p", { class: "quiet" }, "The group has no active members."),
    ...(protocol === "streams" ? [el("h2", null, "Tasks"), taskTable(members)] : []),
  ];
}

/** @param {any[]} members of a streams group */
function taskTable(members) {
  const tasks = members.flatMap((member) => (member.tasks ?? []).map((/** @type {any} */ task) => ({ ...task, client: member.client_id })));
  // Those that are restoring their state come first.
  tasks.sort((a, b) => (b.state_lag ?? 0) - (a.state_lag ?? 0) || a.subtopology.localeCompare(b.subtopology) || a.partition - b.partition);
  const rows = tasks.slice(0, MAX_ROWS).map((task) => [`${task.subtopology}_${task.partition}`, task.role, task.client, count(task.state_lag)]);
  return el("div", null, rows.length ? table(["Task", "Role", "Client ID", "#State lag"], rows) : el("p", { class: "quiet" }, "No tasks are assigned."),
    tasks.length > MAX_ROWS && el("p", { class: "quiet" }, `${count(tasks.length - MAX_ROWS)} more tasks are not shown.`));
}

/** @param {{time_ms: number, lag: number}[]} samples */
function plot(samples) {
  const peak = samples.reduce((a, b) => (b.lag > a.lag ? b : a));
  const [first, last] = [samples[0], samples[samples.length - 1]];
  const chart = sparkline(samples.map((one) => one.lag));
  chart.classList.add("wide");
  const caption = `Lag went from ${count(first.lag)} to ${count(last.lag)} in the last ${age(last.time_ms - first.time_ms)}. It peaked at ${count(peak.lag)} on ${utcTime(peak.time_ms).slice(0, 16)} UTC.`;
  return [el("h2", null, "Lag history"), chart, el("p", { class: "quiet" }, caption)];
}
