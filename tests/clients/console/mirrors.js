// Tests the Mirrors page, on a broker that copies a topic from the suite's broker.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { spareAddress, startBroker } from "./extra_broker.js";

export async function mirrors({ check, waitForText, ottla, HOSTILE, BROKER, OTTLA }) {
  ottla(["topic", "create", "mirrored", "--partitions", "2"]);
  ottla(["produce", "mirrored"], "a\nb\n");
  const [client, http] = [spareAddress(), spareAddress()];
  const kill = await startBroker("mirror", { listeners: `PLAINTEXT://${client}`, "ottla.http.listener": http });
  const origin = `http://${http}`;

  await check("a mirror is created, paused, resumed and failed over", "#/mirrors", async (page) => {
    const runShown = (text) => execFileSync(OTTLA, text.split(" ").slice(1));
    const create = await page.getByText(/^ottla mirror create/).textContent();
    runShown(`${create.replace("NAME", "old").replace("HOST:PORT", BROKER)} --topics mirrored`);
    // Skips the wait for the next poll.
    await page.reload();
    await page.getByRole("row", { name: /^mirrored mirroring 2 0 / }).waitFor();
    await page.getByRole("button", { name: "Pause" }).click();
    await waitForText(page, "Mirror old is paused");
    await page.getByRole("button", { name: "Resume" }).click();
    await page.getByRole("row", { name: /^mirrored mirroring/ }).waitFor();
    await page.getByText(/^Fail over/).click();
    await page.getByRole("button", { name: "Copy" }).click();
    runShown(await page.evaluate(() => navigator.clipboard.readText()));
    await page.reload();
    await page.getByRole("row", { name: /^mirrored promoted/ }).waitFor();
    assert.equal(await page.getByRole("button", { name: "Pause" }).count(), 0);
  }, { origin });

  await check("a mirror's problems and unknown lag, on a phone", "#/topics", async (page) => {
    const status = await (await fetch(`${origin}/api/mirrors`)).json();
    const copying = { partition: 0, end_offset: 5, source_end_offset: 12, lag_ms: 3000, is_copying: true, is_stopped: false, problem: null };
    const topic = (name, ...changes) => ({ name, state: "mirroring", partitions: changes.map((change) => ({ ...copying, ...change })) });
    Object.assign(status.mirrors[0], { state: "mirroring", groups: [HOSTILE], problems: [{ topic: null, group: HOSTILE, message: "x".repeat(200) }], topics: [
      topic("offline", {}, { partition: 1, end_offset: null, source_end_offset: null, lag_ms: null, is_copying: false }),
      topic("stopped", { end_offset: 12, is_copying: false, is_stopped: true, problem: HOSTILE }),
    ] });
    await page.route("**/api/mirrors", (route) => route.fulfill({ json: status }));
    await page.getByRole("link", { name: "Mirrors" }).click();
    await page.getByRole("row", { name: "offline 0 ≥ 7 unknown" }).waitFor();
    await page.getByRole("row", { name: "stopped 1 unknown 3" }).waitFor();
    await waitForText(page, `Topic stopped, partition 0 (stopped): ${HOSTILE}`);
    await page.getByText("Groups whose offsets were copied (1)").click();
    await page.getByRole("link", { name: HOSTILE }).waitFor();
  }, { origin, width: 390, scheme: "dark" });
  await kill();
}
