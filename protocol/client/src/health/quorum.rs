//! The voters of the metadata quorum: which are down or lagging, and whether there are enough of them.

use protocol::messages::describe_cluster::DescribeClusterBroker;
use protocol::messages::describe_quorum::{PartitionData, ReplicaState};

use super::Finding;
use super::members::{duration, time_since_contact};

pub(super) const CHECK: &str = "quorum";
/// A voter that has not responded for this long counts as down. The leader contacts each member several times a second.
const UNRESPONSIVE_AFTER_MS: i64 = 2_000;
/// A voter may lag by this many entries and still count as caught up, because a few entries are always in flight.
const LAG_MAX_ENTRIES: i64 = 64;

/// One voter, as the leader of the quorum sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    pub node_id: i32,
    /// False for a controller-only node.
    pub is_broker: bool,
    pub state: VoterState,
}

/// Whether a voter counts toward a majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterState {
    CaughtUp,
    Lagging {
        entries: i64,
    },
    /// `silent_ms` is `None` if the current leader has never heard from the voter.
    Down {
        silent_ms: Option<i64>,
    },
}

impl VoterState {
    /// Describes the problem, to complete "voter N is ..."; `None` if the voter is caught up.
    #[must_use]
    pub fn problem(self) -> Option<String> {
        match self {
            VoterState::CaughtUp => None,
            VoterState::Lagging { entries } => Some(format!("{entries} entries behind the metadata log")),
            VoterState::Down { silent_ms: None } => Some("down".to_owned()),
            VoterState::Down { silent_ms: Some(ms) } => Some(format!("down, last seen {} ago", duration(ms))),
        }
    }
}

impl Voter {
    /// Returns a warning unless the voter is caught up.
    fn finding(&self) -> Option<Finding> {
        let remedy = match self.state {
            VoterState::Down { .. } => "restart it, and do not restart another voter until it has caught up",
            _ => {
                "do not restart another voter until it has caught up; if it stays behind, check its disk and the \
                 network"
            }
        };
        let finding = Finding::warn(CHECK, format!("voter {} is {}", self.node_id, self.state.problem()?), remedy);
        Some(match self.state {
            // A broker that is down has a finding of its own.
            VoterState::Down { .. } if self.is_broker => finding.consequence(),
            VoterState::Down { .. } => finding.cause(),
            _ => finding,
        })
    }
}

/// Returns each voter of the metadata quorum with its state. `brokers` must include fenced brokers, because the fenced
/// flag shows that a voter is down.
#[must_use]
pub fn voters(quorum: &PartitionData, brokers: &[DescribeClusterBroker]) -> Vec<Voter> {
    let since_contact_ms = time_since_contact(quorum);
    let voter = |replica: &ReplicaState| {
        let node_id = replica.replica_id;
        let (broker, silent_ms) =
            (brokers.iter().find(|broker| broker.broker_id == node_id), since_contact_ms.get(&node_id).copied());
        // For a voter that is also a broker, use its fenced flag: a killed broker is fenced immediately, long before
        // `UNRESPONSIVE_AFTER_MS` passes.
        let is_down = broker.map_or(silent_ms.is_none_or(|ms| ms > UNRESPONSIVE_AFTER_MS), |broker| broker.is_fenced);
        let entries = quorum.high_watermark - replica.log_end_offset.max(0);
        let state = match entries {
            _ if node_id == quorum.leader_id => VoterState::CaughtUp,
            _ if is_down => VoterState::Down { silent_ms },
            ..=LAG_MAX_ENTRIES => VoterState::CaughtUp,
            _ => VoterState::Lagging { entries },
        };
        Voter { node_id, is_broker: broker.is_some(), state }
    };
    quorum.current_voters.iter().map(voter).collect()
}

