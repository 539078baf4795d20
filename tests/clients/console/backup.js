// Tests the Backup, Storage and Transactions pages: empty on the suite's broker, and with data on one that has a bucket.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync } from "node:fs";
import { spareAddress, startBroker } from "./extra_broker.js";

export async function backup({ check, waitForText, HOSTILE, OTTLA }) {
  await check("a cluster without a backup", "#/backup", (page) => waitForText(page, "This cluster has no backup"));
  await check("storage without damage or tiered topics", "#/storage", async (page) => {
    await waitForText(page, "No replica is known to be damaged");
    await waitForText(page, "No topic has records in tiered storage");
  });
  await check("no open transactions", "#/transactions", (page) => waitForText(page, "No transaction is open"), { width: 390 });
  await check("open transactions", "#/topics", async (page) => {
    const open = { id: HOSTILE, state: "Ongoing", producer_id: 7, coordinator: 1, age_ms: 45_000, timeout_ms: 900_000, partitions: { orders: [0, 1, 2], paid: [4] } };
    await page.route("**/api/transactions", (route) => route.fulfill({ json: { complete: true, stale: false, transactions: [open] } }));
    await page.getByRole("link", { name: "Transactions" }).click();
    await page.getByRole("row", { name: /^<img.* Ongoing orders: 0–2; paid: 4 45 s 15 min 7 1$/ }).waitFor();
  });
  await check("replicas under repair", "#/topics", async (page) => {
    const replicas = [{ topic: "orders", partition: 1, state: "refetching" }, { topic: "paid", partition: 0, state: "corrupt" }];
    const status = { scrubber_enabled: true, scrubbed_bytes: 5e9, passes: 12, last_pass_ms: 1e12, corruptions: 2, repaired: 1, damaged: 3, replicas };
    await page.route("**/api/storage", (route) => route.fulfill({ json: { stale: false, brokers: [{ id: 1, status }], tiered_topics: [] } }));
    await page.getByRole("link", { name: "Storage" }).click();
    await page.getByRole("row", { name: "orders 1 1 Copying from the leader" }).waitFor();
    await waitForText(page, "Not listed: 1 damaged replica.");
  }, { scheme: "dark" });

  const [client, http, bucket] = [spareAddress(), spareAddress(), `${process.env.SCRATCH}/bucket`];
  mkdirSync(bucket);
  const kill = await startBroker("backup", {
    listeners: `PLAINTEXT://${client}`, "ottla.http.listener": http, "ottla.bucket": `file://${bucket}`, "log.retention.check.interval.ms": 100,
  });
  const origin = `http://${http}`;
  const ottla = (args, input) => String(execFileSync(OTTLA, [...args, "-b", client], { input, stdio: "pipe" }));
  ottla(["topic", "create", "events", "-p", "1", "-c", "remote.storage.enable=true", "-c", "local.retention.ms=1", "-c", "segment.bytes=1MiB"]);
  ottla(["produce", "events"], `${"x".repeat(1000)}\n`.repeat(3000));
  ottla(["produce", "orders"], "a\nb\n");
  ottla(["backup", "now"]);
  await check("a restore point is taken", "#/backup", async (page) => {
    await page.getByRole("row", { name: /Complete/ }).first().waitFor();
    const before = await page.locator("tbody tr").count();
    await page.getByRole("button", { name: "Take a restore point now" }).click();
    await page.locator("tbody tr").nth(before).waitFor();
  }, { origin });
  await check("a restore point is verified", "#/backup", async (page) => {
    await page.getByRole("button", { name: /^Verify/ }).first().click();
    await waitForText(page, /Intact\. Verified 2 topics, 3,002 records/);
  }, { origin });
  await check("a topic is restored, on a phone", "#/backup", async (page) => {
    await page.getByRole("button", { name: /^Restore a topic/ }).first().click();
    await page.getByLabel("Topic in the backup").fill("orders");
    await page.getByLabel("Restore as").fill("copy");
    await page.getByRole("button", { name: "Restore", exact: true }).click();
    await waitForText(page, /Restoring copy as of/);
    assert.equal(ottla(["consume", "copy", "--from-beginning", "-n", "2"]), "a\nb\n");
  }, { origin, width: 390, scheme: "dark" });
  await check("tiered and local sizes", "#/storage", (page) => page.getByRole("row", { name: /^events .*B \d\.\d MB$/ }).waitFor(), { origin });
  await check("the partitions of a tiered topic", "#/topics/events/partitions", (page) => page.getByRole("columnheader", { name: "In the bucket" }).waitFor(), { origin });
  await check("a damaged restore point", "#/backup", async (page) => {
    const verify = page.getByRole("button", { name: /^Verify/ }).first();
    await verify.waitFor();
    rmSync(`${bucket}/slices`, { recursive: true });
    await verify.click();
    await waitForText(page, /Damaged\./);
    await page.getByRole("row", { name: /^events-0 0 to/ }).waitFor();
  }, { origin });
  await kill();
}
