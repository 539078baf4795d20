// Subject actions: check and register a schema, set compatibility and mode, and delete.

import { encode, mutate } from "./api.js";
import { el } from "./dom.js";
import { attempt, deleteForm, select } from "./forms.js";
import { formatSchema } from "./schema_text.js";

const LEVELS = ["NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"];
const MODES = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];

/**
 * @param {string | null} subject null if the user enters it
 * @param {any} latest
 */
export function registerForm(subject, latest) {
  const name = /** @type {HTMLInputElement} */ (el("input", { required: true, placeholder: "orders-value" }));
  const type = select([["AVRO", "Avro"], ["JSON", "JSON Schema"], ["PROTOBUF", "Protobuf"]]);
  const text = /** @type {HTMLTextAreaElement} */ (el("textarea", { required: true, spellcheck: "false", rows: 16 }));
  const references = /** @type {HTMLTextAreaElement} */ (el("textarea", { spellcheck: "false", rows: 2, placeholder: "com.acme.Id=id-value:3" }));
  const result = el("div", { role: "status" });
  if (latest) {
    type.value = latest.schemaType ?? "AVRO";
    text.value = formatSchema(latest.schema);
    references.value = (latest.references ?? []).map((/** @type {any} */ one) => `${one.name}=${one.subject}:${one.version}`).join("\n");
  }
  const body = () => ({ schemaType: type.value, schema: text.value, references: references.value.split("\n").filter((line) => line.trim()).map(reference) });
  const path = () => `subjects/${encode(subject ?? name.value)}/versions`;

  const check = () => attempt(result, async () => {
    const data = await mutate("POST", `schemas/compatibility/${path()}?verbose=true`, body());
    return data.is_compatible ? el("p", { class: "notice good" }, "The schema is compatible.") : rejection(data.messages);
  });
  function register(/** @type {Event} */ event) {
    event.preventDefault();
    attempt(result, async () => {
      const data = await mutate("POST", `schemas/compatibility/${path()}?verbose=true`, body());
      if (!data.is_compatible) return rejection(data.messages);
      const { id } = await mutate("POST", `schemas/${path()}`, body());
      return el("p", { class: "notice good" }, `Registered with schema ID ${id}. `, el("a", { href: `#/schemas/${encode(subject ?? name.value)}`, onclick: reload }, "View schema"));
    });
  }
  return el("form", { onsubmit: register },
    !subject && el("label", { class: "wide" }, "Subject", name), el("label", null, "Type", type),
    el("label", { class: "whole" }, "Schema", text),
    el("label", { class: "whole" }, "References (NAME=SUBJECT:VERSION, one per line)", references),
    el("div", { class: "actions" }, el("button", { type: "button", onclick: check }, "Check compatibility"), el("button", null, "Register")),
    result);
}

/** Reloads the route. A link to the current URL fires no `hashchange`. */
function reload() {
  setTimeout(() => dispatchEvent(new HashChangeEvent("hashchange")));
}

/** @param {string} line */
function reference(line) {
  // A name may contain `=`, and a subject may contain `:`.
  const parts = /^(.+)=(.+):(\d+|latest)$/.exec(line.trim());
  if (!parts) throw new Error(`Invalid reference "${line}". Use NAME=SUBJECT:VERSION.`);
  return { name: parts[1], subject: parts[2], version: parts[3] === "latest" ? -1 : Number(parts[3]) };
}

/**
 * Renders registry messages such as `{errorType:'NAME', description:'Words', additionalInfo:'…'}`.
 * @param {string[]} messages
 */
function rejection(messages) {
  /** @param {RegExp} pattern */
  const extract = (pattern) => messages.map((message) => pattern.exec(message)?.[1]).find((found) => found);
  const reasons = messages.filter((message) => !/^\{(oldSchema|validateFields|compatibility|advice)/.test(message));
  const [before, level, advice] = [extract(/^\{oldSchemaVersion: (\d+)\}/), extract(/compatibility: '(\w+)'\}$/), extract(/^\{advice: '(.*)'\}$/s)];
  return el("div", { class: "notice bad" },
    el("p", null, `The schema is incompatible${before ? ` with version ${before}` : ""}${level ? ` (compatibility level ${level})` : ""}.`),
    el("ul", null, ...reasons.map((message) => el("li", null, /description:['"](.*?)['"](?:, additionalInfo:.*)?\}$/s.exec(message)?.[1] ?? message))),
    advice && el("p", null, `Suggested fix: ${advice}`));
}

/**
 * @param {string} subject
 * @param {string} level
 * @param {string} mode
 */
export function configForms(subject, level, mode) {
  /** @type {(resource: string, field: string, current: string, all: string[], label: string) => HTMLElement} */
  const setting = (resource, field, current, all, label) => {
    const value = select([["", "Global default"], ...all]);
    value.value = current;
    const result = el("p", { role: "status" });
    const set = (/** @type {Event} */ event) => {
      event.preventDefault();
      attempt(result, async () => {
        const path = `schemas/${resource}/${encode(subject)}`;
        await (value.value ? mutate("PUT", path, { [field]: value.value }) : mutate("DELETE", path));
        return value.value ? `${label} set to ${value.value}.` : `${label} reset to the global default.`;
      });
    };
    return el("form", { onsubmit: set }, el("label", null, label, value), el("button", null, "Save"), result);
  };
  return el("details", null, el("summary", null, "Compatibility and mode"),
    setting("config", "compatibility", level, LEVELS, "Compatibility level"),
    setting("mode", "mode", mode, MODES, "Mode"));
}

/**
 * @param {string} subject
 * @param {number[]} versions negative if soft-deleted
 */
export function deleteForms(subject, versions) {
  const path = `schemas/subjects/${encode(subject)}`;
  const isDeleted = versions.every((version) => version < 0);
  const all = versions.toReversed().map((one) => /** @type {[string, string]} */ ([String(one), one < 0 ? `${-one} (soft-deleted; delete permanently)` : String(one)]));
  const version = select(all);
  const result = el("p", { role: "status" });
  const remove = (/** @type {Event} */ event) => {
    event.preventDefault();
    attempt(result, async () => {
      const number = Number(version.value);
      await mutate("DELETE", `${path}/versions/${Math.abs(number)}${number < 0 ? "?permanent=true" : ""}`);
      reload();
      return "";
    });
  };
  const deleteSubject = async () => {
    await mutate("DELETE", `${path}${isDeleted ? "?permanent=true" : ""}`);
    location.hash = "#/schemas";
    return "";
  };
  return [
    el("details", null, el("summary", null, "Delete version"),
      el("p", { class: "quiet" }, "The first deletion is a soft delete: records that use the schema can still be decoded. Delete the version again to remove it permanently."),
      el("form", { onsubmit: remove }, el("label", null, "Version", version), el("button", { class: "danger" }, "Delete")), result),
    deleteForm(isDeleted ? "Delete subject permanently" : "Delete subject", subject, deleteSubject),
  ];
}
