// The Kafka Connect page: connector status and actions.

import { encode, get, mutate, poll } from "./api.js";
import { openConnectorForm } from "./connector_form.js";
import { count, el, patch, prose, table } from "./dom.js";
import { attempt } from "./forms.js";

const POLL_MS = 5000;
/** Limits rendering time. Failed connectors are listed first. */
const MAX_ROWS = 200;
/** @type {Record<string, string>} */
const STYLES = { RUNNING: "good", FAILED: "bad" };

/** @type {import("./app.js").Page} */
export async function showConnectors(main, signal) {
  const list = el("div", { onclick: onAction });
  const result = el("p", { role: "status" });

  async function load() {
    const { clusters } = await get("connectors", signal);
    patch(list, clusters.length ? clusters.map(cluster) : el("div", { class: "empty" },
      el("p", null, "No Kafka Connect cluster is configured."),
      el("p", null, prose("To manage connectors here, start the broker with `--set ottla.connect.urls=http://connect:8083`."))));
  }

  /** Reads the action from `data-path`, because `patch` reuses buttons for other rows. */
  async function onAction(/** @type {Event} */ event) {
    const button = event.target instanceof Element && event.target.closest("button");
    const path = button && button.getAttribute("data-path");
    if (!path) return;
    if (path.startsWith("form/")) return openConnectorForm(path.slice("form/".length), load);
    await attempt(result, async () => {
      await mutate("POST", `connectors/${path}`);
      await load();
      return null;
    });
  }

  await load();
  main.replaceChildren(el("h1", null, "Kafka Connect"), result, list);
  poll(load, signal, POLL_MS, true);
}

/**
 * @param {{url: string, problem: string | null, connectors: any[]}} data
 * @param {number} index
 */
function cluster(data, index) {
  const hasFailed = (/** @type {any} */ one) => [one.connector, ...one.tasks].some(({ state }) => state === "FAILED");
  const all = data.connectors.sort((one, other) => Number(hasFailed(other)) - Number(hasFailed(one)));
  const rows = all.slice(0, MAX_ROWS).map(({ name, type, connector, tasks }) => {
    const path = `${index}/${encode(name)}`;
    const isPaused = connector.state === "PAUSED";
    return [
      el("div", null, name, stackTrace("Stack trace", connector.trace)),
      type ?? "",
      state(connector.state),
      el("div", null, tasks.map((/** @type {any} */ task) => el("div", null, `${task.id} `, state(task.state),
        task.state === "FAILED" && el("span", null, " ", button("Restart", `task ${task.id} of ${name}`, `${path}/tasks/${task.id}/restart`)),
        stackTrace("Stack trace", task.trace)))),
      el("div", { class: "actions" }, button("Restart", name, `${path}/restart`),
        isPaused ? button("Resume", name, `${path}/resume`) : button("Pause", name, `${path}/pause`), button("Edit", name, `form/${path}`)),
    ];
  });
  return el("section", null, el("h2", null, data.url),
    data.problem ? el("div", { class: "notice bad" }, el("p", null, data.problem)) : el("div", { class: "actions" }, button("New connector", `on ${data.url}`, `form/${index}`)),
    rows.length ? table(["Connector", "Type~", "State", "Tasks", "Actions"], rows) : !data.problem && el("p", { class: "empty" }, "This cluster has no connectors."),
    all.length > MAX_ROWS && el("p", { class: "quiet" }, prose(`${count(all.length - MAX_ROWS)} more connectors are not shown. Run \`ottla connector list\` to see them all.`)));
}

/** @param {string} name */
const state = (name) => el("span", { class: `state ${STYLES[name] ?? "warn"}` }, name.toLowerCase());

/**
 * @param {string} label
 * @param {string} target
 * @param {string} path
 */
const button = (label, target, path) => el("button", { type: "button", "data-path": path, "aria-label": `${label} ${target}` }, label);

/**
 * @param {string} title
 * @param {string | undefined} trace
 */
const stackTrace = (title, trace) => trace && el("details", null, el("summary", null, title), el("pre", null, trace));
