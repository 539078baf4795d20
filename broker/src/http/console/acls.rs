//! `/api/acls`: lists, adds and removes ACLs, and explains authorization decisions.

use std::net::{IpAddr, Ipv4Addr};

use protocol::ErrorCode;
use protocol::messages::create_acls::AclCreation;
use protocol::messages::delete_acls::DeleteAclsFilter;
use protocol::messages::describe_acls::AclDescription;
use protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use serde::Deserialize;
use serde_json::{Value, json};
use state::acl::{CLUSTER_NAME, Operation, PatternType, Permission, Resource, ResourceType, WILDCARD};
use state::cluster::AclBinding;

use super::asker::Asker;
use super::listing::Listing;
use super::values::Query;
use super::{Problem, checked};
use crate::access::{BY_HTTP, Caller, Verdict};
use crate::principal::Principal;

/// The ANY value in ACL filters.
const ANY: i8 = 1;

/// An ACL in a request body, using the terms of `kafka-acls`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Rule {
    resource: String,
    /// Optional only for the cluster resource.
    #[serde(default)]
    name: Option<String>,
    #[serde(default = "literal")]
    pattern: String,
    principal: String,
    #[serde(default = "everywhere")]
    host: String,
    operation: String,
    #[serde(default = "allow")]
    permission: String,
}

fn literal() -> String {
    PatternType::Literal.name().to_owned()
}

fn everywhere() -> String {
    WILDCARD.to_owned()
}

fn allow() -> String {
    Permission::Allow.name().to_owned()
}

/// Finds the element of `all` named `text`, ignoring case, underscores and hyphens.
fn named<T: Copy>(what: &str, text: &str, all: &[T], name: fn(T) -> &'static str) -> Result<T, Problem> {
    let plain = |text: &str| text.replace(['_', '-'], "").to_lowercase();
    all.iter().copied().find(|one| plain(name(*one)) == plain(text)).ok_or_else(|| {
        let names: Vec<&str> = all.iter().map(|one| name(*one)).collect();
        Problem::invalid(format!("unknown {what} {text}; use one of {}", names.join(", ")))
    })
}

impl Rule {
    fn parse(body: &[u8]) -> Result<AclCreation, Problem> {
        let rule: Rule = serde_json::from_slice(body).map_err(|error| Problem::invalid(error.to_string()))?;
        let resource = resource_type(&rule.resource)?;
        let name = match rule.name.filter(|name| !name.is_empty()) {
            Some(name) => name,
            None if resource == ResourceType::Cluster => CLUSTER_NAME.to_owned(),
            None => return Err(Problem::invalid("the resource name is required; use * to match all resources")),
        };
        Ok(AclCreation {
            resource_type: resource.id(),
            resource_name: name,
            resource_pattern_type: named("pattern", &rule.pattern, PatternType::ALL, PatternType::name)?.id(),
            principal: rule.principal,
            host: rule.host,
            operation: operation(&rule.operation)?.id(),
            permission_type: named("permission", &rule.permission, Permission::ALL, Permission::name)?.id(),
        })
    }
}

fn resource_type(text: &str) -> Result<ResourceType, Problem> {
    named("resource", text, ResourceType::ALL, ResourceType::name)
}

fn operation(text: &str) -> Result<Operation, Problem> {
    named("operation", text, Operation::ALL, Operation::name)
}

