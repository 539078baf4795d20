//! `kafka-configs`: describes and alters configs, quotas and SCRAM credentials.

mod quotas;
mod scram_credentials;

use std::collections::BTreeSet;
use std::fmt::Write;

use client::Cluster;
use ordered::CollectOrdered;
use security::escape;
use toolkit::admin::configs::{self, Change, ResourceType, source};
use toolkit::admin::{groups, nodes, topics};
use toolkit::error::{Failure, Outcome};
use toolkit::properties::Properties;
use toolkit::terminal_output::print_text;

use super::flags::{Flag, ParsedArgs, switch, value};
use super::{
    BOOTSTRAP_CONTROLLER, BOOTSTRAP_SERVER, COMMAND_CONFIG, connect, connect_to_brokers_or_controllers,
    require_one_action,
};

/// For each entity type: its `--entity-type` name, the flag that names an entity, the flag that selects the default
/// entity, and its config resource type.
const ENTITY_TYPES: [(&str, &str, &str, Option<ResourceType>); 8] = [
    ("broker-loggers", "broker-logger", "", Some(ResourceType::BrokerLogger)),
    ("topics", "topic", "", Some(ResourceType::Topic)),
    ("clients", "client", "client-defaults", None),
    ("users", "user", "user-defaults", None),
    ("brokers", "broker", "broker-defaults", Some(ResourceType::Broker)),
    ("ips", "ip", "ip-defaults", None),
    ("client-metrics", "client-metrics", "", Some(ResourceType::ClientMetrics)),
    ("groups", "group", "", Some(ResourceType::Group)),
];

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    BOOTSTRAP_CONTROLLER,
    COMMAND_CONFIG,
    switch("alter", "Alter the configuration"),
    switch("describe", "Describe the configuration"),
    switch("all", "With --describe, include inherited and default values"),
    value("entity-type", "type", "topics, brokers, broker-loggers, users, clients, ips, client-metrics or groups"),
    value("entity-name", "name", "Topic name, broker ID, user, client ID, IP address or group ID"),
    switch("entity-default", "Use the default entity of the entity type"),
    value("add-config", "k=v,k=[v,v]", "Configuration values to set"),
    value("add-config-file", "file", "Properties file with the configuration values to set"),
    value("delete-config", "k,k", "Configuration keys to remove"),
    switch("force", "No effect: this tool never prompts for confirmation"),
    value("topic", "name", "Topic name"),
    value("client", "id", "Client ID, for quotas"),
    switch("client-defaults", "Default quotas for all client IDs"),
    value("user", "name", "User name, for quotas and SCRAM credentials"),
    switch("user-defaults", "Default quotas for all users"),
    value("broker", "id", "Broker ID"),
    switch("broker-defaults", "Default configuration for all brokers"),
    value("broker-logger", "id", "Broker ID, for log levels"),
    value("ip", "address", "IP address, for connection quotas"),
    switch("ip-defaults", "Default connection quotas for all IP addresses"),
    value("client-metrics", "name", "Name of the client metrics subscription"),
    value("group", "name", "Group ID"),
];

/// An entity named on the command line.
struct SelectedEntity<'a> {
    /// The `--entity-type` name.
    entity_type: &'static str,
    /// `None` for quota entities.
    resource_type: Option<ResourceType>,
    /// Empty for the default entity; `None` for all entities of the type.
    name: Option<&'a str>,
}

/// The config resource to describe or alter.
struct ConfigEntity<'a> {
    /// The `--entity-type` name.
    entity_type: &'static str,
    resource_type: ResourceType,
    /// Empty for the cluster-wide broker defaults; `None` for all entities of the type.
    name: Option<&'a str>,
}

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let action = require_one_action(parsed, &["alter", "describe"], "--describe, --alter")?;
    if parsed.has("bootstrap-controller") && parsed.has("bootstrap-server") {
        return Err(Failure::Input("Only one of --bootstrap-server or --bootstrap-controller can be specified".into()));
    }
    let selected_entities = selected_entities(parsed)?;
    if quotas::has_quota_entity(&selected_entities) {
        return print_args_on_broker_error(run_for_quotas(parsed, &selected_entities, action == "alter").await);
    }
    let entity = entity(&selected_entities)?;
    if action == "describe" {
        parsed.excludes("describe", &["add-config", "add-config-file", "delete-config"])?;
        if entity.name == Some("") && entity.resource_type != ResourceType::Broker {
            let entity_type = entity.entity_type;
            return Err(Failure::Input(format!(
                "--entity-default must not be specified with --describe of {entity_type}"
            )));
        }
        if entity.resource_type == ResourceType::BrokerLogger && entity.name.is_none() {
            return Err(Failure::Input(format!(
                "An entity name must be specified with --describe of {}",
                entity.entity_type
            )));
        }
        let cluster = connect_to_brokers_or_controllers(parsed).await?;
        return print_args_on_broker_error(describe(&cluster, &entity, parsed.has("all")).await);
    }
    let Some(name) = entity.name.filter(|name| !name.is_empty() || entity.resource_type == ResourceType::Broker) else {
        return Err(Failure::Input(match entity.resource_type {
            ResourceType::Broker => {
                "An entity-name or default entity must be specified with --alter of users, clients, brokers or ips"
                    .into()
            }
            _ => format!("An entity name must be specified with --alter of {}", entity.entity_type),
        }));
    };
    let changes = changes(parsed)?;
    let cluster = connect_to_brokers_or_controllers(parsed).await?;
    print_args_on_broker_error(alter(&cluster, &entity, name, changes).await)
}

