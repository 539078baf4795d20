// The suite's entry point. Tests each page's main path against a broker with hostile names and payloads.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { chromium } from "playwright-core";
import { availability } from "./availability.js";
import { backup } from "./backup.js";
import { connect } from "./connect.js";
import { connectors } from "./connectors.js";
import { groups } from "./groups.js";
import { health } from "./health.js";
import { landing } from "./landing.js";
import { messages } from "./messages.js";
import { mirrors } from "./mirrors.js";
import { records } from "./records.js";
import { populate, scale } from "./scale.js";
import { schemas } from "./schemas.js";
import { security } from "./security.js";
import { topics } from "./topics.js";

const { CONSOLE, REGISTRY, BROKER, OTTLA, CHROMIUM, CHECK_SHOTS } = process.env;
const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
const HOSTILE = '<img src=x onerror="document.title=1">';
const JSON_TYPE = { "Content-Type": "application/json" };

const ottla = (args, input) => execFileSync(OTTLA, [...args, "-b", BROKER], { input, stdio: ["pipe", "pipe", "inherit"] });

ottla(["topic", "create", "orders", "--partitions", "2"]);
ottla(["produce", "orders", "--key-separator", ":"], `k1:hello\n${HOSTILE}:${HOSTILE}\nlarge:${"x".repeat(10_000_000)}\n`);
ottla(["produce", "orders"], Buffer.from([0xff, 0xfe, 0x41, 0x0a, 0, 0, 0, 42, 0x0a, 0x1b, 0x5b, 0x6d, 0x0a]));
ottla(["consume", "orders", "--from-beginning", "--group", HOSTILE, "-n", "2"]);
const schema = { schema: JSON.stringify({ type: "record", name: "Order", doc: HOSTILE, fields: [{ name: "id", type: "int" }] }) };
await fetch(`${REGISTRY}/subjects/orders-value/versions`, { method: "POST", headers: JSON_TYPE, body: JSON.stringify(schema) });
ottla(["produce", "orders"], Buffer.from([0, 0, 0, 0, 1, 14, 0x0a])); // {"id": 7}, encoded with schema ID 1

const browser = await chromium.launch({
  executablePath: CHROMIUM,
  args: ["--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"],
});
let failed = false;

/** Runs one check in a new page. Also fails on unexpected browser errors, accessibility violations and horizontal overflow. */
async function check(name, path, run, { scheme = "light", width = 1280, expected = [], origin = CONSOLE, httpCredentials } = {}) {
  const page = await browser.newPage({ colorScheme: scheme, viewport: { width, height: 800 }, httpCredentials });
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  const errors = [];
  page.on("pageerror", (error) => errors.push(String(error)));
  page.on("console", (message) => message.type() === "error" && errors.push(message.text()));
  page.setDefaultTimeout(20_000);
  try {
    await page.goto(`${origin}/${path}`);
    await run(page);
    assert.deepEqual(errors, expected);
    assert.match(await page.title(), /Ottla$/, "no user-supplied text was executed");
    assert.deepEqual(await accessibilityViolations(page), []);
    const overflowPx = await page.evaluate(() => Math.max(document.documentElement.scrollWidth - innerWidth,
      ...[...document.querySelectorAll("dialog[open]")].map((dialog) => dialog.scrollWidth - dialog.clientWidth)));
    assert(overflowPx <= 0, `the page is ${overflowPx} pixels wider than the window`);
    console.log(`ok   ${name}`);
  } catch (error) {
    failed = true;
    console.log(`FAIL ${name}\n${error.stack}\n${errors.join("\n")}`);
  } finally {
    if (CHECK_SHOTS) await page.screenshot({ path: `${CHECK_SHOTS}/${name.replace(/\W+/g, "-")}.png` });
    await page.close();
  }
}

/** Returns the accessibility violations that axe finds. */
async function accessibilityViolations(page) {
  await page.evaluate(AXE);
  const { violations } = await page.evaluate(() => window.axe.run(document, { resultTypes: ["violations"] }));
  return violations.map(({ id, nodes }) => `${id}: ${nodes[0].html.slice(0, 200)}, ${nodes[0].failureSummary}`);
}

const waitForText = (page, text) => page.getByText(text).filter({ visible: true }).first().waitFor();

/** The helpers and constants passed to each test module. */
const context = { check, waitForText, ottla, HOSTILE, BROKER, CONSOLE, REGISTRY, OTTLA };

await populate(context);
await health(context);
await topics(context);
await messages(context);
await records(context);
await groups(context);
await schemas(context);
await security(context);
await connectors(context);
await connect(context);
await backup(context);
await mirrors(context);
await scale(context);
await landing(context);
await availability(context);
await browser.close();
process.exit(failed ? 1 : 0);
