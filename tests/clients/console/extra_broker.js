// Brokers that a check starts in addition to the suite's own.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { openSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const { OTTLA, SCRATCH, SPARE_PORTS } = process.env;
const START_TIMEOUT_MS = 60_000;
const ports = SPARE_PORTS.split(" ");
const children = [];

process.on("exit", () => children.forEach((child) => child.kill("SIGKILL")));
process.on("SIGTERM", () => process.exit(143));

export const spareAddress = () => `127.0.0.1:${ports.pop()}`;

/** Starts a broker and waits until it is ready. Returns a function that kills it. */
export async function startBroker(name, settings, env = {}) {
  // The run script looks for panics in out.*.log.
  const log = `${SCRATCH}/out.${name}.log`;
  const output = openSync(log, "w");
  const all = Object.entries({ "log.dirs": `${SCRATCH}/${name}`, "ottla.registry.listener": "none", ...settings });
  const child = spawn(OTTLA, all.flatMap(([key, value]) => ["--set", `${key}=${value}`]), { env, stdio: ["ignore", output, output] });
  children.push(child);
  const exited = once(child, "exit");
  const deadline = Date.now() + START_TIMEOUT_MS;
  while (!readFileSync(log, "utf8").includes(" INFO ready ")) {
    if (child.exitCode !== null || Date.now() > deadline) throw new Error(`broker ${name} did not start:\n${readFileSync(log, "utf8")}`);
    await sleep(50);
  }
  return async () => {
    child.kill("SIGKILL");
    await exited;
  };
}
