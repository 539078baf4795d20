//! Every metric must change when its event occurs, or be listed in `COMPAT.md` as constant on a single broker.
//!
//! The test triggers events and scrapes between them. The metrics that never changed must exactly match the lists.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Instant;

use client::{Acks, Cluster, Connection, GroupConfig, GroupConsumer, OutgoingRecord, Producer, StartOffset};
use protocol::ErrorCode;
use protocol::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use protocol::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::records::Codec;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::http_client::get;
use test_support::streams_member::StreamsMember;
use test_support::topics::{create_topic, now_ms, record};
use test_support::transactional_producer::{RawTransactionalProducer, TransactionProtocol};

use crate::full_disk;
use crate::kafka_metric_names::commit_expire_and_delete_offsets;
use crate::metrics::generate_activity;

/// Metrics whose events cannot be triggered here, with the test that covers each.
const COVERED_BY_OTHER_TESTS: &[(&str, &str)] = &[
    ("kafka_log_logmanager_offlinelogdirectorycount", "crash: after_a_failed_flush_nothing_is_acknowledged"),
    ("ottla_log_dir_offline", "crash: after_a_failed_flush_nothing_is_acknowledged"),
    ("ottla_replicas_repaired_total", "cluster: damaged_replicas_are_fetched_again"),
    ("ottla_log_dir_stalled", "cluster: a_node_whose_flushes_hang_gives_up_leadership_and_rejoins"),
    ("ottla_partitions_corrupt", "cluster: the_only_replica_reports_corruption_and_serves_the_rest"),
    ("ottla_scrub_corruptions_total", "cluster: the_only_replica_reports_corruption_and_serves_the_rest"),
    ("ottla_flush_failures_total", "crash: after_a_failed_flush_nothing_is_acknowledged"),
    ("kafka_server_kafkaserver_brokerstate", "broker: broker_states_use_kafka_numbers"),
    ("kafka_server_produce_byte_rate", "quotas: producer_is_throttled_to_its_quota"),
    ("kafka_server_produce_throttle_time", "quotas: producer_is_throttled_to_its_quota"),
    ("kafka_server_fetch_byte_rate", "quotas: consumer_is_throttled_to_its_quota"),
    ("kafka_server_fetch_throttle_time", "quotas: consumer_is_throttled_to_its_quota"),
    ("kafka_server_request_request_time", "quotas: request_percentage_quota_throttles_client"),
    ("kafka_server_request_throttle_time", "quotas: request_percentage_quota_throttles_client"),
    ("kafka_server_controllermutation_mutation_rate", "quotas: controller_mutation_quota_throttles_partition_changes"),
    ("kafka_server_controllermutation_tokens", "quotas: controller_mutation_quota_throttles_partition_changes"),
    ("kafka_server_controllermutation_throttle_time", "quotas: controller_mutation_quota_throttles_partition_changes"),
    (
        "kafka_server_client_metrics_instance_count",
        "client_metrics: pushed_client_metrics_are_exported_while_client_is_connected",
    ),
    ("ottla_telemetry_clients", "client_metrics: pushed_client_metrics_are_exported_while_client_is_connected"),
    ("ottla_telemetry_series", "client_metrics: pushed_client_metrics_are_exported_while_client_is_connected"),
    ("kafka_server_client_metrics_throttle_count", "client_metrics: invalid_telemetry_is_rejected_and_counted"),
    (
        "kafka_server_client_metrics_unknown_subscription_request_count",
        "client_metrics: invalid_telemetry_is_rejected_and_counted",
    ),
    ("ottla_telemetry_dropped_total", "client_metrics: invalid_telemetry_is_rejected_and_counted"),
    (
        "kafka_server_fetchsessioncache_incrementalfetchsessionevictions_total",
        "broker: idle_session_is_evicted_and_counted",
    ),
    (
        "kafka_server_fetchsessioncache_incrementalfetchsessionevictionspersec",
        "broker: idle_session_is_evicted_and_counted",
    ),
    ("kafka_controller_kafkacontroller_metadataerrorcount", "broker: invalid_client_metrics_config_is_counted"),
    ("ottla_journal_written_bytes_total", "journal: journal_restores_records_that_a_power_loss_dropped"),
    ("ottla_connections_throttled_total", "quotas: connection_creation_rate_quota_limits_an_ip"),
    ("ottla_transaction_marker_retries_total", "state: transaction_completes_when_all_markers_are_written"),
    ("ottla_transactional_ids_expired_total", "state: idle_transactional_id_expires"),
    ("ottla_metrics_groups_unanswered_total", "broker: unresponsive_coordinator_counts_as_incomplete_scrape"),
    ("ottla_metrics_transactions_unanswered_total", "broker: unresponsive_coordinator_metrics_are_omitted_and_counted"),
];

