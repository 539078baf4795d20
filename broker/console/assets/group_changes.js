// Consumer group actions: reset offsets, delete offsets and delete the group.

import { mutate } from "./api.js";
import { count, el, facts, table } from "./dom.js";
import * as forms from "./forms.js";

/** Limits rendering time. */
const MAX_ROWS = 200;

/**
 * The offset reset form, which previews the change first.
 * @param {string} path the group's API path
 * @param {string[]} topics the topics that the group has consumed
 * @param {() => Promise<unknown>} reload reloads the group
 */
export function resetForm(path, topics, reload) {
  const to = forms.select([
    ["earliest", "Earliest"], ["latest", "Latest"], ["since_ms", "Timestamp"], ["offset", "Specific offset"], ["by", "Shift by"],
  ], { onchange: update });
  const time = /** @type {HTMLInputElement} */ (el("input", { type: "datetime-local", step: 1, required: true }));
  const number = /** @type {HTMLInputElement} */ (el("input", { type: "number", step: 1, required: true }));
  const numberName = el("span");
  const [timeLabel, numberLabel] = [el("label", { hidden: true }, "Time (UTC)", time), el("label", { hidden: true }, numberName, number)];
  const topic = forms.select([["", "All topics"], ...topics], { onchange: update });
  const partition = /** @type {HTMLInputElement} */ (el("input", { type: "number", min: 0, step: 1, placeholder: "All" }));
  const partitionLabel = el("label", { hidden: true }, "Partition", partition);
  const result = el("div", { role: "status" });

  function update() {
    timeLabel.hidden = to.value !== "since_ms";
    numberLabel.hidden = !["offset", "by"].includes(to.value);
    numberName.textContent = to.value === "by" ? "Records (negative to rewind)" : "Offset";
    partitionLabel.hidden = !topic.value;
    // A hidden field must not fail validation.
    [time.disabled, number.disabled, partition.disabled] = [timeLabel.hidden, numberLabel.hidden, partitionLabel.hidden];
    result.replaceChildren();
  }

  function readForm() {
    const target = to.value === "since_ms" ? { since_ms: Date.parse(`${time.value}Z`) } : numberLabel.hidden ? to.value : { [to.value]: Number(number.value) };
    return { to: target, ...(topic.value && { topic: topic.value, ...(partition.value && { partition: Number(partition.value) }) }) };
  }

  function preview(/** @type {Event} */ event) {
    event.preventDefault();
    const request = readForm();
    forms.attempt(result, async () => {
      const plan = await mutate("POST", `${path}/offsets`, { ...request, dry_run: true });
      const confirm = /** @type {HTMLButtonElement} */ (el("button", { type: "button", disabled: plan.members > 0, onclick: () => {
        // A second click would apply a relative shift twice.
        confirm.disabled = true;
        forms.attempt(result, async () => {
          await mutate("POST", `${path}/offsets`, request);
          await reload();
          return "The offsets were reset.";
        });
      } }, "Reset offsets"));
      return el("div", null,
        facts(["Records to reprocess", count(plan.again)], ["Records to skip", count(plan.skipped)]),
        plan.members > 0 && el("p", { class: "notice warn" }, "The group is active. Stop its consumers before you reset its offsets."),
        table(["Topic", "#Partition", "#Current offset~", "#New offset", "#Reprocess", "#Skip"], plan.partitions.slice(0, MAX_ROWS).map((/** @type {any} */ one) => [
          one.topic, one.partition, count(one.from), count(one.to), count(one.again), count(one.skipped),
        ])),
        plan.partitions.length > MAX_ROWS && el("p", { class: "quiet" }, `${count(plan.partitions.length - MAX_ROWS)} more partitions are not shown.`),
        el("div", { class: "actions" }, confirm));
    });
  }

  update();
  return el("details", null, el("summary", null, "Reset offsets"),
    el("form", { onsubmit: preview },
      el("label", null, "Reset to", to), timeLabel, numberLabel, el("label", null, "Topic", topic), partitionLabel,
      el("button", null, "Preview")),
    result);
}

/**
 * @param {string} path
 * @param {string[]} topics
 * @param {() => Promise<unknown>} reload
 */
export function deleteOffsetsForm(path, topics, reload) {
  const topic = forms.select(topics);
  const result = el("p", { role: "status" });
  function submit(/** @type {Event} */ event) {
    event.preventDefault();
    forms.attempt(result, async () => {
      await mutate("DELETE", `${path}/offsets?topic=${encodeURIComponent(topic.value)}`);
      await reload();
      return `The group's offsets for ${topic.value} were deleted.`;
    });
  }
  return el("details", null, el("summary", null, "Delete offsets"),
    el("p", { class: "quiet" }, "Delete the committed offsets for a topic that the group no longer consumes. The topic then stops counting toward the group's lag."),
    el("form", { onsubmit: submit }, el("label", null, "Topic", topic), el("button", { class: "danger" }, "Delete offsets")), result);
}

/**
 * @param {string} label
 * @param {string} id
 * @param {string} path
 */
export function deleteGroupForm(label, id, path) {
  return forms.deleteForm(label, id, async () => {
    await mutate("DELETE", path);
    location.hash = "#/groups";
    return "";
  });
}
