//! The table of Kafka-compatible tools.

use super::{
    KafkaTool, Runner, acls, broker_api_versions, client_metrics, cluster, configs, console_consumer, console_producer,
    console_share_consumer, consumer_groups, consumer_perf_test, cub_kafka_ready, delegation_tokens, delete_records,
    dump_log, e2e_latency, features, get_offsets, groups, leader_election, log_dirs, metadata_quorum,
    producer_perf_test, reassign_partitions, server_start, share_consumer_perf_test, share_groups, storage,
    streams_groups, topics, transactions, verifiable_consumer, verifiable_producer,
};

/// Declares a stub for an unimplemented tool. The stub fails and prints `alternative`, which says what to use instead.
const fn stub(name: &'static str, alternative: &'static str) -> KafkaTool {
    KafkaTool { name, purpose: alternative, flags: &[], runner: Runner::Unimplemented(alternative) }
}

/// Declares a no-op tool that exists because scripts call it.
const fn no_op(name: &'static str, reason: &'static str) -> KafkaTool {
    KafkaTool { name, purpose: reason, flags: &[], runner: Runner::NoOp(reason) }
}

/// All Kafka-compatible tools, sorted by name.
pub static KAFKA_TOOLS: &[KafkaTool] = &[
    stub(
        "connect-distributed",
        "Kafka Connect works unmodified: run it from the Apache Kafka distribution, with bootstrap.servers set to \
         this cluster",
    ),
    stub(
        "connect-mirror-maker",
        "MirrorMaker works unmodified: run it from the Apache Kafka distribution, with this cluster in its \
         properties file",
    ),
    stub(
        "connect-standalone",
        "Kafka Connect works unmodified: run it from the Apache Kafka distribution, with bootstrap.servers set to \
         this cluster",
    ),
    KafkaTool {
        name: "cub",
        purpose: "`cub kafka-ready -b HOST:PORT BROKERS SECONDS` waits until that number of brokers is available",
        flags: cub_kafka_ready::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(cub_kafka_ready::run(parsed))),
    },
    KafkaTool {
        name: "kafka-acls",
        purpose: "add, remove and list ACLs",
        flags: acls::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(acls::run(parsed))),
    },
    KafkaTool {
        name: "kafka-avro-console-consumer",
        purpose: "consume records and decode them with their schemas",
        flags: console_consumer::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(console_consumer::run_with_schemas(parsed))),
    },
    KafkaTool {
        name: "kafka-avro-console-producer",
        purpose: "produce each line of standard input using an Avro schema",
        flags: console_producer::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(console_producer::run_with_avro(parsed))),
    },
    KafkaTool {
        name: "kafka-broker-api-versions",
        purpose: "list the APIs and versions that each broker supports",
        flags: broker_api_versions::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(broker_api_versions::run(parsed))),
    },
    KafkaTool {
        name: "kafka-client-metrics",
        purpose: "manage client metrics subscriptions",
        flags: client_metrics::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(client_metrics::run(parsed))),
    },
    KafkaTool {
        name: "kafka-cluster",
        purpose: "show the cluster ID and the broker endpoints",
        flags: cluster::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(cluster::run(parsed))),
    },
    KafkaTool {
        name: "kafka-configs",
        purpose: "describe and alter the configuration of topics, brokers and groups",
        flags: configs::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(configs::run(parsed))),
    },
    KafkaTool {
        name: "kafka-console-consumer",
        purpose: "consume records and print them",
        flags: console_consumer::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(console_consumer::run(parsed))),
    },
    KafkaTool {
        name: "kafka-console-producer",
        purpose: "produce each line of standard input as a record",
        flags: console_producer::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(console_producer::run(parsed))),
    },
    KafkaTool {
        name: "kafka-console-share-consumer",
        purpose: "consume records as a member of a share group and print them",
        flags: console_share_consumer::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(console_share_consumer::run(parsed))),
    },
    KafkaTool {
        name: "kafka-consumer-groups",
        purpose: "list, describe, reset and delete consumer groups",
        flags: consumer_groups::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(consumer_groups::run(parsed))),
    },
    KafkaTool {
        name: "kafka-consumer-perf-test",
        purpose: "measure consumer throughput",
        flags: consumer_perf_test::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(consumer_perf_test::run(parsed))),
    },
    KafkaTool {
        name: "kafka-delegation-tokens",
        purpose: "create, renew, expire and describe delegation tokens",
        flags: delegation_tokens::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(delegation_tokens::run(parsed))),
    },
    KafkaTool {
        name: "kafka-delete-records",
        purpose: "delete the records before an offset",
        flags: delete_records::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(delete_records::run(parsed))),
    },
    KafkaTool {
        name: "kafka-dump-log",
        purpose: "show the batches and records of segment files",
        flags: dump_log::FLAGS,
        runner: Runner::Offline(dump_log::run),
    },
    KafkaTool {
        name: "kafka-e2e-latency",
        purpose: "measure end-to-end latency from producer to consumer",
        flags: e2e_latency::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(e2e_latency::run(parsed))),
    },
    KafkaTool {
        name: "kafka-features",
        purpose: "describe and change feature versions",
        flags: features::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(features::run(parsed))),
    },
    KafkaTool {
        name: "kafka-get-offsets",
        purpose: "show the earliest, latest or timestamp-based offsets of partitions",
        flags: get_offsets::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(get_offsets::run(parsed))),
    },
    KafkaTool {
        name: "kafka-groups",
        purpose: "list groups of every type",
        flags: groups::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(groups::run(parsed))),
    },
    stub("kafka-jmx", "JMX is not supported; scrape the same metrics from /metrics"),
    KafkaTool {
        name: "kafka-json-schema-console-consumer",
        purpose: "consume records and decode them with their schemas",
        flags: console_consumer::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(console_consumer::run_with_schemas(parsed))),
    },
    KafkaTool {
        name: "kafka-json-schema-console-producer",
        purpose: "produce each line of standard input using a JSON Schema",
        flags: console_producer::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(console_producer::run_with_json_schema(parsed))),
    },
    KafkaTool {
        name: "kafka-leader-election",
        purpose: "trigger preferred or unclean leader election",
        flags: leader_election::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(leader_election::run(parsed))),
    },
    KafkaTool {
        name: "kafka-log-dirs",
        purpose: "show log directory usage by broker and partition",
        flags: log_dirs::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(log_dirs::run(parsed))),
    },
    KafkaTool {
        name: "kafka-metadata-quorum",
        purpose: "describe the metadata quorum",
        flags: metadata_quorum::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(metadata_quorum::run(parsed))),
    },
    stub(
        "kafka-metadata-shell",
        "the metadata log is not in Kafka's format; use kafka-topics --describe and kafka-configs --describe",
    ),
    stub(
        "kafka-mirror-maker",
        "MirrorMaker works unmodified: run it from the Apache Kafka distribution, with this cluster in its \
         properties file",
    ),
    KafkaTool {
        name: "kafka-producer-perf-test",
        purpose: "measure producer throughput and latency",
        flags: producer_perf_test::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(producer_perf_test::run(parsed))),
    },
    KafkaTool {
        name: "kafka-protobuf-console-consumer",
        purpose: "consume records and decode them with their schemas",
        flags: console_consumer::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(console_consumer::run_with_schemas(parsed))),
    },
    KafkaTool {
        name: "kafka-protobuf-console-producer",
        purpose: "produce each line of standard input using a Protobuf schema",
        flags: console_producer::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(console_producer::run_with_protobuf(parsed))),
    },
    KafkaTool {
        name: "kafka-reassign-partitions",
        purpose: "reassign partition replicas to other brokers",
        flags: reassign_partitions::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(reassign_partitions::run(parsed))),
    },
    stub("kafka-replica-verification", "run ottla doctor to list under-replicated partitions"),
    stub("kafka-run-class", "Ottla does not use a JVM; run the tool by its name, such as kafka-topics"),
    KafkaTool {
        name: "kafka-server-start",
        purpose: "run a broker: kafka-server-start FILE --override key=value",
        flags: server_start::FLAGS,
        runner: Runner::Broker,
    },
    KafkaTool {
        name: "kafka-server-stop",
        purpose: "stop the brokers on this machine",
        flags: server_start::STOP_FLAGS,
        runner: Runner::StopBrokers,
    },
    KafkaTool {
        name: "kafka-share-consumer-perf-test",
        purpose: "measure the throughput of a share group",
        flags: share_consumer_perf_test::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(share_consumer_perf_test::run(parsed))),
    },
    KafkaTool {
        name: "kafka-share-groups",
        purpose: "list, describe, reset and delete share groups",
        flags: share_groups::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(share_groups::run(parsed))),
    },
    KafkaTool {
        name: "kafka-storage",
        purpose: "format log directories with a cluster ID, generate an ID (random-uuid), or inspect directories (info)",
        flags: storage::FLAGS,
        runner: Runner::Setup(storage::run),
    },
    stub(
        "kafka-streams-application-reset",
        "run it from the Apache Kafka distribution, or reset a group's offsets with kafka-consumer-groups \
         --reset-offsets",
    ),
    KafkaTool {
        name: "kafka-streams-groups",
        purpose: "list, describe, reset and delete streams groups",
        flags: streams_groups::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(streams_groups::run(parsed))),
    },
    KafkaTool {
        name: "kafka-topics",
        purpose: "create, list, describe, alter and delete topics",
        flags: topics::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(topics::run(parsed))),
    },
    KafkaTool {
        name: "kafka-transactions",
        purpose: "list and describe transactions, and find and abort hanging transactions",
        flags: transactions::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(transactions::run(parsed))),
    },
    KafkaTool {
        name: "kafka-verifiable-consumer",
        purpose: "consume as a group member and print every event as JSON",
        flags: verifiable_consumer::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(verifiable_consumer::run(parsed))),
    },
    KafkaTool {
        name: "kafka-verifiable-producer",
        purpose: "produce increasing integers and print the result of each as JSON",
        flags: verifiable_producer::FLAGS,
        runner: Runner::Online(|parsed| Box::pin(verifiable_producer::run(parsed))),
    },
    stub("zookeeper-security-migration", "Ottla does not use ZooKeeper"),
    no_op("zookeeper-server-start", "nothing to start: Ottla stores its own metadata and does not use ZooKeeper"),
    no_op("zookeeper-server-stop", "nothing to stop: Ottla stores its own metadata and does not use ZooKeeper"),
    stub("zookeeper-shell", "Ottla does not use ZooKeeper; use kafka-topics and kafka-configs to view the metadata"),
];
