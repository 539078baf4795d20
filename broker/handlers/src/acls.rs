//! DescribeAcls, CreateAcls and DeleteAcls (KIP-11, KIP-290). Without an authorizer they return `SECURITY_DISABLED`,
//! as in Kafka, which tools recognize and tolerate.

use context::Context;
use foundation::error::{no_controller_result, not_committed};
use foundation::features::KAFKA_4_4_VERSION;
use protocol::ErrorCode;
use protocol::messages::create_acls::{AclCreation, AclCreationResult};
use protocol::messages::delete_acls::{DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use protocol::messages::describe_acls::{AclDescription, DescribeAclsResource};
use protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse,
};
use state::acl::{Operation, PatternType, Permission, ResourceType};
use state::cluster::{AclBinding, AclFilter, ApiError, Command, PatternFilter};
use state::host_range::HostRange;
use tracing::{info, warn};

/// Matches any resource type, operation or permission.
const ANY: i8 = 1;
/// The pattern type filter that selects every pattern (literal, wildcard or prefixed) that applies to a name.
const MATCH: i8 = 2;

/// Lists the ACLs that match the filter, grouped by resource.
pub(crate) async fn describe(context: Context, request: DescribeAclsRequest) -> DescribeAclsResponse {
    let filter = check_acl_access(&context, Operation::Describe).and_then(|()| {
        filter(DeleteAclsFilter {
            resource_type_filter: request.resource_type_filter,
            resource_name_filter: request.resource_name_filter,
            pattern_type_filter: request.pattern_type_filter,
            principal_filter: request.principal_filter,
            host_filter: request.host_filter,
            operation: request.operation,
            permission_type: request.permission_type,
        })
    });
    let filter = match filter {
        Ok(filter) => filter,
        Err(ApiError { error, message }) => {
            return DescribeAclsResponse { error_code: error, error_message: Some(message), ..Default::default() };
        }
    };
    let mut resources: Vec<DescribeAclsResource> = Vec::new();
    for acl in context.broker.image().matching_acls(&filter) {
        let (resource_type, pattern_type) = (acl.kind.id(), acl.pattern.id());
        let described = AclDescription {
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation.id(),
            permission_type: acl.permission.id(),
        };
        // The ACLs of one resource are adjacent, so only the last result needs to be compared.
        let is_same_resource = |last: &&mut DescribeAclsResource| {
            (last.resource_type, last.pattern_type) == (resource_type, pattern_type) && last.resource_name == acl.name
        };
        match resources.last_mut().filter(is_same_resource) {
            Some(last) => last.acls.push(described),
            None => resources.push(DescribeAclsResource {
                resource_type,
                resource_name: acl.name.clone(),
                pattern_type,
                acls: vec![described],
            }),
        }
    }
    DescribeAclsResponse { error_message: empty_message(), resources, ..Default::default() }
}

/// Creates each valid ACL. Creating an existing ACL succeeds.
pub(crate) async fn create(context: Context, request: CreateAclsRequest) -> CreateAclsResponse {
    let permitted = check_acl_access(&context, Operation::Alter);
    let requested = request.creations.into_iter().map(|creation| {
        let acl = permitted.clone().and_then(|()| parse_binding(creation))?;
        check_host_range(&context, &acl.host).map(|()| acl)
    });
    let requested: Vec<Result<AclBinding, ApiError>> = requested.collect();
    let acls: Vec<AclBinding> = requested.iter().flatten().cloned().collect();
    let mut created = propose_all(&context, acls).await.into_iter();
    let no_result = || Err(no_controller_result());
    let result = |requested: Result<AclBinding, ApiError>| match requested
        .and_then(|_| created.next().unwrap_or_else(no_result))
    {
        Ok(()) => AclCreationResult { error_message: empty_message(), ..Default::default() },
        Err(ApiError { error, message }) => AclCreationResult { error_code: error, error_message: Some(message) },
    };
    CreateAclsResponse { results: requested.into_iter().map(result).collect(), ..Default::default() }
}

/// Checks a host in CIDR notation. The controller does not, because earlier releases apply any host.
fn check_host_range(context: &Context, host: &str) -> Result<(), ApiError> {
    if !host.contains('/') {
        return Ok(());
    }
    // A broker of an earlier release would ignore the ACL, even if it denies access.
    if context.broker.image().metadata_version() < KAFKA_4_4_VERSION {
        let message = "ACLs can have address ranges only after the upgrade is finalized. Run `kafka-features upgrade \
                       --release-version 4.4` first.";
        return Err(ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message));
    }
    match HostRange::parse(host) {
        Some(_) => Ok(()),
        None => Err(invalid("Invalid CIDR notation in the host. Use a range such as 10.0.0.0/8 or 2001:db8::/32.")),
    }
}

async fn propose_all(context: &Context, acls: Vec<AclBinding>) -> Vec<Result<(), ApiError>> {
    if acls.is_empty() {
        return Vec::new();
    }
    let access = context.broker.authorizer();
    let denies_others: Vec<bool> = acls.iter().map(|acl| access.would_end_open_access(acl)).collect();
    let created = match context.broker.cluster().propose(Command::CreateAcls(acls.clone())).await {
        Ok(result) => result.into_items(),
        Err(code) => vec![Err(not_committed(code)); acls.len()],
    };
    let requester = context.connection.principal();
    for ((acl, is_denying_others), _) in
        acls.iter().zip(denies_others).zip(&created).filter(|(_, created)| created.is_ok())
    {
        info!(%acl, by = %requester, "ACL created");
        if is_denying_others {
            let (kind, principal) = (acl.kind.name(), &acl.principal);
            warn!(
                kind,
                principal,
                "first wildcard ACL for this resource type: allow.everyone.if.no.acl.found no longer applies to it, \
                 so all other principals are denied; add ACLs for them, or delete this ACL"
            );
        }
    }
    created
}

