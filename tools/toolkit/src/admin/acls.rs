//! Describes, creates and deletes ACLs, and formats them as Kafka does.

use std::fmt;

use client::{ClientError, Connection};
use ordered::OrderBy;
use protocol::messages::create_acls::{AclCreation, CreateAclsRequest};
use protocol::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use protocol::messages::describe_acls::DescribeAclsRequest;
use security::escape;

/// The names of an ACL enum's values, indexed by their numeric codes in the Kafka protocol.
type Names = &'static [&'static str];

const RESOURCE_TYPE_NAMES: Names =
    &["UNKNOWN", "ANY", "TOPIC", "GROUP", "CLUSTER", "TRANSACTIONAL_ID", "DELEGATION_TOKEN", "USER"];
const PATTERN_TYPE_NAMES: Names = &["UNKNOWN", "ANY", "MATCH", "LITERAL", "PREFIXED"];
const OPERATION_NAMES: Names = &[
    "UNKNOWN",
    "ANY",
    "ALL",
    "READ",
    "WRITE",
    "CREATE",
    "DELETE",
    "ALTER",
    "DESCRIBE",
    "CLUSTER_ACTION",
    "DESCRIBE_CONFIGS",
    "ALTER_CONFIGS",
    "IDEMPOTENT_WRITE",
    "CREATE_TOKENS",
    "DESCRIBE_TOKENS",
    "TWO_PHASE_COMMIT",
];
const PERMISSION_NAMES: Names = &["UNKNOWN", "ANY", "DENY", "ALLOW"];

/// The fixed name of the cluster resource.
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// The wildcard for resource names and hosts. `User:*` matches all users.
pub const WILDCARD: &str = "*";

macro_rules! code_type {
    ($(#[$about:meta])* $noun:ident $names:ident: $($name:ident $code:literal),*) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $noun(pub i8);

        impl $noun {
            $(pub const $name: $noun = $noun($code);)*
        }

        impl fmt::Display for $noun {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(usize::try_from(self.0).ok().and_then(|place| $names.get(place)).unwrap_or(&$names[0]))
            }
        }
    };
}

code_type! {
    /// An ACL resource type.
    Resource RESOURCE_TYPE_NAMES: ANY 1, TOPIC 2, GROUP 3, CLUSTER 4, TRANSACTIONAL_ID 5, DELEGATION_TOKEN 6, USER 7
}
code_type! {
    /// The pattern type, which determines how an ACL's name is matched against a resource name.
    Pattern PATTERN_TYPE_NAMES: ANY 1, MATCH 2, LITERAL 3, PREFIXED 4
}
code_type! {
    /// An ACL operation.
    Operation OPERATION_NAMES: ANY 1, ALL 2, READ 3, WRITE 4, CREATE 5, DELETE 6, ALTER 7, DESCRIBE 8, CLUSTER_ACTION 9,
        DESCRIBE_CONFIGS 10, ALTER_CONFIGS 11, IDEMPOTENT_WRITE 12, CREATE_TOKENS 13, DESCRIBE_TOKENS 14,
        TWO_PHASE_COMMIT 15
}
code_type! {
    /// An ACL permission type.
    Permission PERMISSION_NAMES: ANY 1, DENY 2, ALLOW 3
}

macro_rules! impl_parse {
    ($($noun:ident $names:ident),*) => {
        $(impl $noun {
            /// Parses a name, ignoring case and underscores.
            pub fn parse(text: &str) -> Option<$noun> {
                let plain = |name: &str| name.replace('_', "").to_ascii_uppercase();
                let found = $names.iter().position(|name| plain(name) == plain(text))?;
                i8::try_from(found).ok().filter(|code| *code > 0).map($noun)
            }
        })*
    };
}

impl_parse!(Resource RESOURCE_TYPE_NAMES, Pattern PATTERN_TYPE_NAMES, Operation OPERATION_NAMES);

