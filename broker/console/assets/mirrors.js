// The Mirrors page: what each mirror copies, its lag and its problems. A promotion cannot be undone, so it has no button.

import { encode, get, mutate, poll } from "./api.js";
import { idList, lagOrder, lagText, staleNotice } from "./availability.js";
import { commandDetails, fetchAccess, ottlaCommand } from "./commands.js";
import { age, count, el, facts, patch, prose } from "./dom.js";
import { problemNotices } from "./findings.js";
import { attempt } from "./forms.js";
import { listing } from "./listing.js";

const POLL_MS = 5000;
/** Limits rendering time. */
const MAX_ITEMS = 100;
const CREATE = ["mirror", "create", "NAME", "--from", "HOST:PORT"];
/** @type {Record<string, string>} */
const STYLES = { mirroring: "good", promoted: "quiet" };

/** @type {import("./app.js").Page} */
export async function showMirrors(main, signal) {
  const [access, { can }] = await Promise.all([fetchAccess(signal), get("me", signal)]);
  const [notices, list] = [el("div"), el("div")];
  const empty = el("p", { class: "empty" }, prose(`This cluster has no mirrors. To copy another cluster with its offsets, run \`${ottlaCommand(access, CREATE)}\`.`));
  const create = el("section", null, el("h2", null, "Another mirror"), commandDetails("Create", ottlaCommand(access, CREATE)));
  /** Kept between polls, so that each table keeps its order and its filter. @type {Map<string, ReturnType<typeof mirrorView>>} */
  const views = new Map();
  async function load() {
    const response = await get("mirrors", signal);
    patch(notices, staleNotice(response), problemNotices(response.findings));
    /** @type {HTMLElement[]} */
    const sections = response.mirrors.map((/** @type {any} */ mirror) => {
      const view = views.get(mirror.name) ?? mirrorView(mirror.name, access, can.alter_cluster, load);
      views.set(mirror.name, view);
      return view(mirror);
    });
    sections.push(sections.length ? create : empty);
    // Inserting an element again would take its focus.
    if (sections.some((section, index) => section !== list.children[index])) list.replaceChildren(...sections);
  }
  await load();
  main.replaceChildren(el("h1", null, "Mirrors"), notices, list);
  poll(load, signal, POLL_MS, true);
}

/** @typedef {{name: string, state: string, partitions: unknown[], stopped: number, lag?: number | null, lagSeconds?: number | null}} TopicRow */

/**
 * Returns a function that updates a mirror's section and returns it.
 * @param {string} name
 * @param {import("./commands.js").Access} access
 * @param {boolean} canAlter whether the user may pause and resume it
 * @param {() => Promise<void>} reload
 */
function mirrorView(name, access, canAlter, reload) {
  const topics = listing([
    { title: "Topic", value: (/** @type {TopicRow} */ topic) => topic.name, show: (topic) => el("a", { href: `#/topics/${encode(topic.name)}` }, topic.name) },
    { title: "State~", value: (topic) => topic.state, show: stateText },
    { title: "#Partitions~", value: (topic) => topic.partitions.length },
    { title: "#Stopped", value: (topic) => topic.stopped, show: ({ stopped }) => el("span", { class: stopped > 0 && "bad" }, count(stopped)) },
    { title: "#Lag (records)", value: lagOrder, show: (topic) => lagText(topic, "The source's current end is unknown") },
    { title: "#Lag (seconds)", value: (topic) => topic.lagSeconds, show: (topic) => (hasEnded(topic) ? "–" : lagText({ lag: topic.lagSeconds }, "A leader is unavailable")) },
  ], "This mirror has no topics.");
  const [summary, groups, result] = [el("div"), el("div"), el("p", { role: "status" })];
  let isPaused = false;
  const toggle = el("button", { type: "button", disabled: !canAlter, onclick: () => attempt(result, async () => {
    await mutate("POST", `mirrors/${encode(name)}/${isPaused ? "resume" : "pause"}`);
    await reload();
    return null;
  }) });
  const command = (/** @type {string} */ title, /** @type {string} */ verb) => commandDetails(title, ottlaCommand(access, ["mirror", verb, name]));
  const promotion = el("div", null,
    command("Promote: make the topics writable, after you have stopped the source's clients", "promote"),
    command("Fail over: make them writable at once, and lose what was not copied", "failover"));
  const deletion = command("Delete the mirror and keep its topics", "delete");
  const element = el("section", { "aria-label": `Mirror ${name}` }, el("h2", null, name), summary,
    el("div", { class: "actions" }, el("label", { class: "wide" }, "Filter by topic", topics.filter), toggle), result, topics.element, groups, promotion, deletion);

  return (/** @type {any} */ mirror) => {
    isPaused = mirror.state === "paused";
    toggle.textContent = isPaused ? "Resume" : "Pause";
    toggle.hidden = promotion.hidden = hasEnded(mirror);
    deletion.hidden = mirror.state !== "promoted";
    const found = problems(mirror);
    patch(summary, facts(
      ["State", stateText(mirror)],
      ["Source", el("small", null, mirror.source)],
      ["Topics", el("small", null, mirror.topic_pattern, mirror.excluded_topic_pattern && ` except ${mirror.excluded_topic_pattern}`)],
      ["Groups", el("small", null, mirror.group_pattern)],
      !hasEnded(mirror) && ["Age of group offsets", mirror.offsets_age_ms === null ? "unknown" : age(mirror.offsets_age_ms)]),
    found.length > 0 && [el("h3", null, "Problems"), items(found, (text) => text)]);
    topics.show(mirror.topics.map(withTotals));
    patch(groups, groupList("Groups whose offsets were copied", mirror.groups), groupList("Groups that keep their local offsets", mirror.local_groups));
    return element;
  };
}