/// The findings for the quorum of a cluster with several nodes. `listed` holds the entries of `controller.quorum.voters` or
/// `controller.quorum.bootstrap.servers`.
pub(super) fn quorum(voters: &[Voter], listed: &[String]) -> Vec<Finding> {
    let mut findings: Vec<Finding> = voters.iter().filter_map(Voter::finding).collect();
    let remedy = "start it with the same list of controllers as the others; it becomes a voter when it has caught up";
    let listed_ids: Vec<i32> = listed.iter().filter_map(|entry| entry.split_once('@')?.0.trim().parse().ok()).collect();
    for id in listed_ids.iter().filter(|id| voters.iter().all(|voter| voter.node_id != **id)) {
        findings.push(Finding::warn(
            CHECK,
            format!("node {id} is listed as a controller but is not a voter yet"),
            remedy,
        ));
    }
    let ids = voters.iter().map(|voter| voter.node_id.to_string()).collect::<Vec<_>>().join(", ");
    if listed_ids.is_empty() && listed.len() > voters.len() {
        let description =
            format!("a listed controller is not a voter yet: the list is {}, the voters are {ids}", listed.join(","));
        findings.push(Finding::warn(CHECK, description, remedy));
    }
    let too_few = match voters.len() {
        1 => Some(format!("node {ids} is the only voter, so the quorum tolerates no failure")),
        2 => Some(format!(
            "the quorum has only two voters ({ids}) and a majority requires both, so it tolerates no failure"
        )),
        _ => None,
    };
    findings.extend(
        too_few.map(|description| Finding::warn(CHECK, description, "run three controllers (docs/clusters.md)")),
    );
    if voters.len() > 2 && voters.len().is_multiple_of(2) {
        let (count, odd_count) = (voters.len(), voters.len() - 1);
        let description =
            format!("the quorum has {count} voters ({ids}), which tolerate no more failures than {odd_count}");
        findings.push(Finding::warn(CHECK, description, "run an odd number of controllers (docs/clusters.md)"));
    }
    if findings.is_empty() {
        let tolerated_failures = voters.len().saturating_sub(1) / 2;
        findings.push(Finding::ok(
            CHECK,
            format!("voters {ids} are caught up; the quorum tolerates the loss of {tolerated_failures}"),
        ));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::super::Level;
    use super::*;

    #[test]
    fn voters_are_down_if_fenced_or_unresponsive_and_lagging_if_far_behind() {
        let replica = |(replica_id, log_end_offset, last_fetch_timestamp)| ReplicaState {
            replica_id,
            log_end_offset,
            last_fetch_timestamp,
            ..Default::default()
        };
        let rows = [(1, 500, 9_000), (2, 499, 8_900), (3, 500, 1_000), (4, -1, -1), (5, 100, 8_900), (6, 500, 8_990)];
        let current_voters = rows.map(replica).into();
        let quorum = PartitionData { leader_id: 1, high_watermark: 500, current_voters, ..Default::default() };
        let fenced = DescribeClusterBroker { broker_id: 6, is_fenced: true, ..Default::default() };
        let states: Vec<VoterState> = voters(&quorum, &[fenced]).iter().map(|voter| voter.state).collect();
        let down = |silent_ms| VoterState::Down { silent_ms };
        let (caught_up, lagging) = (VoterState::CaughtUp, VoterState::Lagging { entries: 400 });
        assert_eq!(states, [caught_up, caught_up, down(Some(8_000)), down(None), lagging, down(Some(10))]);
    }

    #[test]
    fn only_three_caught_up_voters_that_match_the_list_are_ok() {
        let found = |ids: &[i32], listed: &str| {
            let voter = |id: &i32| Voter { node_id: *id, is_broker: true, state: VoterState::CaughtUp };
            let listed: Vec<String> = listed.split(',').map(str::to_owned).collect();
            quorum(&ids.iter().map(voter).collect::<Vec<_>>(), &listed).remove(0)
        };
        assert_eq!(found(&[1, 2, 3], "1@a,2@b,3@c").level, Level::Ok);
        assert_eq!(found(&[1, 2, 3], "a").level, Level::Ok, "a broker may list only some controllers");
        for (ids, listed, expected_text) in [
            (&[1][..], "1@a", "the only voter"),
            (&[1, 2], "a,b", "requires both"),
            (&[1, 2, 3, 4], "a,b,c,d", "no more failures than 3"),
            (&[1, 2, 3], "1@a,2@b,4@d", "node 4 is listed"),
            (&[1], "a,b,c", "not a voter yet"),
        ] {
            let finding = found(ids, listed);
            assert!(finding.level == Level::Warn && finding.what.contains(expected_text), "{finding:?}");
        }
    }
}
