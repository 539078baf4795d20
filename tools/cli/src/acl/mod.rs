//! `ottla acl`: lists, adds and removes ACLs, and checks whether an operation is authorized.

mod evaluate;
mod syntax;

use std::collections::BTreeSet;

use clap::{Args, Subcommand};
use client::{Cluster, Connection};
use protocol::ErrorCode;
use security::escape::{self, ShellOperand, ShellOption, ShellWord};
use serde::Serialize;
use serde_json::json;
use toolkit::admin::acls::{
    self, AccessControlEntry, AclBinding, AclFilter, Operation, Pattern, Permission, Resource, ResourcePattern,
    WILDCARD,
};
use toolkit::admin::configs::{self, ResourceType, source};
use toolkit::admin::nodes;
use toolkit::error::{Failure, Outcome};
use toolkit::table::Table;
use toolkit::terminal_output::{OutputArgs, Results, print_as};

use self::evaluate::{AccessRequest, Decision, evaluate};
pub(crate) use self::syntax::short_principal;
use self::syntax::{
    OperationList, OperationOrRole, format_operation, format_principal, format_resource_pattern, parse_operation_list,
    parse_operation_or_role, parse_resource_pattern, principal,
};
use crate::static_users;

#[derive(Debug, Subcommand)]
pub(crate) enum AclCommand {
    /// List ACLs, optionally filtered by user or resource
    #[command(visible_alias = "ls")]
    List(AclListArgs),
    /// Add ACLs that allow a user to perform operations
    Allow(AclRuleArgs),
    /// Add ACLs that deny operations to a user; a deny overrides any allow
    Deny(AclRuleArgs),
    /// Remove all ACLs of a user, or those that match the operations and resources exactly
    #[command(visible_aliases = ["delete", "rm"])]
    Remove(AclRemoveArgs),
    /// Check whether a user is authorized and show the deciding ACL; exits with 1 if denied
    Check(AclCheckArgs),
}