/// Limits that change only with a setting, and info metrics whose value is always 1.
const SETTING_METRICS: &[&str] = &[
    "kafka_broker_info",
    "ottla_build_info",
    "ottla_fetch_sessions_max",
    "ottla_memory_budget_bytes",
    "ottla_memory_limit_bytes",
    "process_max_fds",
];

/// Metrics that a test cannot change reliably: page cache misses, and states too brief for a scrape.
const MAY_CHANGE: &[&str] = &[
    // The scrubber (the background check of stored data) may or may not run between two scrapes.
    "ottla_scrub_bytes_total",
    "ottla_scrub_last_pass_timestamp_seconds",
    "ottla_scrub_passes_total",
    "kafka_server_kafkaserver_linux_disk_read_bytes",
    // These two count a transaction only while it is being completed.
    "ottla_transactions_ending",
    "kafka_coordinator_transaction_transactionmarkerchannelmanager_logappendretryqueuesize",
];

/// The observed values of each sample, by metric family.
#[derive(Default)]
struct ObservedValues(BTreeMap<String, BTreeMap<String, BTreeSet<String>>>);

impl ObservedValues {
    fn scrape(&mut self, broker: &BrokerProcess) {
        for path in ["/metrics", "/public_metrics"] {
            let mut family = String::new();
            for line in get(&broker.http_address(), path).body.lines() {
                if let Some(rest) = line.strip_prefix("# TYPE ") {
                    family = rest.split(' ').next().unwrap().to_owned();
                    self.0.entry(family.clone()).or_default();
                } else if !line.starts_with('#') {
                    let (sample, value) = line.rsplit_once(' ').unwrap();
                    // Ignore the labels of per-directory metrics, because the `dir` label differs between brokers.
                    let sample = if sample.contains("{dir=") { family.clone() } else { sample.to_owned() };
                    let samples = self.0.get_mut(&family).unwrap();
                    samples.entry(sample).or_default().insert(value.to_owned());
                }
            }
        }
    }

    fn distinct_values(&self, sample: &str) -> usize {
        let family = sample.split('{').next().unwrap();
        self.0.get(family).and_then(|samples| samples.get(sample)).map_or(0, BTreeSet::len)
    }

    fn unchanged(&self) -> BTreeSet<&str> {
        let has_changed = |samples: &BTreeMap<_, BTreeSet<_>>| samples.values().any(|values| values.len() > 1);
        self.0.iter().filter(|(_, samples)| !has_changed(samples)).map(|(family, _)| family.as_str()).collect()
    }
}

/// The metric names in the table of constants in `COMPAT.md`, with braces expanded.
fn documented_constants() -> BTreeSet<String> {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("COMPAT.md")).unwrap();
    let (_, table) = text.split_once("| Constant with one broker |").expect("COMPAT.md has the table");
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    let cell = |row: &str| row.split('|').nth(1).unwrap().to_owned();
    let names: Vec<String> = rows.map(cell).flat_map(|cell| backticked(&cell)).collect();
    names.iter().flat_map(|name| expand_braces(name)).collect()
}

