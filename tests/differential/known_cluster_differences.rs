//! Intentional differences in cluster-level APIs.

use crate::known_differences::{ALL_VERSIONS, KnownDifference};

pub(crate) const CLUSTER: &[KnownDifference] = &[
    KnownDifference {
        scenario: "cluster: ",
        api: "",
        versions: ALL_VERSIONS,
        path: "error_message",
        kafka: "\"\"",
        ottla: "None",
        reason: "success has no message; Kafka sends an empty one",
    },
    KnownDifference {
        scenario: "cluster: the quorum",
        api: "DescribeQuorum",
        versions: ALL_VERSIONS,
        path: "replica_directory_id",
        kafka: "AAAAAAAAAAAAAAAAAAAAAA",
        ottla: "",
        reason: "Kafka knows directories from kraft.version 1 on; here they are always known",
    },
    KnownDifference {
        scenario: "cluster: the quorum",
        api: "DescribeQuorum",
        versions: ALL_VERSIONS,
        path: "listeners[CONTROLLER]",
        kafka: "CONTROLLER",
        ottla: "nothing",
        reason: "the controller has no listener of its own",
    },
    KnownDifference {
        scenario: "cluster: features: a level that it has",
        api: "UpdateFeatures",
        versions: ALL_VERSIONS,
        path: "",
        kafka: "NONE",
        ottla: "",
        reason: "no feature has levels here yet",
    },
];
