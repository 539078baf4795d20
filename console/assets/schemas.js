// Schemas: subjects, and the versions of one.

import { encoded, get } from "./api.js";
import { count, facts, make } from "./dom.js";
import { attempt, choice } from "./forms.js";
import { listing } from "./listing.js";
import { deletions, levels, registration } from "./schema_changes.js";
import { difference, readable } from "./schema_text.js";

/** Subjects of all contexts. */
const EVERYWHERE = "subjectPrefix=%3A*%3A";

/** @type {import("./app.js").Page} */
export async function showSchemas(main, signal) {
  const [live, deleted] = /** @type {string[][]} */ (await Promise.all([
    get(`schemas/subjects?${EVERYWHERE}`, signal), get(`schemas/subjects?${EVERYWHERE}&deletedOnly=true`, signal),
  ]));
  const isLive = new Set(live);
  const gone = deleted.filter((subject) => !isLive.has(subject));
  const withGone = /** @type {HTMLInputElement} */ (make("input", { type: "checkbox", onchange: draw }));
  const list = listing([
    { title: "Subject", value: (subject) => subject, show: (subject) => make("a", { href: `#/schemas/${encoded(subject)}` }, subject) },
    { title: "State", value: (subject) => (isLive.has(subject) ? "Active" : "Soft-deleted") },
  ], "No schemas are registered. Serializers register their schemas automatically. By default, every broker serves the Schema Registry on port 8081.");
  function draw() {
    list.show([...live, ...(withGone.checked ? gone : [])]);
  }
  draw();
  main.replaceChildren(
    make("h1", null, "Schemas"),
    make("div", { class: "actions" }, make("label", { class: "wide" }, "Filter by name", list.filter), gone.length > 0 && make("label", null, withGone, "Show soft-deleted subjects")),
    list.element,
    make("details", null, make("summary", null, "Register schema"), registration(null, null)),
  );
}

/** @type {import("./app.js").Page} */
export async function showSubject(main, signal, subject) {
  const path = `schemas/subjects/${encoded(subject)}`;
  /** A deleted one is negative. @type {number[]} */
  const versions = await get(`${path}/versions?deleted=true&deletedAsNegative=true`, signal);
  const live = versions.filter((version) => version > 0);
  const [level, mode] = await Promise.all(["config", "mode"].map((what) => get(`schemas/${what}/${encoded(subject)}?defaultToGlobal=true`, signal)));
  const latest = await version(path, live.at(-1) ?? versions[versions.length - 1], signal);
  const all = versions.toReversed().map((one) => /** @type {[string, string]} */ ([String(one), `${Math.abs(one)}${one < 0 ? " (soft-deleted)" : ""}`]));
  const shown = choice(all, { onchange: () => attempt(text, draw) });
  const other = choice([["", "None"], ...all], { onchange: () => attempt(text, draw) });
  shown.value = String(live.at(-1) ?? versions[versions.length - 1]);
  const text = make("div");
  async function draw() {
    const one = Number(shown.value) === latest.number ? latest : await version(path, Number(shown.value), signal);
    const before = other.value && (await version(path, Number(other.value), signal));
    return make("div", null,
      make("p", { class: "quiet" }, `Version ${one.version}, schema ID ${one.id}, ${one.schemaType ?? "AVRO"}`),
      ...references(one),
      before ? difference(readable(before.schema), readable(one.schema)) : make("pre", null, readable(one.schema)),
    );
  }
  text.replaceChildren(await draw());
  const topic = /^(.+)-(key|value)$/.exec(subject);
  main.replaceChildren(
    make("h1", null, subject),
    facts(
      ["Versions", count(live.length)],
      ["Type", latest.schemaType ?? "AVRO"],
      ["Compatibility", level.compatibilityLevel],
      ["Mode", mode.mode],
      topic && [`Topic (${topic[2]})`, make("a", { href: `#/topics/${encoded(topic[1])}` }, topic[1])],
    ),
    make("div", { class: "actions" }, make("label", null, "Version", shown), make("label", null, "Compare with", other)),
    text,
    make("h2", null, "Actions"),
    make("details", null, make("summary", null, "Register new version"), registration(subject, latest)),
    levels(subject, level.compatibilityLevel, mode.mode),
    ...deletions(subject, versions),
  );
}

/**
 * @param {string} path
 * @param {number} number negative if it is deleted
 * @param {AbortSignal} signal
 */
async function version(path, number, signal) {
  return { number, ...(await get(`${path}/versions/${Math.abs(number)}?deleted=true`, signal)) };
}

/** @param {any} one */
function references(one) {
  return (one.references ?? []).map((/** @type {any} */ reference) => make("p", null,
    "Reference ", make("code", null, reference.name), ": version ", reference.version, " of ", make("a", { href: `#/schemas/${encoded(reference.subject)}` }, reference.subject)));
}