/** @param {{state: string}} mirrorOrTopic */
const hasEnded = ({ state }) => state === "promoting" || state === "promoted";

/** @param {{state: string}} mirrorOrTopic */
const stateText = ({ state }) => el("span", { class: `state ${STYLES[state] ?? "warn"}` }, state);

/** @param {{state: string, partitions: any[]}} topic */
function withTotals(topic) {
  const { partitions } = topic;
  const known = partitions.filter((one) => one.end_offset !== null && one.source_end_offset !== null);
  const lag = known.reduce((sum, one) => sum + Math.max(one.source_end_offset - one.end_offset, 0), 0);
  // A source that is not being read may have grown since it was last seen.
  const isExact = known.length === partitions.length && (hasEnded(topic) || partitions.every((one) => one.is_copying));
  return {
    ...topic,
    stopped: partitions.filter((one) => one.is_stopped).length,
    lag: isExact ? lag : null,
    lag_at_least: lag,
    lagSeconds: partitions.some((one) => one.lag_ms === null) ? null : Math.floor(partitions.reduce((max, one) => Math.max(max, one.lag_ms), 0) / 1000),
  };
}

/**
 * The problems of stopped partitions come first, because the list is cut. Partitions with the same problem share a line.
 * @param {{topics: any[], problems: any[]}} mirror
 */
function problems(mirror) {
  const ofPartitions = (/** @type {boolean} */ isStopped) => mirror.topics.flatMap(({ name, partitions }) => {
    /** @type {Map<string, number[]>} */
    const byProblem = new Map();
    for (const { partition, problem, is_stopped } of partitions) {
      if (problem && is_stopped === isStopped) byProblem.set(problem, [...byProblem.get(problem) ?? [], partition]);
    }
    return [...byProblem].map(([problem, ids]) => [el("strong", { class: isStopped && "bad" }, `Topic ${name}, ${idList("partition", ids)}${isStopped ? " (stopped)" : ""}: `), ...prose(problem)]);
  });
  const others = mirror.problems.map(({ topic, group, message }) =>
    [el("strong", null, topic && `Topic ${topic}: `, group && `Group ${group}: `), ...prose(message)]);
  return [...ofPartitions(true), ...others, ...ofPartitions(false)];
}

/**
 * @param {string} title
 * @param {string[]} names
 */
const groupList = (title, names) => names.length > 0 && el("details", null, el("summary", null, `${title} (${count(names.length)})`),
  items(names, (name) => el("a", { href: `#/groups/${encode(name)}` }, name)));

/**
 * @template Item
 * @param {Item[]} all
 * @param {(item: Item) => import("./dom.js").Child | import("./dom.js").Child[]} show
 */
const items = (all, show) => el("ul", { class: "wrapped" }, all.slice(0, MAX_ITEMS).map((item) => el("li", null, show(item))),
  all.length > MAX_ITEMS && el("li", { class: "quiet" }, prose(`${count(all.length - MAX_ITEMS)} more. Run \`ottla mirror describe\` to see them all.`)));
