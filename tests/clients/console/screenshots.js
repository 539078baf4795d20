// Takes the screenshots for docs/console.md, using sample data of an online shop. `run` executes this script instead of the
// checks when SHOTS names a directory.

import { execFileSync, spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { chromium } from "playwright-core";

const { CONSOLE, REGISTRY, BROKER, OTTLA, CHROMIUM, SHOTS } = process.env;
/** Time for the sparklines to collect samples. */
const SAMPLING_MS = 25_000;

const ottla = (args, input) => execFileSync(OTTLA, [...args, "-b", BROKER], { input, stdio: ["pipe", "ignore", "inherit"] });
/** Starts a command that runs until the screenshots are taken. */
const spawnOttla = (args) => spawn(OTTLA, [...args, "-b", BROKER], { stdio: "ignore" });

const STATES = ["placed", "paid", "packed", "sent"];
const CITIES = ["Prag", "Wien", "Berlin", "Meran", "Zürau"];
function orders(count, first) {
  const order = (number) => JSON.stringify({
    id: 48_000 + number,
    customer: `c-${(number * 37) % 400}`,
    state: STATES[(number * 7) % STATES.length],
    total: Number(((number * 8317) % 24_900 / 100 + 4.9).toFixed(2)),
    city: CITIES[(number * 3) % CITIES.length],
  });
  return Array.from({ length: count }, (_, index) => `c-${((first + index) * 37) % 400}|${order(first + index)}`).join("\n");
}

for (const [name, partitions] of [["orders", 3], ["payments", 3], ["shipments", 3], ["customers", 1], ["clickstream", 6], ["inventory.changes", 2]]) {
  ottla(["topic", "create", name, "--partitions", String(partitions)]);
}
ottla(["produce", "orders", "--key-separator", "|"], orders(20_000, 0));
ottla(["produce", "customers", "--key-separator", "|"], orders(400, 0));
const fields = [{ name: "id", type: "long" }, { name: "customer", type: "string" }, { name: "total", type: "double" }];
for (const extraFields of [[], [{ name: "city", type: ["null", "string"], default: null }]]) {
  const schema = JSON.stringify({ type: "record", name: "Order", namespace: "shop", fields: [...fields, ...extraFields] });
  await fetch(`${REGISTRY}/subjects/orders-value/versions`, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ schema }) });
}
ottla(["consume", "orders", "--from-beginning", "--group", "analytics", "-n", "12000"]);
const children = [
  spawnOttla(["consume", "payments", "--group", "billing"]),
  spawnOttla(["consume", "payments", "--group", "billing"]),
  ...[["clickstream", 1800], ["payments", 140], ["inventory.changes", 60]].map(([topic, rate]) =>
    spawnOttla(["perf", "produce", "--topic", String(topic), "--rate", String(rate), "--record-size", "200", "--connections", "1", "--duration", "300s"])),
];

const browser = await chromium.launch({ executablePath: CHROMIUM, args: ["--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"] });
const PAGES = [["health", "#/"], ["topics", "#/topics"], ["messages", "#/topics/orders"], ["group", "#/groups/billing"], ["schema", "#/schemas/orders-value"]];
const encoderPage = await browser.newPage();

/** Converts a PNG to WebP with the browser's encoder. */
async function toWebp(png) {
  const url = await encoderPage.evaluate(async (source) => {
    const image = new Image();
    image.src = source;
    await image.decode();
    const canvas = document.createElement("canvas");
    [canvas.width, canvas.height] = [image.width, image.height];
    canvas.getContext("2d").drawImage(image, 0, 0);
    return canvas.toDataURL("image/webp", 0.8);
  }, `data:image/png;base64,${png.toString("base64")}`);
  return Buffer.from(url.split(",")[1], "base64");
}

mkdirSync(SHOTS, { recursive: true });
try {
  // Open the pages concurrently, so that their sparklines fill during the same wait.
  await Promise.all(PAGES.map(async ([name, path]) => {
    const page = await browser.newPage({ viewport: { width: 1280, height: 760 } });
    await page.goto(`${CONSOLE}/${path}`);
    await page.waitForTimeout(SAMPLING_MS);
    // Expanded sections show details of the machine that takes the screenshots.
    await page.evaluate(() => document.querySelectorAll("main > div > details").forEach((one) => { one.open = false; }));
    if (name === "messages") await page.locator("tr.record summary").nth(1).click();
    for (const colorScheme of ["light", "dark"]) {
      await page.emulateMedia({ colorScheme });
      writeFileSync(`${SHOTS}/console-${name}-${colorScheme}.webp`, await toWebp(await page.screenshot()));
    }
  }));
} finally {
  await browser.close();
  for (const child of children) child.kill();
}
