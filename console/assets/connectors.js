// What clusters of Kafka Connect run, and how it is.

import { change, encoded, get, repeat } from "./api.js";
import { count, make, prose, renew, table } from "./dom.js";
import { attempt } from "./forms.js";

const INTERVAL_MS = 5000;
/** Of so many rows a browser makes a table at once; what has failed comes first. */
const ROWS = 200;
/** @type {Record<string, string>} */
const LOOKS = { RUNNING: "good", FAILED: "bad" };

/** @type {import("./app.js").Page} */
export async function showConnectors(main, signal) {
  const list = make("div", { onclick: act });
  const outcome = make("p", { role: "status" });

  async function look() {
    const { clusters } = await get("connectors", signal);
    renew(list, clusters.length ? clusters.map(cluster) : make("div", { class: "empty" },
      make("p", null, "No Kafka Connect cluster is configured."),
      make("p", null, prose("To manage connectors here, start the broker with `--set ottla.connect.urls=http://connect:8083`."))));
  }

  /** Buttons say what they are for, since their places are used again for others. */
  async function act(/** @type {Event} */ event) {
    const button = event.target instanceof Element && event.target.closest("button");
    const path = button && button.getAttribute("data-path");
    if (!path) return;
    await attempt(outcome, async () => {
      await change("POST", `connectors/${path}`);
      await look();
      return null;
    });
  }

  await look();
  main.replaceChildren(make("h1", null, "Kafka Connect"), outcome, list);
  repeat(look, signal, INTERVAL_MS, true);
}

/**
 * @param {{url: string, problem: string | null, connectors: any[]}} found
 * @param {number} place
 */
function cluster(found, place) {
  const hasFailed = (/** @type {any} */ one) => [one.connector, ...one.tasks].some(({ state }) => state === "FAILED");
  const all = found.connectors.sort((one, other) => Number(hasFailed(other)) - Number(hasFailed(one)));
  const rows = all.slice(0, ROWS).map(({ name, type, connector, tasks }) => {
    const path = `${place}/${encoded(name)}`;
    const isPaused = connector.state === "PAUSED";
    return [
      make("div", null, name, failures("Stack trace", connector.trace)),
      type ?? "",
      state(connector.state),
      make("div", null, tasks.map((/** @type {any} */ task) => make("div", null, `${task.id} `, state(task.state),
        task.state === "FAILED" && make("span", null, " ", button("Restart", `task ${task.id} of ${name}`, `${path}/tasks/${task.id}/restart`)),
        failures("Stack trace", task.trace)))),
      make("div", { class: "actions" }, button("Restart", name, `${path}/restart`),
        isPaused ? button("Resume", name, `${path}/resume`) : button("Pause", name, `${path}/pause`)),
    ];
  });
  return make("section", null, make("h2", null, found.url),
    found.problem && make("div", { class: "notice bad" }, make("p", null, found.problem)),
    rows.length ? table(["Connector", "Type~", "State", "Tasks", "Actions"], rows) : !found.problem && make("p", { class: "empty" }, "This cluster has no connectors."),
    all.length > ROWS && make("p", { class: "quiet" }, prose(`${count(all.length - ROWS)} more connectors are not shown. Run \`ottla connector list\` to see them all.`)));
}

/** @param {string} name */
const state = (name) => make("span", { class: `state ${LOOKS[name] ?? "warn"}` }, name.toLowerCase());

/**
 * @param {string} label
 * @param {string} what
 * @param {string} path
 */
const button = (label, what, path) => make("button", { type: "button", "data-path": path, "aria-label": `${label} ${what}` }, label);

/**
 * @param {string} title
 * @param {string | undefined} trace
 */
const failures = (title, trace) => trace && make("details", null, make("summary", null, title), make("pre", null, trace));
