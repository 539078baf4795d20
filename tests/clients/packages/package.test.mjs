import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import process from "node:process";
import { test } from "node:test";
import { binaryPath, startCluster } from "ottla";

function ottla(cluster, line, input) {
  return execFileSync(binaryPath(), [...line.split(" "), "-b", cluster.bootstrapServers], { input, encoding: "utf8" });
}

test("rules are added, counted and cleared", async (t) => {
  const cluster = await startCluster({ topics: ["orders"] });
  t.after(() => cluster.stop());
  const rule = await cluster.addFault({ action: "delay", delayMs: 10, api: "Produce", clientId: "ottla-cli", group: undefined });
  ottla(cluster, "produce orders", "a\n");
  assert.equal(await cluster.hits(rule), 1);
  const [request] = await cluster.requests({ api: "Produce", clientId: "ottla-cli" });
  assert.deepEqual([request.clientId, request.topics, request.fault], ["ottla-cli", ["orders"], rule]);
  await cluster.clearFaults();
  await cluster.clearRequests();
  await assert.rejects(cluster.hits(rule), /there is no rule/);
  assert.deepEqual(await cluster.requests(), []);
});

test("nodes, leaders and cleanup", async (t) => {
  const cluster = await startCluster({ nodes: 3, topics: ["state:1:cleanup.policy=compact", "orders"] });
  t.after(() => cluster.stop());
  assert.equal(await cluster.moveLeader({ topic: "state", to: 2 }), 2);
  assert.equal(await cluster.moveCoordinator({ transactionalId: "t", to: 3 }), 3);
  await cluster.stopNode(2, { kill: true });
  ottla(cluster, "produce state --key-separator :", "k:1\nk:2\n");
  await cluster.startNode(2);
  await cluster.compact("state");
  await cluster.applyRetention("orders");
  assert.equal(ottla(cluster, "consume state --exit-at-end"), "2\n");
});

test("mistakes are explained", async () => {
  await assert.rejects(startCluster({ settings: { "num.partitions": "many" } }), /num.partitions/);
  await assert.rejects(startCluster({ node: 3 }), /unknown options: node/);
  const cluster = await startCluster();
  await assert.rejects(cluster.addFault({ action: "disconnect", api: "Publish" }), /not a Kafka API/);
  await cluster.stop();
  await cluster.stop();
  assert.match(cluster.log, /not durable/);
});

test("a cluster that is not stopped lets a CommonJS program end", () => {
  const script = "require('ottla').startCluster().then((cluster) => console.log(cluster.brokers.length))";
  assert.equal(execFileSync(process.execPath, ["-e", script], { encoding: "utf8", timeout: 30_000 }), "1\n");
});
