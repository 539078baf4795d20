// A schema's next version, checked before it is registered; what may follow it; its deletion.

import { change, encoded } from "./api.js";
import { make } from "./dom.js";
import { attempt, choice, deletion } from "./forms.js";
import { readable } from "./schema_text.js";

const LEVELS = ["NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"];
const MODES = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];

/**
 * @param {string | null} subject none: it is to be typed
 * @param {any} latest
 */
export function registration(subject, latest) {
  const name = /** @type {HTMLInputElement} */ (make("input", { required: true, placeholder: "orders-value" }));
  const type = choice([["AVRO", "Avro"], ["JSON", "JSON Schema"], ["PROTOBUF", "Protobuf"]]);
  const text = /** @type {HTMLTextAreaElement} */ (make("textarea", { required: true, spellcheck: "false", rows: 16 }));
  const references = /** @type {HTMLTextAreaElement} */ (make("textarea", { spellcheck: "false", rows: 2, placeholder: "com.acme.Id=id-value:3" }));
  const outcome = make("div", { role: "status" });
  if (latest) {
    type.value = latest.schemaType ?? "AVRO";
    text.value = readable(latest.schema);
    references.value = (latest.references ?? []).map((/** @type {any} */ one) => `${one.name}=${one.subject}:${one.version}`).join("\n");
  }
  const body = () => ({ schemaType: type.value, schema: text.value, references: references.value.split("\n").filter((line) => line.trim()).map(reference) });
  const path = () => `subjects/${encoded(subject ?? name.value)}/versions`;

  const check = () => attempt(outcome, async () => {
    const answer = await change("POST", `schemas/compatibility/${path()}?verbose=true`, body());
    return answer.is_compatible ? make("p", { class: "notice good" }, "The schema is compatible.") : refusal(answer.messages);
  });
  function register(/** @type {Event} */ event) {
    event.preventDefault();
    attempt(outcome, async () => {
      const answer = await change("POST", `schemas/compatibility/${path()}?verbose=true`, body());
      if (!answer.is_compatible) return refusal(answer.messages);
      const { id } = await change("POST", `schemas/${path()}`, body());
      return make("p", { class: "notice good" }, `Registered with schema ID ${id}. `, make("a", { href: `#/schemas/${encoded(subject ?? name.value)}`, onclick: reload }, "View schema"));
    });
  }
  return make("form", { onsubmit: register },
    !subject && make("label", { class: "wide" }, "Subject", name), make("label", null, "Type", type),
    make("label", { class: "whole" }, "Schema", text),
    make("label", { class: "whole" }, "References (NAME=SUBJECT:VERSION, one per line)", references),
    make("div", { class: "actions" }, make("button", { type: "button", onclick: check }, "Check compatibility"), make("button", null, "Register")),
    outcome);
}

/** The address may be that of this page. */
function reload() {
  setTimeout(() => dispatchEvent(new HashChangeEvent("hashchange")));
}

/** @param {string} line */
function reference(line) {
  // Names may have an =, and subjects a colon.
  const parts = /^(.+)=(.+):(\d+|latest)$/.exec(line.trim());
  if (!parts) throw new Error(`Invalid reference "${line}". Use NAME=SUBJECT:VERSION.`);
  return { name: parts[1], subject: parts[2], version: parts[3] === "latest" ? -1 : Number(parts[3]) };
}

/**
 * The registry's messages, which look like `{errorType:'NAME', description:'Words', additionalInfo:'…'}`.
 * @param {string[]} messages
 */
function refusal(messages) {
  /** @param {RegExp} pattern */
  const told = (pattern) => messages.map((message) => pattern.exec(message)?.[1]).find((found) => found);
  const reasons = messages.filter((message) => !/^\{(oldSchema|validateFields|compatibility|advice)/.test(message));
  const [before, level, advice] = [told(/^\{oldSchemaVersion: (\d+)\}/), told(/compatibility: '(\w+)'\}$/), told(/^\{advice: '(.*)'\}$/s)];
  return make("div", { class: "notice bad" },
    make("p", null, `The schema is incompatible${before ? ` with version ${before}` : ""}${level ? ` (compatibility level ${level})` : ""}.`),
    make("ul", null, ...reasons.map((message) => make("li", null, /description:['"](.*?)['"](?:, additionalInfo:.*)?\}$/s.exec(message)?.[1] ?? message))),
    advice && make("p", null, `Suggested fix: ${advice}`));
}

/**
 * @param {string} subject
 * @param {string} level
 * @param {string} mode
 */
export function levels(subject, level, mode) {
  /** @type {(what: string, field: string, now: string, all: string[], words: string) => HTMLElement} */
  const setting = (what, field, now, all, words) => {
    const value = choice([["", "Global default"], ...all]);
    value.value = now;
    const outcome = make("p", { role: "status" });
    const set = (/** @type {Event} */ event) => {
      event.preventDefault();
      attempt(outcome, async () => {
        const path = `schemas/${what}/${encoded(subject)}`;
        await (value.value ? change("PUT", path, { [field]: value.value }) : change("DELETE", path));
        return value.value ? `${words} set to ${value.value}.` : `${words} reset to the global default.`;
      });
    };
    return make("form", { onsubmit: set }, make("label", null, words, value), make("button", null, "Save"), outcome);
  };
  return make("details", null, make("summary", null, "Compatibility and mode"),
    setting("config", "compatibility", level, LEVELS, "Compatibility level"),
    setting("mode", "mode", mode, MODES, "Mode"));
}

/**
 * @param {string} subject
 * @param {number[]} versions deleted ones are negative
 */
export function deletions(subject, versions) {
  const path = `schemas/subjects/${encoded(subject)}`;
  const isGone = versions.every((version) => version < 0);
  const all = versions.toReversed().map((one) => /** @type {[string, string]} */ ([String(one), one < 0 ? `${-one} (soft-deleted; delete permanently)` : String(one)]));
  const version = choice(all);
  const outcome = make("p", { role: "status" });
  const remove = (/** @type {Event} */ event) => {
    event.preventDefault();
    attempt(outcome, async () => {
      const number = Number(version.value);
      await change("DELETE", `${path}/versions/${Math.abs(number)}${number < 0 ? "?permanent=true" : ""}`);
      reload();
      return "";
    });
  };
  const end = async () => {
    await change("DELETE", `${path}${isGone ? "?permanent=true" : ""}`);
    location.hash = "#/schemas";
    return "";
  };
  return [
    make("details", null, make("summary", null, "Delete version"),
      make("p", { class: "quiet" }, "The first deletion is a soft delete: records that use the schema can still be decoded. Delete the version again to remove it permanently."),
      make("form", { onsubmit: remove }, make("label", null, "Version", version), make("button", { class: "danger" }, "Delete")), outcome),
    deletion(isGone ? "Delete subject permanently" : "Delete subject", subject, end),
  ];
}