#[derive(Debug, Args)]
pub(crate) struct AclListArgs {
    /// Show only the ACLs of this user
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Show only the ACLs that apply to this resource, such as topic:orders
    #[arg(value_name = "RESOURCE", value_parser = parse_resource_pattern)]
    resource: Option<ResourcePattern>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct AclRuleArgs {
    /// User name, or * for all users
    user: String,
    /// Comma-separated operations, such as read, write, create, describe or all, or the roles produce and consume
    #[arg(value_name = "OPERATION,…", value_parser = parse_operation_list)]
    operations: OperationList,
    /// Resources: cluster, or TYPE:NAME, where TYPE is topic, group, transactional-id, token or user, and NAME is a
    /// literal name, a prefix (orders-*) or *
    #[arg(value_name = "RESOURCE", required = true, value_parser = parse_resource_pattern)]
    resources: Vec<ResourcePattern>,
    /// Apply the ACLs only to clients at this IP address
    #[arg(long, value_name = "ADDRESS", default_value = WILDCARD)]
    host: String,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct AclRemoveArgs {
    /// User name, or * for the ACLs that apply to all users
    user: String,
    /// Remove only the ACLs for these operations
    #[arg(value_name = "OPERATION,…", requires = "resources", value_parser = parse_operation_list)]
    operations: Option<OperationList>,
    /// Remove only the ACLs with exactly these resource patterns
    #[arg(value_name = "RESOURCE", value_parser = parse_resource_pattern)]
    resources: Vec<ResourcePattern>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct AclCheckArgs {
    /// User name
    user: String,
    /// An operation, such as read or write, or the role produce or consume to check all of its operations
    #[arg(value_name = "OPERATION", value_parser = parse_operation_or_role)]
    operation: OperationOrRole,
    /// A single resource, such as topic:orders
    #[arg(value_name = "RESOURCE", value_parser = parse_resource_pattern)]
    resource: ResourcePattern,
    /// Check for a client at this IP address
    #[arg(long, value_name = "ADDRESS")]
    host: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(cluster: &Cluster, subcommand: &AclCommand) -> Outcome {
    let connection = cluster.any().await?;
    match subcommand {
        AclCommand::List(args) => list(&connection, args).await,
        AclCommand::Allow(args) => add(&connection, args, Permission::ALLOW).await,
        AclCommand::Deny(args) => add(&connection, args, Permission::DENY).await,
        AclCommand::Remove(args) => remove(&connection, args).await,
        AclCommand::Check(args) => check(cluster, &connection, args).await,
    }
}

/// An ACL formatted for output.
#[derive(Serialize)]
struct AclRow {
    permission: String,
    principal: String,
    operation: String,
    resource: String,
    host: String,
}

impl From<&AclBinding> for AclRow {
    fn from(acl: &AclBinding) -> AclRow {
        let AclBinding { pattern, entry } = acl;
        AclRow {
            permission: entry.permission.to_string().to_ascii_lowercase(),
            principal: entry.principal.clone(),
            operation: format_operation(entry.operation),
            resource: format_resource_pattern(pattern),
            host: entry.host.clone(),
        }
    }
}

pub(crate) fn format_acl(acl: &AclBinding) -> String {
    let AclRow { permission, operation, resource, host, .. } = AclRow::from(acl);
    let from_host = if host == WILDCARD { String::new() } else { format!(" from {host}") };
    let text = format!("{permission} {} {operation} {resource}{from_host}", format_principal(&acl.entry.principal));
    escape::line(&text).into_owned()
}

async fn list(connection: &Connection, args: &AclListArgs) -> Outcome {
    // For a literal name, use a MATCH filter, so that the wildcard and prefixed ACLs that apply to it are listed too.
    let pattern = args.resource.clone().map(|pattern| match pattern.pattern_type {
        Pattern::LITERAL => ResourcePattern { pattern_type: Pattern::MATCH, ..pattern },
        _ => pattern,
    });
    let principal_filter = args.user.as_deref().map(principal);
    let bindings = acls::describe(connection, &AclFilter { pattern, entry: None }).await?;
    let is_wanted = |acl: &&AclBinding| {
        principal_filter.as_ref().is_none_or(|principal_filter| acl.entry.principal == *principal_filter)
    };
    let rows: Vec<AclRow> = bindings.iter().filter(is_wanted).map(AclRow::from).collect();
    print_as(args.output, &rows, |rows| {
        let mut table = Table::new(&["PERMISSION", "USER", "OPERATION", "RESOURCE", "HOST"]);
        for acl in rows {
            let user = short_principal(&acl.principal).to_string();
            table.row([acl.permission.clone(), user, acl.operation.clone(), acl.resource.clone(), acl.host.clone()]);
        }
        table.to_string()
    })
}

/// Expands the arguments into ACLs. A role (`produce` or `consume`) applies only to the resource types that it covers:
/// in `produce,consume topic:t group:g`, the group gets only the `consume` ACLs.
fn expand_acls(
    user: &str,
    operation_args: &[OperationOrRole],
    patterns: &[ResourcePattern],
    host: &str,
    permission: Permission,
) -> Result<Vec<AclBinding>, Failure> {
    let rejection = |operation_arg: &OperationOrRole, pattern: &ResourcePattern| {
        operation_arg.operations(pattern.resource_type).err()
    };
    let unused_operation = operation_args.iter().find_map(|operation_arg| {
        first_if_all_rejected(patterns.iter().map(|pattern| rejection(operation_arg, pattern)))
    });
    let unused_pattern = patterns.iter().find_map(|pattern| {
        first_if_all_rejected(operation_args.iter().map(|operation_arg| rejection(operation_arg, pattern)))
    });
    if let Some(reason) = unused_operation.or(unused_pattern) {
        return Err(Failure::Input(reason));
    }
    let mut bindings = BTreeSet::new();
    for pattern in patterns {
        for operation_arg in operation_args {
            let operations = match operation_arg.operations(pattern.resource_type) {
                Err(reason) if !operation_arg.is_role() => return Err(Failure::Input(reason)),
                operations => operations.unwrap_or_default(),
            };
            for operation in operations {
                let (principal, host) = (principal(user), host.to_owned());
                let entry = AccessControlEntry { principal, host, operation, permission };
                bindings.insert(AclBinding { pattern: pattern.clone(), entry });
            }
        }
    }
    Ok(bindings.into_iter().collect())
}

/// Returns the first rejection reason if every item is a rejection (`Some`), or else `None`.
fn first_if_all_rejected(rejections: impl Iterator<Item = Option<String>>) -> Option<String> {
    rejections.collect::<Option<Vec<String>>>()?.into_iter().next()
}

async fn add(connection: &Connection, args: &AclRuleArgs, permission: Permission) -> Outcome {
    let bindings = expand_acls(&args.user, &args.operations.0, &args.resources, &args.host, permission)?;
    acls::create(connection, &bindings).await?;
    print_acls(args.output, &bindings, "")
}

fn print_acls(output: OutputArgs, acls: &[AclBinding], prefix: &str) -> Outcome {
    let rows: Vec<AclRow> = acls.iter().map(AclRow::from).collect();
    print_as(output, &rows, |_| acls.iter().map(|acl| format!("{prefix}{}\n", format_acl(acl))).collect())
}

async fn remove(connection: &Connection, args: &AclRemoveArgs) -> Outcome {
    let user_principal = principal(&args.user);
    let existing = acls::describe(connection, &AclFilter::default()).await?;
    let operations = args.operations.clone().unwrap_or_default().0;
    let selected_acls = expand_acls(&args.user, &operations, &args.resources, WILDCARD, Permission::ALLOW)?;
    let is_selected = |AclBinding { pattern, entry }: &AclBinding| {
        args.resources.is_empty()
            || selected_acls.iter().any(|acl| acl.pattern == *pattern && acl.entry.operation == entry.operation)
    };
    let to_delete: Vec<AclFilter> = existing
        .into_iter()
        .filter(|acl| acl.entry.principal == user_principal && is_selected(acl))
        .map(AclBinding::into_filter)
        .collect();
    if to_delete.is_empty() {
        let user = &args.user;
        return Err(Failure::Input(format!(
            "no matching ACL was found for {user}; run `ottla acl list {}` to see the user's ACLs",
            ShellOption("--user", user)
        )));
    }
    let removed = acls::delete(connection, &to_delete).await?;
    print_acls(args.output, &removed, "removed: ")
}

/// The broker settings that affect authorization.
#[derive(Default)]
struct AuthorizerSettings {
    super_users: Vec<String>,
    allows_everyone_if_no_acl: bool,
    /// Whether the settings could be read. False if the caller is not authorized to describe the broker's
    /// configuration.
    is_known: bool,
}

async fn check(cluster: &Cluster, connection: &Connection, args: &AclCheckArgs) -> Outcome {
    let AclCheckArgs { user, operation, resource, host, output } = args;
    if resource.pattern_type == Pattern::PREFIXED {
        let resource_text = format_resource_pattern(resource);
        return Err(Failure::Input(format!("{resource_text} is a prefix pattern; specify a single resource name")));
    }
    let (principal, resource_text) = (principal(user), format_resource_pattern(resource));
    let settings = fetch_authorizer_settings(cluster).await?;
    let allow_all = |reason: &str| {
        print_as(*output, &[json!({ "operation": "all", "allowed": true, "reason": reason })], |_| {
            format!("yes: {reason}\n")
        })
    };
    if settings.super_users.contains(&principal) {
        return allow_all(&format!("{user} is a super user and is allowed all operations"));
    }
    let match_filter = |pattern: &ResourcePattern| AclFilter {
        pattern: Some(ResourcePattern { pattern_type: Pattern::MATCH, ..pattern.clone() }),
        entry: None,
    };
    let acls_for_resource = match acls::describe(connection, &match_filter(resource)).await {
        Err(error) if error.code() == Some(ErrorCode::SECURITY_DISABLED) => {
            return allow_all("the broker has no authorizer, so all operations are allowed");
        }
        bindings => bindings?,
    };
    let (mut all_allowed, mut results) = (true, Results::new(*output));
    for operation in operation.operations(resource.resource_type).map_err(Failure::Input)? {
        let access = AccessRequest { principal: &principal, host: host.as_deref(), operation };
        let name = format_operation(operation);
        let (is_allowed, reason) = match evaluate(&acls_for_resource, &access) {
            Decision::Allowed(acl) => (true, format!("matched ACL: {}", format_acl(acl))),
            Decision::Denied(acl) => (false, format!("matched ACL: {}", format_acl(acl))),
            Decision::NoMatch { has_no_acls: true } if settings.allows_everyone_if_no_acl => {
                (true, format!("no ACL applies to {resource_text}, and allow.everyone.if.no.acl.found is true"))
            }
            // The Create operation on the cluster resource allows creating any topic.
            Decision::NoMatch { .. } if operation == Operation::CREATE && resource.resource_type == Resource::TOPIC => {
                let cluster = parse_resource_pattern("cluster").map_err(Failure::Input)?;
                let acls_for_resource = acls::describe(connection, &match_filter(&cluster)).await?;
                match evaluate(&acls_for_resource, &access) {
                    Decision::Allowed(acl) => (true, format!("matched ACL: {}", format_acl(acl))),
                    _ => (false, no_acl_message(user, &name, &resource_text)),
                }
            }
            Decision::NoMatch { .. } => (false, no_acl_message(user, &name, &resource_text)),
        };
        all_allowed &= is_allowed;
        let line = format!("{}: {user} {name} {resource_text}: {reason}", if is_allowed { "yes" } else { "no" });
        results.add(json!({ "operation": name, "allowed": is_allowed, "reason": reason }), &line)?;
    }
    if !all_allowed && !settings.is_known {
        eprintln!("ottla: warning: super users were not checked; that requires DescribeConfigs on the cluster");
    }
    results.finish(if all_allowed { Ok(()) } else { Err(Failure::AlreadyReported) })
}

fn no_acl_message(user: &str, operation: &str, resource: &str) -> String {
    let (user, resource) = (ShellOperand(user), ShellWord(resource));
    format!("no ACL allows it; to add one, run `ottla acl allow {user} {operation} {resource}`")
}

/// Returns the principals of the super users, or `None` if the broker's settings cannot be read.
pub(crate) async fn super_users(cluster: &Cluster) -> Result<Option<Vec<String>>, Failure> {
    let settings = fetch_authorizer_settings(cluster).await?;
    Ok(settings.is_known.then_some(settings.super_users))
}

/// Whether a resource without ACLs is open to everyone, or that is unknown.
pub(crate) async fn may_allow_everyone(cluster: &Cluster) -> Result<bool, Failure> {
    let settings = fetch_authorizer_settings(cluster).await?;
    Ok(settings.allows_everyone_if_no_acl || !settings.is_known)
}

async fn fetch_authorizer_settings(cluster: &Cluster) -> Result<AuthorizerSettings, Failure> {
    let Some((broker_id, _)) = nodes::connect_to_reachable_broker(cluster, "").await else {
        return Ok(AuthorizerSettings::default());
    };
    let described = match configs::describe(cluster, ResourceType::Broker, &broker_id.to_string()).await {
        // The caller may be authorized to describe ACLs but not configs. Continue with the settings marked as unknown.
        Err(error) if error.code() == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => {
            return Ok(AuthorizerSettings::default());
        }
        described => described?,
    };
    let value = |name: &str| {
        let found = described.configs.iter().find(|config| config.name == name);
        found.and_then(|config| config.value.clone()).unwrap_or_default()
    };
    let is_set =
        described.configs.iter().any(|config| config.name == "super.users" && config.config_source != source::DEFAULT);
    // The users defined in `OTTLA_USERS` are the super users, unless `super.users` is set.
    let super_users = match is_set {
        true => static_users::split(&value("super.users")).map(str::to_owned).collect(),
        false => static_users::split(&value(static_users::NAMES_KEY)).map(|name| format!("User:{name}")).collect(),
    };
    Ok(AuthorizerSettings {
        super_users,
        is_known: true,
        allows_everyone_if_no_acl: value("allow.everyone.if.no.acl.found").trim() == "true",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acls_are_formatted_in_command_line_syntax() {
        let (operation_args, patterns) =
            (["consume"].map(|text| parse_operation_or_role(text).unwrap()), ["topic:a-*", "group:g"]);
        let patterns = patterns.map(|text| parse_resource_pattern(text).unwrap());
        let bindings = expand_acls("alice", &operation_args, &patterns, "10.0.0.1", Permission::DENY).unwrap();
        let formatted: Vec<String> = bindings.iter().map(format_acl).collect();
        assert_eq!(
            formatted,
            [
                "deny alice read topic:a-* from 10.0.0.1",
                "deny alice describe topic:a-* from 10.0.0.1",
                "deny alice read group:g from 10.0.0.1",
            ]
        );
    }

    #[test]
    fn role_applies_only_to_its_resource_types_and_must_match_one() {
        let count = |operation_args: &str, patterns: &str| {
            let patterns: Vec<ResourcePattern> =
                patterns.split(' ').map(|text| parse_resource_pattern(text).unwrap()).collect();
            expand_acls(
                "a",
                &self::parse_operation_list(operation_args).unwrap().0,
                &patterns,
                WILDCARD,
                Permission::ALLOW,
            )
            .map(|bindings| bindings.len())
        };
        assert_eq!(count("produce,consume", "topic:t group:g").unwrap(), 5);
        for (operation_args, patterns) in [
            ("produce", "topic:t group:g"),
            ("produce,consume", "group:g"),
            ("write", "topic:t group:g"),
            ("all,write", "group:g"),
        ] {
            assert!(count(operation_args, patterns).is_err(), "{operation_args} {patterns}");
        }
    }
}
