// Runs `ottla dev`, and calls its HTTP API. index.d.ts documents the interface.
"use strict";

const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { existsSync } = require("node:fs");
const http = require("node:http");
const { join } = require("node:path");
const { createInterface } = require("node:readline");
const { json } = require("node:stream/consumers");

/** @import { Cluster, ClusterOptions, Request } from "./index" */
/** @import { Socket } from "node:net" */

const LOG_MAX_CHARACTERS = 1 << 20;

/** @returns {string} */
function binaryPath() {
  const machine = `${process.platform}-${process.arch}`;
  const path = join(__dirname, "bin", machine, "ottla");
  if (!existsSync(path)) throw new Error(`this package has no binary for ${machine}; build Ottla, and use \`ottla dev\``);
  return path;
}

/**
 * @param {ClusterOptions} [options]
 * @returns {Promise<Cluster>}
 */
async function startCluster({ nodes = 1, topics = [], settings = {}, ...unknown } = {}) {
  refuseOptions(unknown);
  const args = [
    `--nodes=${nodes}`,
    ...topics.map((topic) => `--topic=${topic}`),
    ...Object.entries(settings).map(([key, value]) => `--set=${key}=${value}`),
  ];
  const child = spawn(binaryPath(), ["dev", ...args], { stdio: ["ignore", "pipe", "pipe"] });
  let log = "";
  child.stderr.setEncoding("utf8").on("data", (text) => (log = (log + text).slice(-LOG_MAX_CHARACTERS)));
  const closed = once(child, "close");
  const line = await Promise.race([once(createInterface(child.stdout), "line"), closed.then(() => null)]);
  if (!line) throw new Error(log.trim() || `ottla dev exited with code ${child.exitCode}`);
  // A cluster that is never stopped must not keep the tests from ending. It ends with this process.
  const handles = [child, /** @type {Socket} */ (child.stdout), /** @type {Socket} */ (child.stderr)];
  handles.forEach((handle) => handle.unref());
  const description = JSON.parse(line[0]);
  return {
    ...operations(description.dev_url),
    brokers: description.bootstrap_servers.split(","),
    bootstrapServers: description.bootstrap_servers,
    schemaRegistryUrl: description.schema_registry_url,
    consoleUrl: description.console_url,
    devUrl: description.dev_url,
    get log() {
      return log;
    },
    async stop() {
      handles.forEach((handle) => handle.ref());
      child.kill();
      await closed;
    },
  };
}

/**
 * @param {string} url
 * @returns {Omit<Cluster, "brokers" | "bootstrapServers" | `${string}Url` | "log" | "stop">}
 */
function operations(url) {
  /** @type {(path: string, body?: object) => Promise<any>} */
  const post = (path, body) => call("POST", url + path, body && snakeCase(body));
  return {
    addFault: async (fault) => (await post("/faults", fault)).id,
    async hits(rule) {
      /** @type {{ id: number, hits: number }[]} */
      const rules = await call("GET", `${url}/faults`);
      const found = rules.find(({ id }) => id === rule);
      if (!found) throw new Error(`there is no rule ${rule}`);
      return found.hits;
    },
    clearFaults: async (rule) => void (await call("DELETE", `${url}/faults/${rule ?? ""}`)),
    async requests(filter = {}) {
      const { requests, dropped } = await call("GET", `${url}/requests?${new URLSearchParams(snakeCase(filter))}`);
      if (dropped) throw new Error(`${dropped} older requests were dropped; call clearRequests() first`);
      /** @type {(request: any) => Request} */
      const camelCase = ({ time_ms, client_id, ...rest }) => ({ timeMs: time_ms, clientId: client_id, ...rest });
      return requests.map(camelCase);
    },
    clearRequests: async () => void (await call("DELETE", `${url}/requests`)),
    async stopNode(node, { kill = false, ...unknown } = {}) {
      refuseOptions(unknown);
      await post(`/nodes/${node}/${kill ? "kill" : "stop"}`);
    },
    startNode: async (node) => void (await post(`/nodes/${node}/start`)),
    moveLeader: async ({ to, ...move }) => (await post("/leader", { node: to, ...move })).node,
    moveCoordinator: async ({ to, ...move }) => (await post("/coordinator", { node: to, ...move })).node,
    compact: async (topic) => void (await post(`/topics/${encodeURIComponent(topic)}/compact`)),
    applyRetention: async (topic) => void (await post(`/topics/${encodeURIComponent(topic)}/retention`)),
  };
}

/** @param {object} unknown */
function refuseOptions(unknown) {
  if (Object.keys(unknown).length > 0) throw new TypeError(`unknown options: ${Object.keys(unknown).join(", ")}`);
}

/**
 * Renames the fields as the HTTP API spells them, and drops those that are undefined.
 * @param {object} fields
 * @returns {Record<string, any>}
 */
function snakeCase(fields) {
  const defined = Object.entries(fields).filter(([, value]) => value !== undefined);
  return Object.fromEntries(defined.map(([name, value]) => [name.replace(/[A-Z]/g, "_$&").toLowerCase(), value]));
}

/**
 * Uses a connection of its own, because tests often replace `fetch` or the global agent.
 * @param {string} method
 * @param {string} url
 * @param {object} [body]
 * @returns {Promise<any>}
 */
async function call(method, url, body) {
  const request = http.request(url, { method, agent: new http.Agent() }).end(body && JSON.stringify(body));
  const [response] = await once(request, "response");
  const result = /** @type {any} */ (await json(response));
  if (response.statusCode !== 200) throw new Error(result.error);
  return result;
}

module.exports = { binaryPath, startCluster };
