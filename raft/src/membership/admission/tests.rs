use std::collections::BTreeMap;

use openraft::CommittedLeaderId;
use protocol::Uuid;

use super::*;
use crate::types::raft_id;

fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term, 1), index)
}

fn member(node_id: i32) -> Member {
    Member { node_id, directory_id: Uuid([node_id as u8; 16]).to_string(), address: None, ..Member::default() }
}

/// Builds the status report of one of three voters, whose log ends at `index` and is fully committed.
fn report(node_id: i32, health: LogHealth, index: u64) -> NodeReport {
    let status = NodeStatus {
        health,
        term: 2,
        last_log_id: Some(log_id(2, index)),
        committed: Some(log_id(2, index)),
        voters: vec![BTreeSet::from([1, 2, 3])],
        ..NodeStatus::default()
    };
    let members = (1..=3).map(|id| (raft_id(id, 0), member(id))).collect();
    NodeReport { member: member(node_id), info: NodeInfo { has_log: true, members, status, ..NodeInfo::default() } }
}

fn with_status(mut report: NodeReport, change: impl FnOnce(&mut NodeStatus)) -> NodeReport {
    change(&mut report.info.status);
    report
}

fn controller(node_id: i32, index: u64) -> NodeReport {
    with_status(report(node_id, LogHealth::Intact, index), |status| status.is_active_controller = true)
}

fn decision(own: NodeReport, peers: &[NodeReport], grace_expired: bool) -> AdmissionDecision {
    decide(&AdmissionInputs {
        own: &own,
        peers,
        is_list_complete: peers.len() == 2,
        grace_expired,
        may_rejoin: false,
        is_join_confirmed: true,
    })
}

#[test]
fn peer_that_saw_a_later_wal_position_proves_a_rollback() {
    let (own, position) = (report(1, LogHealth::Intact, 5), |offset| WalPosition { file: 0, offset });
    let seen = BTreeMap::from([(member(1).directory_id, position(100))]);
    let peers = [with_status(report(2, LogHealth::Intact, 9), |status| status.peer_positions = seen)];
    assert!(rollback_evidence(&own, 1, position(99), &peers).is_some());
    assert_eq!(rollback_evidence(&own, 1, position(100), &peers), None);
}

#[test]
fn an_intact_node_needs_a_majority_and_waits_briefly_for_the_rest() {
    let (own, peer) = (|| report(1, LogHealth::Intact, 5), |id| report(id, LogHealth::Intact, 5));
    let resume = AdmissionDecision::Resume { has_controller: false };
    assert!(matches!(decision(own(), &[], true), AdmissionDecision::Wait(_)));
    assert_eq!(decision(own(), &[peer(2)], false), AdmissionDecision::AwaitAbsentPeers);
    assert_eq!(decision(own(), &[peer(2)], true), resume);
    assert_eq!(decision(own(), &[peer(2), peer(3)], false), resume);
    assert_eq!(decision(own(), &[controller(2, 9)], false), AdmissionDecision::Resume { has_controller: true });
}

#[test]
fn a_stale_node_never_forms_a_majority_with_one_other_voter() {
    let own = || report(1, LogHealth::Stale, 5);
    assert!(matches!(decision(own(), &[report(2, LogHealth::Intact, 5)], true), AdmissionDecision::Wait(_)));
    assert_eq!(decision(own(), &[controller(2, 9)], false), AdmissionDecision::Rejoin(member(2)));
}

#[test]
fn a_stale_majority_follows_the_longest_log_of_all_voters() {
    let peers = [report(2, LogHealth::Stale, 9), report(3, LogHealth::Intact, 7)];
    let expected = AdmissionDecision::Rebuild { id: 1, member: member(1), term: 3, longest_log: log_id(2, 9) };
    assert_eq!(decision(report(1, LogHealth::Stale, 5), &peers, false), expected);
}

#[test]
fn stale_majority_waits_for_an_operator_if_committed_entries_may_be_lost() {
    let damaged = with_status(report(2, LogHealth::Stale, 9), |status| status.last_log_id = None);
    let lost =
        with_status(report(2, LogHealth::Lost, 0), |status| (status.last_log_id, status.committed) = (None, None));
    for peer in [damaged, lost] {
        let decision = decision(report(1, LogHealth::Stale, 5), &[peer, report(3, LogHealth::Intact, 7)], true);
        assert!(
            matches!(&decision, AdmissionDecision::Wait(reason) if reason.contains("cluster recover")),
            "{decision:?}"
        );
    }
}

#[test]
fn a_node_stops_if_the_controller_lacks_its_committed_entries() {
    let rewritten = with_status(controller(2, 9), |status| status.last_log_id = Some(log_id(3, 9)));
    for (health, controller) in [(LogHealth::Intact, controller(2, 8)), (LogHealth::Stale, rewritten)] {
        let decision = decision(report(1, health, 9), &[controller], false);
        assert!(
            matches!(&decision, AdmissionDecision::Stop(reason) if reason.contains("lost committed")),
            "{decision:?}"
        );
    }
}

#[test]
fn a_node_that_the_controller_does_not_know_joins_again_only_if_its_join_may_have_been_discarded() {
    let (own, peers) = (report(4, LogHealth::Intact, 5), [controller(2, 9)]);
    let decide = |is_join_confirmed| {
        let (is_list_complete, grace_expired, may_rejoin) = (true, false, false);
        decide(&AdmissionInputs {
            own: &own,
            peers: &peers,
            is_list_complete,
            grace_expired,
            may_rejoin,
            is_join_confirmed,
        })
    };
    assert_eq!(decide(false), AdmissionDecision::Rejoin(member(2)));
    assert!(matches!(decide(true), AdmissionDecision::Stop(reason) if reason.contains("lost their data")));
}

#[test]
fn a_restored_sole_voter_with_dynamic_membership_waits_for_its_observers() {
    let sole_voter = |node_id, health| {
        let mut report = with_status(report(node_id, health, 5), |status| status.voters = vec![BTreeSet::from([1])]);
        report.info.members.values_mut().for_each(|member| member.is_dynamic = true);
        report
    };
    let (own, observer) = (|| sole_voter(1, LogHealth::Stale), |id| sole_voter(id, LogHealth::Intact));
    assert!(matches!(decision(own(), &[], true), AdmissionDecision::Wait(_)));
    assert!(matches!(decision(own(), &[observer(2), observer(3)], false), AdmissionDecision::Rebuild { .. }));
}
