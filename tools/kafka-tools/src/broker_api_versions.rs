//! `kafka-broker-api-versions`: lists the API versions that each broker supports.

use std::collections::BTreeMap;
use std::fmt::Write;

use client::ClientError;
use ordered::CollectOrdered;
use protocol::messages::api_name;
use protocol::messages::api_versions::ApiVersionsResponse;
use protocol::messages::describe_cluster::DescribeClusterBroker;
use toolkit::admin::nodes;
use toolkit::error::Outcome;
use toolkit::terminal_output::print_text;

use super::flags::{Flag, ParsedArgs};
use super::{BOOTSTRAP_SERVER, COMMAND_CONFIG, connect_without_retries};

pub(crate) const FLAGS: &[Flag] = &[BOOTSTRAP_SERVER, COMMAND_CONFIG];

/// The inter-node APIs of Kafka 4.4, which are shown only if a broker supports them.
const INTER_BROKER_APIS: [i16; 16] = [4, 5, 6, 7, 52, 53, 54, 56, 58, 59, 62, 63, 67, 70, 73, 82];
/// The highest API key in Kafka 4.4.
const LAST_API_KEY: i16 = 94;

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let cluster = connect_without_retries(parsed).await?;
    for broker in nodes::describe(&cluster).await?.brokers {
        let versions = async { nodes::api_versions(&*cluster.broker(broker.broker_id).await?).await };
        print_node(&broker, versions.await)?;
    }
    Ok(())
}

/// Prints a node with its API versions, as `kafka-cluster api-versions` does too.
pub(super) fn print_node(node: &DescribeClusterBroker, versions: Result<ApiVersionsResponse, ClientError>) -> Outcome {
    let rack = node.rack.as_deref().unwrap_or("null");
    let details = match versions {
        Ok(versions) => format_versions(&versions),
        Err(error) => format!("ERROR: {}", error.kafka_message()),
    };
    let (host, port, id, fenced) = (&node.host, node.port, node.broker_id, node.is_fenced);
    print_text(&format!("{host}:{port} (id: {id} rack: {rack} isFenced: {fenced}) -> {details}\n"))
}

fn format_versions(versions: &ApiVersionsResponse) -> String {
    let supported: BTreeMap<i16, (i16, i16)> =
        versions.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version))).collect_map();
    let is_shown = |key: &i16| supported.contains_key(key) || !INTER_BROKER_APIS.contains(key);
    let last = supported.keys().next_back().copied().unwrap_or_default().max(LAST_API_KEY);
    let mut lines = Vec::new();
    for key in (0..=last).filter(is_shown) {
        let mut line = format!("\t{}({key}): ", api_name(key));
        // Writing to a string cannot fail.
        let _ = match supported.get(&key) {
            None => write!(line, "UNSUPPORTED"),
            Some((min, max)) if min == max => write!(line, "{min} [usable: {max}]"),
            Some((min, max)) => write!(line, "{min} to {max} [usable: {max}]"),
        };
        lines.push(line);
    }
    format!("(\n{}\n)", lines.join(",\n"))
}