async fn run_for_quotas(parsed: &ParsedArgs, selected_entities: &[SelectedEntity<'_>], is_alter: bool) -> Outcome {
    quotas::validate_entities(selected_entities, is_alter)?;
    if parsed.has("bootstrap-controller") {
        let text = "Controllers do not describe users, clients or ips; use --bootstrap-server for these entity types";
        return Err(Failure::Input(text.into()));
    }
    if is_alter {
        let changes = changes(parsed)?;
        return quotas::alter(&connect(parsed).await?, selected_entities, changes).await;
    }
    parsed.excludes("describe", &["add-config", "add-config-file", "delete-config"])?;
    quotas::describe(&connect(parsed).await?, selected_entities).await
}

/// Like Kafka's tool, prints the command's arguments when the broker returns an error.
fn print_args_on_broker_error(outcome: Outcome) -> Outcome {
    outcome.map_err(|failure| match failure {
        Failure::Client(error) if error.code().is_some() => {
            eprintln!("Error while executing config command with args '{}'", arguments());
            Failure::Exception(error)
        }
        other => other,
    })
}

/// Returns the command line after the tool's name.
fn arguments() -> String {
    let args: Vec<String> = std::env::args_os()
        .map(|arg| arg.to_string_lossy().into_owned())
        .skip_while(|arg| !arg.starts_with('-'))
        .collect();
    args.join(" ")
}

fn selected_entities(parsed: &ParsedArgs) -> Result<Vec<SelectedEntity<'_>>, Failure> {
    let input = |text: &str| Failure::Input(text.into());
    let entity_types: Vec<&str> = parsed.values("entity-type").collect();
    let (mut selected_entities, mut default_entities): (Vec<SelectedEntity<'_>>, Vec<SelectedEntity<'_>>) =
        (Vec::new(), Vec::new());
    for (entity_type, flag, default_flag, resource_type) in ENTITY_TYPES {
        if parsed.has(flag) {
            selected_entities.push(SelectedEntity { entity_type, resource_type, name: parsed.value(flag)? });
        } else if !default_flag.is_empty() && parsed.has(default_flag) {
            default_entities.push(SelectedEntity { entity_type, resource_type, name: Some("") });
        }
    }
    selected_entities.append(&mut default_entities);
    if let Some(SelectedEntity { entity_type, .. }) =
        selected_entities.iter().find(|entity| entity_types.contains(&entity.entity_type))
    {
        return Err(Failure::Input(format!("Duplicate entity type(s) specified: {entity_type}")));
    }
    let uses_entity_flags = !entity_types.is_empty() || parsed.has("entity-name") || parsed.has("entity-default");
    if uses_entity_flags && !selected_entities.is_empty() {
        return Err(input("--entity-{type,name,default} should not be used in conjunction with specific entity flags"));
    }
    let names: Vec<_> = parsed.values_in_order(&["entity-name", "entity-default"]).collect();
    for (index, entity_type) in entity_types.iter().enumerate() {
        let Some((entity_type, _, _, resource_type)) = ENTITY_TYPES.into_iter().find(|entity| entity.0 == *entity_type)
        else {
            let known = ENTITY_TYPES.map(|entity| entity.0).join(", ");
            return Err(Failure::Input(format!(
                "Invalid entity type {entity_type}, the entity type must be one of {known} with a --bootstrap-server or \
                 --bootstrap-controller argument"
            )));
        };
        let name = match entity_types.len() {
            1 if parsed.has("entity-default") => Some(""),
            1 => parsed.value("entity-name")?,
            // The nth `--entity-name` or `--entity-default` belongs to the nth `--entity-type`.
            _ => names.get(index).map(|name| name.unwrap_or_default()),
        };
        selected_entities.push(SelectedEntity { entity_type, resource_type, name });
    }
    if selected_entities.is_empty() {
        return Err(input("At least one entity type must be specified"));
    }
    if selected_entities.len() > 1 && !quotas::has_quota_entity(&selected_entities) {
        return Err(input("Only 'users' and 'clients' entity types may be specified together"));
    }
    if !parsed.has("bootstrap-server") && !parsed.has("bootstrap-controller") {
        return Err(input("Either --bootstrap-server or --bootstrap-controller must be specified."));
    }
    Ok(selected_entities)
}

