//! Decides whether a node serves standalone or as a member of a cluster.
//!
//! The settings alone cannot decide the mode, for two reasons. A data directory that was used standalone holds topics
//! that no cluster knows, so its node stays standalone. And the only voter of a quorum runs standalone, which is
//! cheaper, until another node joins it.

use raft::StoredMembers;

use super::quorum_settings::{BOOTSTRAP_SERVERS_KEY, ROLES_KEY, VOTERS_KEY};
use super::roles::{NodeMode, Roles};
use super::static_config::ConfigSource;

impl ConfigSource {
    /// Returns the mode that the settings suggest, without DNS lookups or disk access.
    pub(crate) fn mode_from_settings(&self) -> NodeMode {
        match self.roles() {
            Roles::Combined if self.controller_count() < 2 && !self.is_joining() => NodeMode::Standalone,
            roles => NodeMode::Member(roles),
        }
    }

    /// Switches to cluster member mode with the configured roles.
    pub fn into_member(self) -> ConfigSource {
        ConfigSource { mode: NodeMode::Member(self.roles()), ..self }
    }

    /// Chooses the mode of a node configured for a cluster, given the members in its metadata log. Returns a warning if
    /// the node cannot run as configured.
    ///
    /// # Errors
    /// If the settings contradict each other or the log.
    pub fn reconcile(
        self,
        node_id: i32,
        stored: Option<&StoredMembers>,
    ) -> Result<(ConfigSource, Option<String>), String> {
        let voters = stored.map_or(&[][..], |stored| &stored.voters);
        if stored.is_some_and(|stored| stored.is_standalone) {
            if self.is_joining() {
                return Err(
                    "the data directory belongs to a standalone node, whose topics another cluster would not know: \
                            start this node with an empty data directory (log.dirs), or without --join"
                        .to_owned(),
                );
            }
            let warning = self.standalone_warning();
            return Ok((ConfigSource { mode: NodeMode::Standalone, ..self }, Some(warning)));
        }
        let is_voter = voters.contains(&node_id);
        let is_dynamic = stored.is_some_and(|stored| stored.is_dynamic);
        if is_voter && voters.len() > 1 && self.controller_count() < 2 && !is_dynamic {
            // The configuration lists fewer voters than the metadata log, so this node would remove the other voters
            // once it became leader.
            let voters = voters.iter().map(i32::to_string).collect::<Vec<_>>().join(", ");
            return Err(format!(
                "the data directory belongs to a cluster with the voters {voters}, but the configuration does not \
                 list them: restore {BOOTSTRAP_SERVERS_KEY} or {VOTERS_KEY}"
            ));
        }
        if self.roles() != Roles::Broker {
            return Ok((self.into_member(), None));
        }
        let origin = self.name_with_origin(ROLES_KEY);
        if is_voter {
            let remedy = match is_dynamic {
                true => "remove its vote with `kafka-metadata-quorum remove-controller`",
                false => "remove it from the list of controllers on every node",
            };
            let warning = format!(
                "{origin} is broker, but this node is a voter of its metadata quorum and stays one; set \
                 {ROLES_KEY}=broker,controller, or {remedy}"
            );
            return Ok((ConfigSource { mode: NodeMode::Member(Roles::Combined), ..self }, Some(warning)));
        }
        let member = self.into_member();
        if member.get("node.id").or(member.get("broker.id")).is_some()
            && member.nodes()?.iter().any(|node| node.node_id == Some(node_id))
        {
            return Err(format!(
                "{origin} is broker, but {VOTERS_KEY} lists node {node_id} as a controller: give the broker another node.id, or \
                 set {ROLES_KEY}=broker,controller"
            ));
        }
        Ok((member, None))
    }

    fn standalone_warning(&self) -> String {
        let cluster = match self.controller_list() {
            Some((_, entries)) => format!("the cluster of {}", entries.join(",")),
            None => "a cluster".to_owned(),
        };
        format!(
            "this node keeps serving standalone and is not part of {cluster}: its data directory was used standalone \
             before and has its own topics. To join, copy out the topics you need, then start it with an empty data \
             directory (log.dirs); do the same on every node that logs this warning"
        )
    }
}
