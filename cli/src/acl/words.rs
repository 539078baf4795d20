//! Parses and formats users, operations and resources in command-line syntax: `alice`, `produce`, `topic:orders-*`.

use std::collections::BTreeSet;

use crate::admin::acls::{CLUSTER_NAME, EVERYTHING, Operation, Pattern, Place, Resource};

/// The resource types, in the order in which error messages list them.
const KINDS: [(&str, Resource); 5] = [
    ("topic", Resource::TOPIC),
    ("group", Resource::GROUP),
    ("transactional-id", Resource::TRANSACTIONAL_ID),
    ("token", Resource::DELEGATION_TOKEN),
    ("user", Resource::USER),
];

const USER: &str = "User:";

/// A single operation, or a role that covers all the operations of a producer or a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Doing {
    One(Operation),
    Produce,
    Consume,
}

impl Doing {
    pub(super) fn is_role(&self) -> bool {
        !matches!(self, Doing::One(_))
    }

    /// Returns the operations that this value stands for on the resource type, or an error if it does not apply to
    /// that type.
    pub(super) fn operations(&self, resource: Resource) -> Result<BTreeSet<Operation>, String> {
        use Operation as O;
        let known = resource.operations();
        let all: &[Operation] = match (self, resource) {
            (Doing::One(one), _) if *one == O::ALL || known.contains(one) => return Ok(BTreeSet::from([*one])),
            (Doing::Produce, Resource::TOPIC) => &[O::WRITE, O::DESCRIBE, O::CREATE],
            (Doing::Produce, Resource::TRANSACTIONAL_ID) => &[O::WRITE, O::DESCRIBE],
            (Doing::Consume, Resource::TOPIC) => &[O::READ, O::DESCRIBE],
            (Doing::Consume, Resource::GROUP) => &[O::READ],
            _ => {
                let known: Vec<String> = known.iter().map(|operation| shown_operation(*operation)).collect();
                let what = shown_kind(resource);
                return Err(format!(
                    "the operation is not valid for a {what}; valid operations are {} and all",
                    known.join(", ")
                ));
            }
        };
        Ok(all.iter().copied().collect())
    }
}

/// A comma-separated list of operations and roles.
#[derive(Clone, Debug, Default)]
pub(crate) struct Doings(pub(super) Vec<Doing>);

/// The clap value parser for a list of operations and roles.
pub(super) fn doings(text: &str) -> Result<Doings, String> {
    text.split(',').map(doing).collect::<Result<_, _>>().map(Doings)
}

/// The clap value parser for an operation or a role.
pub(crate) fn doing(text: &str) -> Result<Doing, String> {
    match text {
        "produce" => Ok(Doing::Produce),
        "consume" => Ok(Doing::Consume),
        _ => {
            let found = Operation::parse(&text.replace('-', "_")).filter(|operation| *operation != Operation::ANY);
            found.map(Doing::One).ok_or_else(|| {
                "expected produce, consume, all, read, write, create, delete, alter, describe, describe-configs, \
                 alter-configs, cluster-action, idempotent-write, create-tokens or describe-tokens"
                    .into()
            })
        }
    }
}

/// The clap value parser for a resource pattern: `type:name`, `type:prefix*`, `type:*` or `cluster`.
pub(crate) fn place(text: &str) -> Result<Place, String> {
    if text == "cluster" {
        return Ok(Place { resource: Resource::CLUSTER, name: CLUSTER_NAME.into(), pattern: Pattern::LITERAL });
    }
    let wrong = || "expected a resource such as cluster, topic:orders, topic:orders-* or group:billing".to_string();
    let (kind, name) = text.split_once(':').filter(|(_, name)| !name.is_empty()).ok_or_else(wrong)?;
    let (_, resource) = KINDS.into_iter().find(|(known, _)| *known == kind).ok_or_else(|| {
        let known = KINDS.map(|(known, _)| known).join(", ");
        format!("unknown resource type {kind}; valid types are cluster, {known}")
    })?;
    let name = if resource == Resource::USER { principal(name) } else { name.into() };
    Ok(match name.strip_suffix(EVERYTHING) {
        Some(beginning) if !beginning.is_empty() && beginning != USER => {
            Place { resource, name: beginning.into(), pattern: Pattern::PREFIXED }
        }
        _ => Place { resource, name, pattern: Pattern::LITERAL },
    })
}

/// Adds the `User:` prefix unless it is already present.
pub(crate) fn principal(text: &str) -> String {
    if text.starts_with(USER) { text.into() } else { format!("{USER}{text}") }
}

pub(super) fn shown_principal(principal: &str) -> &str {
    match principal.strip_prefix(USER) {
        Some(EVERYTHING) => "all users",
        Some(name) => name,
        None => principal,
    }
}

pub(super) fn shown_operation(operation: Operation) -> String {
    operation.to_string().to_ascii_lowercase().replace('_', "-")
}

fn shown_kind(resource: Resource) -> &'static str {
    KINDS.into_iter().find(|(_, known)| *known == resource).map_or("cluster", |(kind, _)| kind)
}

pub(super) fn shown_place(place: &Place) -> String {
    let end = if place.pattern == Pattern::PREFIXED { EVERYTHING } else { "" };
    match place.resource {
        Resource::CLUSTER => "cluster".into(),
        resource => format!("{}:{}{end}", shown_kind(resource), place.name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resources_are_read_as_they_are_shown() {
        for text in
            ["cluster", "topic:orders", "topic:orders-*", "topic:*", "group:a:b", "transactional-id:x*", "token:t"]
        {
            assert_eq!(shown_place(&place(text).unwrap()), text);
        }
        assert_eq!(place("topic:o*").unwrap().pattern, Pattern::PREFIXED);
        assert_eq!(place("topic:*").unwrap().pattern, Pattern::LITERAL);
        assert_eq!(place("user:alice").unwrap().name, "User:alice");
        for wrong in ["orders", "topic:", "topics:a", "cluster:a"] {
            assert!(place(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn roles_are_what_kafka_makes_of_them() {
        let told = |text: &str, resource| {
            let operations = doing(text).unwrap().operations(resource).unwrap();
            operations.into_iter().map(shown_operation).collect::<Vec<_>>().join(",")
        };
        assert_eq!(told("produce", Resource::TOPIC), "write,create,describe");
        assert_eq!(told("consume", Resource::GROUP), "read");
        assert_eq!(told("alter-configs", Resource::CLUSTER), "alter-configs");
        assert!(doing("consume").unwrap().operations(Resource::CLUSTER).is_err());
        let refused = doing("write").unwrap().operations(Resource::GROUP).unwrap_err();
        assert!(
            refused.starts_with("the operation is not valid for a group; valid operations are read, delete"),
            "{refused}"
        );
        assert!(doing("any").is_err() && doing("reed").is_err());
    }
}
