//! `ottla config`: shows and changes the configuration of topics, brokers and groups.

use clap::{Args, Subcommand};
use client::Cluster;
use serde::Serialize;
use serde_json::json;
use toolkit::admin::configs::{self, Change, ResourceType, source};
use toolkit::error::Outcome;
use toolkit::table::Table;
use toolkit::terminal_output::{OutputArgs, print_as, print_result};
use toolkit::value_parsers::config_entry;

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Show the settings that differ from their defaults
    #[command(visible_aliases = ["get", "describe"])]
    Show(ConfigShowArgs),
    /// Set dynamic settings
    #[command(visible_alias = "alter")]
    Set(ConfigSetArgs),
    /// Remove dynamic settings, which restores their defaults
    #[command(visible_alias = "delete")]
    Unset(ConfigUnsetArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ConfigShowArgs {
    #[command(flatten)]
    pub(crate) entity: EntityArgs,
    /// Include settings that have their default value
    #[arg(short, long)]
    pub(crate) all: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ConfigSetArgs {
    #[command(flatten)]
    pub(crate) entity: EntityArgs,
    /// Settings to change; durations and sizes accept units, such as 7d and 1GiB
    #[arg(required = true, value_name = "KEY=VALUE", value_parser = config_entry)]
    pub(crate) settings: Vec<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ConfigUnsetArgs {
    #[command(flatten)]
    pub(crate) entity: EntityArgs,
    /// Settings to remove
    #[arg(required = true, value_name = "KEY")]
    pub(crate) names: Vec<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// The resource to configure.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct EntityArgs {
    /// The topic to configure
    #[arg(long, value_name = "NAME")]
    pub(crate) topic: Option<String>,
    /// The broker to configure
    #[arg(long, value_name = "ID")]
    pub(crate) broker: Option<String>,
    /// The consumer group to configure
    #[arg(long, value_name = "NAME")]
    pub(crate) group: Option<String>,
    /// Configure the cluster-wide defaults for all brokers
    #[arg(long)]
    pub(crate) brokers: bool,
}

#[derive(Serialize)]
struct Setting {
    name: String,
    /// `None` if the setting is sensitive.
    value: Option<String>,
    source: &'static str,
    read_only: bool,
    sensitive: bool,
}

pub(crate) async fn run(cluster: &Cluster, subcommand: &ConfigCommand) -> Outcome {
    match subcommand {
        ConfigCommand::Show(args) => show(cluster, args).await,
        ConfigCommand::Set(ConfigSetArgs { entity, settings, output }) => {
            let change = |text: &String| {
                let (name, value) = text.split_once('=').unwrap_or((text, ""));
                (name.trim().to_string(), Some(value.trim().to_string()))
            };
            alter(cluster, entity, settings.iter().map(change).collect(), *output).await
        }
        ConfigCommand::Unset(ConfigUnsetArgs { entity, names, output }) => {
            alter(cluster, entity, names.iter().map(|name| (name.clone(), None)).collect(), *output).await
        }
    }
}

impl EntityArgs {
    /// Returns the resource type, the resource name (empty for all brokers) and a description for messages.
    fn resource(&self) -> (ResourceType, &str, String) {
        match (&self.topic, &self.broker, &self.group) {
            (Some(topic), _, _) => (ResourceType::Topic, topic, format!("topic {topic}")),
            (_, Some(broker), _) => (ResourceType::Broker, broker, format!("broker {broker}")),
            (_, _, Some(group)) => (ResourceType::Group, group, format!("group {group}")),
            _ => (ResourceType::Broker, "", "all brokers".into()),
        }
    }
}

async fn show(cluster: &Cluster, args: &ConfigShowArgs) -> Outcome {
    let (kind, name, _) = args.entity.resource();
    let described = configs::describe(cluster, kind, name).await?;
    let setting = |config: protocol::messages::describe_configs::DescribeConfigsResourceResult| Setting {
        name: config.name,
        value: config.value,
        source: source::name(config.config_source),
        read_only: config.read_only,
        sensitive: config.is_sensitive,
    };
    let is_shown = |setting: &Setting| args.all || setting.source != source::name(source::DEFAULT);
    let settings: Vec<Setting> = described.configs.into_iter().map(setting).filter(is_shown).collect();
    print_as(args.output, &settings, |settings| {
        let mut table = Table::new(&["NAME", "VALUE", "SOURCE"]);
        for setting in settings {
            table.row([setting.name.clone(), setting.value.clone().unwrap_or_default(), setting.source.to_string()]);
        }
        table.to_string()
    })
}

async fn alter(cluster: &Cluster, entity: &EntityArgs, changes: Vec<Change>, output: OutputArgs) -> Outcome {
    let (kind, name, description) = entity.resource();
    // The values are left out, because they may be secrets.
    let result = json!({ "changed": changes.iter().map(|(name, _)| name).collect::<Vec<_>>() });
    configs::alter(cluster, kind, name, changes, false).await?;
    print_result(output, &result, &format!("updated the configuration of {description}\n"))
}
