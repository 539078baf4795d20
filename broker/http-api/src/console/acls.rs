//! `/api/acls`: lists, adds and removes ACLs, and explains authorization decisions.

use std::net::{IpAddr, Ipv4Addr};

use access::authz::{Caller, HTTP_API_KEY, Verdict};
use foundation::principal::Principal;
use protocol::ErrorCode;
use protocol::messages::create_acls::AclCreation;
use protocol::messages::delete_acls::DeleteAclsFilter;
use protocol::messages::describe_acls::AclDescription;
use protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use serde::Deserialize;
use serde_json::{Value, json};
use state::acl::{CLUSTER_NAME, Operation, PatternType, Permission, Resource, ResourceType, WILDCARD};
use state::cluster::AclBinding;

use super::json_list::Listing;
use super::kafka_client::ConsoleSession;
use super::params::Query;
use super::{ApiError, check_code};

/// The ANY value in ACL filters.
const ANY: i8 = 1;

/// An ACL in a request body, using the terms of `kafka-acls`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AclBody {
    resource: String,
    /// The resource name. It may be omitted only for the cluster resource.
    #[serde(default)]
    name: Option<String>,
    #[serde(default = "literal")]
    pattern: String,
    principal: String,
    #[serde(default = "any_host")]
    host: String,
    operation: String,
    #[serde(default = "allow")]
    permission: String,
}

fn literal() -> String {
    PatternType::Literal.name().to_owned()
}

fn any_host() -> String {
    WILDCARD.to_owned()
}

fn allow() -> String {
    Permission::Allow.name().to_owned()
}

/// Finds the element of `all` named `text`, ignoring case, underscores and hyphens.
fn parse_named<T: Copy>(kind: &str, text: &str, all: &[T], name: fn(T) -> &'static str) -> Result<T, ApiError> {
    let normalize = |text: &str| text.replace(['_', '-'], "").to_lowercase();
    all.iter().copied().find(|item| normalize(name(*item)) == normalize(text)).ok_or_else(|| {
        let names: Vec<&str> = all.iter().map(|item| name(*item)).collect();
        ApiError::invalid(format!("unknown {kind} {text}; use one of {}", names.join(", ")))
    })
}

impl AclBody {
    fn parse(body: &[u8]) -> Result<AclCreation, ApiError> {
        let acl: AclBody = serde_json::from_slice(body).map_err(|error| ApiError::invalid(error.to_string()))?;
        let resource = resource_type(&acl.resource)?;
        let name = match acl.name.filter(|name| !name.is_empty()) {
            Some(name) => name,
            None if resource == ResourceType::Cluster => CLUSTER_NAME.to_owned(),
            None => return Err(ApiError::invalid("the resource name is required; use * to match all resources")),
        };
        Ok(AclCreation {
            resource_type: resource.id(),
            resource_name: name,
            resource_pattern_type: parse_named("pattern", &acl.pattern, PatternType::ALL, PatternType::name)?.id(),
            principal: acl.principal,
            host: acl.host,
            operation: operation(&acl.operation)?.id(),
            permission_type: parse_named("permission", &acl.permission, Permission::ALL, Permission::name)?.id(),
        })
    }
}

fn resource_type(text: &str) -> Result<ResourceType, ApiError> {
    parse_named("resource", text, ResourceType::ALL, ResourceType::name)
}

fn operation(text: &str) -> Result<Operation, ApiError> {
    parse_named("operation", text, Operation::ALL, Operation::name)
}

/// `GET /api/acls`
pub(super) async fn list(session: &ConsoleSession) -> Result<Listing, ApiError> {
    if session.broker().authorizer().is_disabled() {
        return Ok(json!({ "authorizer": false, "acls": [] }).into());
    }
    let everything = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    let response = session.send(&everything).await?;
    check_code(response.error_code, response.error_message)?;
    let acls = response.resources.into_iter().flat_map(|resource| {
        let (kind, pattern) =
            (ResourceType::from_id(resource.resource_type), PatternType::from_id(resource.pattern_type));
        let binding = move |acl: AclDescription| {
            let (name, principal, host) = (resource.resource_name.clone(), acl.principal, acl.host);
            let operation = Operation::from_id(acl.operation)?;
            let permission = Permission::from_id(acl.permission_type)?;
            Some(AclBinding { kind: kind?, name, pattern: pattern?, principal, host, operation, permission })
        };
        resource.acls.into_iter().filter_map(binding).map(|acl| acl_json(&acl))
    });
    let config = session.broker().config();
    let allows_everyone =
        config.authorizer.as_ref().is_some_and(|authorizer| authorizer.allow_everyone_if_no_acl_found);
    Ok(Listing::new(&json!({ "authorizer": true, "open_without_rules": allows_everyone }), "acls", acls))
}

