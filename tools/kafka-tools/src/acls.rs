//! `kafka-acls`: adds, removes and lists ACLs.

use std::collections::{BTreeMap, BTreeSet};
use std::io::stdin;

use client::Connection;
use ordered::CollectOrdered;
use toolkit::admin::acls::{
    self, AccessControlEntry, AclBinding, AclFilter, CLUSTER_NAME, Operation, Pattern, Permission, Resource,
    ResourcePattern, WILDCARD,
};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;

use super::errors::exception;
use super::flags::{Flag, ParsedArgs, switch, value};
use super::{BOOTSTRAP_CONTROLLER, BOOTSTRAP_SERVER, COMMAND_CONFIG, cluster_endpoint, joined};

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    BOOTSTRAP_CONTROLLER,
    COMMAND_CONFIG.optional(),
    switch("add", "Add ACLs"),
    switch("remove", "Remove ACLs"),
    switch("list", "List ACLs"),
    value("topic", "name", "Topic that the ACLs apply to, or * for all topics; can be repeated"),
    value("group", "name", "Group that the ACLs apply to, or * for all groups; can be repeated"),
    value("transactional-id", "id", "Transactional ID that the ACLs apply to, or * for all; can be repeated"),
    value("delegation-token", "id", "Delegation token that the ACLs apply to, or * for all; can be repeated"),
    value("user-principal", "User:name", "User principal whose delegation tokens the ACLs apply to; can be repeated"),
    switch("cluster", "Apply the ACLs to the cluster resource"),
    value(
        "resource-pattern-type",
        "type",
        "Pattern type: literal (default) or prefixed; --list and --remove also accept any and match",
    ),
    value("operation", "name", "Operation to allow or deny, such as Read (default: All); can be repeated"),
    value("allow-principal", "User:name", "Principal to allow, or User:* for all users; can be repeated"),
    value("deny-principal", "User:name", "Principal to deny; can be repeated"),
    value("allow-host", "address", "Host from which access is allowed (default: all hosts); can be repeated"),
    value("deny-host", "address", "Host from which access is denied; can be repeated"),
    value("principal", "User:name", "With --list, show only the ACLs of this principal; can be repeated").optional(),
    switch("producer", "Add or remove the ACLs that a producer needs for --topic and --transactional-id"),
    switch("consumer", "Add or remove the ACLs that a consumer needs for --topic and --group"),
    switch("idempotent", "With --producer, also include the IdempotentWrite operation"),
    switch("force", "Do not prompt for confirmation"),
];

/// The entries that the command line specifies, by resource pattern.
type RequestedAcls = BTreeMap<ResourcePattern, BTreeSet<AccessControlEntry>>;

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    validate_options(parsed)?;
    match execute(parsed).await {
        // Kafka's tool writes these errors to standard output.
        Err(failure @ (Failure::Client(_) | Failure::Exception(_) | Failure::Input(_))) => {
            let message = match &failure {
                Failure::Client(error) | Failure::Exception(error) => exception(error),
                other => other.to_string(),
            };
            print_text(&format!("Error while executing ACL command: {message}\n"))?;
            eprint!("{}", failure.remedy_line());
            Err(Failure::AlreadyReported)
        }
        result => result,
    }
}

async fn execute(parsed: &ParsedArgs) -> Outcome {
    if parsed.has("list") {
        let (resource_patterns, principals) = (resource_patterns(parsed)?, principals(parsed, "principal")?);
        return list(cluster_endpoint(parsed).await?.connection(), resource_patterns, &principals).await;
    }
    let requested_acls = requested_acls(parsed)?;
    if parsed.has("remove") {
        return remove(parsed, requested_acls).await;
    }
    if requested_acls.values().any(BTreeSet::is_empty) {
        let text = "You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.";
        return Err(Failure::Usage(text.into()));
    }
    add(cluster_endpoint(parsed).await?.connection(), requested_acls).await
}

