//! Metrics with Kafka's names change by the expected amount for each event.

use std::time::{Duration, Instant};

use client::{Cluster, Connection};
use protocol::messages::MetadataRequest;
use protocol::messages::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, RequestedTopicPartitions};
use protocol::messages::offset_commit::*;
use protocol::messages::offset_delete::*;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::topics::{create_topic, now_ms};

use crate::metrics::{Samples, generate_activity, scrape};

const GROUP_COORDINATOR_PREFIX: &str = "kafka_server_group_coordinator_metrics";
const METADATA_MANAGER_PREFIX: &str = "kafka_coordinator_group_groupmetadatamanager";
/// An OffsetCommit version in which the client sets the retention time.
const RETENTION_VERSION: i16 = 2;

/// Scrapes until all metrics in `wanted` have their expected values.
async fn scrape_until(broker: &BrokerProcess, wanted: &[(String, f64)]) -> Samples {
    let started = Instant::now();
    loop {
        let samples = scrape(broker);
        let Some((name, value)) = wanted.iter().find(|(name, value)| samples.value(name) != *value) else {
            return samples;
        };
        assert!(started.elapsed() < DEADLINE, "[timeout] {name}: {} instead of {value}", samples.value(name));
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Commits offsets for two partitions of `topic` in a group without members. One expires after a millisecond, and the
/// other is deleted explicitly.
pub(crate) async fn commit_expire_and_delete_offsets(connection: &Connection, topic: &str) {
    for (partition_index, retention_time_ms) in [(0, 1), (1, -1)] {
        let partition = OffsetCommitRequestPartition { partition_index, committed_offset: 1, ..Default::default() };
        let topic = OffsetCommitRequestTopic { name: topic.into(), partitions: vec![partition], ..Default::default() };
        let request = OffsetCommitRequest {
            group_id: "passing".into(),
            retention_time_ms,
            topics: vec![topic],
            ..Default::default()
        };
        let response = connection.send_version(&request, RETENTION_VERSION).await.unwrap();
        assert!(!response.topics[0].partitions[0].error_code.is_error(), "{response:?}");
    }
    let partitions = vec![OffsetDeleteRequestPartition { partition_index: 1 }];
    let topics = vec![OffsetDeleteRequestTopic { name: topic.into(), partitions }];
    let response = connection.send(&OffsetDeleteRequest { group_id: "passing".into(), topics }).await.unwrap();
    assert!(!response.error_code.is_error() && !response.topics[0].partitions[0].error_code.is_error(), "{response:?}");
}

/// Joins a consumer-protocol member and reconciles its assignment.
async fn join_and_reconcile(cluster: &Cluster, connection: &Connection, group: &str) {
    let heartbeat = |member_epoch, topic_partitions| ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "one".into(),
        member_epoch,
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["work".into()]),
        topic_partitions: Some(topic_partitions),
        ..Default::default()
    };
    let joined = connection.send(&heartbeat(0, Vec::new())).await.unwrap();
    assert!(!joined.error_code.is_error(), "{joined:?}");
    let owned = RequestedTopicPartitions { topic_id: cluster.topic("work").await.unwrap().id, partitions: vec![0, 1] };
    let reconciled = connection.send(&heartbeat(joined.member_epoch, vec![owned])).await.unwrap();
    assert!(!reconciled.error_code.is_error(), "{reconciled:?}");
}

#[tokio::test]
async fn groups_of_both_protocols_are_counted_with_their_offsets() {
    let broker = BrokerProcess::start(&["offsets.topic.num.partitions=2", "offsets.retention.check.interval.ms=20"]);
    let (cluster, _member) = generate_activity(&broker).await;
    let before = scrape(&broker);
    let connection = cluster.any().await.unwrap();
    join_and_reconcile(&cluster, &connection, "modern").await;
    commit_expire_and_delete_offsets(&connection, "work").await;
    let increased_by = |name: &str, by: f64| {
        (format!("{GROUP_COORDINATOR_PREFIX}_{name}"), before.value(&format!("{GROUP_COORDINATOR_PREFIX}_{name}")) + by)
    };
    let samples = scrape_until(
        &broker,
        &[
            increased_by("offset_commit_count", 2.0),
            increased_by("offset_deletion_count", 1.0),
            increased_by("offset_expiration_count", 1.0),
            increased_by("consumer_group_rebalance_count", 1.0),
            increased_by("offset_count", 0.0),
            (format!("{METADATA_MANAGER_PREFIX}_numgroups"), 2.0),
            (format!("{METADATA_MANAGER_PREFIX}_numgroupsstable"), 2.0),
            (format!("{METADATA_MANAGER_PREFIX}_numgroupsempty"), 0.0),
            (format!("{GROUP_COORDINATOR_PREFIX}_group_count{{protocol=\"classic\"}}"), 1.0),
            (format!("{GROUP_COORDINATOR_PREFIX}_group_count{{protocol=\"consumer\"}}"), 1.0),
            (format!("{GROUP_COORDINATOR_PREFIX}_classic_group_count{{state=\"Stable\"}}"), 1.0),
            (format!("{GROUP_COORDINATOR_PREFIX}_consumer_group_count{{state=\"Stable\"}}"), 1.0),
            (format!("{GROUP_COORDINATOR_PREFIX}_consumer_group_count{{state=\"Reconciling\"}}"), 0.0),
        ],
    )
    .await;
    assert!(samples.value(&format!("{METADATA_MANAGER_PREFIX}_numoffsets")) >= 1.0);
    for suffix in ["offset_commit", "offset_deletion", "offset_expiration", "consumer_group_rebalance"] {
        let rate = samples.value(&format!("{GROUP_COORDINATOR_PREFIX}_{suffix}_rate"));
        assert!(rate > 0.0 && rate < 1.0, "{suffix}: {rate} per second");
    }
}

