//! The arguments of `ottla dev`. The crate `dev-cluster` runs it.

pub(crate) mod fault;

use std::ffi::OsString;

use clap::{Args, value_parser};
use dev_cluster::{DevConfig, InitialTopic};
use toolkit::value_parsers::{config_entry, key_value};

#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    /// Number of nodes, up to 9
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// Create this topic first, as in orders, orders:3 or state:1:cleanup.policy=compact (repeatable)
    #[arg(long, value_name = "NAME[:PARTITIONS][:KEY=VALUE]…", value_parser = topic)]
    topic: Vec<InitialTopic>,
    /// Kafka port of node 1; the other nodes take the following ports [default: free ports]
    #[arg(long, value_parser = value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// Set a broker setting; the environment and files are not read (repeatable)
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    set: Vec<String>,
    /// Keep running when the parent process exits, for a cluster that a later CI step uses
    #[arg(long, conflicts_with = "command")]
    outlive_parent: bool,
    /// Run this command with KAFKA_BOOTSTRAP_SERVERS and other variables set, then stop and return its exit code
    #[arg(last = true)]
    command: Vec<OsString>,
}

impl DevArgs {
    pub(crate) fn into_config(self) -> DevConfig {
        let DevArgs { nodes, topic, port, set, outlive_parent, command } = self;
        DevConfig { nodes, first_port: port, topics: topic, settings: set, outlives_parent: outlive_parent, command }
    }
}

fn topic(text: &str) -> Result<InitialTopic, String> {
    let mut parts = text.split(':').peekable();
    let name = parts.next().unwrap_or_default().to_owned();
    let count =
        |text: &str| text.parse().ok().filter(|count| *count > 0).ok_or("the partition count must be 1 or more");
    let partitions = parts.next_if(|part| !part.contains('=')).map_or(Ok(-1), count)?;
    let config = |text: &str| {
        let entry = config_entry(text)?;
        let (key, value) = entry.split_once('=').unwrap_or_default();
        Ok((key.to_owned(), value.to_owned()))
    };
    Ok(InitialTopic { name, partitions, configs: parts.map(config).collect::<Result<_, String>>()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_has_optional_partitions_and_settings() {
        let parsed = |text| topic(text).map(|topic| (topic.partitions, topic.configs));
        let retention = vec![("retention.ms".to_owned(), "1000".to_owned())];
        assert_eq!(parsed("orders"), Ok((-1, Vec::new())));
        assert_eq!(parsed("orders:3:retention.ms=1s"), Ok((3, retention.clone())));
        assert_eq!(parsed("orders:retention.ms=1000"), Ok((-1, retention)));
        assert!(["orders:0", "orders:", "orders:x", "orders:3:1"].iter().all(|text| parsed(text).is_err()));
    }
}
