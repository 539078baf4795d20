//! `kafka-storage format`: writes each directory's node and cluster identity as the broker's first start would, but
//! with a given cluster ID.

use std::path::Path;

use ordered::OrderBy;
use protocol::Uuid;
use raft::{InitialQuorum, OsDisk, QuorumConfig};
use toolkit::error::{Failure, Outcome};
use toolkit::local_broker_config::BrokerSettingsLoader;
use toolkit::terminal_output::print_text;

use super::{BrokerConfig, MetaProperties, required_flag, scram};
use crate::flags::ParsedArgs;
use crate::release_features::{self, FEATURES, LATEST_STABLE_LEVEL, METADATA_VERSION};

/// The node ID if none is configured.
const DEFAULT_NODE_ID: i32 = 1;
/// The mutually exclusive options that define the initial quorum, with their short forms.
const QUORUM_FLAGS: [(&str, char); 3] =
    [("standalone", 's'), ("no-initial-controllers", 'N'), ("initial-controllers", 'I')];

pub(super) fn run(parsed: &ParsedArgs, settings: BrokerSettingsLoader) -> Outcome {
    let users = parsed.values("add-scram").map(scram::parse_user).collect::<Result<Vec<_>, Failure>>()?;
    let config = BrokerConfig::read(parsed, settings)?;
    let cluster_id = required_flag(parsed, "cluster-id", 't')?;
    check_quorum(parsed, &config)?;
    check_cluster_id(&config, cluster_id)?;
    let node_id = node_id(&config)?;
    let controllers = initial_controllers(parsed)?;
    let own_directory_id = controllers.iter().find(|own| own.node_id == node_id).map(|own| own.directory_id);
    let release = release(parsed)?;
    let mut unformatted_dirs = Vec::new();
    let (mut formatted_dir, mut unreadable) = (None, 0);
    for dir in config.dirs() {
        if dir.exists() && !dir.is_dir() {
            unreadable += 1;
            print_text(&format!("I/O error trying to read log directory {}. Ignoring...\n", dir.display()))?;
            continue;
        }
        match MetaProperties::read(&dir)? {
            None => unformatted_dirs.push(dir),
            Some(meta) => {
                check_identity(&dir, &meta, cluster_id, node_id)?;
                formatted_dir.get_or_insert(dir);
            }
        }
    }
    if let Some(formatted_dir) = formatted_dir.as_ref().filter(|_| !parsed.has("ignore-formatted")) {
        return Err(Failure::Input(format!(
            "Log directory {} is already formatted. Use --ignore-formatted to ignore this directory and format the others.",
            formatted_dir.display()
        )));
    }
    match (unformatted_dirs.is_empty(), &formatted_dir, unreadable) {
        (true, None, 1..) => return Err(Failure::Input("No available log directories to format.".into())),
        (true, ..) => return print_text("All of the log directories are already formatted.\n"),
        (false, ..) => {}
    }
    let metadata_dir = config.metadata_dir();
    let mut users = Some(users).filter(|users| !users.is_empty());
    for dir in unformatted_dirs {
        let is_metadata_dir = metadata_dir.as_deref() == Some(&dir);
        let kind = match is_metadata_dir {
            false => "data directory",
            true if own_directory_id.is_some() || parsed.has("standalone") => "dynamic metadata voter directory",
            true if !controllers.is_empty() => "dynamic metadata directory",
            true => "metadata directory",
        };
        print_text(&format!("Formatting {kind} {} with {METADATA_VERSION} {release}.\n", dir.display()))?;
        let quorum_config = QuorumConfig { cluster_id: Some(cluster_id.into()), ..QuorumConfig::new(&dir, node_id) };
        if let Some(initial) = initial_quorum(parsed, &controllers, node_id).filter(|_| is_metadata_dir) {
            initial.write(&OsDisk, &dir).map_err(|error| Failure::Input(error.to_string()))?;
        }
        let formatted = match own_directory_id.filter(|_| is_metadata_dir) {
            Some(directory_id) => raft::format_as(&quorum_config, directory_id),
            None => raft::format(&quorum_config),
        };
        formatted.map_err(|error| Failure::Input(error.to_string()))?;
        if let Some(users) = users.take_if(|_| is_metadata_dir) {
            raft::write_initial_users(&quorum_config, users).map_err(|error| Failure::Input(error.to_string()))?;
        }
    }
    match users {
        Some(_) => Err(Failure::Input(
            "The --add-scram users were not created, because the metadata directory is already formatted. Create \
             them with `ottla user create` or kafka-configs."
                .into(),
        )),
        None => Ok(()),
    }
}

