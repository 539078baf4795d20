//! Parses and formats users, operations and resources in command-line syntax: `alice`, `produce`, `topic:orders-*`.

use std::collections::BTreeSet;

use ordered::CollectOrdered;
use toolkit::admin::acls::{CLUSTER_NAME, Operation, Pattern, Resource, ResourcePattern, WILDCARD};

/// The resource types, in the order in which error messages list them.
const RESOURCE_TYPES: [(&str, Resource); 5] = [
    ("topic", Resource::TOPIC),
    ("group", Resource::GROUP),
    ("transactional-id", Resource::TRANSACTIONAL_ID),
    ("token", Resource::DELEGATION_TOKEN),
    ("user", Resource::USER),
];

const USER_PREFIX: &str = "User:";
const GROUP_PREFIX: &str = "Group:";

/// A single operation, or a role that covers all the operations of a producer or a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OperationOrRole {
    Operation(Operation),
    Produce,
    Consume,
}

impl OperationOrRole {
    pub(super) fn is_role(&self) -> bool {
        !matches!(self, OperationOrRole::Operation(_))
    }

    /// Returns the operations that this value stands for on the resource type, or an error if it does not apply to
    /// that type.
    pub(super) fn operations(&self, resource: Resource) -> Result<BTreeSet<Operation>, String> {
        use Operation as O;
        let valid = resource.operations();
        let role_operations: &[Operation] = match (self, resource) {
            (OperationOrRole::Operation(operation), _) if *operation == O::ALL || valid.contains(operation) => {
                return Ok(ordered::set([*operation]));
            }
            (OperationOrRole::Produce, Resource::TOPIC) => &[O::WRITE, O::DESCRIBE, O::CREATE],
            (OperationOrRole::Produce, Resource::TRANSACTIONAL_ID) => &[O::WRITE, O::DESCRIBE],
            (OperationOrRole::Consume, Resource::TOPIC) => &[O::READ, O::DESCRIBE],
            (OperationOrRole::Consume, Resource::GROUP) => &[O::READ],
            _ => {
                let valid: Vec<String> = valid.iter().map(|operation| format_operation(*operation)).collect();
                let type_name = resource_type_name(resource);
                return Err(format!(
                    "the operation is not valid for a {type_name}; valid operations are {} and all",
                    valid.join(", ")
                ));
            }
        };
        Ok(role_operations.iter().copied().collect_set())
    }
}

/// A comma-separated list of operations and roles.
#[derive(Clone, Debug, Default)]
pub(crate) struct OperationList(pub(super) Vec<OperationOrRole>);

/// The clap value parser for a list of operations and roles.
pub(super) fn parse_operation_list(text: &str) -> Result<OperationList, String> {
    text.split(',').map(parse_operation_or_role).collect::<Result<_, _>>().map(OperationList)
}

/// The clap value parser for an operation or a role.
pub(crate) fn parse_operation_or_role(text: &str) -> Result<OperationOrRole, String> {
    match text {
        "produce" => Ok(OperationOrRole::Produce),
        "consume" => Ok(OperationOrRole::Consume),
        _ => {
            let found = Operation::parse(&text.replace('-', "_")).filter(|operation| *operation != Operation::ANY);
            found.map(OperationOrRole::Operation).ok_or_else(|| {
                "expected produce, consume, all, read, write, create, delete, alter, describe, describe-configs, \
                 alter-configs, cluster-action, idempotent-write, create-tokens or describe-tokens"
                    .into()
            })
        }
    }
}

/// The clap value parser for a resource pattern: `type:name`, `type:prefix*`, `type:*` or `cluster`.
pub(crate) fn parse_resource_pattern(text: &str) -> Result<ResourcePattern, String> {
    if text == "cluster" {
        return Ok(ResourcePattern {
            resource_type: Resource::CLUSTER,
            name: CLUSTER_NAME.into(),
            pattern_type: Pattern::LITERAL,
        });
    }
    let syntax_error =
        || "expected a resource such as cluster, topic:orders, topic:orders-* or group:billing".to_string();
    let (kind, name) = text.split_once(':').filter(|(_, name)| !name.is_empty()).ok_or_else(syntax_error)?;
    let (_, resource) = RESOURCE_TYPES.into_iter().find(|(known, _)| *known == kind).ok_or_else(|| {
        let known = RESOURCE_TYPES.map(|(known, _)| known).join(", ");
        format!("unknown resource type {kind}; valid types are cluster, {known}")
    })?;
    let needs_prefix = resource == Resource::USER && !name.starts_with(USER_PREFIX);
    let name = if needs_prefix { format!("{USER_PREFIX}{name}") } else { name.into() };
    Ok(match name.strip_suffix(WILDCARD) {
        Some(prefix) if !prefix.is_empty() && prefix != USER_PREFIX => {
            ResourcePattern { resource_type: resource, name: prefix.into(), pattern_type: Pattern::PREFIXED }
        }
        _ => ResourcePattern { resource_type: resource, name, pattern_type: Pattern::LITERAL },
    })
}

