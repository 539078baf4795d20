//! Authorizes access to a Schema Registry subject with the ACLs of the subject's topic.

use access::authz::{AccessControl, Caller};
use registry::{Operation as Action, Permission};
use state::acl::{Operation, Resource};

/// Returns a subject's topic under the default naming strategy: `orders-value` belongs to `orders`. A subject named
/// after a record type is treated as a topic of that name, so that prefixed ACLs can match it.
pub(super) fn subject_topic(subject: &str) -> &str {
    // Strip the context prefix, as in `:.staging:orders-value`.
    let name = subject.strip_prefix(':').and_then(|rest| rest.split_once(':')).map_or(subject, |(_, name)| name);
    name.strip_suffix("-value").or_else(|| name.strip_suffix("-key")).unwrap_or(name)
}

/// Whether the caller has the given permission.
pub(super) fn is_authorized(authorizer: &AccessControl, caller: Caller<'_>, permission: &Permission) -> bool {
    // Reading needs only Describe, which producers and consumers have on their topics. The other actions map to the
    // matching topic operations.
    let (topic_operation, cluster_operation) = match permission.operation {
        Action::Read => (Operation::Describe, Operation::Describe),
        Action::Write => (Operation::Write, Operation::Alter),
        Action::Delete => (Operation::Delete, Operation::Alter),
        Action::ReadConfig => (Operation::DescribeConfigs, Operation::DescribeConfigs),
        Action::WriteConfig => (Operation::AlterConfigs, Operation::AlterConfigs),
    };
    let is_allowed = |subject: &String| {
        authorizer.authorize_quietly(caller, topic_operation, Resource::topic(subject_topic(subject)))
    };
    match permission.subjects.first() {
        None => authorizer.authorize(caller, cluster_operation, Resource::CLUSTER),
        // Access to any one of the listed subjects is enough. A denial is logged once, for the first subject.
        Some(first) => {
            permission.subjects.iter().any(is_allowed)
                || authorizer.authorize(caller, topic_operation, Resource::topic(subject_topic(first)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subject_names_map_to_topics() {
        let cases = [
            ("orders-value", "orders"),
            ("orders-key", "orders"),
            (":.staging:orders-value", "orders"),
            ("com.acme.Order", "com.acme.Order"),
            ("orders-com.acme.Order", "orders-com.acme.Order"),
            (":broken", ":broken"),
        ];
        for (subject, topic) in cases {
            assert_eq!(subject_topic(subject), topic, "{subject}");
        }
    }
}
