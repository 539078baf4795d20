//! Stores, filters, creates and deletes ACLs (KIP-11, KIP-290). `authorizer.rs` evaluates them.

use std::sync::Arc;

use protocol::ErrorCode;

use super::acl_binding::{AclBinding, AclFilter, PatternFilter};
use super::api_error::ApiError;
use super::image::Image;
use crate::acl::{Operation, PatternType, Permission, ResourceType};

/// Maximum number of ACLs, because every broker keeps all of them in memory.
pub const ACLS_MAX: usize = 100_000;
/// Maximum number of ACLs that one request may delete, as in Kafka.
pub const ACLS_PER_DELETION_MAX: usize = 10_000;
/// Maximum number of filters per deletion, because each may have to be compared with every ACL.
pub const ACL_FILTERS_MAX: usize = 1_000;

impl Image {
    /// All ACLs, sorted by resource.
    pub fn acls(&self) -> impl Iterator<Item = &AclBinding> {
        self.acls.iter().map(|(acl, ())| &**acl)
    }

    /// The number of ACLs.
    pub fn acl_count(&self) -> usize {
        self.acls.len()
    }

    /// The ACLs that `filter` selects, sorted by resource.
    pub fn matching_acls<'a>(&'a self, filter: &'a AclFilter) -> impl Iterator<Item = &'a AclBinding> {
        // The ACLs are sorted by resource, so a filter with a resource type and an exact name needs only a range scan.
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
        let is_in_range = move |acl: &&AclBinding| {
            filter.kind.is_none_or(|kind| kind == acl.kind) && name.is_none_or(|name| name == acl.name)
        };
        self.acls
            .iter_from(&first)
            .map(|(acl, ())| &**acl)
            .take_while(is_in_range)
            .filter(move |acl| filter.matches(acl))
    }

    /// Whether both images have the same ACLs. Cheap if one image was derived from the other.
    pub fn has_same_acls(&self, other: &Image) -> bool {
        self.acls.differences(&other.acls, |(), ()| true).is_empty()
    }

    /// Adds an ACL. Creating an existing ACL succeeds and changes nothing.
    pub(super) fn create_acl(&mut self, acl: &AclBinding) -> Result<(), ApiError> {
        acl.validate()?;
        if self.acls.get(acl).is_some() {
            return Ok(());
        }
        if self.acls.len() >= ACLS_MAX {
            let message = format!(
                "The limit of {ACLS_MAX} ACLs has been reached. Use prefixed or wildcard ACLs to reduce their \
                 number."
            );
            return Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message));
        }
        self.acls.insert(Arc::new(acl.clone()), ());
        Ok(())
    }

    /// Deletes the ACLs that the filters select and returns them per filter. All filters are evaluated before any
    /// deletion.
    pub(super) fn delete_acls(&mut self, filters: &[AclFilter]) -> Result<Vec<Vec<AclBinding>>, ApiError> {
        let too_many = |message: String| Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
        if filters.len() > ACL_FILTERS_MAX {
            return too_many(format!("Cannot remove acls by more than {ACL_FILTERS_MAX} filters at once."));
        }
        let (mut deleted, mut remaining) = (Vec::with_capacity(filters.len()), ACLS_PER_DELETION_MAX);
        for filter in filters {
            let matching: Vec<AclBinding> = self.matching_acls(filter).take(remaining + 1).cloned().collect();
            if matching.len() > remaining {
                return too_many(format!(
                    "Cannot remove more than {ACLS_PER_DELETION_MAX} acls in a single delete operation."
                ));
            }
            remaining -= matching.len();
            deleted.push(matching);
        }
        for acl in deleted.iter().flatten() {
            self.acls.remove(acl);
        }
        Ok(deleted)
    }
}