impl Resource {
    /// Returns the operations that are valid for this resource type.
    pub fn operations(self) -> &'static [Operation] {
        use Operation as O;
        match self {
            Resource::TOPIC => {
                &[O::READ, O::WRITE, O::CREATE, O::DELETE, O::ALTER, O::DESCRIBE, O::DESCRIBE_CONFIGS, O::ALTER_CONFIGS]
            }
            Resource::GROUP => &[O::READ, O::DELETE, O::DESCRIBE, O::DESCRIBE_CONFIGS, O::ALTER_CONFIGS],
            Resource::CLUSTER => &[
                O::CREATE,
                O::ALTER,
                O::DESCRIBE,
                O::CLUSTER_ACTION,
                O::DESCRIBE_CONFIGS,
                O::ALTER_CONFIGS,
                O::IDEMPOTENT_WRITE,
            ],
            Resource::TRANSACTIONAL_ID => &[O::DESCRIBE, O::WRITE, O::TWO_PHASE_COMMIT],
            Resource::DELEGATION_TOKEN => &[O::DESCRIBE],
            Resource::USER => &[O::CREATE_TOKENS, O::DESCRIBE_TOKENS],
            _ => &[],
        }
    }
}

/// A resource pattern.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResourcePattern {
    pub resource_type: Resource,
    pub name: String,
    pub pattern_type: Pattern,
}

impl fmt::Display for ResourcePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ResourcePattern { resource_type, name, pattern_type } = self;
        let name = escape::line(name);
        write!(f, "ResourcePattern(resourceType={resource_type}, name={name}, patternType={pattern_type})")
    }
}

/// An access control entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccessControlEntry {
    pub principal: String,
    pub host: String,
    pub operation: Operation,
    pub permission: Permission,
}

impl fmt::Display for AccessControlEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AccessControlEntry { principal, host, operation, permission } = self;
        let (principal, host) = (escape::line(principal), escape::line(host));
        write!(f, "(principal={principal}, host={host}, operation={operation}, permissionType={permission})")
    }
}

/// An ACL: an entry and the resources that it applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AclBinding {
    pub pattern: ResourcePattern,
    pub entry: AccessControlEntry,
}

impl AclBinding {
    /// Returns the filter that selects this ACL.
    pub fn into_filter(self) -> AclFilter {
        AclFilter { pattern: Some(self.pattern), entry: Some(self.entry) }
    }
}

/// An ACL filter. A `None` field matches anything.
#[derive(Clone, Debug, Default)]
pub struct AclFilter {
    /// The resources to match. Unlike in an ACL, the pattern type may also be ANY or MATCH.
    pub pattern: Option<ResourcePattern>,
    pub entry: Option<AccessControlEntry>,
}

fn to_wire(AclFilter { pattern, entry }: &AclFilter) -> DeleteAclsFilter {
    DeleteAclsFilter {
        resource_type_filter: pattern.as_ref().map_or(Resource::ANY, |pattern| pattern.resource_type).0,
        resource_name_filter: pattern.as_ref().map(|pattern| pattern.name.clone()),
        pattern_type_filter: pattern.as_ref().map_or(Pattern::ANY, |pattern| pattern.pattern_type).0,
        principal_filter: entry.as_ref().map(|entry| entry.principal.clone()),
        host_filter: entry.as_ref().map(|entry| entry.host.clone()),
        operation: entry.as_ref().map_or(Operation::ANY, |entry| entry.operation).0,
        permission_type: entry.as_ref().map_or(Permission::ANY, |entry| entry.permission).0,
    }
}

/// Returns the ACLs that match the filter, sorted.
pub async fn describe(connection: &Connection, filter: &AclFilter) -> Result<Vec<AclBinding>, ClientError> {
    matching(connection, to_wire(filter)).await
}

/// Returns the ACLs that name exactly this principal, sorted.
pub async fn of_principal(connection: &Connection, principal: &str) -> Result<Vec<AclBinding>, ClientError> {
    matching(
        connection,
        DeleteAclsFilter { principal_filter: Some(principal.into()), ..to_wire(&AclFilter::default()) },
    )
    .await
}

