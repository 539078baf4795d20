//! The roles of a node (`process.roles`), and the mode in which it runs.

/// The roles from `process.roles`. Unset means both roles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Roles {
    #[default]
    Combined,
    /// Hosts partitions and observes the metadata quorum.
    Broker,
    /// Votes in the metadata quorum and hosts no partitions.
    Controller,
}

/// Whether a node runs standalone or as a member of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NodeMode {
    /// Broker and controller of its own cluster, with no connection to other nodes.
    #[default]
    Standalone,
    Member(Roles),
}

#[cfg(test)]
mod tests {
    use raft::StoredMembers;
    use state::cluster::Image;

    use super::*;
    use crate::ConfigInput;
    use crate::node_identity::ClusterLayout;
    use crate::sources::static_config::ConfigSource;

    fn load(settings: &str) -> ConfigSource {
        let set = settings.split_whitespace().map(|text| text.replace("Q.", "controller.quorum.")).collect();
        ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap().0
    }

    #[test]
    fn single_entry_controller_list_determines_the_layout() {
        let listeners_on = |host: &str, port: u16| format!("listeners=PLAINTEXT://:9092,CONTROLLER://{host}:{port}");
        let advertised = "advertised.listeners=PLAINTEXT://kafka.invalid:9092";
        for (settings, listeners, expected) in [
            ("node.id=1", listeners_on("", 9093), ClusterLayout::Single),
            ("node.id=1 Q.voters=1@localhost:9093", listeners_on("", 9093), ClusterLayout::OnlyVoter),
            ("node.id=1 Q.voters=1@elsewhere.invalid:1", listeners_on("", 9093), ClusterLayout::OnlyVoter),
            ("Q.voters=0@elsewhere.invalid:1", listeners_on("", 9093), ClusterLayout::OnlyVoter),
            ("node.id=2 Q.voters=1@localhost:9093", listeners_on("", 9093), ClusterLayout::OnlyVoter),
            ("node.id=2 Q.voters=malformed", listeners_on("", 9093), ClusterLayout::OnlyVoter),
            ("node.id=2 Q.voters=1@localhost:9093", listeners_on("", 9094), ClusterLayout::Dependent),
            ("node.id=2 Q.voters=1@192.0.2.1:9093", listeners_on("", 9093), ClusterLayout::Dependent),
            ("Q.bootstrap.servers=localhost:9093", listeners_on("", 9093), ClusterLayout::OnlyVoter),
            ("Q.bootstrap.servers=localhost:9093", listeners_on("127.0.0.1", 9093), ClusterLayout::OnlyVoter),
            ("Q.bootstrap.servers=localhost:9093", String::new(), ClusterLayout::OnlyVoter),
            (
                "Q.bootstrap.servers=kafka.invalid:9093",
                format!("{} {advertised}", listeners_on("", 9093)),
                ClusterLayout::OnlyVoter,
            ),
            ("Q.bootstrap.servers=localhost:9093", listeners_on("", 9094), ClusterLayout::Dependent),
            ("Q.bootstrap.servers=127.0.0.1:9093", listeners_on("127.0.0.2", 9093), ClusterLayout::Dependent),
            ("Q.bootstrap.servers=192.0.2.1:9093", listeners_on("", 9093), ClusterLayout::Dependent),
            ("Q.bootstrap.servers=a,b", listeners_on("", 9093), ClusterLayout::MultiVoter),
            ("process.roles=broker Q.bootstrap.servers=localhost:9093", String::new(), ClusterLayout::Dependent),
            ("process.roles=controller Q.voters=1@localhost:9093", String::new(), ClusterLayout::Dependent),
        ] {
            let source = load(&format!("{settings} {listeners}"));
            let config = source.resolve(&Image::default(), -1).unwrap();
            assert_eq!(source.layout(&config), expected, "{settings} {listeners}");
        }
    }

    /// Chooses the mode of node 2 with `settings` and a metadata log that lists `voters`. A log whose only voter is
    /// node 2 counts as standalone.
    fn reconcile(settings: &str, voters: &[i32]) -> Result<(NodeMode, String), String> {
        let stored = StoredMembers {
            voters: voters.to_vec(),
            observers: Vec::new(),
            is_standalone: voters == [2],
            ..Default::default()
        };
        let stored = (!voters.is_empty()).then_some(&stored);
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
            let (actual_mode, warning) = reconcile(&format!("{roles} {list}"), voters).unwrap();
            assert_eq!(actual_mode, mode, "{roles} {list} {voters:?}");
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
