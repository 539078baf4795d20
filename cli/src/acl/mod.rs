//! `ottla acl`: lists, adds and removes ACLs, and checks whether an operation is authorized.

mod decide;
mod words;

use std::collections::BTreeSet;

use clap::{Args, Subcommand};
use client::{Cluster, Connection};
use protocol::ErrorCode;
use security::escape::{self, ShellOperand, ShellOption, ShellWord};
use serde::Serialize;

use self::decide::{Verdict, Wish, decide};
use self::words::{Doing, Doings, doing, doings, place, principal, shown_operation, shown_place, shown_principal};
use crate::admin::acls::{self, EVERYTHING, Entry, Filter, Operation, Pattern, Permission, Place, Resource, Rule};
use crate::admin::configs::{self, Kind, source};
use crate::admin::nodes;
use crate::arguments::OutputArgs;
use crate::failure::{Failure, Outcome};
use crate::output::{print_as, say};
use crate::static_users;
use crate::table::Table;

#[derive(Debug, Subcommand)]
pub(crate) enum AclVerb {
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
    #[arg(value_name = "RESOURCE", value_parser = place)]
    resource: Option<Place>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct AclRuleArgs {
    /// User name, or * for all users
    user: String,
    /// Comma-separated operations, such as read, write, create, describe or all, or the roles produce and consume
    #[arg(value_name = "OPERATION,…", value_parser = doings)]
    operations: Doings,
    /// Resources: cluster, or TYPE:NAME, where TYPE is topic, group, transactional-id, token or user, and NAME is a
    /// literal name, a prefix (orders-*) or *
    #[arg(value_name = "RESOURCE", required = true, value_parser = place)]
    resources: Vec<Place>,
    /// Apply the ACLs only to clients at this IP address
    #[arg(long, value_name = "ADDRESS", default_value = EVERYTHING)]
    host: String,
}

#[derive(Debug, Args)]
pub(crate) struct AclRemoveArgs {
    /// User name, or * for the ACLs that apply to all users
    user: String,
    /// Remove only the ACLs for these operations
    #[arg(value_name = "OPERATION,…", requires = "resources", value_parser = doings)]
    operations: Option<Doings>,
    /// Remove only the ACLs with exactly these resource patterns
    #[arg(value_name = "RESOURCE", value_parser = place)]
    resources: Vec<Place>,
}

#[derive(Debug, Args)]
pub(crate) struct AclCheckArgs {
    /// User name
    user: String,
    /// An operation, such as read or write, or the role produce or consume to check all of its operations
    #[arg(value_name = "OPERATION", value_parser = doing)]
    operation: Doing,
    /// A single resource, such as topic:orders
    #[arg(value_name = "RESOURCE", value_parser = place)]
    resource: Place,
    /// Check for a client at this IP address
    #[arg(long, value_name = "ADDRESS")]
    host: Option<String>,
}

pub(crate) async fn run(cluster: &Cluster, verb: &AclVerb) -> Outcome {
    let connection = cluster.any().await?;
    match verb {
        AclVerb::List(args) => list(&connection, args).await,
        AclVerb::Allow(args) => add(&connection, args, Permission::ALLOW).await,
        AclVerb::Deny(args) => add(&connection, args, Permission::DENY).await,
        AclVerb::Remove(args) => remove(&connection, args).await,
        AclVerb::Check(args) => check(cluster, &connection, args).await,
    }
}

/// An ACL formatted for output.
#[derive(Serialize)]
struct ShownRule {
    permission: String,
    principal: String,
    operation: String,
    resource: String,
    host: String,
}

impl From<&Rule> for ShownRule {
    fn from((place, entry): &Rule) -> ShownRule {
        ShownRule {
            permission: entry.permission.to_string().to_ascii_lowercase(),
            principal: entry.principal.clone(),
            operation: shown_operation(entry.operation),
            resource: shown_place(place),
            host: entry.host.clone(),
        }
    }
}

pub(crate) fn sentence((place, entry): &Rule) -> String {
    let ShownRule { permission, operation, resource, host, .. } = ShownRule::from(&(place.clone(), entry.clone()));
    let whence = if host == EVERYTHING { String::new() } else { format!(" from {host}") };
    let text = format!("{permission} {} {operation} {resource}{whence}", shown_principal(&entry.principal));
    escape::line(&text).into_owned()
}

async fn list(connection: &Connection, args: &AclListArgs) -> Outcome {
    // Wildcard and prefixed ACLs also apply to a literal name.
    let place = args.resource.clone().map(|place| match place.pattern {
        Pattern::LITERAL => Place { pattern: Pattern::MATCH, ..place },
        _ => place,
    });
    let wanted = args.user.as_deref().map(principal);
    let rules = acls::describe(connection, &Filter { place, entry: None }).await?;
    let is_wanted = |(_, entry): &&Rule| wanted.as_ref().is_none_or(|wanted| entry.principal == *wanted);
    let shown: Vec<ShownRule> = rules.iter().filter(is_wanted).map(ShownRule::from).collect();
    print_as(args.output, &shown, |shown| {
        let mut table = Table::new(&["PERMISSION", "USER", "OPERATION", "RESOURCE", "HOST"]);
        for rule in shown {
            let user = rule.principal.strip_prefix("User:").unwrap_or(&rule.principal).to_string();
            table.row([
                rule.permission.clone(),
                user,
                rule.operation.clone(),
                rule.resource.clone(),
                rule.host.clone(),
            ]);
        }
        table.to_string()
    })
}

/// Expands the arguments into ACLs. A role applies only to the resource types that it covers, as in `produce,consume
/// topic:t group:g`.
fn rules(
    user: &str,
    doings: &[Doing],
    places: &[Place],
    (host, permission): (&str, Permission),
) -> Result<Vec<Rule>, Failure> {
    let refusal = |doing: &Doing, place: &Place| doing.operations(place.resource).err();
    let idle_doing = doings.iter().find_map(|doing| all_refuse(places.iter().map(|place| refusal(doing, place))));
    let idle_place = places.iter().find_map(|place| all_refuse(doings.iter().map(|doing| refusal(doing, place))));
    if let Some(reason) = idle_doing.or(idle_place) {
        return Err(Failure::Input(reason));
    }
    let mut rules = BTreeSet::new();
    for place in places {
        for doing in doings {
            let operations = match doing.operations(place.resource) {
                Err(reason) if !doing.is_role() => return Err(Failure::Input(reason)),
                operations => operations.unwrap_or_default(),
            };
            for operation in operations {
                let (principal, host) = (principal(user), host.to_owned());
                rules.insert((place.clone(), Entry { principal, host, operation, permission }));
            }
        }
    }
    Ok(rules.into_iter().collect())
}

/// Returns the first error if every item is an error.
fn all_refuse(refusals: impl Iterator<Item = Option<String>>) -> Option<String> {
    refusals.collect::<Option<Vec<String>>>()?.into_iter().next()
}

async fn add(connection: &Connection, args: &AclRuleArgs, permission: Permission) -> Outcome {
    let rules = rules(&args.user, &args.operations.0, &args.resources, (&args.host, permission))?;
    acls::create(connection, &rules).await?;
    rules.iter().try_for_each(|rule| say(&format!("{}\n", sentence(rule))))
}

async fn remove(connection: &Connection, args: &AclRemoveArgs) -> Outcome {
    let wanted = principal(&args.user);
    let there = acls::describe(connection, &Filter::default()).await?;
    let operations = args.operations.clone().unwrap_or_default().0;
    let named = rules(&args.user, &operations, &args.resources, (EVERYTHING, Permission::ALLOW))?;
    let is_named = |(place, entry): &Rule| {
        args.resources.is_empty() || named.iter().any(|(named, of)| named == place && of.operation == entry.operation)
    };
    let going: Vec<Filter> = there
        .into_iter()
        .filter(|rule| rule.1.principal == wanted && is_named(rule))
        .map(|(place, entry)| Filter { place: Some(place), entry: Some(entry) })
        .collect();
    if going.is_empty() {
        let user = &args.user;
        return Err(Failure::Input(format!(
            "no matching ACL was found for {user}; run `ottla acl list {}` to see the user's ACLs",
            ShellOption("--user", user)
        )));
    }
    let removed = acls::delete(connection, &going).await?;
    removed.iter().try_for_each(|rule| say(&format!("removed: {}\n", sentence(rule))))
}

/// The broker settings that affect authorization.
#[derive(Default)]
struct Settings {
    super_users: Vec<String>,
    is_free_without_rules: bool,
    /// False if this user may not describe the broker's configuration.
    is_known: bool,
}

async fn check(cluster: &Cluster, connection: &Connection, args: &AclCheckArgs) -> Outcome {
    let AclCheckArgs { user, operation, resource, host } = args;
    if resource.pattern == Pattern::PREFIXED {
        let shown = shown_place(resource);
        return Err(Failure::Input(format!("{shown} is a prefix pattern; specify a single resource name")));
    }
    let (principal, shown) = (principal(user), shown_place(resource));
    let settings = settings(cluster).await?;
    if settings.super_users.contains(&principal) {
        return say(&format!("yes: {user} is a super user and is allowed all operations\n"));
    }
    let applying =
        |place: &Place| Filter { place: Some(Place { pattern: Pattern::MATCH, ..place.clone() }), entry: None };
    let about = match acls::describe(connection, &applying(resource)).await {
        Err(error) if error.code() == Some(ErrorCode::SECURITY_DISABLED) => {
            return say("yes: the broker has no authorizer, so all operations are allowed\n");
        }
        rules => rules?,
    };
    let mut may = true;
    for operation in operation.operations(resource.resource).map_err(Failure::Input)? {
        let wish = Wish { principal: &principal, host: host.as_deref(), operation };
        let name = shown_operation(operation);
        let (is_allowed, why) = match decide(&about, &wish) {
            Verdict::Allowed(rule) => (true, format!("matched ACL: {}", sentence(rule))),
            Verdict::Denied(rule) => (false, format!("matched ACL: {}", sentence(rule))),
            Verdict::Unsaid { is_free: true } if settings.is_free_without_rules => {
                (true, format!("no ACL applies to {shown}, and allow.everyone.if.no.acl.found is true"))
            }
            // Create on the cluster allows creating any topic.
            Verdict::Unsaid { .. } if operation == Operation::CREATE && resource.resource == Resource::TOPIC => {
                let cluster = place("cluster").map_err(Failure::Input)?;
                let about = acls::describe(connection, &applying(&cluster)).await?;
                match decide(&about, &wish) {
                    Verdict::Allowed(rule) => (true, format!("matched ACL: {}", sentence(rule))),
                    _ => (false, missing(user, &name, &shown)),
                }
            }
            Verdict::Unsaid { .. } => (false, missing(user, &name, &shown)),
        };
        may &= is_allowed;
        say(&format!("{}: {user} {name} {shown}: {why}\n", if is_allowed { "yes" } else { "no" }))?;
    }
    if !may && !settings.is_known {
        eprintln!("ottla: warning: super users were not checked; that requires DescribeConfigs on the cluster");
    }
    if may { Ok(()) } else { Err(Failure::Said) }
}

fn missing(user: &str, operation: &str, resource: &str) -> String {
    let (user, resource) = (ShellOperand(user), ShellWord(resource));
    format!("no ACL allows it; to add one, run `ottla acl allow {user} {operation} {resource}`")
}

async fn settings(cluster: &Cluster) -> Result<Settings, Failure> {
    let Some((broker_id, _)) = nodes::reachable(cluster, "").await else {
        return Ok(Settings::default());
    };
    let described = match configs::describe(cluster, Kind::Broker, &broker_id.to_string()).await {
        // The caller may be authorized to describe ACLs but not configs.
        Err(error) if error.code() == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => return Ok(Settings::default()),
        described => described?,
    };
    let value = |name: &str| {
        let found = described.configs.iter().find(|config| config.name == name);
        found.and_then(|config| config.value.clone()).unwrap_or_default()
    };
    let is_set = described.configs.iter().any(|one| one.name == "super.users" && one.config_source != source::DEFAULT);
    // The users of OTTLA_USERS are the super users unless `super.users` is set.
    let super_users = match is_set {
        true => static_users::split(&value("super.users")).map(str::to_owned).collect(),
        false => static_users::split(&value(static_users::NAMES_KEY)).map(|name| format!("User:{name}")).collect(),
    };
    Ok(Settings {
        super_users,
        is_known: true,
        is_free_without_rules: value("allow.everyone.if.no.acl.found").trim() == "true",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_told_in_the_words_that_make_them() {
        let (doings, places) = (["consume"].map(|text| doing(text).unwrap()), ["topic:a-*", "group:g"]);
        let places = places.map(|text| place(text).unwrap());
        let rules = rules("alice", &doings, &places, ("10.0.0.1", Permission::DENY)).unwrap();
        let told: Vec<String> = rules.iter().map(sentence).collect();
        assert_eq!(
            told,
            [
                "deny alice read topic:a-* from 10.0.0.1",
                "deny alice describe topic:a-* from 10.0.0.1",
                "deny alice read group:g from 10.0.0.1",
            ]
        );
    }

    #[test]
    fn a_role_concerns_what_it_is_about_and_has_to_concern_something() {
        let count = |doings: &str, places: &str| {
            let places: Vec<Place> = places.split(' ').map(|text| place(text).unwrap()).collect();
            rules("a", &self::doings(doings).unwrap().0, &places, (EVERYTHING, Permission::ALLOW))
                .map(|rules| rules.len())
        };
        assert_eq!(count("produce,consume", "topic:t group:g").unwrap(), 5);
        for (doings, places) in [
            ("produce", "topic:t group:g"),
            ("produce,consume", "group:g"),
            ("write", "topic:t group:g"),
            ("all,write", "group:g"),
        ] {
            assert!(count(doings, places).is_err(), "{doings} {places}");
        }
    }
}
