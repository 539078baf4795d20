//! Intentional differences in cluster-level APIs.

use crate::known_differences::{ALL_VERSIONS, KnownDifference};

pub(crate) const CLUSTER: &[KnownDifference] = &[
    KnownDifference {
        scenario: "cluster: ",
        api: "",
        versions: ALL_VERSIONS,
        path: "error_message",
        kafka: "\"\"",
        ottla: &["None"],
        reason: "on success, Ottla returns a null error message and Kafka an empty one",
    },
    KnownDifference {
        scenario: "cluster: the quorum",
        api: "DescribeQuorum",
        versions: ALL_VERSIONS,
        path: "replica_directory_id",
        kafka: "AAAAAAAAAAAAAAAAAAAAAA",
        ottla: &["replica_directory_id: *"],
        reason: "Kafka reports directory IDs only from kraft.version 1; Ottla always reports them",
    },
    KnownDifference {
        scenario: "cluster: the quorum",
        api: "DescribeQuorum",
        versions: ALL_VERSIONS,
        path: "listeners[CONTROLLER]",
        kafka: "CONTROLLER",
        ottla: &["nothing"],
        reason: "a standalone Ottla node has no controller listener",
    },
    KnownDifference {
        scenario: "cluster: features: the current level",
        api: "UpdateFeatures",
        versions: ALL_VERSIONS,
        path: "error_message",
        kafka: "NONE",
        ottla: &["None"],
        reason: "on success, Ottla returns a null error message and Kafka returns NONE",
    },
];