fn entity<'a>(selected_entities: &[SelectedEntity<'a>]) -> Result<ConfigEntity<'a>, Failure> {
    let [SelectedEntity { entity_type, resource_type: Some(resource_type), name }] = selected_entities[..] else {
        return Err(Failure::Input("Only 'users' and 'clients' entity types may be specified together".into()));
    };
    let is_broker = matches!(resource_type, ResourceType::Broker | ResourceType::BrokerLogger);
    if let Some(name) = name.filter(|name| is_broker && !name.is_empty() && name.parse::<i32>().is_err()) {
        return Err(Failure::Input(format!(
            "The entity name for {entity_type} must be a valid integer broker id, but it is: {name}"
        )));
    }
    Ok(ConfigEntity { entity_type, resource_type, name })
}

fn changes(parsed: &ParsedArgs) -> Result<Vec<Change>, Failure> {
    let mut changes: Vec<Change> = Vec::new();
    if parsed.has("add-config") && parsed.has("add-config-file") {
        return Err(Failure::Input("Only one of --add-config or --add-config-file must be specified".into()));
    }
    for list in parsed.values("add-config") {
        changes.extend(parse_config_list(list)?);
    }
    if let Some(path) = parsed.value("add-config-file")? {
        let properties = Properties::load(Some(path))?.into_map();
        changes.extend(properties.into_iter().map(|(key, value)| (key, Some(value))));
    }
    for list in parsed.values("delete-config") {
        changes.extend(list.split(',').map(|key| (key.trim().to_string(), None)));
    }
    if changes.is_empty() {
        let text = "At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter";
        return Err(Failure::Input(text.into()));
    }
    Ok(changes)
}

/// Parses `a=1,b=[x,y]`. Brackets enclose values that contain commas.
fn parse_config_list(list: &str) -> Result<Vec<Change>, Failure> {
    let invalid = || {
        Failure::Input(
            "Invalid entity config: all configs to be added must be in the format \"key=val\" or  \
             \"key=[val1,val2]\" to group values which contain commas."
                .into(),
        )
    };
    let mut parts = vec![String::new()];
    let mut in_brackets = false;
    for character in list.chars() {
        match character {
            '[' => in_brackets = true,
            ']' => in_brackets = false,
            ',' if !in_brackets => parts.push(String::new()),
            other => parts.iter_mut().next_back().into_iter().for_each(|part| part.push(other)),
        }
    }
    let setting = |part: &String| {
        let (key, value) = part.split_once('=').ok_or_else(invalid)?;
        Ok((key.trim().to_string(), Some(value.trim().to_string())))
    };
    parts.iter().filter(|part| !part.trim().is_empty()).map(setting).collect()
}

async fn alter(cluster: &Cluster, entity: &ConfigEntity<'_>, name: &str, changes: Vec<Change>) -> Outcome {
    configs::alter(cluster, entity.resource_type, name, changes, false).await?;
    match name {
        "" => print_text(&format!("Completed updating default config for {} in the cluster.\n", entity.entity_type)),
        name => print_text(&format!("Completed updating config for {} {name}.\n", singular(entity.entity_type))),
    }
}

fn singular(entity_type: &str) -> &str {
    entity_type.strip_suffix('s').unwrap_or(entity_type)
}

/// Returns the DescribeConfigs `config_source` of values that are set directly on this entity rather than inherited.
/// For example, 1 is `DYNAMIC_TOPIC_CONFIG`.
fn direct_config_source(resource_type: ResourceType, name: &str) -> i8 {
    match resource_type {
        ResourceType::Topic => 1,
        ResourceType::Broker if name.is_empty() => 3,
        ResourceType::Broker => 2,
        ResourceType::BrokerLogger => 6,
        ResourceType::ClientMetrics => 7,
        ResourceType::Group => 8,
    }
}

