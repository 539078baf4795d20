//! Intentional differences in ACLs and credentials.

use crate::known_differences::{ALL_VERSIONS, KnownDifference};

pub(crate) const SECURITY: &[KnownDifference] = &[
    KnownDifference {
        scenario: "security: create a rule ",
        api: "CreateAcls",
        versions: ALL_VERSIONS,
        path: "error_code",
        kafka: "UNKNOWN_SERVER_ERROR",
        ottla: "INVALID_REQUEST",
        reason: "Kafka fails on a rule of any type, pattern, operation or permission; the request is to blame",
    },
    KnownDifference {
        scenario: "security: credentials: both mechanisms at once",
        api: "AlterUserScramCredentials",
        versions: ALL_VERSIONS,
        path: "results[e].error_code",
        kafka: "DUPLICATE_RESOURCE",
        ottla: "NONE",
        reason: "a user may get credentials of both mechanisms at once; Kafka takes one mechanism a request",
    },
    KnownDifference {
        scenario: "security: credentials: both mechanisms at once",
        api: "AlterUserScramCredentials",
        versions: ALL_VERSIONS,
        path: "results[e].error_message",
        kafka: "<words>",
        ottla: "None",
        reason: "a user may get credentials of both mechanisms at once; Kafka takes one mechanism a request",
    },
];
