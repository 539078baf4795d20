//! `kafka-acls`: adds, removes and lists ACLs.

use std::collections::{BTreeMap, BTreeSet};
use std::io::stdin;

use client::Connection;

use super::errors::exception;
use super::flags::{Flag, Parsed, switch, value};
use super::{BOOTSTRAP_CONTROLLER, BOOTSTRAP_SERVER, COMMAND_CONFIG, cluster_endpoint, joined};
use crate::admin::acls::{
    self, CLUSTER_NAME, EVERYTHING, Entry, Filter, Operation, Pattern, Permission, Place, Resource, Rule,
};
use crate::failure::{Failure, Outcome};
use crate::output::say;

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
type Wanted = BTreeMap<Place, BTreeSet<Entry>>;

pub(crate) async fn run(parsed: &Parsed) -> Outcome {
    check(parsed)?;
    match work(parsed).await {
        // Kafka's tool writes these errors to standard output.
        Err(failure @ (Failure::Client(_) | Failure::Exception(_) | Failure::Input(_))) => {
            let words = match &failure {
                Failure::Client(error) | Failure::Exception(error) => exception(error),
                other => other.to_string(),
            };
            say(&format!("Error while executing ACL command: {words}\n"))?;
            eprint!("{}", failure.cure_line());
            Err(Failure::Said)
        }
        done => done,
    }
}

async fn work(parsed: &Parsed) -> Outcome {
    if parsed.has("list") {
        let (places, principals) = (places(parsed)?, principals(parsed, "principal")?);
        return list(cluster_endpoint(parsed).await?.connection(), places, &principals).await;
    }
    let wanted = wanted(parsed)?;
    if parsed.has("remove") {
        return remove(parsed, wanted).await;
    }
    if wanted.values().any(BTreeSet::is_empty) {
        let text = "You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.";
        return Err(Failure::Usage(text.into()));
    }
    add(cluster_endpoint(parsed).await?.connection(), wanted).await
}

/// Validates the combination of options.
fn check(parsed: &Parsed) -> Outcome {
    let usage = |text: &str| Err(Failure::Usage(text.into()));
    match (parsed.has("bootstrap-server"), parsed.has("bootstrap-controller")) {
        (true, true) => return usage("Only one of --bootstrap-server or --bootstrap-controller must be specified"),
        (false, false) => return usage("One of --bootstrap-server or --bootstrap-controller must be specified"),
        _ => {}
    }
    if ["add", "remove", "list"].iter().filter(|action| parsed.has(action)).count() != 1 {
        return usage("Command must include exactly one action: --list, --add, --remove. ");
    }
    let of_changes = ["producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"];
    parsed.excludes("list", &of_changes)?;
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
    let has_more = !parsed.has("producer") && (parsed.has("cluster") || parsed.has("transactional-id"));
    if parsed.has("consumer") && (!parsed.has("topic") || !parsed.has("group") || has_more) {
        return usage(
            "With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option \
             should be specified.",
        );
    }
    Ok(())
}

fn pattern(parsed: &Parsed) -> Result<Pattern, Failure> {
    let Some(text) = parsed.value("resource-pattern-type")? else { return Ok(Pattern::LITERAL) };
    let unknown = || Failure::Usage(format!("Cannot parse argument '{text}' of option resource-pattern-type"));
    Pattern::parse(text).ok_or_else(unknown)
}

/// Returns the resource patterns that the options select.
fn places(parsed: &Parsed) -> Result<BTreeSet<Place>, Failure> {
    let pattern = pattern(parsed)?;
    let mut places = BTreeSet::new();
    for (flag, resource) in [
        ("topic", Resource::TOPIC),
        ("group", Resource::GROUP),
        ("transactional-id", Resource::TRANSACTIONAL_ID),
        ("delegation-token", Resource::DELEGATION_TOKEN),
        ("user-principal", Resource::USER),
    ] {
        places.extend(parsed.values(flag).map(|name| Place { resource, name: name.trim().into(), pattern }));
    }
    if pattern == Pattern::LITERAL && (parsed.has("cluster") || parsed.has("idempotent")) {
        places.insert(cluster());
    }
    Ok(places)
}