async fn describe(cluster: &Cluster, entity: &ConfigEntity<'_>, all: bool) -> Outcome {
    let names: Vec<String> = match (entity.name, entity.resource_type) {
        (Some(name), _) => vec![name.into()],
        (None, ResourceType::Topic | ResourceType::Group | ResourceType::ClientMetrics) if cluster.is_controllers() => {
            let text =
                format!("Controllers cannot list {}; add --entity-name, or use --bootstrap-server", entity.entity_type);
            return Err(Failure::Input(text));
        }
        (None, ResourceType::Topic) => topics::list(cluster).await?.into_iter().map(|topic| topic.name).collect(),
        (None, ResourceType::Broker | ResourceType::BrokerLogger) => {
            let brokers = nodes::describe(cluster).await?.brokers;
            brokers.iter().map(|broker| broker.broker_id.to_string()).chain([String::new()]).collect()
        }
        (None, ResourceType::Group) => group_ids(cluster).await?.into_iter().collect(),
        (None, ResourceType::ClientMetrics) => configs::list(cluster, ResourceType::ClientMetrics).await?,
    };
    if let Some(name) = entity.name.filter(|_| !all)
        && !exists(cluster, entity.resource_type, name).await?
    {
        let type_label = singular(entity.entity_type);
        return print_text(&format!("The {type_label} '{name}' doesn't exist and doesn't have dynamic config.\n"));
    }
    for name in names {
        print_text(&match (&*escape::line(&name), all) {
            ("", _) => format!("Default configs for {} in the cluster are:\n", entity.entity_type),
            (name, true) => format!("All configs for {} {name} are:\n", singular(entity.entity_type)),
            (name, false) => format!("Dynamic configs for {} {name} are:\n", singular(entity.entity_type)),
        })?;
        let direct_source = direct_config_source(entity.resource_type, &name);
        let described = configs::describe(cluster, entity.resource_type, &name).await?;
        let mut text = String::new();
        let or_null = |value: &Option<String>| escape::line(value.as_deref().unwrap_or("null")).into_owned();
        for config in described.configs.iter().filter(|config| all || config.config_source == direct_source) {
            let synonyms: Vec<String> = config
                .synonyms
                .iter()
                .map(|synonym| format!("{}:{}={}", source::name(synonym.source), synonym.name, or_null(&synonym.value)))
                .collect();
            // Writing to a string cannot fail.
            let _ = writeln!(
                text,
                "  {}={} sensitive={} synonyms={{{}}}",
                config.name,
                or_null(&config.value),
                config.is_sensitive,
                synonyms.join(", ")
            );
        }
        print_text(&text)?;
    }
    Ok(())
}

/// Returns whether the entity exists or has dynamic configs.
async fn exists(cluster: &Cluster, resource_type: ResourceType, name: &str) -> Result<bool, Failure> {
    Ok(match resource_type {
        // Controllers cannot list these entities, so let DescribeConfigs report a missing one.
        ResourceType::Topic | ResourceType::Group | ResourceType::ClientMetrics if cluster.is_controllers() => true,
        ResourceType::Topic => topics::list(cluster).await?.iter().any(|topic| topic.name == name),
        ResourceType::Broker if name.is_empty() => true,
        ResourceType::Broker | ResourceType::BrokerLogger if cluster.is_controllers() => {
            if !cluster.broker_ids().iter().any(|id| id.to_string() == name) {
                return Err(Failure::Input(format!("Node {name} is not a controller; use --bootstrap-server for it")));
            }
            true
        }
        ResourceType::Broker | ResourceType::BrokerLogger => {
            nodes::describe(cluster).await?.brokers.iter().any(|broker| broker.broker_id.to_string() == name)
        }
        ResourceType::Group => group_ids(cluster).await?.contains(name),
        ResourceType::ClientMetrics => configs::list(cluster, resource_type).await?.iter().any(|other| other == name),
    })
}

/// Returns the IDs of the groups that exist or have dynamic configs.
async fn group_ids(cluster: &Cluster) -> Result<BTreeSet<String>, Failure> {
    let existing = groups::list(cluster).await?.into_iter().map(|group| group.group_id);
    Ok(existing.chain(configs::list(cluster, ResourceType::Group).await?).collect_set())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bracketed_values_may_contain_commas() {
        let set = |key: &str, value: &str| (key.to_string(), Some(value.to_string()));
        assert_eq!(parse_config_list("a=1,b=[x,y],c=").unwrap(), [set("a", "1"), set("b", "x,y"), set("c", "")]);
        assert!(parse_config_list("a").is_err());
    }
}