async fn matching(connection: &Connection, filter: DeleteAclsFilter) -> Result<Vec<AclBinding>, ClientError> {
    let request = DescribeAclsRequest {
        resource_type_filter: filter.resource_type_filter,
        resource_name_filter: filter.resource_name_filter,
        pattern_type_filter: filter.pattern_type_filter,
        principal_filter: filter.principal_filter,
        host_filter: filter.host_filter,
        operation: filter.operation,
        permission_type: filter.permission_type,
    };
    let response = connection.send(&request).await?;
    ClientError::check("ACLs", response.error_code, response.error_message)?;
    let mut bindings = Vec::new();
    for resource in response.resources {
        let resource_pattern = ResourcePattern {
            resource_type: Resource(resource.resource_type),
            name: resource.resource_name,
            pattern_type: Pattern(resource.pattern_type),
        };
        bindings.extend(resource.acls.into_iter().map(|acl| {
            let (operation, permission) = (Operation(acl.operation), Permission(acl.permission_type));
            AclBinding {
                pattern: resource_pattern.clone(),
                entry: AccessControlEntry { principal: acl.principal, host: acl.host, operation, permission },
            }
        }));
    }
    bindings.order();
    Ok(bindings)
}

/// Creates ACLs. An ACL that already exists is left unchanged.
///
/// # Errors
/// Returns the first error in the response. The ACLs that the broker accepted are still created.
pub async fn create(connection: &Connection, bindings: &[AclBinding]) -> Result<(), ClientError> {
    let creation = |AclBinding { pattern, entry }: &AclBinding| AclCreation {
        resource_type: pattern.resource_type.0,
        resource_name: pattern.name.clone(),
        resource_pattern_type: pattern.pattern_type.0,
        principal: entry.principal.clone(),
        host: entry.host.clone(),
        operation: entry.operation.0,
        permission_type: entry.permission.0,
    };
    let response = connection.send(&CreateAclsRequest { creations: bindings.iter().map(creation).collect() }).await?;
    let mut results = response.results.into_iter();
    results.try_for_each(|result| ClientError::check("ACL", result.error_code, result.error_message))
}

/// Deletes the ACLs that match any of the filters and returns them, sorted.
///
/// # Errors
/// Returns the first error in the response.
pub async fn delete(connection: &Connection, filters: &[AclFilter]) -> Result<Vec<AclBinding>, ClientError> {
    let response = connection.send(&DeleteAclsRequest { filters: filters.iter().map(to_wire).collect() }).await?;
    let mut removed = Vec::new();
    for result in response.filter_results {
        ClientError::check("ACLs", result.error_code, result.error_message)?;
        for acl in result.matching_acls {
            ClientError::check("ACL", acl.error_code, acl.error_message)?;
            let (resource, pattern) = (Resource(acl.resource_type), Pattern(acl.pattern_type));
            let (operation, permission) = (Operation(acl.operation), Permission(acl.permission_type));
            removed.push(AclBinding {
                pattern: ResourcePattern { resource_type: resource, name: acl.resource_name, pattern_type: pattern },
                entry: AccessControlEntry { principal: acl.principal, host: acl.host, operation, permission },
            });
        }
    }
    removed.order();
    Ok(removed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_kafka_and_parse_case_insensitively() {
        for text in ["DescribeConfigs", "DESCRIBECONFIGS", "describe_configs"] {
            assert_eq!(Operation::parse(text), Some(Operation::DESCRIBE_CONFIGS), "{text}");
        }
        assert_eq!((Operation::parse("unknown"), Operation::parse("x")), (None, None));
        assert_eq!((Operation(99).to_string(), Operation(-1).to_string()), ("UNKNOWN".into(), "UNKNOWN".into()));
        let pattern = ResourcePattern {
            resource_type: Resource::TRANSACTIONAL_ID,
            name: "t".into(),
            pattern_type: Pattern::PREFIXED,
        };
        let text = "ResourcePattern(resourceType=TRANSACTIONAL_ID, name=t, patternType=PREFIXED)";
        assert_eq!(pattern.to_string(), text);
    }
}