/// Validates the combination of options.
fn validate_options(parsed: &ParsedArgs) -> Outcome {
    let usage = |text: &str| Err(Failure::Usage(text.into()));
    match (parsed.has("bootstrap-server"), parsed.has("bootstrap-controller")) {
        (true, true) => return usage("Only one of --bootstrap-server or --bootstrap-controller must be specified"),
        (false, false) => return usage("One of --bootstrap-server or --bootstrap-controller must be specified"),
        _ => {}
    }
    if ["add", "remove", "list"].iter().filter(|action| parsed.has(action)).count() != 1 {
        return usage("Command must include exactly one action: --list, --add, --remove. ");
    }
    let change_flags = ["producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"];
    parsed.excludes("list", &change_flags)?;
    for role in ["producer", "consumer"] {
        parsed.excludes(role, &["operation", "deny-principal", "deny-host"])?;
    }
    if parsed.has("principal") && !parsed.has("list") {
        return usage("The --principal option is only available if --list is set");
    }
    if parsed.has("producer") && !parsed.has("topic") {
        return usage("With --producer you must specify a --topic");
    }
    if parsed.has("idempotent") && !parsed.has("producer") {
        return usage("The --idempotent option is only available if --producer is set");
    }
    let has_producer_only_resources =
        !parsed.has("producer") && (parsed.has("cluster") || parsed.has("transactional-id"));
    if parsed.has("consumer") && (!parsed.has("topic") || !parsed.has("group") || has_producer_only_resources) {
        return usage(
            "With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option \
             should be specified.",
        );
    }
    Ok(())
}

fn pattern(parsed: &ParsedArgs) -> Result<Pattern, Failure> {
    let Some(text) = parsed.value("resource-pattern-type")? else { return Ok(Pattern::LITERAL) };
    let unknown = || Failure::Usage(format!("Cannot parse argument '{text}' of option resource-pattern-type"));
    Pattern::parse(text).ok_or_else(unknown)
}

/// Returns the resource patterns that the options select.
fn resource_patterns(parsed: &ParsedArgs) -> Result<BTreeSet<ResourcePattern>, Failure> {
    let pattern = pattern(parsed)?;
    let mut resource_patterns = BTreeSet::new();
    for (flag, resource) in [
        ("topic", Resource::TOPIC),
        ("group", Resource::GROUP),
        ("transactional-id", Resource::TRANSACTIONAL_ID),
        ("delegation-token", Resource::DELEGATION_TOKEN),
        ("user-principal", Resource::USER),
    ] {
        resource_patterns.extend(parsed.values(flag).map(|name| ResourcePattern {
            resource_type: resource,
            name: name.trim().into(),
            pattern_type: pattern,
        }));
    }
    if pattern == Pattern::LITERAL && (parsed.has("cluster") || parsed.has("idempotent")) {
        resource_patterns.insert(cluster_pattern());
    }
    Ok(resource_patterns)
}

fn cluster_pattern() -> ResourcePattern {
    ResourcePattern { resource_type: Resource::CLUSTER, name: CLUSTER_NAME.into(), pattern_type: Pattern::LITERAL }
}

fn requested_acls(parsed: &ParsedArgs) -> Result<RequestedAcls, Failure> {
    if parsed.has("add") {
        let pattern = pattern(parsed)?;
        if pattern != Pattern::LITERAL && pattern != Pattern::PREFIXED {
            return Err(Failure::Usage(format!(
                "A '--resource-pattern-type' value of '{pattern}' is not valid when adding acls."
            )));
        }
    }
    let resource_patterns = resource_patterns(parsed)?;
    if resource_patterns.is_empty() {
        let text = "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or \
                    --delegation-token <Delegation Token ID>";
        return Err(Failure::Usage(text.into()));
    }
    let mut requested_acls = RequestedAcls::new();
    if !parsed.has("producer") && !parsed.has("consumer") {
        // Map an unknown operation name to code 0, so that it is rejected later as invalid for the resource type.
        let given = parsed.values("operation").map(|name| Operation::parse(name.trim()).unwrap_or(Operation(0)));
        let given: Vec<Operation> = given.collect();
        let entries = entries(parsed, if given.is_empty() { &[Operation::ALL] } else { &given })?;
        requested_acls
            .extend(resource_patterns.into_iter().map(|resource_pattern| (resource_pattern, entries.clone())));
        return validate_operations(requested_acls);
    }
    use Operation as O;
    let roles: [(&str, Resource, &[Operation]); 4] = [
        ("producer", Resource::TOPIC, &[O::WRITE, O::DESCRIBE, O::CREATE]),
        ("producer", Resource::TRANSACTIONAL_ID, &[O::WRITE, O::DESCRIBE]),
        ("consumer", Resource::TOPIC, &[O::READ, O::DESCRIBE]),
        ("consumer", Resource::GROUP, &[O::READ]),
    ];
    for (_, resource, operations) in roles.into_iter().filter(|(role, ..)| parsed.has(role)) {
        let entries = entries(parsed, operations)?;
        for resource_pattern in
            resource_patterns.iter().filter(|resource_pattern| resource_pattern.resource_type == resource)
        {
            requested_acls.entry(resource_pattern.clone()).or_default().extend(entries.iter().cloned());
        }
    }
    if parsed.has("idempotent") {
        requested_acls.insert(cluster_pattern(), entries(parsed, &[O::IDEMPOTENT_WRITE])?);
    }
    Ok(requested_acls)
}

