/** A real Kafka-compatible cluster for tests, which starts in milliseconds and fails on demand. */

export interface ClusterOptions {
  /** The number of nodes; 1 by default. */
  nodes?: number;
  /** Topics to create, such as `orders`, `orders:3` or `state:1:cleanup.policy=compact`. */
  topics?: string[];
  /** Broker settings. */
  settings?: Record<string, string | number | boolean>;
}

export interface RequestFilter {
  /** The name of a Kafka API, such as `Produce`. */
  api?: string;
  topic?: string;
  group?: string;
  clientId?: string;
  node?: number;
}

export type Fault = RequestFilter & {
  /** How many requests are affected; all by default. */
  count?: number;
} & (
    | { action: "error"; api: string; error: string | number; after?: boolean }
    | { action: "delay"; delayMs: number; after?: boolean }
    | { action: "disconnect" | "drop-response" }
  );

export interface Request {
  timeMs: number;
  node: number;
  api: string;
  version: number;
  clientId: string;
  topics: string[];
  groups: string[];
  /** The ID of the rule that affected it. */
  fault: number | null;
}

/** A temporary cluster, which is not durable. It ends with `stop`, or with this process. */
export interface Cluster {
  /** Each node's `host:port`. */
  readonly brokers: string[];
  /** The same, separated by commas. */
  readonly bootstrapServers: string;
  readonly schemaRegistryUrl: string;
  readonly consoleUrl: string;
  readonly devUrl: string;
  /** The end of what the brokers have logged: by default, warnings and errors. */
  readonly log: string;
  /** Adds a rule and returns its ID. With `after`, the broker applies the request first. */
  addFault(fault: Fault): Promise<number>;
  /** Returns how many requests a rule has affected. */
  hits(rule: number): Promise<number>;
  /** Removes all rules, or one. */
  clearFaults(rule?: number): Promise<void>;
  /** Lists the requests since the start or `clearRequests`. Fails if they were too many to keep. */
  requests(filter?: RequestFilter): Promise<Request[]>;
  clearRequests(): Promise<void>;
  /** Stops a node after it has handed over its partitions, or kills it. The IDs start at 1. */
  stopNode(node: number, options?: { kill?: boolean }): Promise<void>;
  /** Starts a stopped node, with its data and its ports. */
  startNode(node: number): Promise<void>;
  /** Moves a partition's leader, by default to the next running node, and returns the new leader. */
  moveLeader(move: { topic: string; partition?: number; to?: number }): Promise<number>;
  /** Moves a coordinator, and returns the new one. */
  moveCoordinator(move: ({ group: string } | { transactionalId: string }) & { to?: number }): Promise<number>;
  /** Compacts a topic now, including its active segments. */
  compact(topic: string): Promise<void>;
  /** Deletes a topic's expired segments now. */
  applyRetention(topic: string): Promise<void>;
  /** Stops the cluster and deletes its data. */
  stop(): Promise<void>;
}

/** Resolves once the cluster accepts records. */
export function startCluster(options?: ClusterOptions): Promise<Cluster>;

/** Returns the path of this package's binary for this machine. */
export function binaryPath(): string;
