#!/usr/bin/env node
// The command `ottla`: runs the binary, and passes on signals and its exit code.
"use strict";

const { spawn } = require("node:child_process");
const { constants } = require("node:os");
const { binaryPath } = require("./index.js");

const child = spawn(binaryPath(), process.argv.slice(2), { stdio: "inherit" });
for (const signal of /** @type {const} */ (["SIGHUP", "SIGINT", "SIGTERM"])) {
  // A terminal sends Ctrl-C to the binary itself.
  process.on(signal, () => (signal === "SIGINT" && process.stderr.isTTY) || child.kill(signal));
}
child.on("exit", (code, signal) => process.exit(signal ? 128 + constants.signals[signal] : code));
