// Tests a three-node cluster that loses one broker, then its quorum. No page may present partial or stale data as complete or current.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { spareAddress, startBroker } from "./extra_broker.js";

const RECORDS_PER_PARTITION = 10;
const SETTLE_TIMEOUT_MS = 60_000;

export async function availability({ check, waitForText, OTTLA }) {
  const nodes = [1, 2, 3].map((id) => ({ id, client: spareAddress(), controller: spareAddress(), http: spareAddress() }));
  const bucket = `${process.env.SCRATCH}/shared-bucket`;
  mkdirSync(bucket);
  const kills = await Promise.all(nodes.map(({ id, client, controller, http }) => startBroker(`node${id}`, {
    "node.id": id,
    "process.roles": "broker,controller",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.voters": nodes.map((node) => `${node.id}@${node.controller}`).join(","),
    listeners: `PLAINTEXT://${client},CONTROLLER://${controller}`,
    "ottla.http.listener": http,
    "ottla.bucket": `file://${bucket}`,
    "ottla.backup.interval.ms": 1000,
    // One coordinator per broker, without failover.
    "offsets.topic.num.partitions": 3,
    "offsets.topic.replication.factor": 1,
  })));
  const origin = `http://${nodes[0].http}`;
  const ottla = (args, input) => execFileSync(OTTLA, [...args, "-b", nodes[0].client], { input, stdio: ["pipe", "pipe", "inherit"] });
  /** Polls a route until its response satisfies the condition. */
  async function pollUntil(path, condition) {
    for (const deadline = Date.now() + SETTLE_TIMEOUT_MS; ; await sleep(200)) {
      const response = await fetch(`${origin}/api/${path}`);
      const text = await response.text();
      if (response.ok && condition(JSON.parse(text))) return JSON.parse(text);
      assert(Date.now() < deadline, `${path}: ${text}`);
    }
  }

  await pollUntil("cluster", (cluster) => cluster.nodes.filter((node) => node.in_service).length === 3);
  ottla(["topic", "create", "single", "--partitions", "3", "--replication-factor", "1"]);
  ottla(["topic", "create", "replicated", "--partitions", "3", "--replication-factor", "3"]);
  for (const partition of ["0", "1", "2"]) ottla(["produce", "single", "--partition", partition], `in partition ${partition}\n`.repeat(RECORDS_PER_PARTITION));
  // Consecutive hash codes give each of them a different coordinator.
  for (const group of ["g0", "g1", "g2"]) ottla(["group", "reset", group, "--topic", "single", "--to", "earliest"]);
  const { groups } = await pollUntil("groups", (response) => response.groups.length === 3);
  const [kept, lost] = [1, 3].map((id) => groups.find((group) => group.coordinator === id).id);
  const offline = (await pollUntil("topics/single", () => true)).partitions.find((one) => one.leader === 3).partition;
  const knownLag = `≥ ${2 * RECORDS_PER_PARTITION}`;

  await kills[2]();
  await pollUntil("topics/replicated", (topic) => topic.partitions.every((one) => one.isr.length === 2));
  await pollUntil("cluster", (cluster) => !cluster.stale);
  await check("the topic list marks offline and under-replicated topics", "#/topics", async (page) => {
    await page.getByRole("row", { name: /^single\s*1 offline/ }).getByText(knownLag).waitFor();
    await page.getByRole("row", { name: /^replicated\s*3 under-replicated/ }).waitFor();
  }, { origin });
  await check("a search that misses a partition is marked, and cannot be exported", `#/topics/single?contains=partition ${offline}`, async (page) => {
    await waitForText(page, `0 found, ${2 * RECORDS_PER_PARTITION} scanned (incomplete)`);
    await waitForText(page, `were not searched: partition ${offline}.`);
    await waitForText(page, "Export is disabled");
    assert.equal(await page.getByRole("link", { name: "CSV" }).count(), 0);
    assert.equal((await fetch(`${origin}/api/topics/single/messages?from=oldest&format=csv`)).status, 503);
  }, { origin });
  await check("a record in an offline partition is not reported as deleted", `#/topics/single/records/${offline}/0`,
    (page) => waitForText(page, `Partition ${offline} of single is unavailable`), { origin });
  await check("an offline partition is marked, on a phone", "#/topics/single/partitions", async (page) => {
    await page.getByRole("row", { name: new RegExp(`^${offline} Offline`) }).waitFor();
    await page.locator("dl.facts > div", { hasText: "Records" }).getByText("unknown").waitFor();
  }, { origin, width: 390, scheme: "dark" });
  for (const path of ["#/groups", "#/topics/single/groups"]) {
    await check(`${path} is marked as partial`, path, async (page) => {
      await waitForText(page, "Some consumer groups may be missing");
      await page.getByRole("row", { name: kept }).getByText(knownLag).waitFor();
      assert.equal(await page.getByRole("link", { name: lost }).count(), 0);
    }, { origin });
  }
  await check("lag without a partition is shown as a lower bound", `#/groups/${kept}`, async (page) => {
    await waitForText(page, "Lag is incomplete");
    await page.locator("dl.facts > div", { hasText: "Total lag" }).getByText(knownLag).waitFor();
  }, { origin });
  await check("health lists the user's topics before internal ones", "#/", async (page) => {
    await waitForText(page, "Cluster is unhealthy");
    assert.doesNotMatch(await page.locator(".notice li", { hasText: "single" }).first().locator("summary").textContent(), /__consumer_offsets.*single/);
    assert.match(await page.locator(".notice").first().textContent(), /^Broker 3 is fenced.*Consequences.*offline/);
  }, { origin });
  await check("the backup with a broker down", "#/backup", async (page) => {
    await waitForText(page, "the newest restore point lacks unavailable partitions");
    await page.getByRole("row", { name: /Partial/ }).first().waitFor();
  }, { origin });
  await check("storage with a broker down", "#/storage", async (page) => {
    await waitForText(page, "No report from broker 3");
    assert.equal(await page.getByText("No replica is known to be damaged").count(), 0);
  }, { origin });

  await kills[1]();
  await pollUntil("cluster", (cluster) => cluster.stale);
  await check("health without a quorum", "#/", async (page) => {
    await waitForText(page, "Cluster is unhealthy");
    const outage = page.locator(".notice", { hasText: "Consequences" });
    assert.match(await outage.textContent(), /^Broker 2 is unreachable.*Broker 3 is fenced.*Consequences.*metadata on broker 1 is stale/);
    assert.equal(await page.locator(".notice.bad").count(), 1);
    await page.locator("dl.facts .bad", { hasText: "1 of 3" }).waitFor();
    assert.equal(await page.locator(".state.good").count(), 0);
  }, { origin });
  await check("the topic list without a quorum", "#/topics", (page) => waitForText(page, "Stale metadata"), { origin });
  for (const name of ["transactions", "storage", "backup"]) await check(`${name} without a quorum`, `#/${name}`, (page) => waitForText(page, "Stale metadata"), { origin });
  await kills[0]();
}
