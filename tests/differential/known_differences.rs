//! Intentional differences from Apache Kafka, with reasons. The test reports an entry as stale if it no longer occurs.

use std::ops::RangeInclusive;

use crate::known_cluster_differences::CLUSTER;
use crate::known_consumer_differences::CONSUMERS;
use crate::known_security_differences::SECURITY;

/// An intentional difference between Ottla's and Apache Kafka's responses. It excuses each observed difference that
/// matches its fields.
#[derive(Debug)]
pub(crate) struct KnownDifference {
    /// A prefix of the difference's label, which has the form "scenario: request". An empty prefix matches all labels.
    pub(crate) scenario: &'static str,
    /// The API name; empty matches all.
    pub(crate) api: &'static str,
    pub(crate) versions: RangeInclusive<i16>,
    /// A substring of the path of the response field that differs.
    pub(crate) path: &'static str,
    /// Substring of Apache Kafka's value.
    pub(crate) kafka: &'static str,
    /// What Ottla must return wherever it differs: `VALUE`, `FIELD: VALUE` or `API.FIELD: VALUE`. `*` matches any text.
    pub(crate) ottla: &'static [&'static str],
    #[allow(dead_code, reason = "read only through Debug, in the report of stale entries")]
    pub(crate) reason: &'static str,
}

/// The name of the random-request scenario. Its differences may or may not occur, depending on the seed.
pub(crate) const RANDOM: &str = "random";
pub(crate) const ALL_VERSIONS: RangeInclusive<i16> = 0..=i16::MAX;

impl KnownDifference {
    pub(crate) fn covers(
        &self,
        scenario: &str,
        api: &str,
        version: i16,
        difference: &(String, String, String),
    ) -> bool {
        let (path, kafka, ottla) = difference;
        scenario.starts_with(self.scenario)
            && (self.api.is_empty() || self.api == api)
            && self.versions.contains(&version)
            && path.contains(self.path)
            && kafka.contains(self.kafka)
            && self.expects(api, path, ottla)
    }

    fn expects(&self, api: &str, path: &str, value: &str) -> bool {
        let field = format!("{}: {value}", last_field(path));
        let forms = [value, &field, &format!("{api}.{field}")];
        self.ottla.iter().any(|pattern| forms.iter().any(|form| matches(pattern, form)))
    }
}

/// `configs` for `results[a.b].configs[c.d]`.
fn last_field(path: &str) -> &str {
    let path = if path.ends_with(']') { path.rsplit_once('[').map_or(path, |(field, _)| field) } else { path };
    path.rsplit('.').next().unwrap_or(path)
}

fn matches(pattern: &str, text: &str) -> bool {
    let Some((head, tail)) = pattern.split_once('*') else { return pattern == text };
    let Some(rest) = text.strip_prefix(head) else { return false };
    (0..=rest.len()).filter_map(|start| rest.get(start..)).any(|rest| matches(tail, rest))
}

/// Returns all known differences, including the cluster, consumer and security ones.
pub(crate) fn all() -> impl Iterator<Item = &'static KnownDifference> {
    GENERAL.iter().chain(CLUSTER).chain(CONSUMERS).chain(SECURITY)
}

/// Both brokers store nothing, but with different error codes.
const REJECTED: &[&str] = &["Produce.error_code: INVALID_RECORD"];
/// Only Ottla stores nothing.
const REJECTED_WHOLE: &[&str] = &[
    "Produce.error_code: INVALID_RECORD",
    "base_offset: -1",
    "high_watermark: 0",
    "last_stable_offset: 0",
    "records: nothing",
    "ListOffsets.error_code: NONE",
];
/// Ottla stores three records with sequential offsets, and finds the second by its timestamp.
const RENUMBERED: &[&str] = &[
    "error_code: NONE",
    "base_offset: 0",
    "high_watermark: 3",
    "last_stable_offset: 3",
    "records: 0..=2 epoch 0 attributes * records 3 deltas [0, 1, 2] bytes * valid true",
    "ListOffsets.offset: 1",
    "ListOffsets.timestamp: *",
    "ListOffsets.leader_epoch: 0",
];
/// Ottla returns the partition's ten records.
const FETCHED_ALL: &[&str] = &[
    "error_code: NONE",
    "high_watermark: 10",
    "last_stable_offset: 10",
    "log_start_offset: 0",
    "aborted_transactions: None",
    "records: * epoch 0 attributes 0x0 records 2 deltas [0, 1] bytes * valid true",
    "responses: {*partition_index: 0, error_code: NONE, high_watermark: 10, *",
];
const TOPIC_TWICE: &[&str] = &[
    "partitions: nothing",
    r#"topics: {name: "at", partitions: [{partition_index: 1, error_code: NONE, * offset: 0, *"#,
];

