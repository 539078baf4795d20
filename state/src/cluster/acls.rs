//! Access rules: which there are, and what may be asked of them (KIP-11, KIP-290). `authorizer.rs` says what they mean.

use std::sync::Arc;

use protocol::ErrorCode;
use serde::{Deserialize, Serialize};

use super::command::Refusal;
use super::image::Image;
use crate::acl::{CLUSTER_NAME, Operation, PatternType, Permission, Resource, ResourceType, WILDCARD};

/// How many rules there may be. Each broker has all of them at hand, so there is an end.
pub const ACLS_MAX: usize = 100_000;
/// How many rules one request may remove, as in Kafka.
pub const ACLS_PER_DELETION_MAX: usize = 10_000;
/// By how many filters: each may have to be held against every rule.
pub const ACL_FILTERS_MAX: usize = 1_000;
/// What the texts of a rule may have together, bytes.
const TEXT_MAX_BYTES: usize = 1_024;

/// A rule: whom it concerns, from where, and what it says of which resources.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AclBinding {
    /// The kind of the resources.
    pub kind: ResourceType,
    /// Their name, or how it begins, or `*`.
    pub name: String,
    /// Which of these.
    pub pattern: PatternType,
    /// `User:alice`, or `User:*` for everybody.
    pub principal: String,
    /// An address, or `*`.
    pub host: String,
    /// What is done.
    pub operation: Operation,
    /// Whether it may be.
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
    /// Whether it is about that resource.
    pub fn covers(&self, resource: Resource<'_>) -> bool {
        self.kind == resource.kind && self.fits_name(resource.name)
    }

    fn fits_name(&self, name: &str) -> bool {
        match self.pattern {
            PatternType::Literal => self.name == name || self.name == WILDCARD,
            PatternType::Prefixed => name.starts_with(&self.name),
        }
    }

    /// Whether there may be such a rule, with Kafka's words where it has some.
    fn check(&self) -> Result<(), Refusal> {
        let invalid = |message: String| Err(Refusal::new(ErrorCode::INVALID_REQUEST, message));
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

/// Which rules are meant. What is `None` may be anything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclFilter {
    /// The kind of the resources.
    pub kind: Option<ResourceType>,
    /// A name; `pattern` says how it is taken.
    pub name: Option<String>,
    /// Which patterns.
    pub pattern: PatternFilter,
    /// Letter for letter: `User:*` is the rules for everybody.
    pub principal: Option<String>,
    /// Letter for letter.
    pub host: Option<String>,
    /// `Some(All)` is the rules that say so.
    pub operation: Option<Operation>,
    /// What they say.
    pub permission: Option<Permission>,
}

/// Which patterns a filter means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PatternFilter {
    /// Those with the filter's name, whatever they are.
    #[default]
    Any,
    /// Those that fit a resource of the filter's name.
    Match,
    /// Those of one type with the filter's name.
    Only(PatternType),
}

impl AclFilter {
    /// Whether it means that rule.
    pub fn fits(&self, acl: &AclBinding) -> bool {
        self.kind.is_none_or(|kind| kind == acl.kind)
            && self.fits_pattern(acl)
            && self.principal.as_ref().is_none_or(|principal| *principal == acl.principal)
            && self.host.as_ref().is_none_or(|host| *host == acl.host)
            && self.operation.is_none_or(|operation| operation == acl.operation)
            && self.permission.is_none_or(|permission| permission == acl.permission)
    }

    fn fits_pattern(&self, acl: &AclBinding) -> bool {
        if let PatternFilter::Only(pattern) = self.pattern
            && pattern != acl.pattern
        {
            return false;
        }
        let Some(name) = &self.name else { return true };
        if self.pattern == PatternFilter::Match { acl.fits_name(name) } else { *name == acl.name }
    }
}

impl Image {
    /// Every rule, sorted by resource.
    pub fn acls(&self) -> impl Iterator<Item = &AclBinding> {
        self.acls.iter().map(|(acl, ())| &**acl)
    }

    /// How many rules there are.
    pub fn acl_count(&self) -> usize {
        self.acls.len()
    }

    /// The rules that a filter means, sorted by resource.
    pub fn acls_like<'a>(&'a self, filter: &'a AclFilter) -> impl Iterator<Item = &'a AclBinding> {
        // Those of one name stand side by side.
        let name = filter.name.as_deref().filter(|_| filter.kind.is_some() && filter.pattern != PatternFilter::Match);
        let first = AclBinding {
            kind: filter.kind.unwrap_or(ResourceType::ALL[0]),
            name: name.unwrap_or_default().to_owned(),
            pattern: PatternType::ALL[0],
            principal: String::new(),
            host: String::new(),
            operation: Operation::ALL[0],
            permission: Permission::ALL[0],
        };
        let is_near = move |acl: &&AclBinding| {
            filter.kind.is_none_or(|kind| kind == acl.kind) && name.is_none_or(|name| name == acl.name)
        };
        self.acls.iter_from(&first).map(|(acl, ())| &**acl).take_while(is_near).filter(move |acl| filter.fits(acl))
    }

    /// Whether both have the same rules. Costs little when one image came of the other.
    pub fn has_acls_of(&self, other: &Image) -> bool {
        self.acls.differences(&other.acls, |(), ()| true).is_empty()
    }

    /// One that exists already is made again without an error, and is there once.
    pub(super) fn create_acl(&mut self, acl: &AclBinding) -> Result<(), Refusal> {
        acl.check()?;
        if self.acls.get(acl).is_some() {
            return Ok(());
        }
        if self.acls.len() >= ACLS_MAX {
            let message = format!(
                "The limit of {ACLS_MAX} ACLs has been reached. Use prefixed or wildcard ACLs to reduce their \
                 number."
            );
            return Err(Refusal::new(ErrorCode::POLICY_VIOLATION, message));
        }
        self.acls.insert(Arc::new(acl.clone()), ());
        Ok(())
    }

    /// Removes what each filter means, and says what that was. Every filter is held against the same rules.
    pub(super) fn delete_acls(&mut self, filters: &[AclFilter]) -> Result<Vec<Vec<AclBinding>>, Refusal> {
        let too_many = |message: String| Err(Refusal::new(ErrorCode::INVALID_REQUEST, message));
        if filters.len() > ACL_FILTERS_MAX {
            return too_many(format!("Cannot remove acls by more than {ACL_FILTERS_MAX} filters at once."));
        }
        let (mut deleted, mut room) = (Vec::with_capacity(filters.len()), ACLS_PER_DELETION_MAX);
        for filter in filters {
            let like: Vec<AclBinding> = self.acls_like(filter).take(room + 1).cloned().collect();
            if like.len() > room {
                return too_many(format!(
                    "Cannot remove more than {ACLS_PER_DELETION_MAX} acls in a single delete operation."
                ));
            }
            room -= like.len();
            deleted.push(like);
        }
        for acl in deleted.iter().flatten() {
            self.acls.remove(acl);
        }
        Ok(deleted)
    }
}
