//! `ottla quota`: manages the quotas of users, client IDs and IP addresses.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use client::Cluster;
use serde::Serialize;
use serde_json::json;
use toolkit::admin::quotas::{self, EntityComponent, EntityQuotas};
use toolkit::error::Outcome;
use toolkit::table::Table;
use toolkit::terminal_output::{OutputArgs, print_as, print_result};

/// The name that selects the default quota.
const DEFAULT_ENTITY: &str = "*";

#[derive(Debug, Subcommand)]
pub(crate) enum QuotaCommand {
    /// List all quotas
    #[command(visible_alias = "ls")]
    List(OutputArgs),
    /// Set quotas for a user, a client ID, a combination of both, or an IP address
    Set(QuotaSetArgs),
    /// Remove quotas
    #[command(visible_alias = "delete")]
    Unset(QuotaUnsetArgs),
}

#[derive(Debug, Args)]
pub(crate) struct QuotaSetArgs {
    #[command(flatten)]
    entity: QuotaEntityArgs,
    /// Quotas to set: producer-byte-rate and consumer-byte-rate (per second, such as 10MiB), controller-mutation-rate
    /// and request-percentage, or connection-creation-rate with --ip
    #[arg(required = true, value_name = "LIMIT=NUMBER", value_parser = limit)]
    limits: Vec<(String, f64)>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct QuotaUnsetArgs {
    #[command(flatten)]
    entity: QuotaEntityArgs,
    /// Quotas to remove, such as producer-byte-rate
    #[arg(required = true, value_name = "LIMIT")]
    limits: Vec<String>,
    #[command(flatten)]
    output: OutputArgs,
}

/// The quota entity; `*` is the default for those without a quota of their own.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct QuotaEntityArgs {
    /// User name, or * for the default user quota
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Client ID, or * for the default client quota
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// IP address, or * for the default IP quota
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["user", "client_id"])]
    ip: Option<String>,
}

impl QuotaEntityArgs {
    fn entity(&self) -> Vec<EntityComponent<'_>> {
        let parts = [("user", &self.user), ("client-id", &self.client_id), ("ip", &self.ip)];
        let named = parts.into_iter().filter_map(|(kind, name)| Some((kind, name.as_deref()?)));
        named.map(|(kind, name)| (kind, if name == DEFAULT_ENTITY { "" } else { name })).collect()
    }
}

/// The clap value parser for `LIMIT=NUMBER`.
fn limit(text: &str) -> Result<(String, f64), String> {
    let syntax_error =
        || "expected NAME=NUMBER, such as producer-byte-rate=1000000 or producer-byte-rate=1MiB".to_owned();
    let (key, limit) = text.split_once('=').ok_or_else(syntax_error)?;
    let key = to_kafka_name(key);
    let limit = if key.ends_with("_byte_rate") { toolkit::value_parsers::size_bytes(limit)? } else { limit.to_owned() };
    Ok((key, limit.trim().parse().map_err(|_| syntax_error())?))
}

/// Converts a quota name to Kafka's spelling, with underscores.
fn to_kafka_name(key: &str) -> String {
    key.trim().replace('-', "_")
}

pub(crate) async fn run(cluster: &Cluster, subcommand: &QuotaCommand) -> Outcome {
    let (entity, changes, output): (_, Vec<_>, _) = match subcommand {
        QuotaCommand::List(output) => return list(cluster, *output).await,
        QuotaCommand::Set(QuotaSetArgs { entity, limits, output }) => {
            (entity, limits.iter().map(|(key, limit)| (key.clone(), Some(*limit))).collect(), output)
        }
        QuotaCommand::Unset(QuotaUnsetArgs { entity, limits, output }) => {
            (entity, limits.iter().map(|key| (to_kafka_name(key), None)).collect(), output)
        }
    };
    let entity = entity.entity();
    let names = entity.iter().map(|(kind, name)| (*kind, Some(*name).filter(|name| !name.is_empty())));
    let result = json!({ "entity": ordered::map(names), "limits": ordered::map(changes.iter().cloned()) });
    quotas::alter(cluster, &entity, changes).await?;
    let named =
        |(kind, name): &EntityComponent<'_>| format!("{kind} {}", if name.is_empty() { DEFAULT_ENTITY } else { name });
    print_result(
        *output,
        &result,
        &format!("updated the quotas of {}\n", entity.iter().map(named).collect::<Vec<_>>().join(", ")),
    )
}

#[derive(Serialize)]
struct ListedQuota {
    /// Entity names by type. `None` is the default entity.
    entity: BTreeMap<String, Option<String>>,
    limits: BTreeMap<String, f64>,
}

async fn list(cluster: &Cluster, output: OutputArgs) -> Outcome {
    let found = quotas::describe(cluster, &[]).await?.into_iter();
    let all: Vec<_> = found.map(|EntityQuotas { entity, values }| ListedQuota { entity, limits: values }).collect();
    print_as(output, &all, |all| {
        let mut table = Table::new(&["USER", "CLIENT-ID", "IP", "LIMITS"]);
        for quota in all {
            let name = |kind: &str| {
                quota
                    .entity
                    .get(kind)
                    .map_or_else(String::new, |name| name.clone().unwrap_or_else(|| DEFAULT_ENTITY.into()))
            };
            let limits = quota.limits.iter().map(|(key, limit)| format!("{}={limit}", key.replace('_', "-")));
            table.row([name("user"), name("client-id"), name("ip"), limits.collect::<Vec<_>>().join(",")]);
        }
        table.to_string()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quota_names_accept_hyphens_or_underscores() {
        for text in ["producer-byte-rate=1e6", "producer_byte_rate = 1000000"] {
            assert_eq!(limit(text), Ok(("producer_byte_rate".to_owned(), 1_000_000.0)), "{text}");
        }
        assert!(limit("producer-byte-rate").is_err() && limit("a=b").is_err());
    }
}
