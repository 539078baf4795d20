// The problems that health checks have found, with their remedies.

import { el, prose } from "./dom.js";

/** @typedef {{check: string, level: "ok" | "warn" | "fail", what: string, cure: string | null, outage?: "cause" | "consequence"}} Finding */

/**
 * Capitalizes the first word, unless it is the name of a partition or a setting.
 * @param {string} text
 */
export const sentence = (text) => prose(text.replace(/^[a-z](?=[a-z]*(?:[ ,:]|$))/, (letter) => letter.toUpperCase()));

/** @param {Finding[]} findings */
const style = (findings) => (findings.some(({ level }) => level === "fail") ? "bad" : "warn");

/** @param {Finding} finding */
const describe = ({ what, cure }) => [el("p", null, el("strong", null, sentence(what))), el("p", null, sentence(cure ?? ""), ".")];

/**
 * One notice for the nodes that are down, with all that follows from them, and one for each other problem.
 * @param {Finding[]} findings
 */
export function problemNotices(findings) {
  const problems = ["fail", "warn"].flatMap((level) => findings.filter((finding) => finding.level === level));
  const [causes, consequences, others] = ["cause", "consequence", undefined].map((role) => problems.filter(({ outage }) => outage === role));
  const consequence = (/** @type {Finding} */ { level, what, cure }) =>
    el("li", null, el("details", null, el("summary", { class: level === "fail" && "bad" }, sentence(what)), el("p", null, sentence(cure ?? ""), ".")));
  return el("div", { role: "status" },
    causes.length > 0 && el("div", { class: `notice ${style([...causes, ...consequences])}` }, causes.flatMap(describe),
      consequences.length > 0 && [el("h2", null, "Consequences"), el("ul", null, consequences.map(consequence))]),
    others.map((finding) => el("div", { class: `notice ${style([finding])}` }, describe(finding))));
}