#[tokio::test]
async fn connection_metrics_are_labelled_by_listener_and_client_software() {
    let broker = BrokerProcess::start(&[]);
    let open = [
        Connection::connect(&broker.address, "one").await.unwrap(),
        Connection::connect(&broker.address, "two").await.unwrap(),
    ];
    open[0].send(&MetadataRequest::default()).await.unwrap();
    let per_listener = |name: &str, value| {
        ["socket_server_metrics", "socketservermetrics"]
            .map(|convention| (format!("kafka_server_{convention}_{name}{{listener=\"PLAINTEXT\"}}"), value))
    };
    let all = |value| {
        ["socket_server_metrics", "socketservermetrics"]
            .map(|convention| (format!("kafka_server_{convention}_connection_count"), value))
    };
    let version = env!("CARGO_PKG_VERSION");
    let software = |value| {
        [
            ("socket_server_metrics_connections_software", ["clientSoftwareName", "clientSoftwareVersion"]),
            ("socketservermetrics_connections", ["client_software_name", "client_software_version"]),
        ]
        .map(|(name, [client, release])| {
            let labels = format!("{client}=\"ottla\",{release}=\"{version}\",listener=\"PLAINTEXT\"");
            (format!("kafka_server_{name}{{{labels}}}"), value)
        })
    };
    // The request count includes the ApiVersions request that each connection sends.
    let wanted = [all(2.0), per_listener("connection_creation_total", 2.0), per_listener("request_total", 3.0)];
    let samples = scrape_until(&broker, &[wanted.concat(), software(2.0).into()].concat()).await;
    for suffix in ["connection_creation_rate", "request_rate", "incoming_byte_rate", "outgoing_byte_rate"] {
        for (name, _) in per_listener(suffix, 0.0) {
            assert!(samples.value(&name) > 0.0, "{name}");
        }
    }
    let [(incoming, _), _] = per_listener("incoming_byte_total", 0.0);
    let [(outgoing, _), _] = per_listener("outgoing_byte_total", 0.0);
    // The ApiVersions response is much larger than its request.
    assert!(samples.value(&incoming) > 60.0 && samples.value(&outgoing) > 2.0 * samples.value(&incoming));

    drop(open);
    let wanted = [all(0.0), per_listener("connection_close_total", 2.0)].concat();
    let samples = scrape_until(&broker, &wanted).await;
    assert!(!samples.0.keys().any(|name| name.contains("=\"ottla\"")), "no client is connected any more");
}

#[tokio::test]
async fn raft_metrics_report_offsets_rates_and_latencies() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let controller = |suffix: &str| format!("kafka_controller_kafkacontroller_{suffix}");
    let before = scrape(&broker);
    create_topic(&cluster, "work", 1, &[]).await;
    let after = scrape(&broker);
    let before_and_after = |name: &str| (before.value(name), after.value(name));
    let (offset, later) = before_and_after(&controller("lastappliedrecordoffset"));
    assert!(later > offset && offset > 0.0, "{offset} {later}");
    let (written_ms, later_ms) = before_and_after(&controller("lastappliedrecordtimestamp"));
    assert!(later_ms >= written_ms && (now_ms() as f64 - later_ms).abs() < 60_000.0, "{written_ms} {later_ms}");
    assert_eq!(after.value(&controller("lastappliedrecordlagms")), 0.0);
    assert_eq!(after.value(&controller("metadataerrorcount")), 0.0);
    for prefix in ["kafka_server_raftmetrics", "kafka_server_raft_metrics"] {
        let (rate, later) = before_and_after(&format!("{prefix}_append_records_rate"));
        assert!(later > rate && rate > 0.0, "{rate} {later}");
        let [mean, longest] = ["avg", "max"].map(|suffix| after.value(&format!("{prefix}_commit_latency_{suffix}")));
        assert!(mean > 0.0 && mean <= longest + 0.001, "{mean} {longest}");
        assert!(after.value(&format!("{prefix}_election_latency_max")) > 0.0);
        assert_eq!(after.value(&format!("{prefix}_log_end_offset")), metadata_log_end_offset(&after));
        assert_eq!(after.value(&format!("{prefix}_current_vote")), 1.0);
    }
}

/// The metadata log end offset, assuming that the last entry has been applied.
fn metadata_log_end_offset(samples: &Samples) -> f64 {
    samples.value("kafka_controller_kafkacontroller_lastappliedrecordoffset") + 1.0
}
