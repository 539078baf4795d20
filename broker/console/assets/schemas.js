// The Schema Registry pages: subjects and their versions.

import { encode, get } from "./api.js";
import { count, el, facts } from "./dom.js";
import { attempt, select } from "./forms.js";
import { listing } from "./listing.js";
import { configForms, deleteForms, registerForm } from "./schema_changes.js";
import { diffView, formatSchema } from "./schema_text.js";

/** Matches subjects in all contexts. */
const ALL_CONTEXTS = "subjectPrefix=%3A*%3A";

/** @type {import("./app.js").Page} */
export async function showSchemas(main, signal) {
  const [live, deleted] = /** @type {string[][]} */ (await Promise.all([
    get(`schemas/subjects?${ALL_CONTEXTS}`, signal), get(`schemas/subjects?${ALL_CONTEXTS}&deletedOnly=true`, signal),
  ]));
  const isLive = new Set(live);
  const inactive = deleted.filter((subject) => !isLive.has(subject));
  const showDeleted = /** @type {HTMLInputElement} */ (el("input", { type: "checkbox", onchange: draw }));
  const list = listing([
    { title: "Subject", value: (subject) => subject, show: (subject) => el("a", { href: `#/schemas/${encode(subject)}` }, subject) },
    { title: "State", value: (subject) => (isLive.has(subject) ? "Active" : "Soft-deleted") },
  ], "No schemas are registered. Serializers register their schemas automatically. By default, every broker serves the Schema Registry on port 8081.");
  function draw() {
    list.show([...live, ...(showDeleted.checked ? inactive : [])]);
  }
  draw();
  main.replaceChildren(
    el("h1", null, "Schemas"),
    el("div", { class: "actions" }, el("label", { class: "wide" }, "Filter by name", list.filter), inactive.length > 0 && el("label", null, showDeleted, "Show soft-deleted subjects")),
    list.element,
    el("details", null, el("summary", null, "Register schema"), registerForm(null, null)),
  );
}

/** @type {import("./app.js").Page} */
export async function showSubject(main, signal, subject) {
  const path = `schemas/subjects/${encode(subject)}`;
  /** Negative if soft-deleted. @type {number[]} */
  const versions = await get(`${path}/versions?deleted=true&deletedAsNegative=true`, signal);
  const live = versions.filter((version) => version > 0);
  const [level, mode] = await Promise.all(["config", "mode"].map((resource) => get(`schemas/${resource}/${encode(subject)}?defaultToGlobal=true`, signal)));
  const latest = await version(path, live.at(-1) ?? versions[versions.length - 1], signal);
  const all = versions.toReversed().map((one) => /** @type {[string, string]} */ ([String(one), `${Math.abs(one)}${one < 0 ? " (soft-deleted)" : ""}`]));
  const shown = select(all, { onchange: () => attempt(text, draw) });
  const other = select([["", "None"], ...all], { onchange: () => attempt(text, draw) });
  shown.value = String(live.at(-1) ?? versions[versions.length - 1]);
  const text = el("div");
  async function draw() {
    const one = Number(shown.value) === latest.number ? latest : await version(path, Number(shown.value), signal);
    const before = other.value && (await version(path, Number(other.value), signal));
    return el("div", null,
      el("p", { class: "quiet" }, `Version ${one.version}, schema ID ${one.id}, ${one.schemaType ?? "AVRO"}`),
      ...references(one),
      before ? diffView(formatSchema(before.schema), formatSchema(one.schema)) : el("pre", null, formatSchema(one.schema)),
    );
  }
  text.replaceChildren(await draw());
  const topic = /^(.+)-(key|value)$/.exec(subject);
  main.replaceChildren(
    el("h1", null, subject),
    facts(
      ["Versions", count(live.length)],
      ["Type", latest.schemaType ?? "AVRO"],
      ["Compatibility", level.compatibilityLevel],
      ["Mode", mode.mode],
      topic && [`Topic (${topic[2]})`, el("a", { href: `#/topics/${encode(topic[1])}` }, topic[1])],
    ),
    el("div", { class: "actions" }, el("label", null, "Version", shown), el("label", null, "Compare with", other)),
    text,
    el("h2", null, "Actions"),
    el("details", null, el("summary", null, "Register new version"), registerForm(subject, latest)),
    configForms(subject, level.compatibilityLevel, mode.mode),
    ...deleteForms(subject, versions),
  );
}

/**
 * @param {string} path
 * @param {number} number negative if soft-deleted
 * @param {AbortSignal} signal
 */
async function version(path, number, signal) {
  return { number, ...(await get(`${path}/versions/${Math.abs(number)}?deleted=true`, signal)) };
}

/** @param {any} one */
function references(one) {
  return (one.references ?? []).map((/** @type {any} */ reference) => el("p", null,
    "Reference ", el("code", null, reference.name), ": version ", reference.version, " of ", el("a", { href: `#/schemas/${encode(reference.subject)}` }, reference.subject)));
}