/// Rejects operations that are invalid for their resource type.
fn validate_operations(requested_acls: RequestedAcls) -> Result<RequestedAcls, Failure> {
    for (resource_pattern, entries) in &requested_acls {
        let valid = resource_pattern.resource_type.operations();
        if entries.iter().any(|entry| entry.operation != Operation::ALL && !valid.contains(&entry.operation)) {
            return Err(Failure::Usage(format!(
                "ResourceType {} only supports operations [{}]",
                resource_pattern.resource_type,
                joined(valid.iter().chain([&Operation::ALL]), ", ")
            )));
        }
    }
    Ok(requested_acls)
}

/// Builds the allow and deny entries for every combination of principal, host and operation.
fn entries(parsed: &ParsedArgs, operations: &[Operation]) -> Result<BTreeSet<AccessControlEntry>, Failure> {
    let mut entries = BTreeSet::new();
    for (principal_flag, host_flag, permission) in
        [("allow-principal", "allow-host", Permission::ALLOW), ("deny-principal", "deny-host", Permission::DENY)]
    {
        let hosts: Vec<&str> = match parsed.has(host_flag) {
            true => parsed.values(host_flag).map(str::trim).collect(),
            false => vec![WILDCARD],
        };
        for principal in principals(parsed, principal_flag)? {
            for host in &hosts {
                entries.extend(operations.iter().map(|operation| AccessControlEntry {
                    principal: principal.clone(),
                    host: (*host).into(),
                    operation: *operation,
                    permission,
                }));
            }
        }
    }
    Ok(entries)
}

fn principals(parsed: &ParsedArgs, flag: &str) -> Result<BTreeSet<String>, Failure> {
    parsed
        .values(flag)
        .map(|text| super::parse_principal(text).map(|principal| principal.to_string()))
        .try_collect_set()
}

async fn add(connection: &Connection, requested_acls: RequestedAcls) -> Outcome {
    for (resource_pattern, entries) in requested_acls {
        let existing =
            acls::describe(connection, &AclFilter { pattern: Some(resource_pattern.clone()), entry: None }).await?;
        let bindings = entries.into_iter().map(|entry| AclBinding { pattern: resource_pattern.clone(), entry });
        let (duplicates, new): (Vec<AclBinding>, Vec<AclBinding>) =
            bindings.partition(|binding| existing.contains(binding));
        for AclBinding { pattern, entry } in duplicates {
            print_text(&format!("Acl (pattern={pattern}, entry={entry}) already exists.\n"))?;
        }
        if !new.is_empty() {
            print_text(&format!(
                "Adding ACLs for resource `{resource_pattern}`: \n {}\n\n",
                format_entries(new.iter().map(|binding| &binding.entry))
            ))?;
            acls::create(connection, &new).await?;
        }
    }
    Ok(())
}

async fn remove(parsed: &ParsedArgs, requested_acls: RequestedAcls) -> Outcome {
    let endpoint = cluster_endpoint(parsed).await?;
    for (resource_pattern, entries) in requested_acls {
        let prompt = match entries.is_empty() {
            true => {
                format!("Are you sure you want to delete all ACLs for resource filter `{resource_pattern}`? (y/n)\n")
            }
            false => format!(
                "Are you sure you want to remove ACLs: \n {}\n from resource filter `{resource_pattern}`? (y/n)\n",
                format_entries(entries.iter())
            ),
        };
        if !parsed.has("force") && !confirm(&prompt)? {
            continue;
        }
        let filter = |entry| AclFilter { pattern: Some(resource_pattern.clone()), entry };
        let filters = match entries.is_empty() {
            true => vec![filter(None)],
            false => entries.into_iter().map(|entry| filter(Some(entry))).collect(),
        };
        acls::delete(endpoint.connection(), &filters).await?;
    }
    Ok(())
}