fn acl_json(acl: &AclBinding) -> Value {
    json!({
        "permission": acl.permission.name(),
        "principal": acl.principal,
        "operation": acl.operation.name(),
        "resource": acl.kind.name(),
        "name": acl.name,
        "pattern": acl.pattern.name(),
        "host": acl.host,
    })
}

/// `POST /api/acls`
pub(super) async fn add(session: &ConsoleSession, body: &[u8]) -> Result<Value, ApiError> {
    let response = session.send(&CreateAclsRequest { creations: vec![AclBody::parse(body)?] }).await?;
    match response.results.into_iter().next() {
        Some(result) => check_code(result.error_code, result.error_message).map(|()| json!({ "added": 1 })),
        None => Err(ApiError::from_code(ErrorCode::UNKNOWN_SERVER_ERROR, None)),
    }
}

/// `DELETE /api/acls`: removes the ACL that matches exactly.
pub(super) async fn remove(session: &ConsoleSession, body: &[u8]) -> Result<Value, ApiError> {
    let acl = AclBody::parse(body)?;
    let filter = DeleteAclsFilter {
        resource_type_filter: acl.resource_type,
        resource_name_filter: Some(acl.resource_name),
        pattern_type_filter: acl.resource_pattern_type,
        principal_filter: Some(acl.principal),
        host_filter: Some(acl.host),
        operation: acl.operation,
        permission_type: acl.permission_type,
    };
    match remove_matching(session, filter).await? {
        0 => Err(ApiError::new(404, "RESOURCE_NOT_FOUND", "the ACL does not exist")),
        count => Ok(json!({ "removed": count })),
    }
}

/// Removes the ACLs of a principal, and returns their number.
pub(super) async fn remove_all_of(session: &ConsoleSession, principal: String) -> Result<usize, ApiError> {
    let filter = DeleteAclsFilter {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: Some(principal),
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    remove_matching(session, filter).await
}

async fn remove_matching(session: &ConsoleSession, filter: DeleteAclsFilter) -> Result<usize, ApiError> {
    let response = session.send(&DeleteAclsRequest { filters: vec![filter] }).await?;
    let Some(result) = response.filter_results.into_iter().next() else {
        return Err(ApiError::from_code(ErrorCode::UNKNOWN_SERVER_ERROR, None));
    };
    check_code(result.error_code, result.error_message).map(|()| result.matching_acls.len())
}

/// `GET /api/acls/check`: reports whether a user may perform an operation, and why.
pub(super) fn check(session: &ConsoleSession, query: &Query) -> Result<Value, ApiError> {
    // Requires the same permission as listing ACLs.
    session.require(Operation::Describe, Resource::CLUSTER)?;
    let required =
        |name: &str| query.text(name).ok_or_else(|| ApiError::invalid(format!("the parameter {name} is required")));
    let user = required("user")?;
    let (operation, kind) = (operation(required("operation")?)?, resource_type(required("resource")?)?);
    let name = if kind == ResourceType::Cluster { CLUSTER_NAME } else { required("name")? };
    let host = match query.text("host") {
        Some(text) => text
            .parse()
            .map_err(|_| ApiError::invalid(format!("invalid value for host: {text} is not an IP address")))?,
        // If the query names no host, use 0.0.0.0, so that ACLs for specific addresses do not match.
        None => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    };
    let principal = Principal::user(user.strip_prefix("User:").unwrap_or(user));
    let caller = Caller { principal: &principal, host: host.to_canonical(), api_key: HTTP_API_KEY };
    let authorizer = session.broker().authorizer();
    let mut verdict = authorizer.explain(caller, operation, Resource { kind, name });
    if !verdict.is_allowed && kind == ResourceType::Topic && operation == Operation::Create {
        // Create on the cluster allows creating any topic.
        let cluster_verdict = authorizer.explain(caller, operation, Resource::CLUSTER);
        verdict = if cluster_verdict.is_allowed { cluster_verdict } else { verdict };
    }
    let Verdict { is_allowed, reason, rule, remedy } = verdict;
    Ok(json!({ "allowed": is_allowed, "because": reason, "rule": rule.as_ref().map(acl_json), "cure": remedy }))
}