const GENERAL: &[KnownDifference] = &[
    KnownDifference {
        scenario: "",
        api: "",
        versions: ALL_VERSIONS,
        path: "[ottla.",
        kafka: "nothing",
        ottla: &[r#"{name: "ottla.*"#],
        reason: "Ottla has its own config keys",
    },
    KnownDifference {
        scenario: "",
        api: "",
        versions: ALL_VERSIONS,
        path: "[confluent.",
        kafka: "nothing",
        ottla: &[r#"{name: "confluent.*"#],
        reason: "Ottla supports Confluent's schema validation config keys",
    },
    KnownDifference {
        scenario: "api_versions: software",
        api: "ApiVersions",
        versions: ALL_VERSIONS,
        path: "api_keys",
        kafka: "",
        ottla: &["min_version: 0", "api_keys: nothing"],
        reason: "Ottla advertises only the APIs that it implements",
    },
    KnownDifference {
        scenario: "api_versions: software",
        api: "ApiVersions",
        versions: ALL_VERSIONS,
        path: "features",
        kafka: "",
        ottla: &[
            "finalized_features_epoch: *",
            "finalized_features: nothing",
            "supported_features: nothing",
            r#"finalized_features: {name: "kraft.version", max_version_level: 1, min_version_level: 1}"#,
        ],
        reason: "Ottla advertises only the features that it implements",
    },
    KnownDifference {
        scenario: "",
        api: "",
        versions: ALL_VERSIONS,
        path: "error_message",
        kafka: "None",
        ottla: &["<words>"],
        reason: "Ottla returns an error message where Kafka returns none",
    },
    KnownDifference {
        scenario: "",
        api: "FindCoordinator",
        versions: ALL_VERSIONS,
        path: "error_message",
        kafka: "NONE",
        ottla: &["None"],
        reason: "on success, Ottla returns a null error message and Kafka returns NONE",
    },
    KnownDifference {
        scenario: "",
        api: "DescribeConfigs",
        versions: ALL_VERSIONS,
        path: "error_message",
        kafka: "\"\"",
        ottla: &["None"],
        reason: "on success, Ottla returns a null error message and Kafka an empty one",
    },
    KnownDifference {
        scenario: "",
        api: "CreateTopics",
        versions: ALL_VERSIONS,
        path: "configs[min.insync.replicas].config_source",
        kafka: "3",
        ottla: &["5"],
        reason: "Kafka sets this key cluster-wide for eligible leader replicas (KIP-966); Ottla does not",
    },
    KnownDifference {
        scenario: "",
        api: "DescribeConfigs",
        versions: ALL_VERSIONS,
        path: "configs[min.insync.replicas]",
        kafka: "",
        ottla: &["config_source: 5", "source: 5", "synonyms: nothing", "configs: nothing"],
        reason: "Kafka sets this key cluster-wide for eligible leader replicas (KIP-966); Ottla does not",
    },
    KnownDifference {
        scenario: "topics: create configured with",
        api: "CreateTopics",
        versions: ALL_VERSIONS,
        path: "value",
        kafka: "",
        ottla: &[r#""5000""#, r#""compact,delete""#, r#""true""#],
        reason: "Ottla returns the normalized value, as DescribeConfigs does on both brokers",
    },
    KnownDifference {
        scenario: "metadata: neither id nor name",
        api: "Metadata",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: &[
            "error_code: INVALID_REQUEST",
            "error_code: NONE",
            "name: None",
            "brokers: {node_id: 1, *",
            "cluster_id: <own>",
            "controller_id: 1",
        ],
        reason: "Kafka throws a NullPointerException; Ottla rejects the request as invalid",
    },
    KnownDifference {
        scenario: "metadata: by name and by id at once",
        api: "Metadata",
        versions: ALL_VERSIONS,
        path: "topics[meta.one]",
        kafka: "nothing",
        ottla: &[r#"{error_code: NONE, name: "meta.one", *"#],
        reason: "Kafka ignores topic names if the request contains a topic ID",
    },
    KnownDifference {
        scenario: "metadata: describe invalid names",
        api: "DescribeTopicPartitions",
        versions: ALL_VERSIONS,
        path: "error_code",
        kafka: "UNKNOWN_SERVER_ERROR",
        ottla: &["INVALID_TOPIC_EXCEPTION"],
        reason: "Kafka fails on an invalid name; Ottla returns the same error as for Metadata",
    },
    KnownDifference {
        scenario: "produce: a legacy message format",
        api: "Produce",
        versions: 0..=2,
        path: "",
        kafka: "closed",
        ottla: &[r#"{responses: [{name: "in.old", *{index: 0, error_code: NONE, *"#],
        reason: "Kafka advertises these versions but closes the connection; Ottla supports 0.8 to 0.10 clients",
    },
    KnownDifference {
        scenario: "produce: codec 5",
        api: "Produce",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: &["error_code: UNSUPPORTED_COMPRESSION_TYPE", "log_start_offset: 0"],
        reason: "Kafka fails on an unknown codec; Ottla returns a specific error",
    },
    KnownDifference {
        scenario: "produce: codec 7",
        api: "Produce",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: &["error_code: UNSUPPORTED_COMPRESSION_TYPE", "log_start_offset: 0"],
        reason: "Kafka fails on an unknown codec; Ottla returns a specific error",
    },
    KnownDifference {
        scenario: "produce: invalid gzip data",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: REJECTED,
        reason: "Kafka fails on data that it cannot decompress; Ottla returns a specific error",
    },
    KnownDifference {
        scenario: "produce: invalid snappy data",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: REJECTED,
        reason: "Kafka fails on data that it cannot decompress; Ottla returns a specific error",
    },
    KnownDifference {
        scenario: "produce: invalid lz4 data",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: REJECTED,
        reason: "Kafka fails on data that it cannot decompress; Ottla returns a specific error",
    },
    KnownDifference {
        scenario: "produce: invalid zstd data",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: REJECTED,
        reason: "Kafka fails on data that it cannot decompress; Ottla returns a specific error",
    },
    KnownDifference {
        scenario: "produce: a batch with trailing bytes",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: REJECTED_WHOLE,
        reason: "Ottla rejects trailing bytes after the batch; Kafka silently drops them",
    },
    KnownDifference {
        scenario: "produce: records out of order",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: &["records: * epoch 0 attributes 0x0 records 3 deltas [0, 1, 2] bytes * valid true"],
        reason: "Ottla assigns sequential offsets; Kafka keeps the offset deltas, so consumers skip records",
    },
    KnownDifference {
        scenario: "produce: recompressed",
        api: "Fetch",
        versions: ALL_VERSIONS,
        path: "records",
        kafka: "",
        ottla: &["records: * epoch 0 attributes 0x1 records 3 deltas [0, 1, 2] bytes * valid true"],
        reason: "the deflate implementations compress the same records to different bytes",
    },
    KnownDifference {
        scenario: "produce: as compressed as the topic",
        api: "Fetch",
        versions: ALL_VERSIONS,
        path: "records",
        kafka: "",
        ottla: &["records: * epoch 0 attributes 0x1 records 3 deltas [0, 1, 2] bytes * valid true"],
        reason: "the deflate implementations compress the same records to different bytes",
    },
    KnownDifference {
        scenario: "records: all offsets 0",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: RENUMBERED,
        reason: "Ottla assigns sequential offsets; Kafka keeps the deltas if uncompressed, and otherwise fails",
    },
    KnownDifference {
        scenario: "records: offsets out of order",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: RENUMBERED,
        reason: "Ottla assigns sequential offsets; Kafka keeps the deltas if uncompressed, and otherwise fails",
    },
    KnownDifference {
        scenario: "records: gaps between offsets",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: RENUMBERED,
        reason: "Ottla assigns sequential offsets; Kafka keeps the deltas if uncompressed, and otherwise fails",
    },
    KnownDifference {
        scenario: "records: an offset before the first",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: RENUMBERED,
        reason: "Ottla assigns sequential offsets; Kafka keeps the deltas if uncompressed, and otherwise fails",
    },
    KnownDifference {
        scenario: "records: a length too small",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: REJECTED_WHOLE,
        reason: "Ottla always rejects a wrong record length; Kafka accepts it if compressed, which blocks consumers",
    },
    KnownDifference {
        scenario: "records: a length too large",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: REJECTED_WHOLE,
        reason: "Ottla always rejects a wrong record length; Kafka accepts it if compressed, which blocks consumers",
    },
    KnownDifference {
        scenario: "records: no stream",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: REJECTED,
        reason: "Kafka fails on data that it cannot decompress; Ottla returns a specific error",
    },
    KnownDifference {
        scenario: "records: a truncated stream",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: REJECTED,
        reason: "Kafka fails on data that it cannot decompress; Ottla returns a specific error",
    },
    KnownDifference {
        scenario: "records: a flipped bit, gzip",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: REJECTED,
        reason: "Kafka fails on data that it cannot decompress; Ottla returns a specific error",
    },
    KnownDifference {
        scenario: "records: a flipped bit, snappy",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: RENUMBERED,
        reason: "this stream has no checksum, so the bit changes an offset delta, which Ottla assigns anyway",
    },
    KnownDifference {
        scenario: "records: a flipped bit, zstd",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: RENUMBERED,
        reason: "this stream has no checksum, so the bit changes an offset delta, which Ottla assigns anyway",
    },
    KnownDifference {
        scenario: "records: two streams",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: RENUMBERED,
        reason: "Ottla recompresses a stream that some consumers cannot read; Kafka keeps or rejects it",
    },
    KnownDifference {
        scenario: "records: a stream with trailing bytes",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: &[
            "records: 0..=2 epoch 0 attributes * records 3 deltas [0, 1, 2] bytes * valid true",
            "Produce.error_code: INVALID_RECORD",
        ],
        reason: "Ottla recompresses a stream that some consumers cannot read; Kafka keeps or rejects it",
    },
    KnownDifference {
        scenario: "produce: no partitions",
        api: "Produce",
        versions: ALL_VERSIONS,
        path: "responses[",
        kafka: "nothing",
        ottla: &["{name: *, partition_responses: []}"],
        reason: "Ottla's response includes every requested topic, even one without partitions",
    },
    KnownDifference {
        scenario: "produce: one partition twice",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: &[
            "partition_responses: {index: 5, error_code: NONE, *",
            "base_offset: *0",
            "base_offset: *2",
            "base_offset: *4",
            "base_offset: *6",
            "base_offset: *8",
        ],
        reason: "no client sends this; Ottla appends and acknowledges both batches",
    },
    KnownDifference {
        scenario: "produce: one topic in two parts",
        api: "",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: &["partition_responses: nothing", "responses: {*partition_responses: [{index: 7, error_code: NONE, *"],
        reason: "no client sends this; Ottla's response mirrors the structure of the request",
    },
    KnownDifference {
        scenario: "produce: sequence: ",
        api: "Produce",
        versions: ALL_VERSIONS,
        path: "log_append_time_ms",
        kafka: "<above 0>",
        ottla: &["-1"],
        reason: "Ottla returns the same response for a duplicate batch as for the original",
    },
    KnownDifference {
        scenario: "transactions: ",
        api: "Produce",
        versions: ALL_VERSIONS,
        path: "log_append_time_ms",
        kafka: "<above 0>",
        ottla: &["-1"],
        reason: "Ottla returns the same response for a duplicate batch as for the original",
    },
    KnownDifference {
        scenario: "produce: a producer epoch of -1",
        api: "Produce",
        versions: ALL_VERSIONS,
        path: "log_append_time_ms",
        kafka: "<above 0>",
        ottla: &["-1"],
        reason: "Ottla returns the same response for a duplicate batch as for the original",
    },
    KnownDifference {
        scenario: "fetch: isolation level 2",
        api: "Fetch",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: FETCHED_ALL,
        reason: "Kafka fails on the out-of-range value; Ottla clamps it",
    },
    KnownDifference {
        scenario: "fetch: isolation level -1",
        api: "Fetch",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: FETCHED_ALL,
        reason: "Kafka fails on the out-of-range value; Ottla clamps it",
    },
    KnownDifference {
        scenario: "fetch: at most -1 bytes",
        api: "Fetch",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: &[
            "error_code: NONE",
            "high_watermark: 10",
            "high_watermark: 7",
            "last_stable_offset: 10",
            "last_stable_offset: 7",
            "log_start_offset: 0",
            "records: 0..=1 epoch 0 attributes 0x0 records 2 deltas [0, 1] bytes * valid true",
        ],
        reason: "Kafka fails on the out-of-range value; Ottla clamps it",
    },
    KnownDifference {
        scenario: "offsets: one topic twice",
        api: "ListOffsets",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: TOPIC_TWICE,
        reason: "no client sends this; Ottla's response mirrors the structure of the request",
    },
    KnownDifference {
        scenario: "offsets after deletion: one topic twice",
        api: "ListOffsets",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: TOPIC_TWICE,
        reason: "no client sends this; Ottla's response mirrors the structure of the request",
    },
    KnownDifference {
        scenario: "offsets after deletion: timestamp -3",
        api: "ListOffsets",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: &["offset: 7"],
        reason: "Kafka returns the offset of a deleted record",
    },
    KnownDifference {
        scenario: "configs: change: an unknown operation",
        api: "IncrementalAlterConfigs",
        versions: ALL_VERSIONS,
        path: "error_code",
        kafka: "UNKNOWN_SERVER_ERROR",
        ottla: &["INVALID_REQUEST"],
        reason: "Kafka reports a server error for an invalid request",
    },
    KnownDifference {
        scenario: "configs: change: a negative operation",
        api: "IncrementalAlterConfigs",
        versions: ALL_VERSIONS,
        path: "error_code",
        kafka: "UNKNOWN_SERVER_ERROR",
        ottla: &["INVALID_REQUEST"],
        reason: "Kafka reports a server error for an invalid request",
    },
    KnownDifference {
        scenario: "commits: delete offsets: no partitions",
        api: "OffsetDelete",
        versions: ALL_VERSIONS,
        path: "topics[read]",
        kafka: "nothing",
        ottla: &[r#"{name: "read", partitions: []}"#],
        reason: "Ottla's response includes every requested topic, even one without partitions",
    },
    KnownDifference {
        scenario: "",
        api: "",
        versions: ALL_VERSIONS,
        path: "error_message",
        kafka: "\"\"",
        ottla: &["<words>"],
        reason: "Ottla returns an error message where Kafka returns none",
    },
    KnownDifference {
        scenario: "",
        api: "FindCoordinator",
        versions: ALL_VERSIONS,
        path: "error_message",
        kafka: "\"\"",
        ottla: &["None"],
        reason: "Ottla encodes an absent error message as null, and Kafka as an empty string",
    },
    KnownDifference {
        scenario: "",
        api: "DescribeClientQuotas",
        versions: ALL_VERSIONS,
        path: "error_message",
        kafka: "\"\"",
        ottla: &["None"],
        reason: "Ottla encodes an absent error message as null, and Kafka as an empty string",
    },
    KnownDifference {
        scenario: "",
        api: "DescribeUserScramCredentials",
        versions: ALL_VERSIONS,
        path: "error_message",
        kafka: "\"\"",
        ottla: &["None"],
        reason: "Ottla encodes an absent error message as null, and Kafka as an empty string",
    },
    KnownDifference {
        scenario: "fetch: good and bad ones",
        api: "Fetch",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: &["responses: nothing", "partitions: {partition_index: 9, error_code: UNKNOWN_TOPIC_OR_PARTITION, *"],
        reason: "Kafka lists failed partitions first, so a topic may appear twice in its response",
    },
    KnownDifference {
        scenario: "fetch: one partition twice",
        api: "Fetch",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "",
        ottla: &[
            "records: 0..=1 epoch 0 attributes 0x0 records 2 deltas [0, 1] bytes * valid true",
            "records: 2..=3 epoch 0 attributes 0x0 records 2 deltas [0, 1] bytes * valid true",
            "records: 4..=6 epoch 0 attributes 0x3 records 3 deltas [0, 1, 2] bytes * valid true",
            "partitions: {partition_index: 1, error_code: NONE, high_watermark: 7, *",
        ],
        reason: "no client sends this; Ottla's response mirrors the structure of the request",
    },
    KnownDifference {
        scenario: "",
        api: "ListGroups",
        versions: ALL_VERSIONS,
        path: "groups[join.errors]",
        kafka: "join.errors",
        ottla: &["nothing"],
        reason: "Ottla does not create a group for a rejected join",
    },
    KnownDifference {
        scenario: RANDOM,
        api: "Produce",
        versions: ALL_VERSIONS,
        path: "log_append_time_ms",
        kafka: "<above 0>",
        ottla: &["-1"],
        reason: "Ottla returns the same response for a duplicate batch as for the original",
    },
];

#[test]
fn no_entry_accepts_an_arbitrary_response() {
    for known in all() {
        for (path, value) in
            [("error_code", "CORRUPT_MESSAGE"), ("records[0]", "0..=2 epoch 0 valid false"), ("", "closed")]
        {
            assert!(!known.expects(known.api, path, value), "{known:?}");
        }
    }
}

#[test]
fn a_corrupt_batch_that_is_stored_is_no_known_difference() {
    let is_known = |code: &str| {
        let path = "responses[a.b].partition_responses[3].error_code";
        let difference = (path.to_owned(), "UNKNOWN_SERVER_ERROR".to_owned(), code.to_owned());
        all().any(|known| known.covers("records: a flipped bit, gzip", "Produce", 12, &difference))
    };
    assert!(is_known("INVALID_RECORD") && !is_known("NONE"));
}
