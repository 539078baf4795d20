//! Intentional differences in ACLs and credentials.

use crate::known::{ALL, Known};

pub(crate) const SECURITY: &[Known] = &[
    Known {
        place: "security: create a rule ",
        api: "CreateAcls",
        versions: ALL,
        path: "error_code",
        kafka: "UNKNOWN_SERVER_ERROR",
        ottla: "INVALID_REQUEST",
        reason: "Kafka fails on a rule of any type, pattern, operation or permission; the request is to blame",
    },
    Known {
        place: "security: credentials: both mechanisms at once",
        api: "AlterUserScramCredentials",
        versions: ALL,
        path: "results[e].error_code",
        kafka: "DUPLICATE_RESOURCE",
        ottla: "NONE",
        reason: "a user may get credentials of both mechanisms at once; Kafka takes one mechanism a request",
    },
    Known {
        place: "security: credentials: both mechanisms at once",
        api: "AlterUserScramCredentials",
        versions: ALL,
        path: "results[e].error_message",
        kafka: "<words>",
        ottla: "None",
        reason: "a user may get credentials of both mechanisms at once; Kafka takes one mechanism a request",
    },
];
