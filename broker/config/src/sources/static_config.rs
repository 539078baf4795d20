//! The static configuration: the settings that remain after all sources are merged and validated. `load.rs` loads it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use raft::{InitialQuorum, MemberAddress};
use security::JaasModule;

use super::accounts::Accounts;
use super::initial_topics::InitialTopic;
use super::roles::NodeMode;
use super::setting::Setting;

/// The static settings, which never change while the broker runs. Dynamic settings are in the cluster metadata, and
/// [`ConfigSource::resolve`] combines the two.
#[derive(Clone, Debug, Default)]
pub struct ConfigSource {
    /// Settings of known keys, each with a valid value.
    pub settings: BTreeMap<&'static str, Setting>,
    /// Settings whose names start with `listener.name.`. Only security keys can be set for one listener; any other key
    /// has no effect with this prefix.
    pub(crate) listener_settings: BTreeMap<String, Setting>,
    pub mode: NodeMode,
    /// This node's entry in the controller list, and its machine's host name. Both are empty on a single node.
    pub own_node: Option<MemberAddress>,
    pub(crate) hostname: String,
    /// Where this node accepts quorum connections from the controllers, if it is not in the controller list.
    pub(crate) unlisted_endpoint: Option<UnlistedEndpoint>,
    /// The controller listeners that a node with `ottla.join` has found.
    pub discovered_controllers: Vec<MemberAddress>,
    /// The port of such a node's controller listener when it last ran.
    pub(crate) stored_controller_port: Option<u16>,
    /// Whether this node has no configured controller list, and its data directory marks it as a cluster member.
    pub(crate) lists_own_address: bool,
    /// Whether the only entry of the controller list is a DNS name that may stand for several controllers.
    pub has_shared_name: bool,
    /// The option that `kafka-storage format` recorded in the data directory.
    pub initial_quorum: Option<InitialQuorum>,
    /// Whether `zookeeper.connect` is set.
    pub(crate) has_zookeeper: bool,
    /// Whether this start has removed a fence that an earlier release left in the data directory.
    pub had_unchecked_fence: bool,
    /// The accounts defined in the configuration.
    pub accounts: Accounts,
    /// The entries of the JAAS file.
    pub(crate) jaas_entries: Arc<BTreeMap<String, Vec<JaasModule>>>,
    /// The names of settings that Ottla does not know. They appear in DescribeConfigs and have no other effect.
    pub unknown_keys: BTreeSet<String>,
    /// The topics listed in `create.topics`.
    pub initial_topics: Vec<InitialTopic>,
    /// The directory in which the metadata log was found. It is searched once, because the configuration is rebuilt
    /// while the broker runs and a failed disk must not change or delay the result.
    pub metadata_dir: OnceLock<PathBuf>,
    /// The data directory within one that was imported from Kafka.
    pub(crate) imported_dir: Option<PathBuf>,
    /// The cgroup memory limit, if any.
    pub(crate) cgroup_bytes: Option<u64>,
    /// Whether this cluster member authenticates other nodes only by their address. It is set during startup, so that
    /// DescribeConfigs can report it.
    pub checks_node_addresses: bool,
}

impl ConfigSource {
    pub fn get(&self, name: &str) -> Option<&Setting> {
        self.settings.get(name)
    }

    /// Formats the key `name` for an error or log message. If the key is set, appends where it was set.
    pub(crate) fn name_with_origin(&self, name: &str) -> String {
        match self.get(name) {
            Some(setting) => format!("{name} ({})", setting.origin),
            None => name.into(),
        }
    }
}

/// The quorum listener of a node that is not in the controller list and has no controller listener. The quorum leader
/// pushes the metadata log to all nodes, so unlike a Kafka broker, such a node must accept connections from the
/// controllers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnlistedEndpoint {
    /// The host to bind; empty for all addresses.
    pub(crate) bind_host: String,
    /// The port to try first; 0 for any.
    pub port: u16,
    /// The host by which the controllers reach this node.
    pub(crate) advertised_host: String,
}
