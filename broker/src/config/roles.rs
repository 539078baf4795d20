//! `process.roles`, and whether a node serves standalone or as a member of a cluster.
//!
//! The settings alone cannot decide this. A directory that has served standalone holds topics that no cluster knows, so it
//! stays standalone; and the only voter of a quorum runs standalone, which is cheaper, until another node joins it.

use raft::StoredMembers;

use super::broker_config::BrokerConfig;
use super::membership::{BOOTSTRAP_SERVERS_KEY, ROLES_KEY, VOTERS_KEY};
use super::source::ConfigSource;

/// The roles from `process.roles`. Unset means both roles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Roles {
    #[default]
    Combined,
    /// Hosts partitions and observes the metadata quorum.
    Broker,
    /// Votes in the metadata quorum and hosts no partitions.
    Controller,
}

/// How a node runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum NodeMode {
    /// Broker and controller of its own cluster, with no connection to other nodes.
    #[default]
    Standalone,
    Member(Roles),
}

/// The node's position in a cluster according to the settings alone, before the data directory is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClusterLayout {
    /// A combined node without a list of controllers.
    Single,
    /// A combined node whose list names only itself. Broker-only nodes may join it.
    OnlyVoter,
    /// A combined node with a list of several controllers.
    Listed,
    /// A node with one role, or a combined node whose list names only another node.
    Dependent,
}

impl ConfigSource {
    pub(super) fn roles(&self) -> Roles {
        let roles = self.list_setting(ROLES_KEY);
        let has = |role: &str| roles.iter().any(|name| name == role);
        match (has("broker"), has("controller")) {
            (true, false) => Roles::Broker,
            (false, true) => Roles::Controller,
            _ => Roles::Combined,
        }
    }

    pub(super) fn running_roles(&self) -> Roles {
        match self.mode {
            NodeMode::Standalone => Roles::Combined,
            NodeMode::Member(roles) => roles,
        }
    }

    /// Returns the mode that the settings suggest, without DNS lookups or disk access.
    pub(super) fn apparent_mode(&self) -> NodeMode {
        match self.roles() {
            Roles::Combined if self.controller_count() < 2 => NodeMode::Standalone,
            roles => NodeMode::Member(roles),
        }
    }

    /// Switches to cluster member mode with the configured roles.
    pub(crate) fn into_member(self) -> ConfigSource {
        ConfigSource { mode: NodeMode::Member(self.roles()), ..self }
    }

    /// Determines the layout. `config` must be built from these settings. May block on DNS.
    pub(crate) fn layout(&self, config: &BrokerConfig) -> ClusterLayout {
        match (self.roles(), self.controller_count()) {
            (Roles::Combined, 0) => ClusterLayout::Single,
            (Roles::Combined, 1) if self.lists_itself(config) => ClusterLayout::OnlyVoter,
            (Roles::Combined, 2..) => ClusterLayout::Listed,
            _ => ClusterLayout::Dependent,
        }
    }