fn backticked(text: &str) -> Vec<String> {
    text.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

pub(crate) fn expand_braces(name: &str) -> Vec<String> {
    let Some((head, rest)) = name.split_once('{') else { return vec![name.to_owned()] };
    let (choices, tail) = rest.split_once('}').unwrap();
    choices.split(',').flat_map(|choice| expand_braces(&format!("{head}{choice}{tail}"))).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_metric_changes_or_is_documented_as_constant() {
    let mut observed = ObservedValues::default();
    exercise_normal_activity(&mut observed).await;
    exercise_full_disk(&mut observed).await;
    exceed_limits(&mut observed).await;
    let unchanged: BTreeSet<String> = observed.unchanged().into_iter().map(str::to_owned).collect();
    let covered_by_other_tests = COVERED_BY_OTHER_TESTS.iter().map(|(family, _)| (*family).to_owned());
    let expected_constant: BTreeSet<String> = documented_constants()
        .into_iter()
        .chain(covered_by_other_tests)
        .chain(SETTING_METRICS.iter().map(|name| (*name).to_owned()))
        .collect();
    let may_change = |name: &&String| MAY_CHANGE.contains(&name.as_str());
    let unexplained: Vec<_> = unchanged.difference(&expected_constant).filter(|name| !may_change(name)).collect();
    assert!(unexplained.is_empty(), "constant but not documented as such: {unexplained:#?}");
    let wrong: Vec<_> = expected_constant.difference(&unchanged).collect();
    assert!(wrong.is_empty(), "documented as constant, but changed or missing: {wrong:#?}");
    assert!(observed.0.len() > 150, "{} families", observed.0.len());
}

/// Runs all client activity twice, restarts on a corrupt log and waits for the next sampling window of the
/// time-averaged metrics.
async fn exercise_normal_activity(observed: &mut ObservedValues) {
    let broker = BrokerProcess::start(&[
        "offsets.topic.num.partitions=2",
        "offsets.retention.check.interval.ms=20",
        "group.streams.initial.rebalance.delay.ms=0",
        "log.cleaner.backoff.ms=20",
        "log.cleaner.min.cleanable.ratio=0.01",
        "log.roll.ms=50",
        "transaction.state.log.num.partitions=2",
        "transaction.abort.timed.out.transaction.cleanup.interval.ms=20",
    ]);
    observed.scrape(&broker);
    let (cluster, member) = generate_activity(&broker).await;
    create_topic(&cluster, "struck", 1, &[]).await;
    create_topic(&cluster, "latest", 1, &[("cleanup.policy", "compact")]).await;
    create_topic(&cluster, "small", 1, &[("max.message.bytes", "100"), ("segment.bytes", "1048576")]).await;
    let connection = cluster.any().await.unwrap();
    for round in 0..3 {
        exercise_produce_and_fetch(&cluster, &connection, round).await;
        let _incomplete = send_foreign_protocols(&broker);
        observed.scrape(&broker);
    }
    commit_expire_and_delete_offsets(&connection, "work").await;
    exercise_groups_and_admin(&cluster, member).await;
    exercise_streams_group(&broker, &cluster, observed).await;
    exercise_transactions(&broker, &cluster, observed).await;
    leave_requests_pending(&broker, observed).await;
    broker.await_line(&["INFO", "compacted", "latest"]);
    let mut broker = restart_with_corrupt_log(broker, observed).await;
    make_cleaner_fail(&broker, observed).await;
    let started = Instant::now();
    // Time-averaged metrics start a new sampling window every 15 seconds.
    while observed.distinct_values("kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent") < 2 {
        assert!(started.elapsed() < DEADLINE, "[timeout] the worker metrics show no activity");
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        observed.scrape(&broker);
    }
    broker.stop();
}

/// Scrapes a streams group before and after its source topic exists. Its metrics disappear when the empty group expires.
async fn exercise_streams_group(broker: &BrokerProcess, cluster: &Cluster, observed: &mut ObservedValues) {
    let mut member = StreamsMember::new("one");
    member.heartbeat(cluster).await;
    observed.scrape(broker);
    create_topic(cluster, "input", 1, &[]).await;
    member.join_until_assigned(cluster).await;
    observed.scrape(broker);
    member.leave(cluster).await;
}

/// Triggers successful and failed produce and fetch requests.
async fn exercise_produce_and_fetch(cluster: &Cluster, connection: &Connection, round: i64) {
    let mut producer = Producer::new(cluster, Acks::All, Codec::None);
    for value in 0..20 {
        let record = OutgoingRecord {
            key: Some("key".into()),
            value: Some(format!("{round} {value}").into()),
            timestamp_ms: now_ms(),
            ..Default::default()
        };
        producer.send("struck", 0, std::slice::from_ref(&record)).await.unwrap();
        producer.send("latest", 0, &[record]).await.unwrap();
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    producer.send("work", 0, &[record("more")]).await.unwrap();
    let too_large = producer.send("small", 0, &[record(&"x".repeat(200))]).await.unwrap_err();
    assert_eq!(too_large.code(), Some(ErrorCode::MESSAGE_TOO_LARGE));
    for (offset, code) in [(0, ErrorCode::NONE), (1_000_000, ErrorCode::OFFSET_OUT_OF_RANGE)] {
        let response = connection.send_version(&fetch_request("work", offset, 0), 11).await.unwrap();
        assert_eq!(response.responses[0].partitions[0].error_code, code);
    }
}

fn fetch_request(topic: &str, fetch_offset: i64, max_wait_ms: i32) -> FetchRequest {
    let partition = FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() };
    let topic = FetchTopic { topic: topic.into(), partitions: vec![partition], ..Default::default() };
    let min_bytes = i32::from(max_wait_ms > 0);
    // Epoch 0 creates a fetch session.
    FetchRequest {
        max_wait_ms,
        min_bytes,
        max_bytes: 1 << 20,
        session_epoch: 0,
        topics: vec![topic],
        ..Default::default()
    }
}

/// Sends HTTP and TLS to the Kafka port, and leaves one request incomplete.
fn send_foreign_protocols(broker: &BrokerProcess) -> TcpStream {
    for first_bytes in [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0x16, 3, 1, 0, 5, 1, 0, 0, 1, 3]] {
        let mut stream = TcpStream::connect(&broker.address).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        stream.write_all(first_bytes).unwrap();
        let _ = stream.read_to_end(&mut Vec::new());
    }
    let mut incomplete = TcpStream::connect(&broker.address).unwrap();
    incomplete.write_all(&1_000_000_u32.to_be_bytes()).unwrap();
    incomplete.write_all(&[0; 200_000]).unwrap();
    incomplete
}

/// Makes the group commit offsets and lose its members, adds a partition to one topic and deletes the first record of
/// another.
async fn exercise_groups_and_admin(cluster: &Cluster, mut member: GroupConsumer) {
    member.next(DEADLINE).await.unwrap().expect("another record");
    member.commit().await.unwrap();
    member.leave().await.unwrap();
    let config =
        GroupConfig { start: StartOffset::Earliest, commit_interval: None, ..GroupConfig::new("workers", &["struck"]) };
    let mut member = GroupConsumer::new(cluster, config);
    member.next(DEADLINE).await.unwrap().expect("a record of another topic");
    member.commit().await.unwrap();
    member.leave().await.unwrap();
    let connection = cluster.any().await.unwrap();
    let add_partitions = CreatePartitionsTopic { name: "small".into(), count: 2, assignments: None };
    let request = CreatePartitionsRequest { topics: vec![add_partitions], timeout_ms: 10_000, validate_only: false };
    let response = connection.send(&request).await.unwrap();
    assert!(!response.results[0].error_code.is_error(), "{response:?}");
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: 1 }];
    let topics = vec![DeleteRecordsTopic { name: "work".into(), partitions }];
    let response = connection.send(&DeleteRecordsRequest { topics, timeout_ms: 10_000 }).await.unwrap();
    assert!(!response.topics[0].partitions[0].error_code.is_error(), "{response:?}");
}