/// An entry of `--initial-controllers`.
#[derive(Debug, PartialEq, Eq)]
struct InitialController {
    node_id: i32,
    address: String,
    directory_id: Uuid,
}

/// Parses `--initial-controllers`. All nodes must be formatted with the same list.
fn initial_controllers(parsed: &ParsedArgs) -> Result<Vec<InitialController>, Failure> {
    let Some(list) = parsed.value("initial-controllers")? else { return Ok(Vec::new()) };
    let mut controllers: Vec<InitialController> = Vec::new();
    for entry in list.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
        let malformed = || Failure::Input(format!("{entry} is not in the format id@host:port:directory-id"));
        let controller = parse_controller(entry).ok_or_else(malformed)?;
        if controllers.iter().any(|known| known.node_id == controller.node_id) {
            return Err(Failure::Input(format!("Node id {} was specified more than once.", controller.node_id)));
        }
        controllers.push(controller);
    }
    Ok(controllers)
}

fn parse_controller(entry: &str) -> Option<InitialController> {
    let (id, endpoint) = entry.split_once('@')?;
    let (address, directory_id) = endpoint.rsplit_once(':')?;
    let (host, port) = address.rsplit_once(':')?;
    port.parse::<u16>().ok().filter(|_| !host.is_empty())?;
    let node_id = id.parse().ok().filter(|id| *id >= 0)?;
    Some(InitialController { node_id, address: address.to_owned(), directory_id: directory_id.parse().ok()? })
}

/// Returns the part that the options give this node in creating the cluster.
fn initial_quorum(parsed: &ParsedArgs, controllers: &[InitialController], node_id: i32) -> Option<InitialQuorum> {
    let is_listed = controllers.iter().any(|controller| controller.node_id == node_id);
    if parsed.has("standalone") || is_listed && controllers.len() == 1 {
        Some(InitialQuorum::Standalone)
    } else if is_listed {
        let entries: Vec<_> = controllers.iter().map(|entry| format!("{}@{}", entry.node_id, entry.address)).collect();
        Some(InitialQuorum::Controllers(entries.join(",")))
    } else {
        (parsed.has("no-initial-controllers") || !controllers.is_empty()).then_some(InitialQuorum::NoControllers)
    }
}

/// Checks that the voters are defined either in the config file or on the command line (KIP-853).
fn check_quorum(parsed: &ParsedArgs, config: &BrokerConfig) -> Outcome {
    let mut chosen = QUORUM_FLAGS.iter().filter(|(flag, _)| parsed.has(flag));
    let first = chosen.next();
    if let (Some((first, first_letter)), Some((second, letter))) = (first, chosen.next()) {
        return Err(Failure::Usage(format!(
            "error: argument --{second}/-{letter}: not allowed with argument --{first}/-{first_letter}"
        )));
    }
    let has_voters = config.text("controller.quorum.voters").is_some();
    let roles = config.text("process.roles");
    let is_controller = roles.is_some_and(|roles| roles.split(',').any(|role| role.trim() == "controller"));
    let invalid = |text: &str| Err(Failure::Input(text.into()));
    match (first, has_voters) {
        (Some(("standalone" | "initial-controllers", _)), true) => invalid(
            "You cannot specify controller.quorum.voters and format the node with --initial-controllers or --standalone. \
             If you want to use dynamic quorum, please remove controller.quorum.voters and specify \
             controller.quorum.bootstrap.servers instead.",
        ),
        (Some(("standalone", _)), false) if roles.is_some() && !is_controller => {
            invalid("You can only use --standalone on a controller.")
        }
        (None, false) if is_controller => match config.text("controller.quorum.bootstrap.servers") {
            Some(_) => invalid(
                "Because controller.quorum.voters is not set on this controller, you must specify one of the following: \
                 --standalone, --initial-controllers, or --no-initial-controllers.",
            ),
            None => invalid(
                "If using process.roles, either controller.quorum.bootstrap.servers must contain the set of bootstrap \
                 controllers or controller.quorum.voters must contain a parseable set of controllers.",
            ),
        },
        _ => Ok(()),
    }
}

