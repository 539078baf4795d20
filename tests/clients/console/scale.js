// Much of everything: each page opens at once all the same, and the broker needs little memory for it.

import assert from "node:assert/strict";
import { WELL } from "./health.js";

const TOPICS = 1000;
const RECORDS = 1_000_000;
/** For a page to show what it is about, on a machine that does other things, too. */
const SOON_MS = 10_000;
/** Of the whole broker, after all that. */
const MEMORY_MAX_BYTES = 200e6;

/** Before all others, so that each of their pages has to cope with it. */
export async function fill({ ottla, CONSOLE }) {
  let made = 0;
  const make = async () => {
    while (made < TOPICS) {
      const body = JSON.stringify({ name: `warehouse-${made++}.events`, partitions: 1 });
      const answer = await fetch(`${CONSOLE}/api/topics`, { method: "POST", headers: { "Content-Type": "application/json" }, body });
      assert(answer.ok, await answer.text());
    }
  };
  await Promise.all(Array.from({ length: 16 }, make));
  ottla(["topic", "create", "many", "--partitions", "3"]);
  const numbers = Array.from({ length: RECORDS / 10 }, (_, number) => number);
  for (let part = 0; part < 10; part += 1) {
    ottla(["produce", "many", "--key-separator", ":"], numbers.map((number) => `k${number % 5000}:{"id":${part * numbers.length + number}}`).join("\n"));
  }
}

export async function scale({ check, CONSOLE }) {
  const pages = [
    ["#/", WELL],
    ["#/topics", "warehouse-1.events"],
    ["#/topics/many", `"id":${RECORDS - 1}`],
    ["#/groups", "Consumer groups"],
    ["#/schemas", "Schemas"],
  ];
  for (const [path, text] of pages) {
    await check(`${path} among ${TOPICS} topics`, "#/clients", async (page) => {
      await page.getByRole("heading", { name: "Client setup" }).waitFor();
      const begun = Date.now();
      await page.evaluate((hash) => { location.hash = hash; }, path);
      await page.locator("main").getByText(text).first().waitFor();
      const took = Date.now() - begun;
      assert(took < SOON_MS, `it took ${took} ms`);
    });
  }
  const metrics = await (await fetch(`${CONSOLE}/metrics`)).text();
  const bytes = Number(/^process_resident_memory_bytes (\S+)$/m.exec(metrics)?.[1]);
  assert(bytes < MEMORY_MAX_BYTES, `the broker has ${bytes} bytes`);
}
