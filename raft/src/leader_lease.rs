//! The leader lease: tracks how recently a majority confirmed this node's leadership.

use ordered::{CollectOrdered, OrderBy};
use std::collections::BTreeMap;
use std::sync::Mutex;

use tokio::time::Instant;

use crate::mutex::lock;
use crate::types::{LeaderId, LogId, Membership, RaftId};

/// The time at which each member last accepted a request from the leader.
///
/// An openraft leader remains leader until it learns of a newer one. Without these times, a partitioned or paused
/// leader would keep telling its own broker that the broker may serve clients.
#[derive(Default)]
pub(crate) struct LeaderLease(Mutex<Option<LeaderAcks>>);

struct LeaderAcks {
    leader: LeaderId,
    /// For each member, the send time of the last request that the member accepted. This is a safe lower bound for the
    /// time at which the member accepted it.
    last_ack_sent_at: BTreeMap<RaftId, Instant>,
    /// The last entry that each member acknowledged.
    matched: BTreeMap<RaftId, Option<LogId>>,
    has_resigned: bool,
}

impl LeaderLease {
    /// Records that a member accepted a request sent at `sent_at`.
    pub(crate) fn record_ack(&self, leader: LeaderId, member: RaftId, sent_at: Instant) {
        self.update(leader, |acks| {
            let latest = acks.last_ack_sent_at.entry(member).or_insert(sent_at);
            *latest = sent_at.max(*latest);
        });
    }

    pub(crate) fn record_match(&self, leader: LeaderId, member: RaftId, log_id: Option<LogId>) {
        self.update(leader, |acks| {
            let matched = acks.matched.entry(member).or_default();
            *matched = log_id.max(*matched);
        });
    }

    /// Ends the lease for the rest of the leader's term, so that the voters may elect another leader at once.
    pub(crate) fn resign(&self, leader: LeaderId) {
        self.update(leader, |acks| acks.has_resigned = true);
    }

    pub(crate) fn has_resigned(&self, leader: LeaderId) -> bool {
        lock(&self.0).as_ref().is_some_and(|acks| acks.leader == leader && acks.has_resigned)
    }

    /// The last entry that a member acknowledged to this leader.
    pub(crate) fn matched(&self, leader: LeaderId, member: RaftId) -> Option<LogId> {
        *lock(&self.0).as_ref().filter(|acks| acks.leader == leader)?.matched.get(&member)?
    }

    /// Applies `change`, unless `leader` is older than the newest leader recorded.
    fn update(&self, leader: LeaderId, change: impl FnOnce(&mut LeaderAcks)) {
        let mut newest = lock(&self.0);
        if newest.as_ref().is_none_or(|acks| acks.leader < leader) {
            *newest = Some(LeaderAcks {
                leader,
                last_ack_sent_at: BTreeMap::new(),
                matched: BTreeMap::new(),
                has_resigned: false,
            });
        }
        if let Some(acks) = newest.as_mut().filter(|acks| acks.leader == leader) {
            change(acks);
        }
    }

    /// Time since each member last accepted a request from the newest leader.
    pub(crate) fn idle_times(&self) -> BTreeMap<RaftId, std::time::Duration> {
        lock(&self.0)
            .iter()
            .flat_map(|acks| &acks.last_ack_sent_at)
            .map(|(id, sent)| (*id, sent.elapsed()))
            .collect_map()
    }

    /// Returns the latest time at which a majority of the voters accepted `own_id` as `leader`. During a membership
    /// change, both the old and the new voter set need a majority.
    pub(crate) fn last_majority_ack(
        &self,
        leader: LeaderId,
        own_id: RaftId,
        membership: &Membership,
        now: Instant,
    ) -> Option<Instant> {
        let acks = lock(&self.0);
        let acks = acks.as_ref().filter(|acks| acks.leader == leader && !acks.has_resigned);
        let sent = acks.map(|acks| &acks.last_ack_sent_at);
        let member_ack_time = |id: &RaftId| if *id == own_id { Some(now) } else { sent?.get(id).copied() };
        let config_ack_time = |voters: &std::collections::BTreeSet<RaftId>| {
            let mut times: Vec<Option<Instant>> = voters.iter().map(member_ack_time).collect();
            times.order();
            // Pick the newest time that a majority has reached: the second newest of three, or the third newest of
            // four.
            times.get((voters.len().max(1) - 1) / 2).copied().flatten()
        };
        membership.membership().get_joint_config().iter().map(config_ack_time).min().flatten()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use super::*;
    use crate::types::Member;

    fn membership(configs: &[&[RaftId]]) -> Membership {
        let configs: Vec<BTreeSet<RaftId>> = configs.iter().map(|ids| ids.iter().copied().collect()).collect();
        let nodes: BTreeMap<RaftId, Member> = configs.iter().flatten().map(|id| (*id, Member::default())).collect();
        Membership::new(None, openraft::Membership::new(configs, nodes))
    }

    #[test]
    fn lease_starts_at_the_oldest_ack_of_the_newest_majority() {
        let (lease, leader, start) = (LeaderLease::default(), LeaderId::new(3, 1), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        let now = at(100);
        let last = |configs: &[&[RaftId]]| lease.last_majority_ack(leader, 1, &membership(configs), now);
        assert_eq!(last(&[&[1]]), Some(now));
        assert_eq!(last(&[&[1, 2, 3]]), None);
        lease.record_ack(leader, 2, at(10));
        lease.record_ack(leader, 3, at(20));
        lease.record_ack(leader, 3, at(15));
        assert_eq!(last(&[&[1, 2, 3]]), Some(at(20)));
        assert_eq!(last(&[&[1, 2]]), Some(at(10)));
        assert_eq!(last(&[&[1, 2, 3, 4]]), Some(at(10)));
        assert_eq!(last(&[&[1, 2, 3, 4, 5]]), Some(at(10)));
        assert_eq!(last(&[&[1, 2, 3], &[1, 4, 5]]), None);
        // An acknowledgment in a newer term discards the earlier ones, and a late acknowledgment for the old term is
        // then ignored.
        lease.record_ack(LeaderId::new(4, 1), 2, at(50));
        lease.record_ack(leader, 3, at(60));
        assert_eq!(last(&[&[1, 2, 3]]), None);
    }
}
