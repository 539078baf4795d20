// Tests the consumer group pages: lag, offset reset and deletion.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";

export async function groups({ check, waitForText, ottla, HOSTILE, BROKER }) {
  ottla(["topic", "create", "paid"]);
  ottla(["produce", "paid"], "a\nb\nc\nd\n");
  ottla(["group", "reset", "billing", "--topic", "paid", "--to", "1"]);
  const fact = (page, name) => page.locator("dl.facts > div", { hasText: name }).locator("dd").first();

  await check("groups", "#/groups", async (page) => {
    await page.getByRole("row", { name: /billing.*Empty.*3/ }).waitFor();
    await page.getByRole("button", { name: "Lag" }).click();
    await page.getByLabel("Filter by group ID").fill("img");
    assert.equal(await page.getByRole("link", { name: "billing" }).count(), 0);
    await page.getByRole("link", { name: HOSTILE }).click();
    await page.getByRole("heading", { name: HOSTILE }).waitFor();
  });
  await check("the consumer groups of a topic", "#/topics/paid", async (page) => {
    await page.getByRole("navigation", { name: "Topic" }).getByRole("link", { name: "Consumer groups" }).click();
    await page.getByRole("row", { name: /billing.*Empty.*3/ }).waitFor();
    assert.equal(await page.locator("tbody tr").count(), 1, "groups of other topics are left out");
  });
  await check("offsets are reset after a preview", "#/groups/billing", async (page) => {
    assert.equal(await fact(page, "Total lag").textContent(), "3");
    assert.match(await fact(page, "Time lag").textContent(), /^\d+ (s|min)$/);
    await page.locator("summary", { hasText: "Reset offsets" }).click();
    await page.getByLabel("Reset to").selectOption("by");
    await page.getByLabel("Records (negative to rewind)").fill("-5");
    await page.getByRole("button", { name: "Preview" }).click();
    assert.equal(await fact(page, "Records to reprocess").textContent(), "1");
    await page.getByRole("button", { name: "Reset offsets" }).click();
    await waitForText(page, "The offsets were reset");
    assert.equal(await fact(page, "Total lag").textContent(), "4");
  });
  const member = spawn(process.env.OTTLA, ["consume", "paid", "--group", "billing", "-b", BROKER]);
  await once(member.stdout, "data");
  await check("the offsets of an active group cannot be reset", "#/groups/billing", async (page) => {
    await page.getByRole("row", { name: /ottla.*paid: 0/ }).waitFor();
    await page.locator("summary", { hasText: "Reset offsets" }).click();
    await page.getByRole("button", { name: "Preview" }).click();
    await waitForText(page, "Stop its consumers");
    assert(await page.getByRole("button", { name: "Reset offsets" }).isDisabled());
  }, { scheme: "dark", width: 390 });
  member.kill("SIGINT");
  await once(member, "exit");
  ottla(["group", "reset", "..", "--topic", "paid", "--to", "1"]);
  await check("a group whose name is a dot segment", "#/groups", async (page) => {
    await page.getByRole("link", { name: "..", exact: true }).click();
    await page.getByRole("heading", { name: "..", exact: true }).waitFor();
    assert.equal(await fact(page, "Total lag").textContent(), "3");
    await page.getByText("Delete group").click();
    await page.getByLabel("Type the name to confirm").fill("..");
    await page.getByRole("button", { name: "Delete", exact: true }).click();
    await page.getByRole("heading", { name: "Consumer groups" }).waitFor();
    assert.equal(await page.getByRole("link", { name: "..", exact: true }).count(), 0);
  });
  const kafkaConfigs = (...args) => execFileSync(process.env.OTTLA, ["kafka-configs", "--bootstrap-server", BROKER, "--alter", ...args]);
  ottla(["topic", "create", "dlq.paid", "--partitions", "1"]);
  kafkaConfigs("--topic", "dlq.paid", "--add-config", "errors.deadletterqueue.group.enable=true");
  const workers = `workers ${HOSTILE}`;
  kafkaConfigs("--group", workers, "--add-config", "errors.deadletterqueue.topic.name=dlq.paid,share.auto.offset.reset=earliest");
  ottla(["consume", "paid", "--share", "--group", workers, "-n", "1", "--reject"]);
  ottla(["consume", "paid", "--share", "--group", workers, "-n", "1", "--release"]);
  ottla(["consume", "dlq.paid", "--from-beginning", "-n", "1"]);
  await check("a dead-letter record shows its cause and links to the original", "#/topics/dlq.paid/records/0/0", async (page) => {
    await waitForText(page, /Dead letter Offset rejected by client\. Group workers <img.* gave up on paid, partition \d, offset \d after 1 delivery\./);
    await page.getByRole("link", { name: /^paid, partition/ }).click();
    await page.getByRole("heading", { name: "paid", exact: true }).waitFor();
  }, { width: 390 });
  await check("a share group shows its deliveries", `#/groups/${encodeURIComponent(workers)}`, async (page) => {
    assert.equal(await fact(page, "In flight").textContent(), "0");
    await page.getByRole("columnheader", { name: "Retrying" }).waitFor();
    const retrying = await page.getByRole("row", { name: /^paid/ }).locator("td:nth-child(8)").allTextContents();
    assert(retrying.some((text) => Number(text) > 0), `retrying: ${retrying}`);
  });
  await check("a share group's config is edited", `#/groups/${encodeURIComponent(workers)}`, async (page) => {
    await page.locator("summary", { hasText: "Configuration" }).click();
    await page.getByRole("button", { name: "Edit share.delivery.count.limit" }).click();
    await page.getByLabel("share.delivery.count.limit", { exact: true }).fill("7");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByRole("row", { name: /^share.delivery.count.limit.*7 group override/ }).waitFor();
    assert.equal(await page.getByRole("row", { name: /^consumer\./ }).count(), 0);
  });
  const paid = () => String(ottla(["consume", "paid", "--from-beginning", "-e", "--format", "%s%h,"])).split(",").sort().join("");
  await check("a dead letter is resent as its original, to that one's topic", "#/topics/dlq.paid/records/0/0", async (page) => {
    await page.getByRole("button", { name: "Edit and resend" }).click();
    assert.equal(await page.getByRole("dialog").getByLabel("Topic").inputValue(), "paid");
    await page.getByRole("button", { name: "Produce", exact: true }).click();
    await waitForText(page, "Produced to paid");
    assert.equal(paid(), "aabcd");
  });
  await check("a dead-letter queue is replayed", "#/topics/dlq.paid?contains=rejected", async (page) => {
    await page.getByRole("button", { name: "Replay dead letters" }).click();
    await page.getByRole("button", { name: "Replay 1 record" }).click();
    await waitForText(page, "Replayed 1 record to paid.");
    assert.equal(paid(), "aaabcd");
  });
  await check("a streams group shows its tasks", "#/groups", async (page) => {
    const tasks = [{ subtopology: "0", partition: 0, role: "active", state_lag: 0 }, { subtopology: "1", partition: 2, role: "warmup", state_lag: 1200 }];
    await page.route("**/api/groups/billing?*", async (route) => {
      const members = [{ id: "m-1", client_id: "counter-1", host: "/10.0.0.1", assigned: { paid: [0] }, tasks }];
      await route.fulfill({ json: { ...(await (await route.fetch()).json()), protocol: "streams", members } });
    });
    await page.getByRole("link", { name: "billing" }).click();
    await page.getByRole("row", { name: "1_2 warmup counter-1 1,200" }).scrollIntoViewIfNeeded();
  });
  ottla(["group", "delete", workers]);
  ottla(["topic", "delete", "dlq.paid"]);
  await check("a failed refresh shows a stale data warning", "#/groups", async (page) => {
    await page.getByRole("link", { name: "billing" }).waitFor();
    await page.route("**/api/groups?*", (route) => route.abort());
    await waitForText(page, /Stale data: last updated at .* The broker is unreachable/);
    await page.unroute("**/api/groups?*");
    await page.getByText("Stale data").waitFor({ state: "detached" });
  }, { expected: ["Failed to load resource: net::ERR_FAILED"] });
  await check("a group is deleted", "#/groups/billing", async (page) => {
    await page.getByText("Delete group").click();
    await page.getByLabel("Type the name to confirm").fill("billing");
    await page.getByRole("button", { name: "Delete", exact: true }).click();
    await page.getByRole("heading", { name: "Consumer groups" }).waitFor();
    assert.equal(await page.getByRole("link", { name: "billing" }).count(), 0);
  });
}
