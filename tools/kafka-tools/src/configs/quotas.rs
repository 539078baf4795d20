//! The quota part of `kafka-configs`, for users, client IDs and IP addresses. SCRAM credentials are handled in
//! `configs/scram_credentials.rs`.

use std::net::IpAddr;

use client::Cluster;
use toolkit::admin::configs::Change;
use toolkit::admin::quotas;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{print_line, print_text};

use super::{SelectedEntity, scram_credentials};

const CLIENT_QUOTA_KEYS: [&str; 4] =
    ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"];
const IP_QUOTA_KEYS: [&str; 1] = ["connection_creation_rate"];

/// For each entity type: its `--entity-type` name, its protocol name and its label in the output.
const ENTITY_TYPES: [(&str, &str, &str); 3] =
    [("users", "user", "user-principal"), ("clients", "client-id", "client-id"), ("ips", "ip", "ip")];

/// Returns whether any selected entity is a quota entity.
pub(super) fn has_quota_entity(entities: &[SelectedEntity<'_>]) -> bool {
    entities.iter().any(|entity| to_wire(entity.entity_type).is_some())
}

fn to_wire(entity_type: &str) -> Option<&'static str> {
    ENTITY_TYPES.into_iter().find(|kind| kind.0 == entity_type).map(|kind| kind.1)
}

/// Rejects invalid entity combinations, with Kafka's error messages.
pub(super) fn validate_entities(entities: &[SelectedEntity<'_>], is_alter: bool) -> Result<(), Failure> {
    let input = |text: String| Err(Failure::Input(text));
    let is_pair = |one: &str, other: &str| {
        entities.len() == 2 && entities[0].entity_type == one && entities[1].entity_type == other
    };
    if entities.len() > 1 && !is_pair("users", "clients") && !is_pair("clients", "users") {
        return input("Only 'users' and 'clients' entity types may be specified together".into());
    }
    if is_alter && entities.iter().any(|entity| entity.name.is_none()) {
        return input(
            "An entity-name or default entity must be specified with --alter of users, clients, brokers or ips".into(),
        );
    }
    match entities {
        [SelectedEntity { entity_type: "ips", name: Some(name), .. }]
            if !name.is_empty() && name.parse::<IpAddr>().is_err() =>
        {
            input(format!("The entity name for ips must be a valid IP or resolvable host, but it is: {name}"))
        }
        _ => Ok(()),
    }
}

pub(super) async fn describe(cluster: &Cluster, entities: &[SelectedEntity<'_>]) -> Outcome {
    let filter: Vec<_> =
        entities.iter().filter_map(|entity| Some((to_wire(entity.entity_type)?, entity.name))).collect();
    for described in quotas::describe(cluster, &filter).await? {
        let part = |(_, kind, label): (&str, &str, &str)| {
            let name = described.entity.get(kind)?;
            Some(name.as_ref().map_or_else(|| format!("the default {label}"), |name| format!("{label} '{name}'")))
        };
        let entity: Vec<String> = ENTITY_TYPES.into_iter().filter_map(part).collect();
        let values: Vec<String> =
            described.values.iter().map(|(key, value)| format!("{key}={}", format_java_double(*value))).collect();
        print_line(&format!("Quota configs for {} are {}", entity.join(", "), values.join(", ")))?;
    }
    scram_credentials::describe(cluster, entities).await
}

pub(super) async fn alter(cluster: &Cluster, entities: &[SelectedEntity<'_>], changes: Vec<Change>) -> Outcome {
    let parts: Vec<_> = entities
        .iter()
        .filter_map(|entity| Some((to_wire(entity.entity_type)?, entity.name.unwrap_or_default())))
        .collect();
    check_keys(entities, &changes)?;
    if changes.iter().any(|(key, _)| scram_credentials::is_credential(key)) {
        let user = parts.first().map_or("", |(_, name)| name);
        scram_credentials::alter(cluster, user, changes).await?;
        return print_completed(entities);
    }
    let filter: Vec<_> = parts.iter().map(|(kind, name)| (*kind, Some(*name))).collect();
    let old = quotas::describe(cluster, &filter).await?.into_iter().next();
    let exists = |key: &String| old.as_ref().is_some_and(|old| old.values.contains_key(key));
    let missing: Vec<&str> =
        changes.iter().filter(|(key, value)| value.is_none() && !exists(key)).map(|(key, _)| key.as_str()).collect();
    if !missing.is_empty() {
        return Err(Failure::Input(format!("Invalid config(s): {}", missing.join(","))));
    }
    let parse_limit = |(key, value): Change| match value.map(|text| (text.parse().ok(), text)) {
        None => Ok((key, None)),
        Some((Some(limit), _)) => Ok((key, Some(limit))),
        Some((None, text)) => Err(Failure::Input(format!("Cannot parse quota configuration value for {key}: {text}"))),
    };
    let changes = changes.into_iter().map(parse_limit).collect::<Result<Vec<_>, Failure>>()?;
    quotas::alter(cluster, &parts, changes).await?;
    print_completed(entities)
}

fn print_completed(entities: &[SelectedEntity<'_>]) -> Outcome {
    match entities.first() {
        Some(SelectedEntity { entity_type, name: Some(name), .. }) if !name.is_empty() => {
            print_text(&format!("Completed updating config for {} {name}.\n", entity_type.trim_end_matches('s')))
        }
        Some(SelectedEntity { entity_type, .. }) => {
            print_text(&format!("Completed updating default config for {entity_type} in the cluster.\n"))
        }
        None => Ok(()),
    }
}

fn check_keys(entities: &[SelectedEntity<'_>], changes: &[Change]) -> Result<(), Failure> {
    let (known, label, type_name): (&[&str], _, _) = match entities {
        [SelectedEntity { entity_type: "ips", .. }] => (&IP_QUOTA_KEYS, "connection quota", "ips"),
        [SelectedEntity { entity_type: "users", .. }] => (&CLIENT_QUOTA_KEYS, "quota and SCRAM credential", "users"),
        _ => (&CLIENT_QUOTA_KEYS, "quota", "clients"),
    };
    let is_unknown =
        |key: &&str| !(known.contains(key) || type_name == "users" && scram_credentials::is_credential(key));
    for (action, is_added) in [("added", true), ("deleted", false)] {
        let keys = changes.iter().filter(|(_, value)| value.is_some() == is_added).map(|(key, _)| key.as_str());
        let unknown: Vec<&str> = keys.filter(is_unknown).collect();
        if !unknown.is_empty() {
            let unknown = unknown.join(if type_name == "ips" { ", " } else { "," });
            return Err(Failure::Input(format!(
                "Only {label} configs can be {action} for '{type_name}' using --bootstrap-server. Unexpected config names: {unknown}"
            )));
        }
    }
    Ok(())
}

/// Formats a number as Java formats a double: `10.0`, `1.0E7`.
fn format_java_double(value: f64) -> String {
    if value == 0.0 || (1e-3..1e7).contains(&value.abs()) {
        return format!("{value:?}");
    }
    if value.is_infinite() {
        return "Infinity".into();
    }
    let text = format!("{value:E}");
    match text.split_once('E') {
        Some((digits, exponent)) if !digits.contains('.') => format!("{digits}.0E{exponent}"),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_are_formatted_as_in_java() {
        let texts = [10.0, 0.5, 9_999_999.0, 1e7, 12_345_678.0, 1e-3, 5e-4, 1.5e300].map(format_java_double);
        assert_eq!(texts, ["10.0", "0.5", "9999999.0", "1.0E7", "1.2345678E7", "0.001", "5.0E-4", "1.5E300"]);
    }
}
