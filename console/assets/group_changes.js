// Where a group goes on, what it forgets, and its end.

import { change } from "./api.js";
import { count, facts, make, table } from "./dom.js";
import * as forms from "./forms.js";

/** Of so many rows a browser makes a table at once. */
const ROWS = 200;

/**
 * The group reads on elsewhere, after a look at what that means.
 * @param {string} path the group's
 * @param {string[]} topics those it has read
 * @param {() => Promise<unknown>} look at how the group is then
 */
export function moving(path, topics, look) {
  const to = forms.choice([
    ["earliest", "Earliest"], ["latest", "Latest"], ["since_ms", "Timestamp"], ["offset", "Specific offset"], ["by", "Shift by"],
  ], { onchange: ask });
  const time = /** @type {HTMLInputElement} */ (make("input", { type: "datetime-local", step: 1, required: true }));
  const number = /** @type {HTMLInputElement} */ (make("input", { type: "number", step: 1, required: true }));
  const numberName = make("span");
  const [atTime, atNumber] = [make("label", { hidden: true }, "Time (UTC)", time), make("label", { hidden: true }, numberName, number)];
  const topic = forms.choice([["", "All topics"], ...topics], { onchange: ask });
  const partition = /** @type {HTMLInputElement} */ (make("input", { type: "number", min: 0, step: 1, placeholder: "All" }));
  const atPartition = make("label", { hidden: true }, "Partition", partition);
  const outcome = make("div", { role: "status" });

  function ask() {
    atTime.hidden = to.value !== "since_ms";
    atNumber.hidden = !["offset", "by"].includes(to.value);
    numberName.textContent = to.value === "by" ? "Records (negative to rewind)" : "Offset";
    atPartition.hidden = !topic.value;
    // What nobody sees must not keep the form from being sent.
    [time.disabled, number.disabled, partition.disabled] = [atTime.hidden, atNumber.hidden, atPartition.hidden];
    outcome.replaceChildren();
  }

  function order() {
    const target = to.value === "since_ms" ? { since_ms: Date.parse(`${time.value}Z`) } : atNumber.hidden ? to.value : { [to.value]: Number(number.value) };
    return { to: target, ...(topic.value && { topic: topic.value, ...(partition.value && { partition: Number(partition.value) }) }) };
  }

  function preview(/** @type {Event} */ event) {
    event.preventDefault();
    const wanted = order();
    forms.attempt(outcome, async () => {
      const plan = await change("POST", `${path}/offsets`, { ...wanted, dry_run: true });
      const move = /** @type {HTMLButtonElement} */ (make("button", { type: "button", disabled: plan.members > 0, onclick: () => {
        // Twice so many records back would be elsewhere.
        move.disabled = true;
        forms.attempt(outcome, async () => {
          await change("POST", `${path}/offsets`, wanted);
          await look();
          return "The offsets were reset.";
        });
      } }, "Reset offsets"));
      return make("div", null,
        facts(["Records to reprocess", count(plan.again)], ["Records to skip", count(plan.skipped)]),
        plan.members > 0 && make("p", { class: "notice warn" }, "The group is active. Stop its consumers before you reset its offsets."),
        table(["Topic", "#Partition", "#Current offset~", "#New offset", "#Reprocess", "#Skip"], plan.partitions.slice(0, ROWS).map((/** @type {any} */ one) => [
          one.topic, one.partition, count(one.from), count(one.to), count(one.again), count(one.skipped),
        ])),
        plan.partitions.length > ROWS && make("p", { class: "quiet" }, `${count(plan.partitions.length - ROWS)} more partitions are not shown.`),
        make("div", { class: "actions" }, move));
    });
  }

  ask();
  return make("details", null, make("summary", null, "Reset offsets"),
    make("form", { onsubmit: preview },
      make("label", null, "Reset to", to), atTime, atNumber, make("label", null, "Topic", topic), atPartition,
      make("button", null, "Preview")),
    outcome);
}

/**
 * @param {string} path
 * @param {string[]} topics
 * @param {() => Promise<unknown>} look
 */
export function forgetting(path, topics, look) {
  const topic = forms.choice(topics);
  const outcome = make("p", { role: "status" });
  function forget(/** @type {Event} */ event) {
    event.preventDefault();
    forms.attempt(outcome, async () => {
      await change("DELETE", `${path}/offsets?topic=${encodeURIComponent(topic.value)}`);
      await look();
      return `The group's offsets for ${topic.value} were deleted.`;
    });
  }
  return make("details", null, make("summary", null, "Delete offsets"),
    make("p", { class: "quiet" }, "Delete the committed offsets for a topic that the group no longer consumes. The topic then stops counting toward the group's lag."),
    make("form", { onsubmit: forget }, make("label", null, "Topic", topic), make("button", { class: "danger" }, "Delete offsets")), outcome);
}

/**
 * @param {string} words
 * @param {string} id
 * @param {string} path
 */
export function deletion(words, id, path) {
  return forms.deletion(words, id, async () => {
    await change("DELETE", path);
    location.hash = "#/groups";
    return "";
  });
}