fn cluster() -> Place {
    Place { resource: Resource::CLUSTER, name: CLUSTER_NAME.into(), pattern: Pattern::LITERAL }
}

fn wanted(parsed: &Parsed) -> Result<Wanted, Failure> {
    if parsed.has("add") {
        let pattern = pattern(parsed)?;
        if pattern != Pattern::LITERAL && pattern != Pattern::PREFIXED {
            return Err(Failure::Usage(format!(
                "A '--resource-pattern-type' value of '{pattern}' is not valid when adding acls."
            )));
        }
    }
    let places = places(parsed)?;
    if places.is_empty() {
        let text = "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or \
                    --delegation-token <Delegation Token ID>";
        return Err(Failure::Usage(text.into()));
    }
    let mut wanted = Wanted::new();
    if !parsed.has("producer") && !parsed.has("consumer") {
        // An unknown operation is rejected like one that is invalid for the resource type.
        let given = parsed.values("operation").map(|name| Operation::parse(name.trim()).unwrap_or(Operation(0)));
        let given: Vec<Operation> = given.collect();
        let entries = entries(parsed, if given.is_empty() { &[Operation::ALL] } else { &given })?;
        wanted.extend(places.into_iter().map(|place| (place, entries.clone())));
        return fitting(wanted);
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
        for place in places.iter().filter(|place| place.resource == resource) {
            wanted.entry(place.clone()).or_default().extend(entries.iter().cloned());
        }
    }
    if parsed.has("idempotent") {
        wanted.insert(cluster(), entries(parsed, &[O::IDEMPOTENT_WRITE])?);
    }
    Ok(wanted)
}

/// Rejects operations that are invalid for their resource type.
fn fitting(wanted: Wanted) -> Result<Wanted, Failure> {
    for (place, entries) in &wanted {
        let known = place.resource.operations();
        if entries.iter().any(|entry| entry.operation != Operation::ALL && !known.contains(&entry.operation)) {
            return Err(Failure::Usage(format!(
                "ResourceType {} only supports operations [{}]",
                place.resource,
                joined(known.iter().chain([&Operation::ALL]), ", ")
            )));
        }
    }
    Ok(wanted)
}

