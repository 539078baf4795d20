// The Backup page: the restore points, their verification, and restoring a topic.

import { encode, get, mutate, poll, streamJson } from "./api.js";
import { staleNotice } from "./availability.js";
import { age, count, counted, el, facts, patch, prose, size, table, utcTime } from "./dom.js";
import { problemNotices } from "./findings.js";
import { attempt } from "./forms.js";
import { listing } from "./listing.js";
import { openDialog } from "./sheet.js";

const POLL_MS = 2000;

/** @typedef {{time_ms: number, generation: string, partial: boolean, damaged: boolean}} Point */

/** @type {import("./app.js").Page} */
export async function showBackup(main, signal) {
  const [summary, result, remark] = [el("div"), el("p", { role: "status" }), el("p", { class: "quiet", role: "status" })];
  const first = await get("backup", signal);
  if (!first.bucket) {
    return main.replaceChildren(el("h1", null, "Backup"), problemNotices(first.findings), el("div", { class: "empty" }, el("p", null, "This cluster has no backup."),
      el("p", null, prose("To back it up continuously, start every node with `--set ottla.bucket=s3://BUCKET/PREFIX`."))));
  }
  /** @type {Point[]} */
  let points = [];
  const button = (/** @type {string} */ label, /** @type {Point} */ point) =>
    el("button", { type: "button", "data-time": point.time_ms, "aria-label": `${label} ${utcTime(point.time_ms)}` }, label);
  const list = listing(/** @type {import("./listing.js").Column<Point>[]} */ ([
    { title: "Time (UTC)", value: (point) => utcTime(point.time_ms) },
    { title: "State", value: (point) => point.damaged ? 2 : Number(point.partial), show: ({ partial, damaged }) =>
      el("span", { class: `state ${damaged ? "bad" : partial ? "warn" : "good"}` }, damaged ? "Damaged" : partial ? "Partial" : "Complete") },
    { title: "Generation~", value: (point) => point.generation },
    { title: "Actions", value: () => 0, show: (point) => el("div", { class: "actions small" }, button("Verify", point), button("Restore a topic", point)) },
  ]), "There is no restore point yet.", true);
  // The point is read from the button, because `patch` reuses buttons for other rows.
  list.element.addEventListener("click", ({ target }) => {
    if (!(target instanceof HTMLElement)) return;
    const point = points.find((one) => String(one.time_ms) === target.dataset.time);
    if (point) (target.textContent === "Verify" ? verify : restore)(point, signal);
  });

  /** The newest point at the last listing. Listing costs requests to the bucket, so only a new point causes one. @type {unknown} */
  let listedMs;
  /** @param {any} backup */
  function show(backup) {
    patch(summary, staleNotice(backup), problemNotices(backup.findings), facts(
      ["Newest restore point", backup.age_ms === null ? "None" : `${age(backup.age_ms)} old`],
      ["Taken every", age(backup.interval_ms)],
      ["Bucket", el("small", null, backup.bucket)],
      backup.restoring_topics.length > 0 && ["Being restored", backup.restoring_topics.join(", ")]));
    if (listedMs === backup.newest_point_ms) return;
    listedMs = backup.newest_point_ms;
    patch(result);
    attempt(remark, async () => {
      const response = await get("backup/points", signal);
      list.show(points = response.points);
      return response.total > points.length && `${count(points.length)} of ${count(response.total)} restore points are listed, evenly spread.`;
    });
  }
  const takePoint = () => attempt(result, async () => {
    await mutate("POST", "backup/points");
    return "Requested. The restore point is listed when its upload is complete.";
  });
  show(first);
  main.replaceChildren(el("h1", null, "Backup"), summary, el("h2", null, "Restore points"),
    el("div", { class: "actions" }, el("label", { class: "wide" }, "Filter by time", list.filter), el("button", { type: "button", onclick: takePoint }, "Take a restore point now")),
    result, remark, list.element);
  poll(async () => show(await get("backup", signal)), signal, POLL_MS, true);
}

/**
 * @param {Point} point
 * @param {AbortSignal} signal
 */
function verify({ time_ms }, signal) {
  const result = el("div", { role: "status" }, "Downloading …");
  const closed = openDialog(`Verify ${utcTime(time_ms)} UTC`, el("p", { class: "quiet" }, "The broker downloads the whole restore point and checks it. Closing this dialog stops that."), result);
  attempt(result, async () => {
    for await (const line of streamJson("backup/verify", AbortSignal.any([signal, closed]), { time_ms })) {
      if (line.problem) throw new Error(`The verification is incomplete: ${line.problem.message}`);
      if (line.end) return verdict(line.end);
      result.textContent = `Verified ${size(line.bytes)} of about ${size(line.total_bytes)} …`;
    }
    throw new Error("The connection to the broker was closed, so the verification is incomplete.");
  });
}

/** @param {any} end */
function verdict({ intact, partial, topics, records, bytes, damaged_blocks: damaged, damage, excluded_topics: excluded }) {
  const rows = damage.map((/** @type {any} */ one) => [`${one.topic}-${one.partition}`, `${one.first_offset} to ${one.last_offset}`, one.problem]);
  return el("div", null,
    el("p", { class: `notice ${intact ? "good" : "bad"}` }, el("strong", null, intact ? "Intact. " : damaged ? "Damaged. " : "Partial. "),
      `Verified ${counted(topics, "topic")}, ${counted(records, "record")}, ${size(bytes)}.`,
      partial && " The point lacks the newest records of partitions that were unavailable.",
      damaged > 0 && prose(` Missing or corrupt: ${counted(damaged, "block")}. Put the objects back, or run \`ottla backup now --full\` to upload the local logs again.`)),
    excluded.length > 0 && el("p", null, `Excluded from the backup: ${excluded.join(", ")}.`),
    rows.length > 0 && table(["Partition", "Offsets", "Problem"], rows));
}

/** @param {Point} point */
function restore({ time_ms, generation }) {
  const [topic, copy] = [{ required: true }, { placeholder: "The same name" }].map((attrs) => /** @type {HTMLInputElement} */ (el("input", { autocomplete: "off", ...attrs })));
  const result = el("p", { role: "status" });
  function onsubmit(/** @type {Event} */ event) {
    event.preventDefault();
    attempt(result, async () => {
      const started = await mutate("POST", "backup/restore", { topic: topic.value.trim(), as: copy.value.trim() || null, time_ms, generation });
      return el("span", null, "Restoring ", el("a", { href: `#/topics/${encode(started.name)}` }, started.name), ` as of ${utcTime(started.time_ms)} UTC. It is available when the download is complete.`);
    });
  }
  openDialog("Restore a topic", el("p", null, `Creates a topic with the records and offsets that it had at ${utcTime(time_ms)} UTC, or when it last existed before that. No existing topic is changed.`),
    el("form", { onsubmit }, el("label", { class: "wide" }, "Topic in the backup", topic), el("label", { class: "wide" }, "Restore as", copy), el("button", null, "Restore")), result);
}