/// Commits one transaction and lets another time out.
async fn exercise_transactions(broker: &BrokerProcess, cluster: &Cluster, observed: &mut ObservedValues) {
    for (id, timeout_ms, is_committed) in [("one", 60_000, true), ("late", 300, false)] {
        let mut producer = RawTransactionalProducer::init(cluster, id, TransactionProtocol::V2, timeout_ms).await;
        assert_eq!(producer.send("work", 0, &["in a transaction"]).await, ErrorCode::NONE);
        observed.scrape(broker);
        if is_committed {
            assert_eq!(producer.end(true).await, ErrorCode::NONE);
        }
    }
    let started = Instant::now();
    while observed.distinct_values("ottla_transactions_timed_out_total") < 2 {
        assert!(started.elapsed() < DEADLINE, "[timeout] no transaction timed out");
        observed.scrape(broker);
    }
}

/// Leaves a group waiting for its leader's assignment, a group waiting for a member and a fetch waiting for records.
async fn leave_requests_pending(broker: &BrokerProcess, observed: &mut ObservedValues) {
    let (mut connections, mut waiting) = (Vec::new(), Vec::new());
    for (group, expects_response) in [("halfway", true), ("again", true), ("again", false)] {
        let connection = Connection::connect(&broker.address, "halfway").await.unwrap();
        let protocols = vec![JoinGroupRequestProtocol { name: "range".into(), ..Default::default() }];
        let request = JoinGroupRequest {
            group_id: group.into(),
            session_timeout_ms: 60_000,
            rebalance_timeout_ms: 60_000,
            protocol_type: "consumer".into(),
            protocols,
            ..Default::default()
        };
        let joining = tokio::spawn(async move {
            let _ = connection.send_version(&request, 3).await;
            connection
        });
        if expects_response {
            connections.push(joining.await.unwrap());
        } else {
            waiting.push(joining);
        }
    }
    let connection = Connection::connect(&broker.address, "halfway").await.unwrap();
    let joining = ConsumerGroupHeartbeatRequest {
        group_id: "assigned".into(),
        member_id: "one".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["small".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let joined = connection.send(&joining).await.unwrap();
    assert!(!joined.error_code.is_error(), "{joined:?}");
    waiting.push(tokio::spawn(async move {
        let _ = connection.send_version(&fetch_request("small", 0, 60_000), 11).await;
        connection
    }));
    let prefix = "kafka_coordinator_group_groupmetadatamanager_numgroups";
    let wanted = [
        format!("{prefix}completingrebalance"),
        format!("{prefix}preparingrebalance"),
        "kafka_server_delayedoperationpurgatory_purgatorysize{delayedOperation=\"Fetch\"}".to_owned(),
    ];
    let started = Instant::now();
    loop {
        observed.scrape(broker);
        let Some(pending) = wanted.iter().find(|sample| observed.distinct_values(sample) < 2) else { return };
        assert!(started.elapsed() < DEADLINE, "[timeout] {pending} did not change");
    }
}

/// Crashes the broker and corrupts a byte in an inactive segment.
async fn restart_with_corrupt_log(mut broker: BrokerProcess, observed: &mut ObservedValues) -> BrokerProcess {
    observed.scrape(&broker);
    broker.crash();
    let log = broker.data_dir().join("struck-0/00000000000000000000.log");
    let mut bytes = fs::read(&log).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&log, bytes).unwrap();
    // Without the checkpoint, every log is recovered in full.
    let _ = fs::remove_file(broker.data_dir().join("recovery-point-offset-checkpoint"));
    let broker = broker.restart();
    observed.scrape(&broker);
    broker
}

/// Makes the cleaner fail by creating directories at its output paths.
async fn make_cleaner_fail(broker: &BrokerProcess, observed: &mut ObservedValues) {
    let directory = broker.data_dir().join("latest-0");
    let segments = fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    for segment in segments.filter(|name| name.ends_with(".log")) {
        let _ = fs::create_dir(directory.join(format!("{segment}.cleaned")));
    }
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let started = Instant::now();
    while observed.distinct_values("ottla_cleaner_failures_total") < 2 {
        assert!(started.elapsed() < DEADLINE, "[timeout] the cleaner did not fail");
        let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
        let record = OutgoingRecord { key: Some("key".into()), timestamp_ms: now_ms(), ..Default::default() };
        producer.send("latest", 0, &[record]).await.unwrap();
        observed.scrape(broker);
    }
}

/// Fills the disk, to change the metrics that report a full disk.
async fn exercise_full_disk(observed: &mut ObservedValues) {
    let broker = full_disk::start("");
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "full", 1, &[]).await;
    observed.scrape(&broker);
    full_disk::fill(&cluster.any().await.unwrap(), "full", 1 << 19).await;
    full_disk::fill(&cluster.any().await.unwrap(), "full", 4096).await;
    broker.await_line(&["ERROR", "nearly full"]);
    observed.scrape(&broker);
}

/// Exceeds the limits on exported partitions and groups, on connections and on log lines.
async fn exceed_limits(observed: &mut ObservedValues) {
    let settings = ["ottla.metrics.partitions.max=10", "ottla.metrics.groups.max=0", "max.connections=4"];
    let broker = BrokerProcess::start(&settings);
    observed.scrape(&broker);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "wide", 11, &[]).await;
    let mut open: Vec<TcpStream> = Vec::new();
    for _ in 0..300 {
        open.push(TcpStream::connect(&broker.address).unwrap());
    }
    let started = Instant::now();
    while observed.distinct_values("ottla_log_lines_left_out_total") < 2
        || observed.distinct_values("ottla_connections_refused_total") < 2
    {
        assert!(started.elapsed() < DEADLINE, "[timeout] no connection was refused or no log line was suppressed");
        observed.scrape(&broker);
    }
}
