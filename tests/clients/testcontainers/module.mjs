import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { env } from "node:process";
import { KafkaContainer } from "@testcontainers/kafka";

const container = new KafkaContainer("ottla:8.0.0");
if (env.START) {
  // With podman 4, the module times out unless all of the image's ports are published.
  const kafka = await container.withExposedPorts(8080, 8081, 9092).start();
  execFileSync("sh", ["-c", env.ROUND_TRIP, `${kafka.getHost()}:${kafka.getMappedPort(9093)}`], { stdio: "inherit" });
  await kafka.stop();
} else {
  await container.beforeContainerCreated();
  // With ZooKeeper, the module would wait for a port that the image never opens.
  assert.equal(container.environment.KAFKA_PROCESS_ROLES, "broker,controller");
}