/// Checks that any configured cluster ID equals `cluster_id`, because a broker does not start on another cluster's
/// directory.
fn check_cluster_id(config: &BrokerConfig, cluster_id: &str) -> Outcome {
    match config.text("ottla.cluster.id").filter(|configured| *configured != cluster_id) {
        None => Ok(()),
        Some(configured) => Err(Failure::Input(format!(
            "The broker is configured for cluster {configured} (ottla.cluster.id or CLUSTER_ID) and would not start \
             with a directory formatted for cluster {cluster_id}. Use --cluster-id {configured}, or remove the setting."
        ))),
    }
}

fn node_id(config: &BrokerConfig) -> Result<i32, Failure> {
    let parsed = |key: &str| {
        let text = config.text(key)?;
        let wrong =
            || Failure::Input(format!("Invalid value {text} for configuration {key}: expected a non-negative integer"));
        Some(text.parse::<i32>().ok().filter(|id| *id >= 0).ok_or_else(wrong))
    };
    // `broker.id` is the older name. A value of -1 means that it is unset.
    let from_broker_id = || parsed("broker.id").filter(|_| config.text("broker.id") != Some("-1"));
    parsed("node.id").or_else(from_broker_id).unwrap_or(Ok(DEFAULT_NODE_ID))
}

/// Checks that a formatted directory belongs to this node and cluster.
fn check_identity(dir: &Path, meta: &MetaProperties, cluster_id: &str, node_id: i32) -> Outcome {
    let path = dir.join(super::META_PROPERTIES);
    let path = path.display();
    if let Some(found) = meta.cluster_id.as_ref().filter(|found| *found != cluster_id) {
        return Err(Failure::Input(format!("Invalid cluster.id in: {path}. Expected {cluster_id}, but read {found}")));
    }
    match meta.node_id.as_ref().filter(|found| **found != node_id.to_string()) {
        None => Ok(()),
        Some(found) => Err(Failure::Input(format!(
            "Stored node id {found} doesn't match previous node id {node_id} in {path}. If you moved your data, make sure \
             your configured node id matches. If you intend to create a new node, you should remove all data in your data \
             directories."
        ))),
    }
}

/// Returns the name of the requested `metadata.version`. Ottla ignores `--release-version` and `--feature`, but still
/// validates them.
fn release(parsed: &ParsedArgs) -> Result<&'static str, Failure> {
    let requested = parsed.value("release-version")?;
    let mut level = requested
        .map_or(Ok(LATEST_STABLE_LEVEL), |release| release_features::metadata_level(release, LATEST_STABLE_LEVEL))?;
    for feature in parsed.values("feature") {
        let (name, wanted) = release_features::parse_name_and_level(feature)?;
        if name == METADATA_VERSION {
            if requested.is_some() {
                let text = "Use --release-version instead of --feature metadata.version=X to avoid ambiguity.";
                return Err(Failure::Input(text.into()));
            }
            level = wanted;
            continue;
        }
        let mut known: Vec<&str> = FEATURES.iter().map(|feature| feature.name).collect();
        known.order();
        let unsupported =
            || Failure::Input(format!("Unsupported feature: {name}. Supported features are: {}", known.join(", ")));
        FEATURES.iter().find(|feature| feature.name == name).ok_or_else(unsupported)?.check(wanted)?;
    }
    let unknown = || Failure::Input(format!("No {METADATA_VERSION} with feature level {level}"));
    release_features::metadata_name(level).ok_or_else(unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn initial_controller_needs_node_id_address_and_directory_id() {
        let directory_id = "MvDxzVmcRsaTz33bUuRU6A";
        for endpoint in ["b:9093", "[::1]:9093", "b.example:1"] {
            let found = parse_controller(&format!("2@{endpoint}:{directory_id}"));
            let (address, directory_id) = (endpoint.to_owned(), directory_id.parse().unwrap());
            assert_eq!(found, Some(InitialController { node_id: 2, address, directory_id }), "{endpoint}");
        }
        for wrong in [
            "x",
            "2@b:9093",
            "2@b:x:MvDxzVmcRsaTz33bUuRU6A",
            "-2@b:1:MvDxzVmcRsaTz33bUuRU6A",
            "2@:1:MvDxzVmcRsaTz33bUuRU6A",
        ] {
            assert_eq!(parse_controller(wrong), None, "{wrong}");
        }
    }
}
