// Groups: who reads, how far they are, and how much is left.

import { encoded, get, repeat } from "./api.js";
import { lagOrder, lagText, partialGroupsNotice, staleNotice, warning } from "./availability.js";
import { count, curve, facts, make, moment, renew, table } from "./dom.js";
import { deletion, moving, forgetting } from "./group_changes.js";
import { listing } from "./listing.js";

const INTERVAL_MS = 5000;
const HISTORY_INTERVAL_MS = 60_000;
/** Of so many rows a browser makes a table at once. */
const ROWS = 200;

/**
 * A table of groups, with a warning if the list is partial.
 * @param {string} none the text for an empty list
 */
export function groupList(none) {
  const list = listing([
    { title: "Group ID", value: (group) => group.id, show: ({ id }) => make("a", { href: `#/groups/${encoded(id)}` }, id) },
    { title: "State", value: (group) => group.state, show: (group) => state(group.state) },
    { title: "Protocol~", value: (group) => group.protocol },
    { title: "#Lag", value: lagOrder, show: lagText },
  ], none);
  const notices = make("div");
  return {
    filter: list.filter,
    element: make("div", null, notices, list.element),
    /** @param {any} response */
    show(response) {
      renew(notices, staleNotice(response), partialGroupsNotice(response));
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
  main.replaceChildren(make("h1", null, "Consumer groups"),
    make("div", { class: "actions" }, make("label", { class: "wide" }, "Filter by group ID", list.filter)), list.element);
  repeat(async () => list.show(await get("groups?lag=true", signal)), signal, INTERVAL_MS);
}

/**
 * The groups that have committed offsets on a topic, with their lag on that topic.
 * @param {string} topic
 * @param {AbortSignal} signal
 */
export async function topicGroups(topic, signal) {
  const list = groupList("No consumer group has committed offsets on this topic.");
  // The topic's page already warns of stale metadata.
  const look = async () => list.show({ ...(await get(`topics/${encoded(topic)}/groups`, signal)), stale: false });
  await look();
  repeat(look, signal, INTERVAL_MS, true);
  return list.element;
}

/** @param {string} name */
function state(name) {
  const look = { Stable: "good", Empty: "quiet", Dead: "quiet" }[name] ?? "warn";
  return make("span", { class: `state ${look}` }, name);
}

/** @type {import("./app.js").Page} */
export async function showGroup(main, signal, id) {
  const path = `groups/${encoded(id)}`;
  const [standing, history, places] = [make("div"), make("section", { hidden: true, "aria-label": "Lag history" }), make("div")];
  async function look() {
    const group = await get(`${path}?behind=true`, signal);
    const missing = group.partitions.filter((/** @type {any} */ one) => one.available === false).length;
    renew(standing, missing > 0 && warning("Lag is incomplete.", `Unavailable partitions are not counted: ${count(missing)} of ${count(group.partitions.length)}.`), summary(group));
    renew(places, ...reading(group));
    return group;
  }
  async function lookBack() {
    const { moments } = await get(`${path}/history`, signal);
    const known = moments.filter((/** @type {any} */ one) => one.lag !== null);
    history.hidden = known.length < 2;
    if (!history.hidden) history.replaceChildren(...plot(known));
  }
  const group = await look();
  const topics = [...new Set(group.partitions.map((/** @type {any} */ one) => one.topic))];
  main.replaceChildren(
    make("h1", null, id),
    standing,
    history,
    places,
    make("h2", null, "Actions"),
    moving(path, topics, look),
    ...(topics.length ? [forgetting(path, topics, look)] : []),
    deletion("Delete group", id, path),
  );
  repeat(look, signal, INTERVAL_MS, true);
  repeat(lookBack, signal, HISTORY_INTERVAL_MS);
}

/** @param {any} group */
function summary(group) {
  return facts(
    ["State", state(group.state)],
    ["Total lag", lagText(group)],
    ["Time lag", age(group.behind_ms)],
    ["Members", count(group.members.length)],
    ["Coordinator", `Broker ${group.coordinator}`],
    ["Protocol", [group.protocol, group.assignor && make("small", null, ` ${group.assignor}`)]],
  );
}

/**
 * What it reads, and who does.
 * @param {any} group
 */
function reading({ members, partitions }) {
  // Of many, those first that are furthest behind.
  const most = partitions.length > ROWS ? partitions.toSorted((/** @type {any} */ a, /** @type {any} */ b) => (b.lag ?? -1) - (a.lag ?? -1)).slice(0, ROWS) : partitions;
  const who = new Map(members.map((/** @type {any} */ one) => [one.id, one]));
  return [
    make("h2", null, "Offsets"),
    partitions.length
      ? table(["Topic", "#Partition", "#Committed offset~", "#End offset~", "#Lag", "#Time lag", "Consumer~"], most.map((/** @type {any} */ one) => [
        make("a", { href: `#/topics/${encoded(one.topic)}` }, one.topic), one.partition, count(one.committed), count(one.next_offset), one.available === false ? lagText(one) : count(one.lag), age(one.behind_ms),
        one.member === null ? "–" : who.get(one.member)?.client_id,
      ]))
      : make("p", { class: "empty" }, "The group has no committed offsets."),
    partitions.length > ROWS && make("p", { class: "quiet" }, `${count(partitions.length - ROWS)} more partitions with lower lag are not shown.`),
    make("h2", null, "Members"),
    members.length
      ? table(["Client ID", "Host", "Assignment", "Member ID~"], members.slice(0, ROWS).map((/** @type {any} */ one) => [one.client_id, one.host.replace(/^\//, ""), assigned(one.assigned), make("code", null, one.id)]))
      : make("p", { class: "quiet" }, "The group has no active members."),
  ];
}

/** @param {Record<string, number[]>} topics */
function assigned(topics) {
  const all = Object.entries(topics).filter(([, partitions]) => partitions.length).map(([topic, partitions]) => `${topic}: ${ranges(partitions)}`);
  return all.length ? all.join("; ") : "None";
}

/** @param {number[]} numbers */
function ranges(numbers) {
  /** @type {[number, number][]} */
  const found = [];
  for (const number of numbers.toSorted((a, b) => a - b)) {
    const last = found.at(-1);
    if (last?.[1] === number - 1) last[1] = number;
    else found.push([number, number]);
  }
  return found.map(([first, last]) => (first === last ? first : `${first}–${last}`)).join(", ");
}

/** @param {number | null | undefined} ms */
function age(ms) {
  if (ms === null || ms === undefined) return "–";
  const units = /** @type {[number, string][]} */ ([[86_400_000, "days"], [3_600_000, "h"], [60_000, "min"]]);
  const [unit, name] = units.find(([one]) => ms >= 2 * one) ?? [1000, "s"];
  return `${count(Math.round(ms / unit))} ${name}`;
}

/** @param {{time_ms: number, lag: number}[]} moments */
function plot(moments) {
  const most = moments.reduce((a, b) => (b.lag > a.lag ? b : a));
  const [first, last] = [moments[0], moments[moments.length - 1]];
  const drawn = curve(moments.map((one) => one.lag));
  drawn.classList.add("wide");
  const words = `Lag went from ${count(first.lag)} to ${count(last.lag)} in the last ${age(last.time_ms - first.time_ms)}. It peaked at ${count(most.lag)} on ${moment(most.time_ms).slice(0, 16)} UTC.`;
  return [make("h2", null, "Lag history"), drawn, make("p", { class: "quiet" }, words)];
}
