//! Intentional differences in ACLs and credentials.

use crate::known_differences::{ALL_VERSIONS, KnownDifference};

pub(crate) const SECURITY: &[KnownDifference] = &[
    KnownDifference {
        scenario: "security: create an ACL ",
        api: "CreateAcls",
        versions: ALL_VERSIONS,
        path: "error_code",
        kafka: "UNKNOWN_SERVER_ERROR",
        ottla: &["INVALID_REQUEST"],
        reason: "Kafka reports a server error for an invalid ACL whose type, pattern, operation or permission is ANY",
    },
    KnownDifference {
        scenario: "security: credentials: both mechanisms at once",
        api: "AlterUserScramCredentials",
        versions: ALL_VERSIONS,
        path: "results[e].error_code",
        kafka: "DUPLICATE_RESOURCE",
        ottla: &["NONE"],
        reason: "Ottla accepts both mechanisms for a user in one request; Kafka accepts only one",
    },
    KnownDifference {
        scenario: "security: credentials: both mechanisms at once",
        api: "AlterUserScramCredentials",
        versions: ALL_VERSIONS,
        path: "results[e].error_message",
        kafka: "<words>",
        ottla: &["None"],
        reason: "Ottla accepts both mechanisms for a user in one request; Kafka accepts only one",
    },
];
