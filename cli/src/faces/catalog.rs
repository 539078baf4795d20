//! The table of Kafka-compatible tools.

use super::{
    Face, Work, acls, broker_api_versions, client_metrics, cluster, configs, console_consumer, console_producer,
    consumer_groups, consumer_perf_test, cub, delegation_tokens, delete_records, dump_log, e2e_latency, features,
    get_offsets, groups, leader_election, log_dirs, metadata_quorum, producer_perf_test, reassign_partitions,
    server_start, storage, topics, transactions, verifiable_consumer, verifiable_producer,
};

/// Declares a stub for an unimplemented tool. The stub fails and prints `instead`, which names the alternative.
const fn absent(name: &'static str, instead: &'static str) -> Face {
    Face { name, purpose: instead, flags: &[], work: Work::Absent(instead) }
}

/// Declares a no-op tool that exists because scripts call it.
const fn nothing(name: &'static str, why: &'static str) -> Face {
    Face { name, purpose: why, flags: &[], work: Work::Nothing(why) }
}

/// Sorted by name.
pub(crate) static FACES: &[Face] = &[
    absent(
        "connect-distributed",
        "Kafka Connect works unmodified: run it from the Apache Kafka distribution, with bootstrap.servers set to \
         this cluster",
    ),
    absent(
        "connect-mirror-maker",
        "MirrorMaker works unmodified: run it from the Apache Kafka distribution, with this cluster in its \
         properties file",
    ),
    absent(
        "connect-standalone",
        "Kafka Connect works unmodified: run it from the Apache Kafka distribution, with bootstrap.servers set to \
         this cluster",
    ),
    Face {
        name: "cub",
        purpose: "`cub kafka-ready -b HOST:PORT BROKERS SECONDS` waits until that number of brokers is available",
        flags: cub::FLAGS,
        work: Work::Online(|parsed| Box::pin(cub::run(parsed))),
    },
    Face {
        name: "kafka-acls",
        purpose: "add, remove and list ACLs",
        flags: acls::FLAGS,
        work: Work::Online(|parsed| Box::pin(acls::run(parsed))),
    },
    Face {
        name: "kafka-avro-console-consumer",
        purpose: "consume records and decode them with their schemas",
        flags: console_consumer::FLAGS,
        work: Work::Online(|parsed| Box::pin(console_consumer::run_with_schemas(parsed))),
    },
    Face {
        name: "kafka-avro-console-producer",
        purpose: "produce each line of standard input using an Avro schema",
        flags: console_producer::FLAGS,
        work: Work::Online(|parsed| Box::pin(console_producer::run_with_avro(parsed))),
    },
    Face {
        name: "kafka-broker-api-versions",
        purpose: "list the APIs and versions that each broker supports",
        flags: broker_api_versions::FLAGS,
        work: Work::Online(|parsed| Box::pin(broker_api_versions::run(parsed))),
    },
    Face {
        name: "kafka-client-metrics",
        purpose: "manage client metrics subscriptions",
        flags: client_metrics::FLAGS,
        work: Work::Online(|parsed| Box::pin(client_metrics::run(parsed))),
    },
    Face {
        name: "kafka-cluster",
        purpose: "show the cluster ID and the broker endpoints",
        flags: cluster::FLAGS,
        work: Work::Online(|parsed| Box::pin(cluster::run(parsed))),
    },
    Face {
        name: "kafka-configs",
        purpose: "describe and alter the configuration of topics, brokers and groups",
        flags: configs::FLAGS,
        work: Work::Online(|parsed| Box::pin(configs::run(parsed))),
    },
    Face {
        name: "kafka-console-consumer",
        purpose: "consume records and print them",
        flags: console_consumer::FLAGS,
        work: Work::Online(|parsed| Box::pin(console_consumer::run(parsed))),
    },
    Face {
        name: "kafka-console-producer",
        purpose: "produce each line of standard input as a record",
        flags: console_producer::FLAGS,
        work: Work::Online(|parsed| Box::pin(console_producer::run(parsed))),
    },
    absent(
        "kafka-console-share-consumer",
        "share groups are not supported; use kafka-console-consumer --group to read with a consumer group",
    ),
    Face {
        name: "kafka-consumer-groups",
        purpose: "list, describe, reset and delete consumer groups",
        flags: consumer_groups::FLAGS,
        work: Work::Online(|parsed| Box::pin(consumer_groups::run(parsed))),
    },
    Face {
        name: "kafka-consumer-perf-test",
        purpose: "measure consumer throughput",
        flags: consumer_perf_test::FLAGS,
        work: Work::Online(|parsed| Box::pin(consumer_perf_test::run(parsed))),
    },
    Face {
        name: "kafka-delegation-tokens",
        purpose: "create, renew, expire and describe delegation tokens",
        flags: delegation_tokens::FLAGS,
        work: Work::Online(|parsed| Box::pin(delegation_tokens::run(parsed))),
    },
    Face {
        name: "kafka-delete-records",
        purpose: "delete the records before an offset",
        flags: delete_records::FLAGS,
        work: Work::Online(|parsed| Box::pin(delete_records::run(parsed))),
    },
    Face {
        name: "kafka-dump-log",
        purpose: "show the batches and records of segment files",
        flags: dump_log::FLAGS,
        work: Work::Offline(dump_log::run),
    },
    Face {
        name: "kafka-e2e-latency",
        purpose: "measure end-to-end latency from producer to consumer",
        flags: e2e_latency::FLAGS,
        work: Work::Online(|parsed| Box::pin(e2e_latency::run(parsed))),
    },
    Face {
        name: "kafka-features",
        purpose: "describe and change feature versions",
        flags: features::FLAGS,
        work: Work::Online(|parsed| Box::pin(features::run(parsed))),
    },
    Face {
        name: "kafka-get-offsets",
        purpose: "show the earliest, latest or timestamp-based offsets of partitions",
        flags: get_offsets::FLAGS,
        work: Work::Online(|parsed| Box::pin(get_offsets::run(parsed))),
    },
    Face {
        name: "kafka-groups",
        purpose: "list groups of every type",
        flags: groups::FLAGS,
        work: Work::Online(|parsed| Box::pin(groups::run(parsed))),
    },
    absent("kafka-jmx", "JMX is not supported; scrape the same metrics from /metrics"),
    Face {
        name: "kafka-json-schema-console-consumer",
        purpose: "consume records and decode them with their schemas",
        flags: console_consumer::FLAGS,
        work: Work::Online(|parsed| Box::pin(console_consumer::run_with_schemas(parsed))),
    },
    Face {
        name: "kafka-json-schema-console-producer",
        purpose: "produce each line of standard input using a JSON Schema",
        flags: console_producer::FLAGS,
        work: Work::Online(|parsed| Box::pin(console_producer::run_with_json_schema(parsed))),
    },
    Face {
        name: "kafka-leader-election",
        purpose: "trigger preferred or unclean leader election",
        flags: leader_election::FLAGS,
        work: Work::Online(|parsed| Box::pin(leader_election::run(parsed))),
    },
    Face {
        name: "kafka-log-dirs",
        purpose: "show log directory usage by broker and partition",
        flags: log_dirs::FLAGS,
        work: Work::Online(|parsed| Box::pin(log_dirs::run(parsed))),
    },
    Face {
        name: "kafka-metadata-quorum",
        purpose: "describe the metadata quorum",
        flags: metadata_quorum::FLAGS,
        work: Work::Online(|parsed| Box::pin(metadata_quorum::run(parsed))),
    },
    absent(
        "kafka-metadata-shell",
        "the metadata log is not in Kafka's format; use kafka-topics --describe and kafka-configs --describe",
    ),
    absent(
        "kafka-mirror-maker",
        "MirrorMaker works unmodified: run it from the Apache Kafka distribution, with this cluster in its \
         properties file",
    ),
    Face {
        name: "kafka-producer-perf-test",
        purpose: "measure producer throughput and latency",
        flags: producer_perf_test::FLAGS,
        work: Work::Online(|parsed| Box::pin(producer_perf_test::run(parsed))),
    },
    Face {
        name: "kafka-protobuf-console-consumer",
        purpose: "consume records and decode them with their schemas",
        flags: console_consumer::FLAGS,
        work: Work::Online(|parsed| Box::pin(console_consumer::run_with_schemas(parsed))),
    },
    Face {
        name: "kafka-protobuf-console-producer",
        purpose: "produce each line of standard input using a Protobuf schema",
        flags: console_producer::FLAGS,
        work: Work::Online(|parsed| Box::pin(console_producer::run_with_protobuf(parsed))),
    },
    Face {
        name: "kafka-reassign-partitions",
        purpose: "reassign partition replicas to other brokers",
        flags: reassign_partitions::FLAGS,
        work: Work::Online(|parsed| Box::pin(reassign_partitions::run(parsed))),
    },
    absent("kafka-replica-verification", "run ottla doctor to list under-replicated partitions"),
    absent("kafka-run-class", "Ottla does not use a JVM; run the tool by its name, such as kafka-topics"),
    Face {
        name: "kafka-server-start",
        purpose: "run a broker: kafka-server-start FILE --override key=value",
        flags: server_start::FLAGS,
        work: Work::Broker,
    },
    Face {
        name: "kafka-server-stop",
        purpose: "stop the brokers on this machine",
        flags: server_start::STOP_FLAGS,
        work: Work::Offline(server_start::stop),
    },
    absent("kafka-share-groups", "share groups are not supported; use kafka-consumer-groups for consumer groups"),
    Face {
        name: "kafka-storage",
        purpose: "format log directories with a cluster ID, generate an ID (random-uuid), or inspect directories (info)",
        flags: storage::FLAGS,
        work: Work::Ahead(storage::run),
    },
    absent(
        "kafka-streams-application-reset",
        "run it from the Apache Kafka distribution, or reset a group's offsets with kafka-consumer-groups \
         --reset-offsets",
    ),
    absent("kafka-streams-groups", "streams groups are not supported; use kafka-consumer-groups for consumer groups"),
    Face {
        name: "kafka-topics",
        purpose: "create, list, describe, alter and delete topics",
        flags: topics::FLAGS,
        work: Work::Online(|parsed| Box::pin(topics::run(parsed))),
    },
    Face {
        name: "kafka-transactions",
        purpose: "list and describe transactions, and find and abort hanging transactions",
        flags: transactions::FLAGS,
        work: Work::Online(|parsed| Box::pin(transactions::run(parsed))),
    },
    Face {
        name: "kafka-verifiable-consumer",
        purpose: "consume as a group member and print every event as JSON",
        flags: verifiable_consumer::FLAGS,
        work: Work::Online(|parsed| Box::pin(verifiable_consumer::run(parsed))),
    },
    Face {
        name: "kafka-verifiable-producer",
        purpose: "produce increasing integers and print the result of each as JSON",
        flags: verifiable_producer::FLAGS,
        work: Work::Online(|parsed| Box::pin(verifiable_producer::run(parsed))),
    },
    absent("zookeeper-security-migration", "Ottla does not use ZooKeeper"),
    nothing("zookeeper-server-start", "nothing to start: Ottla stores its own metadata and does not use ZooKeeper"),
    nothing("zookeeper-server-stop", "nothing to stop: Ottla stores its own metadata and does not use ZooKeeper"),
    absent("zookeeper-shell", "Ottla does not use ZooKeeper; use kafka-topics and kafka-configs to view the metadata"),
];
