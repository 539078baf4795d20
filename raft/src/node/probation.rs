//! The period after a node has joined in which the cluster does not rely on it, because it may not stay.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::Node;
use crate::mutex::lock;
use crate::types::{Membership, RaftId};

pub(super) struct Probation {
    duration: Duration,
    /// When this process first saw each observer.
    since: Mutex<BTreeMap<RaftId, Instant>>,
}

impl Probation {
    pub(super) fn new(duration: Duration) -> Probation {
        Probation { duration, since: Mutex::default() }
    }
}

impl Node {
    /// Returns the observers on probation. A node that is in its own list of voters was planned for, and has none.
    pub(crate) fn on_probation(&self, membership: &Membership) -> Vec<RaftId> {
        let (mut since, members) = (lock(&self.probation.since), membership.membership());
        since.retain(|id, _| members.get_node(id).is_some());
        let is_on_probation = |id: &RaftId| {
            let is_new = since.entry(*id).or_insert_with(Instant::now).elapsed() < self.probation.duration;
            let member = members.get_node(id).filter(|member| member.is_dynamic);
            is_new && member.is_some_and(|member| self.role_of(member).is_none_or(|role| !role.is_listed))
        };
        members.learner_ids().filter(is_on_probation).collect()
    }
}
