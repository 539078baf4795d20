// Tests that pages load quickly and the broker's memory stays bounded with many topics and records.

import assert from "node:assert/strict";
import { HEALTHY } from "./health.js";

const TOPICS = 1000;
const RECORDS = 1_000_000;
/** The time limit for a page to show its content. It allows for a loaded machine. */
const LOAD_TIME_MAX_MS = 10_000;
/** The limit on the broker's resident memory after these checks. */
const MEMORY_MAX_BYTES = 200e6;

/** Creates the topics and records. Runs first, so that the other checks also run at this scale. */
export async function populate({ ottla, CONSOLE }) {
  let created = 0;
  const createTopics = async () => {
    while (created < TOPICS) {
      const body = JSON.stringify({ name: `warehouse-${created++}.events`, partitions: 1 });
      const response = await fetch(`${CONSOLE}/api/topics`, { method: "POST", headers: { "Content-Type": "application/json" }, body });
      assert(response.ok, await response.text());
    }
  };
  await Promise.all(Array.from({ length: 16 }, createTopics));
  ottla(["topic", "create", "many", "--partitions", "3"]);
  const numbers = Array.from({ length: RECORDS / 10 }, (_, number) => number);
  for (let part = 0; part < 10; part += 1) {
    ottla(["produce", "many", "--key-separator", ":"], numbers.map((number) => `k${number % 5000}:{"id":${part * numbers.length + number}}`).join("\n"));
  }
}

export async function scale({ check, CONSOLE }) {
  const pages = [
    ["#/", HEALTHY],
    ["#/topics", "warehouse-1.events"],
    ["#/topics/many", `"id":${RECORDS - 1}`],
    ["#/groups", "Consumer groups"],
    ["#/schemas", "Schemas"],
  ];
  for (const [path, text] of pages) {
    await check(`${path} among ${TOPICS} topics`, "#/clients", async (page) => {
      await page.getByRole("heading", { name: "Client setup" }).waitFor();
      const startMs = Date.now();
      await page.evaluate((hash) => { location.hash = hash; }, path);
      await page.locator("main").getByText(text).first().waitFor();
      const elapsedMs = Date.now() - startMs;
      assert(elapsedMs < LOAD_TIME_MAX_MS, `the page took ${elapsedMs} ms`);
    });
  }
  const metrics = await (await fetch(`${CONSOLE}/metrics`)).text();
  const bytes = Number(/^process_resident_memory_bytes (\S+)$/m.exec(metrics)?.[1]);
  assert(bytes < MEMORY_MAX_BYTES, `the broker's resident memory is ${bytes} bytes`);
}
