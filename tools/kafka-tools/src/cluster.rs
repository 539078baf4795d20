//! `kafka-cluster`: shows the cluster ID, endpoints and API versions, and unregisters brokers and controllers.

use client::ClientError;
use ordered::OrderBy;
use protocol::messages::describe_cluster::DescribeClusterBroker;
use toolkit::admin::endpoint::Endpoint;
use toolkit::admin::nodes;
use toolkit::error::{Failure, Outcome};
use toolkit::table::Column;
use toolkit::terminal_output::print_text;

use super::flags::{Flag, ParsedArgs, switch, value};
use super::table::spaced;
use super::{BOOTSTRAP_CONTROLLER, broker_api_versions, cluster_endpoint, subcommand, to_java_failure};

pub(crate) const FLAGS: &[Flag] = &[
    value("bootstrap-server", "host:port", "Comma-separated list of brokers to connect to").with_aliases(&["b"]),
    BOOTSTRAP_CONTROLLER.with_aliases(&["C"]),
    value("command-config", "file", "Client properties file").with_aliases(&["config", "c"]),
    value("id", "n", "unregister, unregister-controller: ID of the permanently removed node").with_aliases(&["i"]),
    switch("include-fenced-brokers", "list-endpoints: include fenced brokers"),
];

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let command =
        subcommand(parsed, &["cluster-id", "unregister", "unregister-controller", "list-endpoints", "api-versions"])?;
    match command {
        "cluster-id" => {
            let endpoint = cluster_endpoint(parsed).await?;
            print_text(&format!("Cluster ID: {}\n", endpoint.cluster.cluster_id))
        }
        "unregister" => unregister(parsed).await,
        "unregister-controller" => unregister_controller(parsed).await,
        "api-versions" => api_versions(parsed).await,
        _ => list_endpoints(parsed).await,
    }
}

fn node_id(parsed: &ParsedArgs) -> Result<i32, Failure> {
    parsed.number("id")?.ok_or_else(|| Failure::Usage("error: argument --id/-i is required".into()))
}

async fn unregister(parsed: &ParsedArgs) -> Outcome {
    let id = node_id(parsed)?;
    match nodes::unregister(&cluster_endpoint(parsed).await?, id).await {
        Ok(()) => print_text(&format!("Broker {id} is no longer registered.\n")),
        Err(ClientError::Unsupported { .. }) => {
            print_text("The target cluster does not support the broker unregistration API.\n")
        }
        Err(error) => Err(to_java_failure(error)),
    }
}

async fn unregister_controller(parsed: &ParsedArgs) -> Outcome {
    let id = node_id(parsed)?;
    match nodes::unregister_controller(&cluster_endpoint(parsed).await?, id).await {
        Ok(()) => print_text(&format!("Controller {id} is no longer registered.\n")),
        Err(ClientError::Unsupported { .. }) => {
            print_text("The target cluster does not support the controller unregistration API.\n")
        }
        Err(error) => Err(to_java_failure(error)),
    }
}

async fn api_versions(parsed: &ParsedArgs) -> Outcome {
    let endpoint = cluster_endpoint(parsed).await?;
    let mut sorted: Vec<_> = endpoint.cluster.brokers.iter().collect();
    sorted.order_by_key(|node| node.broker_id);
    for node in sorted {
        let versions = async { nodes::api_versions(&endpoint.node(node.broker_id).await?).await };
        broker_api_versions::print_node(node, versions.await)?;
    }
    Ok(())
}

async fn list_endpoints(parsed: &ParsedArgs) -> Outcome {
    if parsed.has("include-fenced-brokers") && parsed.has("bootstrap-controller") {
        let text = "The option --include-fenced-brokers is only supported with --bootstrap-server option";
        return Err(Failure::Input(text.into()));
    }
    print_text(&format_endpoints(&cluster_endpoint(parsed).await?))
}

/// Formats one line per node. Controllers have no STATE column, because only brokers can be fenced.
fn format_endpoints(endpoint: &Endpoint) -> String {
    let nodes = &endpoint.cluster.brokers;
    let cells = |cell: fn(&DescribeClusterBroker) -> String| nodes.iter().map(cell).collect();
    let mut columns = vec![
        Column::fixed("ID", 10, cells(|node| node.broker_id.to_string())),
        Column::fitted("HOST", 0, cells(|node| node.host.clone())),
        Column::fixed("PORT", 10, cells(|node| node.port.to_string())),
        Column::fixed("RACK", 10, cells(|node| node.rack.as_deref().unwrap_or("null").to_owned())),
    ];
    if !endpoint.is_controller() {
        columns.push(Column::fixed(
            "STATE",
            10,
            cells(|node| if node.is_fenced { "fenced" } else { "unfenced" }.into()),
        ));
    }
    let kind = if endpoint.is_controller() { "controller" } else { "broker" };
    columns.push(Column::fixed("ENDPOINT_TYPE", 15, vec![kind.to_owned(); nodes.len()]));
    spaced(&columns)
}