    /// Chooses the mode of a node that needs other nodes, given the members in its metadata log. Also returns a warning if
    /// the node cannot run as configured.
    ///
    /// # Errors
    /// If the settings contradict each other or the log.
    pub(crate) fn reconcile(
        self,
        node_id: i32,
        stored: Option<&StoredMembers>,
    ) -> Result<(ConfigSource, Option<String>), String> {
        let voters = stored.map_or(&[][..], |stored| &stored.voters);
        if stored.is_some_and(|stored| stored.is_standalone) {
            let warning = self.standalone_warning();
            return Ok((ConfigSource { mode: NodeMode::Standalone, ..self }, Some(warning)));
        }
        let is_voter = voters.contains(&node_id);
        if is_voter && voters.len() > 1 && self.controller_count() < 2 {
            // As leader, it would remove the other voters.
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
            let warning = format!(
                "{origin} is broker, but this node is a voter of its metadata quorum and stays one; set \
                 {ROLES_KEY}=broker,controller, or remove it from the list of controllers on every node"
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

impl BrokerConfig {
    /// The roles that this node runs with.
    pub(crate) fn roles(&self) -> Roles {
        self.layers.source().running_roles()
    }
}

#[cfg(test)]
mod tests {
    use state::cluster::Image;

    use super::*;
    use crate::config::ConfigInput;

    fn load(settings: &str) -> ConfigSource {
        let set = settings.split_whitespace().map(|text| text.replace("Q.", "controller.quorum.")).collect();
        ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap().0
    }

    #[test]
    fn single_entry_controller_list_determines_the_layout() {
        let on = |host: &str, port: u16| format!("listeners=PLAINTEXT://:9092,CONTROLLER://{host}:{port}");
        let advertised = "advertised.listeners=PLAINTEXT://kafka.invalid:9092";
        for (settings, listeners, expected) in [
            ("node.id=1", on("", 9093), ClusterLayout::Single),
            ("node.id=1 Q.voters=1@localhost:9093", on("", 9093), ClusterLayout::OnlyVoter),
            ("node.id=1 Q.voters=1@elsewhere.invalid:1", on("", 9093), ClusterLayout::OnlyVoter),
            ("Q.voters=0@elsewhere.invalid:1", on("", 9093), ClusterLayout::OnlyVoter),
            ("node.id=2 Q.voters=1@localhost:9093", on("", 9093), ClusterLayout::OnlyVoter),
            ("node.id=2 Q.voters=malformed", on("", 9093), ClusterLayout::OnlyVoter),
            ("node.id=2 Q.voters=1@localhost:9093", on("", 9094), ClusterLayout::Dependent),
            ("node.id=2 Q.voters=1@192.0.2.1:9093", on("", 9093), ClusterLayout::Dependent),
            ("Q.bootstrap.servers=localhost:9093", on("", 9093), ClusterLayout::OnlyVoter),
            ("Q.bootstrap.servers=localhost:9093", on("127.0.0.1", 9093), ClusterLayout::OnlyVoter),
            ("Q.bootstrap.servers=localhost:9093", String::new(), ClusterLayout::OnlyVoter),
            (
                "Q.bootstrap.servers=kafka.invalid:9093",
                format!("{} {advertised}", on("", 9093)),
                ClusterLayout::OnlyVoter,
            ),
            ("Q.bootstrap.servers=localhost:9093", on("", 9094), ClusterLayout::Dependent),
            ("Q.bootstrap.servers=127.0.0.1:9093", on("127.0.0.2", 9093), ClusterLayout::Dependent),
            ("Q.bootstrap.servers=192.0.2.1:9093", on("", 9093), ClusterLayout::Dependent),
            ("Q.bootstrap.servers=a,b", on("", 9093), ClusterLayout::Listed),
            ("process.roles=broker Q.bootstrap.servers=localhost:9093", String::new(), ClusterLayout::Dependent),
            ("process.roles=controller Q.voters=1@localhost:9093", String::new(), ClusterLayout::Dependent),
        ] {
            let source = load(&format!("{settings} {listeners}"));
            let config = source.resolve(&Image::default(), -1).unwrap();
            assert_eq!(source.layout(&config), expected, "{settings} {listeners}");
        }
    }

    /// Reconciles node 2. A log whose only voter is node 2 counts as standalone.
    fn reconcile(settings: &str, voters: &[i32]) -> Result<(NodeMode, String), String> {
        let stored = StoredMembers { voters: voters.to_vec(), observers: Vec::new(), is_standalone: voters == [2] };
        let stored = Some(&stored).filter(|_| !voters.is_empty());
        let (source, warning) = load(&format!("node.id=2 {settings}")).reconcile(2, stored)?;
        source.resolve(&Image::default(), -1)?;
        Ok((source.mode, warning.unwrap_or_default()))
    }

    #[test]
    fn stored_members_determine_the_node_mode() {
        let (broker, controller) = ("process.roles=broker", "process.roles=controller");
        let (one, three) = ("Q.voters=1@a:1", "Q.voters=1@a:1,2@b:1,3@c:1");
        for (roles, list, voters, mode, expected) in [
            (broker, one, &[][..], NodeMode::Member(Roles::Broker), ""),
            (broker, one, &[1, 3, 4], NodeMode::Member(Roles::Broker), ""),
            (controller, three, &[], NodeMode::Member(Roles::Controller), ""),
            ("", one, &[], NodeMode::Member(Roles::Combined), ""),
            (broker, one, &[2], NodeMode::Standalone, "not part of the cluster of 1@a:1"),
            (broker, "", &[2], NodeMode::Standalone, "empty data directory"),
            (broker, "Q.voters=5@a:1,6@b:1,7@c:1", &[2], NodeMode::Standalone, "empty data directory"),
            (controller, "Q.voters=2@a:1", &[2], NodeMode::Standalone, "empty data directory"),
            (broker, three, &[1, 2, 3], NodeMode::Member(Roles::Combined), "is a voter"),
        ] {
            let (found, warning) = reconcile(&format!("{roles} {list}"), voters).unwrap();
            assert_eq!(found, mode, "{roles} {list} {voters:?}");
            assert!(warning.contains(expected) && warning.is_empty() == expected.is_empty(), "{warning}");
        }
        for (roles, list, voters, expected) in [
            (broker, "", &[][..], "no controllers are configured"),
            (controller, "", &[], "no controllers are configured"),
            (broker, three, &[], "lists node 2 as a controller"),
            (controller, "Q.voters=2@a:1", &[1, 2, 3], "does not list them"),
        ] {
            let error = reconcile(&format!("{roles} {list}"), voters).unwrap_err();
            assert!(error.contains(expected), "{roles} {list}: {error}");
        }
    }
}