/// Whether `text` starts with a principal type. A colon alone is not enough, because user names such as ARNs and
/// SPIFFE IDs contain colons.
fn has_principal_type(text: &str) -> bool {
    text.starts_with(USER_PREFIX) || text.starts_with(GROUP_PREFIX)
}

/// Adds the `User:` prefix unless `text` already starts with `User:` or `Group:`.
pub(crate) fn principal(text: &str) -> String {
    if has_principal_type(text) { text.into() } else { format!("{USER_PREFIX}{text}") }
}

/// Removes the `User:` prefix, unless the rest would be parsed as a different principal.
pub(crate) fn short_principal(principal: &str) -> &str {
    principal.strip_prefix(USER_PREFIX).filter(|name| !has_principal_type(name)).unwrap_or(principal)
}

pub(super) fn format_principal(principal: &str) -> &str {
    match principal.strip_prefix(USER_PREFIX) {
        Some(WILDCARD) => "all users",
        _ => short_principal(principal),
    }
}

pub(super) fn format_operation(operation: Operation) -> String {
    operation.to_string().to_ascii_lowercase().replace('_', "-")
}

fn resource_type_name(resource: Resource) -> &'static str {
    RESOURCE_TYPES.into_iter().find(|(_, known)| *known == resource).map_or("cluster", |(kind, _)| kind)
}

pub(super) fn format_resource_pattern(pattern: &ResourcePattern) -> String {
    let suffix = if pattern.pattern_type == Pattern::PREFIXED { WILDCARD } else { "" };
    match pattern.resource_type {
        Resource::CLUSTER => "cluster".into(),
        resource => format!("{}:{}{suffix}", resource_type_name(resource), pattern.name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_patterns_round_trip() {
        for text in
            ["cluster", "topic:orders", "topic:orders-*", "topic:*", "group:a:b", "transactional-id:x*", "token:t"]
        {
            assert_eq!(format_resource_pattern(&parse_resource_pattern(text).unwrap()), text);
        }
        assert_eq!(parse_resource_pattern("topic:o*").unwrap().pattern_type, Pattern::PREFIXED);
        assert_eq!(parse_resource_pattern("topic:*").unwrap().pattern_type, Pattern::LITERAL);
        assert_eq!(parse_resource_pattern("user:alice").unwrap().name, "User:alice");
        for wrong in ["orders", "topic:", "topics:a", "cluster:a"] {
            assert!(parse_resource_pattern(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn only_principals_without_a_type_get_the_user_prefix() {
        for (text, expected) in [
            ("alice", "User:alice"),
            ("Group:x", "Group:x"),
            ("User:Group:x", "User:Group:x"),
            ("spiffe://example/app", "User:spiffe://example/app"),
        ] {
            assert_eq!(principal(text), expected);
            assert_eq!(format_principal(expected), text);
        }
        assert_eq!(principal("User:alice"), "User:alice");
    }

    #[test]
    fn roles_expand_to_the_same_operations_as_in_kafka() {
        let expand = |text: &str, resource| {
            let operations = parse_operation_or_role(text).unwrap().operations(resource).unwrap();
            operations.into_iter().map(format_operation).collect::<Vec<_>>().join(",")
        };
        assert_eq!(expand("produce", Resource::TOPIC), "write,create,describe");
        assert_eq!(expand("consume", Resource::GROUP), "read");
        assert_eq!(expand("alter-configs", Resource::CLUSTER), "alter-configs");
        assert!(parse_operation_or_role("consume").unwrap().operations(Resource::CLUSTER).is_err());
        let error = parse_operation_or_role("write").unwrap().operations(Resource::GROUP).unwrap_err();
        assert!(
            error.starts_with("the operation is not valid for a group; valid operations are read, delete"),
            "{error}"
        );
        assert!(parse_operation_or_role("any").is_err() && parse_operation_or_role("reed").is_err());
    }
}
