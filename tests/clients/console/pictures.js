// Pictures of the main pages for docs/console.md, with data as a shop might have it. `run` does this instead of its checks where
// SHOTS names a directory.

import { execFileSync, spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { chromium } from "playwright-core";

const { CONSOLE, REGISTRY, BROKER, OTTLA, CHROMIUM, SHOTS } = process.env;
/** For rates to have a curve. */
const CURVE_MS = 25_000;

const ottla = (args, input) => execFileSync(OTTLA, [...args, "-b", BROKER], { input, stdio: ["pipe", "ignore", "inherit"] });
/** Goes on until the pictures are there. */
const going = (args) => spawn(OTTLA, [...args, "-b", BROKER], { stdio: "ignore" });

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
  return Array.from({ length: count }, (_, place) => `c-${((first + place) * 37) % 400}|${order(first + place)}`).join("\n");
}

for (const [name, partitions] of [["orders", 3], ["payments", 3], ["shipments", 3], ["customers", 1], ["clickstream", 6], ["inventory.changes", 2]]) {
  ottla(["topic", "create", name, "--partitions", String(partitions)]);
}
ottla(["produce", "orders", "--key-separator", "|"], orders(20_000, 0));
ottla(["produce", "customers", "--key-separator", "|"], orders(400, 0));
const fields = [{ name: "id", type: "long" }, { name: "customer", type: "string" }, { name: "total", type: "double" }];
for (const more of [[], [{ name: "city", type: ["null", "string"], default: null }]]) {
  const schema = JSON.stringify({ type: "record", name: "Order", namespace: "shop", fields: [...fields, ...more] });
  await fetch(`${REGISTRY}/subjects/orders-value/versions`, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ schema }) });
}
ottla(["consume", "orders", "--from-beginning", "--group", "analytics", "-n", "12000"]);
const busy = [
  going(["consume", "payments", "--group", "billing"]),
  going(["consume", "payments", "--group", "billing"]),
  ...[["clickstream", 1800], ["payments", 140], ["inventory.changes", 60]].map(([topic, rate]) =>
    going(["perf", "produce", "--topic", String(topic), "--rate", String(rate), "--record-size", "200", "--connections", "1", "--duration", "300s"])),
];

const browser = await chromium.launch({ executablePath: CHROMIUM, args: ["--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"] });
const PAGES = [["health", "#/"], ["topics", "#/topics"], ["messages", "#/topics/orders"], ["group", "#/groups/billing"], ["schema", "#/schemas/orders-value"]];
const painter = await browser.newPage();

/** A PNG as a WebP, which browsers can write. */
async function small(png) {
  const url = await painter.evaluate(async (source) => {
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
  // All at once, so that their curves grow at the same time.
  await Promise.all(PAGES.map(async ([name, path]) => {
    const page = await browser.newPage({ viewport: { width: 1280, height: 760 } });
    await page.goto(`${CONSOLE}/${path}`);
    await page.waitForTimeout(CURVE_MS);
    // What was opened tells of the machine that the pictures are made on.
    await page.evaluate(() => document.querySelectorAll("main > div > details").forEach((one) => { one.open = false; }));
    if (name === "messages") await page.locator("tr.record summary").nth(1).click();
    for (const colorScheme of ["light", "dark"]) {
      await page.emulateMedia({ colorScheme });
      writeFileSync(`${SHOTS}/console-${name}-${colorScheme}.webp`, await small(await page.screenshot()));
    }
  }));
} finally {
  await browser.close();
  for (const process of busy) process.kill();
}