fn confirm(prompt: &str) -> Result<bool, Failure> {
    print_text(prompt)?;
    let mut reply = String::new();
    stdin().read_line(&mut reply)?;
    Ok(reply.trim().eq_ignore_ascii_case("y"))
}

async fn list(
    connection: &Connection,
    resource_patterns: BTreeSet<ResourcePattern>,
    principals: &BTreeSet<String>,
) -> Outcome {
    let mut bindings = BTreeSet::new();
    if resource_patterns.is_empty() {
        bindings.extend(acls::describe(connection, &AclFilter::default()).await?);
    }
    for resource_pattern in resource_patterns {
        bindings.extend(acls::describe(connection, &AclFilter { pattern: Some(resource_pattern), entry: None }).await?);
    }
    if principals.is_empty() {
        return print_acls(bindings.iter());
    }
    for principal in principals {
        print_text(&format!("ACLs for principal `{principal}`\n"))?;
        print_acls(bindings.iter().filter(|binding| binding.entry.principal == *principal))?;
    }
    Ok(())
}

fn print_acls<'a>(bindings: impl Iterator<Item = &'a AclBinding>) -> Outcome {
    let mut by_pattern: BTreeMap<&ResourcePattern, Vec<&AccessControlEntry>> = BTreeMap::new();
    for AclBinding { pattern, entry } in bindings {
        by_pattern.entry(pattern).or_default().push(entry);
    }
    by_pattern.into_iter().try_for_each(|(resource_pattern, entries)| {
        print_text(&format!(
            "Current ACLs for resource `{resource_pattern}`:\n{}\n\n",
            format_entries(entries.into_iter())
        ))
    })
}

fn format_entries<'a>(entries: impl Iterator<Item = &'a AccessControlEntry>) -> String {
    joined(entries.map(|entry| format!("\t{entry}")), "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(args: &str) -> ParsedArgs {
        let args: Vec<String> = args.split_whitespace().map(str::to_owned).collect();
        ParsedArgs::parse(&FLAGS.iter().collect::<Vec<_>>(), &args).unwrap()
    }

    #[test]
    fn producer_and_consumer_roles_expand_to_the_same_acls_as_in_kafka() {
        let summarize = |args: &str| {
            let requested_acls = requested_acls(&parse(args)).unwrap();
            let format_entry = |(resource_pattern, entries): (ResourcePattern, BTreeSet<AccessControlEntry>)| {
                let operations = joined(entries.into_iter().map(|entry| entry.operation), ",");
                format!("{} {}: {operations}", resource_pattern.resource_type, resource_pattern.name)
            };
            requested_acls.into_iter().map(format_entry).collect::<Vec<_>>()
        };
        let both = "--add --allow-principal User:a --producer --consumer --idempotent --topic t --group g";
        assert_eq!(
            summarize(both),
            ["TOPIC t: READ,WRITE,CREATE,DESCRIBE", "GROUP g: READ", "CLUSTER kafka-cluster: IDEMPOTENT_WRITE"]
        );
        let producer_only = "--add --allow-principal User:a --producer --topic t --transactional-id x";
        assert_eq!(summarize(producer_only), ["TOPIC t: WRITE,CREATE,DESCRIBE", "TRANSACTIONAL_ID x: WRITE,DESCRIBE"]);
        assert_eq!(summarize("--add --allow-principal User:a --cluster"), ["CLUSTER kafka-cluster: ALL"]);
    }

    #[test]
    fn invalid_acl_options_are_rejected() {
        for (args, reason) in [
            ("--add --allow-principal User:a --operation read --transactional-id x", "only supports operations [DES"),
            ("--add --allow-principal User:a --operation reed --topic t", "ResourceType TOPIC only supports"),
            ("--add --allow-principal a --topic t", "principalType:principalName but got a"),
            ("--add --allow-principal User:a", "at least one resource"),
            ("--add --allow-principal User:a --topic t --resource-pattern-type match", "value of 'MATCH' is not valid"),
            ("--remove --topic t --resource-pattern-type some", "Cannot parse argument 'some'"),
        ] {
            let error = requested_acls(&parse(args)).unwrap_err().to_string();
            assert!(error.contains(reason), "{args}: {error}");
        }
    }
}
