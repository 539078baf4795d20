//! `ottla kubernetes`: the commands that the Helm chart runs in its pods.
//!
//! `reconciler.rs` decides when resources are checked, and `topics.rs` and `users.rs` what happens to them. They keep no state
//! that a restart could lose, and order their writes so that the process may be killed between any two.

mod api;
mod clients_ca;
mod reconciler;
mod resource;
mod topics;
mod user_secret;
mod users;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use client::Target;
use http_client::percent_encoded;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{OutputArgs, print_result};

use self::api::Api;

#[derive(Debug, Subcommand)]
pub(crate) enum KubernetesCommand {
    /// Keep topics and users as their KafkaTopic and KafkaUser resources declare them
    Reconcile(ReconcileArgs),
    /// Print a label of a Kubernetes node, such as its zone
    NodeLabel(NodeLabelArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ReconcileArgs {
    /// Act only on the resources that have this value in the label strimzi.io/cluster
    #[arg(value_name = "CLUSTER")]
    cluster_name: String,
    /// The namespace of the resources [default: that of the service account]
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    /// Delete a topic and its records when its KafkaTopic is deleted
    #[arg(long)]
    delete_topics: bool,
    /// Issue certificates to users of the type tls, from the CA in the Secrets CLUSTER-clients-ca and
    /// CLUSTER-clients-ca-cert, which are created if they are absent
    #[arg(long)]
    issue_certificates: bool,
    /// A user that no KafkaUser may change, in addition to the super users (repeatable)
    #[arg(long = "reserved-user", value_name = "NAME")]
    reserved_users: Vec<String>,
    /// A Secret that no KafkaUser may read or write, in addition to those of the CA (repeatable)
    #[arg(long = "reserved-secret", value_name = "NAME")]
    reserved_secrets: Vec<String>,
    /// A super user that a KafkaUser may change, such as admin or CN=admin (repeatable)
    #[arg(long = "allowed-super-user", value_name = "NAME")]
    allowed_super_users: Vec<String>,
    /// How often to check the resources that have not changed, which reverts changes made by hand
    #[arg(long, value_name = "N", default_value_t = 120, value_parser = clap::value_parser!(u32).range(1..))]
    interval_seconds: u32,
    #[command(flatten)]
    account: AccountArgs,
}

#[derive(Debug, Args)]
pub(crate) struct NodeLabelArgs {
    /// The name of the node
    node: String,
    /// The name of the label
    label: String,
    #[command(flatten)]
    account: AccountArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
struct AccountArgs {
    /// The directory with the service account's token, ca.crt and namespace; the API server is at
    /// $KUBERNETES_SERVICE_HOST and $KUBERNETES_SERVICE_PORT
    #[arg(long, value_name = "DIR", default_value = "/var/run/secrets/kubernetes.io/serviceaccount")]
    service_account: PathBuf,
}

/// `target` reads the client settings. It is called for each connection, because certificates rotate.
pub(crate) fn run(subcommand: &KubernetesCommand, target: &dyn Fn() -> Result<Target, Failure>) -> Outcome {
    match subcommand {
        KubernetesCommand::Reconcile(args) => reconciler::run(&Api::new(&args.account.service_account)?, args, target),
        KubernetesCommand::NodeLabel(args) => print_node_label(args),
    }
}

fn print_node_label(NodeLabelArgs { node, label, account, output }: &NodeLabelArgs) -> Outcome {
    let found = Api::new(&account.service_account)?.find(&format!("/api/v1/nodes/{}", percent_encoded(node)))?;
    let found = found.ok_or_else(|| Failure::Input(format!("there is no node {node}")))?;
    let value = found["metadata"]["labels"][label].as_str().filter(|value| !value.is_empty());
    let value = value.ok_or_else(|| {
        Failure::Input(format!("node {node} has no label {label}; add it with `kubectl label node`, or choose another"))
    })?;
    print_result(*output, &serde_json::json!({ "node": node, "label": label, "value": value }), &format!("{value}\n"))
}