/// Deletes and returns the ACLs that match each filter.
pub(crate) async fn delete(context: Context, request: DeleteAclsRequest) -> DeleteAclsResponse {
    let permitted = check_acl_access(&context, Operation::Alter);
    let requested = request.filters.into_iter().map(|requested| permitted.clone().and_then(|()| filter(requested)));
    let requested: Vec<Result<AclFilter, ApiError>> = requested.collect();
    let filters: Vec<AclFilter> = requested.iter().flatten().cloned().collect();
    let deleted = match filters.is_empty() {
        true => Ok(Vec::new()),
        false => match context.broker.cluster().propose(Command::DeleteAcls(filters)).await {
            Ok(result) => result.into_deleted_acls(),
            Err(code) => Err(not_committed(code)),
        },
    };
    let requester = context.connection.principal();
    deleted.iter().flatten().flatten().for_each(|acl| info!(%acl, by = %requester, "ACL deleted"));
    let mut deleted = deleted.map(Vec::into_iter);
    let result = |requested: Result<AclFilter, ApiError>| {
        let matched = match &mut deleted {
            Ok(deleted) => requested.map(|_| deleted.next().unwrap_or_default()),
            Err(error) => requested.and(Err(error.clone())),
        };
        match matched {
            Ok(acls) => {
                let matching_acls = acls.into_iter().map(deleted_acl).collect();
                DeleteAclsFilterResult { matching_acls, ..Default::default() }
            }
            Err(ApiError { error, message }) => {
                DeleteAclsFilterResult { error_code: error, error_message: Some(message), ..Default::default() }
            }
        }
    };
    DeleteAclsResponse { filter_results: requested.into_iter().map(result).collect(), ..Default::default() }
}

/// The error message on success. Kafka sends an empty string for create and describe, but null for delete.
fn empty_message() -> Option<String> {
    Some(String::new())
}

fn check_acl_access(context: &Context, operation: Operation) -> Result<(), ApiError> {
    if context.broker.authorizer().is_disabled() {
        // Keep Kafka's wording, because users search for it.
        return Err(ApiError::new(ErrorCode::SECURITY_DISABLED, "No Authorizer is configured on the broker"));
    }
    context.check_cluster(operation)
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::INVALID_REQUEST, message)
}

fn parse_binding(creation: AclCreation) -> Result<AclBinding, ApiError> {
    let unknown =
        |field: &str, id: i8| invalid(format!("Invalid {field} {}", if id == ANY { "ANY" } else { "UNKNOWN" }));
    let AclCreation { resource_type, resource_pattern_type, operation, permission_type, .. } = creation;
    Ok(AclBinding {
        kind: ResourceType::from_id(resource_type).ok_or_else(|| unknown("resourceType", resource_type))?,
        name: creation.resource_name,
        pattern: PatternType::from_id(resource_pattern_type)
            .ok_or_else(|| unknown("patternType", resource_pattern_type))?,
        principal: creation.principal,
        host: creation.host,
        operation: Operation::from_id(operation).ok_or_else(|| unknown("operation", operation))?,
        permission: Permission::from_id(permission_type).ok_or_else(|| unknown("permissionType", permission_type))?,
    })
}

fn filter(wire_filter: DeleteAclsFilter) -> Result<AclFilter, ApiError> {
    let (pattern_error, entry_error) = (|| invalid("Unknown patternFilter."), || invalid("Unknown entryFilter."));
    Ok(AclFilter {
        kind: parse_filter_field(wire_filter.resource_type_filter, ResourceType::from_id).ok_or_else(pattern_error)?,
        name: wire_filter.resource_name_filter,
        pattern: match wire_filter.pattern_type_filter {
            ANY => PatternFilter::Any,
            MATCH => PatternFilter::Match,
            id => PatternFilter::Only(PatternType::from_id(id).ok_or_else(pattern_error)?),
        },
        principal: wire_filter.principal_filter,
        host: wire_filter.host_filter,
        operation: parse_filter_field(wire_filter.operation, Operation::from_id).ok_or_else(entry_error)?,
        permission: parse_filter_field(wire_filter.permission_type, Permission::from_id).ok_or_else(entry_error)?,
    })
}

/// Parses a filter field: `Some(None)` for ANY, and `None` for an unknown id.
fn parse_filter_field<T>(id: i8, from_id: impl Fn(i8) -> Option<T>) -> Option<Option<T>> {
    if id == ANY { Some(None) } else { from_id(id).map(Some) }
}

fn deleted_acl(acl: AclBinding) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl {
        resource_type: acl.kind.id(),
        resource_name: acl.name,
        pattern_type: acl.pattern.id(),
        principal: acl.principal,
        host: acl.host,
        operation: acl.operation.id(),
        permission_type: acl.permission.id(),
        ..Default::default()
    }
}
