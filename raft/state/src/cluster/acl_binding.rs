//! An ACL, its validation, and the filters that select ACLs (KIP-11, KIP-290).

use protocol::ErrorCode;
use serde::{Deserialize, Serialize};

use super::api_error::ApiError;
use crate::acl::{CLUSTER_NAME, Operation, PatternType, Permission, Resource, ResourceType, WILDCARD};

/// Maximum combined length of an ACL's resource name, principal and host.
const TEXT_MAX_BYTES: usize = 1_024;

/// An ACL: allows or denies a principal an operation on a resource pattern from a host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AclBinding {
    /// The resource type.
    pub kind: ResourceType,
    /// The resource name, a prefix, or `*`.
    pub name: String,
    /// How `name` is matched.
    pub pattern: PatternType,
    /// `User:alice`, or `User:*` for all principals.
    pub principal: String,
    /// An IP address, or `*`.
    pub host: String,
    /// The operation that is allowed or denied.
    pub operation: Operation,
    /// Allow or deny.
    pub permission: Permission,
}

impl std::fmt::Display for AclBinding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let AclBinding { kind, name, pattern, principal, host, operation, permission } = self;
        let (permission, operation, kind, pattern) = (permission.name(), operation.name(), kind.name(), pattern.name());
        write!(f, "({permission} {principal} {operation} on {kind}:{pattern}:{name} from host {host})")
    }
}

impl AclBinding {
    /// Whether this ACL's pattern matches `resource`.
    pub fn matches_resource(&self, resource: Resource<'_>) -> bool {
        self.kind == resource.kind && self.matches_name(resource.name)
    }

    fn matches_name(&self, name: &str) -> bool {
        match self.pattern {
            PatternType::Literal => self.name == name || self.name == WILDCARD,
            PatternType::Prefixed => name.starts_with(&self.name),
        }
    }

    /// Validates the ACL, using Kafka's error messages where they exist.
    pub(super) fn validate(&self) -> Result<(), ApiError> {
        let invalid = |message: String| Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
        if self.kind == ResourceType::Cluster && self.name != CLUSTER_NAME {
            return invalid(format!("The only valid name for the CLUSTER resource is {CLUSTER_NAME}"));
        }
        if self.name.is_empty() {
            return invalid("Invalid empty resource name".to_owned());
        }
        let principal = &self.principal;
        if !principal.contains(':') {
            return invalid(format!(
                "Could not parse principal from `{principal}` (no colon is present separating the principal type from the \
                 principal name)"
            ));
        }
        let texts = [&self.name, principal, &self.host];
        if texts.iter().any(|text| text.contains(char::is_control)) {
            return invalid("Resource names, principals and hosts must not contain control characters.".to_owned());
        }
        if texts.iter().map(|text| text.len()).sum::<usize>() > TEXT_MAX_BYTES {
            return invalid(format!(
                "The resource name, principal and host must not exceed {TEXT_MAX_BYTES} bytes in total."
            ));
        }
        Ok(())
    }
}

/// Selects ACLs. A `None` field matches anything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclFilter {
    /// The resource type.
    pub kind: Option<ResourceType>,
    /// The resource name, interpreted according to `pattern`.
    pub name: Option<String>,
    /// The pattern types to match.
    pub pattern: PatternFilter,
    /// The ACL's principal, matched exactly: `User:*` selects only the ACLs for `User:*`, not those of every user.
    pub principal: Option<String>,
    /// The ACL's host, matched exactly.
    pub host: Option<String>,
    /// Matched exactly: `Some(All)` selects only ACLs whose operation is `All`.
    pub operation: Option<Operation>,
    /// Allow or deny.
    pub permission: Option<Permission>,
}

/// The resource patterns that a filter selects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PatternFilter {
    /// Patterns of any type whose name equals the filter's name.
    #[default]
    Any,
    /// Patterns that would match a resource with the filter's name.
    Match,
    /// Patterns of this type whose name equals the filter's name.
    Only(PatternType),
}

impl AclFilter {
    /// Whether the filter selects `acl`.
    pub fn matches(&self, acl: &AclBinding) -> bool {
        self.kind.is_none_or(|kind| kind == acl.kind)
            && self.matches_pattern(acl)
            && self.principal.as_ref().is_none_or(|principal| *principal == acl.principal)
            && self.host.as_ref().is_none_or(|host| *host == acl.host)
            && self.operation.is_none_or(|operation| operation == acl.operation)
            && self.permission.is_none_or(|permission| permission == acl.permission)
    }

    fn matches_pattern(&self, acl: &AclBinding) -> bool {
        if let PatternFilter::Only(pattern) = self.pattern
            && pattern != acl.pattern
        {
            return false;
        }
        let Some(name) = &self.name else { return true };
        if self.pattern == PatternFilter::Match { acl.matches_name(name) } else { *name == acl.name }
    }
}
