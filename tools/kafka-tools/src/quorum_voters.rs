//! `kafka-metadata-quorum add-controller` and `remove-controller` (KIP-853).

use client::ClientError;
use protocol::Uuid;
use protocol::messages::add_raft_voter::Listener;
use protocol::messages::{AddRaftVoterRequest, RemoveRaftVoterRequest};
use toolkit::admin::nodes;
use toolkit::error::{Failure, Outcome};
use toolkit::properties::Properties;
use toolkit::terminal_output::print_text;

use super::flags::ParsedArgs;
use super::{cluster_endpoint, to_java_failure};

const TIMEOUT_MS: i32 = 30_000;

/// Adds the controller that `--command-config` describes. Its data directory must be on this machine.
pub(super) async fn add(parsed: &ParsedArgs) -> Outcome {
    let Some(path) = parsed.value("command-config")? else {
        return Err(input(
            "You must supply the configuration file of the controller you are adding when using add-controller.",
        ));
    };
    let config = Properties::load_client(Some(path))?;
    let voter_id = config.get("node.id").and_then(|id| id.parse().ok()).filter(|id| *id >= 0);
    let voter_id = voter_id
        .ok_or_else(|| input(format!("{path} has no valid node.id. Supply the controller's configuration file.")))?;
    let (voter_directory_id, listeners) = (directory_id(&config, path)?, controller_listeners(&config));
    let endpoints: Vec<String> =
        listeners.iter().map(|Listener { name, host, port }| format!("{name}://{host}:{port}")).collect();
    if !parsed.has("dry-run") {
        let request = AddRaftVoterRequest {
            cluster_id: None,
            timeout_ms: TIMEOUT_MS,
            voter_id,
            voter_directory_id,
            listeners,
            ..Default::default()
        };
        let response = cluster_endpoint(parsed).await?.send(&request).await.map_err(to_java_failure)?;
        ClientError::check("the metadata quorum", response.error_code, response.error_message)
            .map_err(to_java_failure)?;
    }
    let action = if parsed.has("dry-run") { "DRY RUN of adding" } else { "Added" };
    print_text(&format!(
        "{action} controller {voter_id} with directory id {voter_directory_id} and endpoints: {}\n",
        endpoints.join(", ")
    ))
}

pub(super) async fn remove(parsed: &ParsedArgs) -> Outcome {
    let missing = |flag: &str| Failure::Usage(format!("error: argument --{flag} is required"));
    let voter_id: i32 = parsed.number("controller-id")?.ok_or_else(|| missing("controller-id"))?;
    let text = parsed.value("controller-directory-id")?.ok_or_else(|| missing("controller-directory-id"))?;
    if voter_id < 0 {
        return Err(input(format!("Invalid negative --controller-id: {voter_id}")));
    }
    let voter_directory_id: Uuid =
        text.parse().map_err(|error| input(format!("Failed to parse --controller-directory-id: {error}")))?;
    if !parsed.has("dry-run") {
        let request = RemoveRaftVoterRequest { cluster_id: None, voter_id, voter_directory_id };
        let response = cluster_endpoint(parsed).await?.send(&request).await.map_err(to_java_failure)?;
        ClientError::check("the metadata quorum", response.error_code, response.error_message)
            .map_err(to_java_failure)?;
    }
    let action = if parsed.has("dry-run") { "DRY RUN of removing" } else { "Removed" };
    print_text(&format!("{action} KRaft controller {voter_id} with directory id {voter_directory_id}\n"))?;
    if parsed.has("unregister") { unregister(parsed, voter_id).await } else { Ok(()) }
}

async fn unregister(parsed: &ParsedArgs, id: i32) -> Outcome {
    if parsed.has("dry-run") {
        return print_text(&format!("DRY RUN of unregistering KRaft controller {id}\n"));
    }
    nodes::unregister_controller(&cluster_endpoint(parsed).await?, id).await.map_err(|error| {
        input(format!(
            "Failed to unregister controller {id}: {}. To unregister the controller from the cluster, run \
             `kafka-cluster.sh unregister-controller --id {id}`.",
            error.kafka_message().trim_end_matches('.')
        ))
    })?;
    print_text(&format!("Unregistered KRaft controller {id}\n"))
}

/// Reads the directory ID from the `meta.properties` of the controller with the configuration `config`.
fn directory_id(config: &Properties, config_path: &str) -> Result<Uuid, Failure> {
    let dirs = ["metadata.log.dir", "log.dirs", "log.dir"].into_iter().find_map(|key| config.get(key));
    let dirs = dirs
        .ok_or_else(|| input(format!("{config_path} has no log.dirs. Supply the controller's configuration file.")))?;
    let path = kafka_import::real_dir(dirs.split(',').next().unwrap_or_default().trim())
        .join("meta.properties")
        .display()
        .to_string();
    let id = Properties::load(Some(&path))?.get("directory.id").and_then(|id| id.parse().ok());
    id.ok_or_else(|| input(format!("{path} has no valid directory.id. Start the controller first.")))
}

/// Returns the controller's listeners, with their advertised addresses where it has any.
fn controller_listeners(config: &Properties) -> Vec<Listener> {
    let entries = |key: &str| config.get(key).unwrap_or_default().split(',').map(str::trim);
    let find = |name: &str| {
        let mut listeners =
            entries("advertised.listeners").chain(entries("listeners")).filter_map(|entry| entry.split_once("://"));
        let (host, port) = listeners.find(|(other, _)| other.eq_ignore_ascii_case(name))?.1.rsplit_once(':')?;
        let host = if host.is_empty() { "localhost" } else { host };
        Some(Listener { name: name.to_uppercase(), host: host.to_owned(), port: port.parse().ok()? })
    };
    entries("controller.listener.names").filter_map(find).collect()
}

fn input(message: impl Into<String>) -> Failure {
    Failure::Input(message.into())
}