/// `GET /api/acls`
pub(super) async fn list(asker: &Asker) -> Result<Listing, Problem> {
    if asker.broker().access().is_open() {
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
    let answer = asker.ask(&everything).await?;
    checked(answer.error_code, answer.error_message)?;
    let acls = answer.resources.into_iter().flat_map(|resource| {
        let (kind, pattern) =
            (ResourceType::from_id(resource.resource_type), PatternType::from_id(resource.pattern_type));
        let binding = move |acl: AclDescription| {
            let (name, principal, host) = (resource.resource_name.clone(), acl.principal, acl.host);
            let operation = Operation::from_id(acl.operation)?;
            let permission = Permission::from_id(acl.permission_type)?;
            Some(AclBinding { kind: kind?, name, pattern: pattern?, principal, host, operation, permission })
        };
        resource.acls.into_iter().filter_map(binding).map(|acl| told(&acl))
    });
    let config = asker.broker().config();
    let is_open = config.authorizer.as_ref().is_some_and(|authorizer| authorizer.everyone_if_no_acl_found);
    Ok(Listing::new(&json!({ "authorizer": true, "open_without_rules": is_open }), "acls", acls))
}

fn told(acl: &AclBinding) -> Value {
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
pub(super) async fn add(asker: &Asker, body: &[u8]) -> Result<Value, Problem> {
    let answer = asker.ask(&CreateAclsRequest { creations: vec![Rule::parse(body)?] }).await?;
    match answer.results.into_iter().next() {
        Some(result) => checked(result.error_code, result.error_message).map(|()| json!({ "added": 1 })),
        None => Err(Problem::of(ErrorCode::UNKNOWN_SERVER_ERROR, None)),
    }
}

/// `DELETE /api/acls`: removes the ACL that matches exactly.
pub(super) async fn remove(asker: &Asker, body: &[u8]) -> Result<Value, Problem> {
    let rule = Rule::parse(body)?;
    let filter = DeleteAclsFilter {
        resource_type_filter: rule.resource_type,
        resource_name_filter: Some(rule.resource_name),
        pattern_type_filter: rule.resource_pattern_type,
        principal_filter: Some(rule.principal),
        host_filter: Some(rule.host),
        operation: rule.operation,
        permission_type: rule.permission_type,
    };
    let answer = asker.ask(&DeleteAclsRequest { filters: vec![filter] }).await?;
    let Some(result) = answer.filter_results.into_iter().next() else {
        return Err(Problem::of(ErrorCode::UNKNOWN_SERVER_ERROR, None));
    };
    checked(result.error_code, result.error_message)?;
    match result.matching_acls.len() {
        0 => Err(Problem::new(404, "RESOURCE_NOT_FOUND", "the ACL does not exist")),
        count => Ok(json!({ "removed": count })),
    }
}

/// `GET /api/acls/check`: reports whether a user may perform an operation, and why.
pub(super) fn check(asker: &Asker, query: &Query) -> Result<Value, Problem> {
    // Requires the same permission as listing ACLs.
    asker.demand(Operation::Describe, Resource::CLUSTER)?;
    let needed =
        |name: &str| query.text(name).ok_or_else(|| Problem::invalid(format!("the parameter {name} is required")));
    let user = needed("user")?;
    let (operation, kind) = (operation(needed("operation")?)?, resource_type(needed("resource")?)?);
    let name = if kind == ResourceType::Cluster { CLUSTER_NAME } else { needed("name")? };
    let host = match query.text("host") {
        Some(text) => text
            .parse()
            .map_err(|_| Problem::invalid(format!("invalid value for host: {text} is not an IP address")))?,
        // Without a host, ACLs for specific addresses do not match.
        None => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    };
    let principal = Principal::user(user.strip_prefix("User:").unwrap_or(user));
    let caller = Caller { principal: &principal, host: host.to_canonical(), api_key: BY_HTTP };
    let access = asker.broker().access();
    let mut verdict = access.explain(caller, operation, Resource { kind, name });
    if !verdict.is_allowed && kind == ResourceType::Topic && operation == Operation::Create {
        // Create on the cluster allows creating any topic.
        let of_all = access.explain(caller, operation, Resource::CLUSTER);
        verdict = if of_all.is_allowed { of_all } else { verdict };
    }
    let Verdict { is_allowed, reason, rule, cure } = verdict;
    Ok(json!({ "allowed": is_allowed, "because": reason, "rule": rule.as_ref().map(told), "cure": cure }))
}