/// Builds the allow and deny entries for every combination of principal, host and operation.
fn entries(parsed: &Parsed, operations: &[Operation]) -> Result<BTreeSet<Entry>, Failure> {
    let mut entries = BTreeSet::new();
    for (who, whence, permission) in
        [("allow-principal", "allow-host", Permission::ALLOW), ("deny-principal", "deny-host", Permission::DENY)]
    {
        let hosts: Vec<&str> = match parsed.has(whence) {
            true => parsed.values(whence).map(str::trim).collect(),
            false => vec![EVERYTHING],
        };
        for principal in principals(parsed, who)? {
            for host in &hosts {
                entries.extend(operations.iter().map(|operation| Entry {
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

fn principals(parsed: &Parsed, flag: &str) -> Result<BTreeSet<String>, Failure> {
    parsed.values(flag).map(|text| super::principal(text).map(|(kind, name)| format!("{kind}:{name}"))).collect()
}

async fn add(connection: &Connection, wanted: Wanted) -> Outcome {
    for (place, entries) in wanted {
        let there = acls::describe(connection, &Filter { place: Some(place.clone()), entry: None }).await?;
        let rules = entries.into_iter().map(|entry| (place.clone(), entry));
        let (known, new): (Vec<Rule>, Vec<Rule>) = rules.partition(|rule| there.contains(rule));
        for (place, entry) in known {
            say(&format!("Acl (pattern={place}, entry={entry}) already exists.\n"))?;
        }
        if !new.is_empty() {
            say(&format!("Adding ACLs for resource `{place}`: \n {}\n\n", lines(new.iter().map(|(_, entry)| entry))))?;
            acls::create(connection, &new).await?;
        }
    }
    Ok(())
}

async fn remove(parsed: &Parsed, wanted: Wanted) -> Outcome {
    let endpoint = cluster_endpoint(parsed).await?;
    for (place, entries) in wanted {
        let question = match entries.is_empty() {
            true => format!("Are you sure you want to delete all ACLs for resource filter `{place}`? (y/n)\n"),
            false => format!(
                "Are you sure you want to remove ACLs: \n {}\n from resource filter `{place}`? (y/n)\n",
                lines(entries.iter())
            ),
        };
        if !parsed.has("force") && !is_sure(&question)? {
            continue;
        }
        let filter = |entry| Filter { place: Some(place.clone()), entry };
        let filters = match entries.is_empty() {
            true => vec![filter(None)],
            false => entries.into_iter().map(|entry| filter(Some(entry))).collect(),
        };
        acls::delete(endpoint.connection(), &filters).await?;
    }
    Ok(())
}

fn is_sure(question: &str) -> Result<bool, Failure> {
    say(question)?;
    let mut answer = String::new();
    stdin().read_line(&mut answer)?;
    Ok(answer.trim().eq_ignore_ascii_case("y"))
}

async fn list(connection: &Connection, places: BTreeSet<Place>, principals: &BTreeSet<String>) -> Outcome {
    let mut rules = BTreeSet::new();
    if places.is_empty() {
        rules.extend(acls::describe(connection, &Filter::default()).await?);
    }
    for place in places {
        rules.extend(acls::describe(connection, &Filter { place: Some(place), entry: None }).await?);
    }
    if principals.is_empty() {
        return print(rules.iter());
    }
    for principal in principals {
        say(&format!("ACLs for principal `{principal}`\n"))?;
        print(rules.iter().filter(|(_, entry)| entry.principal == *principal))?;
    }
    Ok(())
}

fn print<'a>(rules: impl Iterator<Item = &'a Rule>) -> Outcome {
    let mut by_place: BTreeMap<&Place, Vec<&Entry>> = BTreeMap::new();
    for (place, entry) in rules {
        by_place.entry(place).or_default().push(entry);
    }
    by_place.into_iter().try_for_each(|(place, entries)| {
        say(&format!("Current ACLs for resource `{place}`:\n{}\n\n", lines(entries.into_iter())))
    })
}

fn lines<'a>(entries: impl Iterator<Item = &'a Entry>) -> String {
    joined(entries.map(|entry| format!("\t{entry}")), "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(words: &str) -> Parsed {
        let words: Vec<String> = words.split_whitespace().map(str::to_owned).collect();
        Parsed::parse(&FLAGS.iter().collect::<Vec<_>>(), &words).unwrap()
    }

    #[test]
    fn roles_are_the_rules_that_kafka_gives_them() {
        let told = |words: &str| {
            let wanted = wanted(&parse(words)).unwrap();
            let tell = |(place, entries): (Place, BTreeSet<Entry>)| {
                let operations = joined(entries.into_iter().map(|entry| entry.operation), ",");
                format!("{} {}: {operations}", place.resource, place.name)
            };
            wanted.into_iter().map(tell).collect::<Vec<_>>()
        };
        let both = "--add --allow-principal User:a --producer --consumer --idempotent --topic t --group g";
        assert_eq!(
            told(both),
            ["TOPIC t: READ,WRITE,CREATE,DESCRIBE", "GROUP g: READ", "CLUSTER kafka-cluster: IDEMPOTENT_WRITE"]
        );
        let writes = "--add --allow-principal User:a --producer --topic t --transactional-id x";
        assert_eq!(told(writes), ["TOPIC t: WRITE,CREATE,DESCRIBE", "TRANSACTIONAL_ID x: WRITE,DESCRIBE"]);
        assert_eq!(told("--add --allow-principal User:a --cluster"), ["CLUSTER kafka-cluster: ALL"]);
    }

    #[test]
    fn what_cannot_be_meant_is_refused() {
        for (words, reason) in [
            ("--add --allow-principal User:a --operation read --transactional-id x", "only supports operations [DES"),
            ("--add --allow-principal User:a --operation reed --topic t", "ResourceType TOPIC only supports"),
            ("--add --allow-principal a --topic t", "principalType:principalName but got a"),
            ("--add --allow-principal User:a", "at least one resource"),
            ("--add --allow-principal User:a --topic t --resource-pattern-type match", "value of 'MATCH' is not valid"),
            ("--remove --topic t --resource-pattern-type some", "Cannot parse argument 'some'"),
        ] {
            let refused = wanted(&parse(words)).unwrap_err().to_string();
            assert!(refused.contains(reason), "{words}: {refused}");
        }
    }
}
