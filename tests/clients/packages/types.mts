import { startCluster } from "ottla";

export async function use(): Promise<string[]> {
  const cluster = await startCluster({ nodes: 3 });
  await cluster.addFault({ action: "error", api: "Produce", error: 6 });
  // @ts-expect-error A delay needs its duration.
  await cluster.addFault({ action: "delay" });
  return cluster.brokers;
}
