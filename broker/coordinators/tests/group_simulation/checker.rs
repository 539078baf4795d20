//! Checks the invariants of the group coordinator under any faults.
//!
//! - Every request gets exactly one response. (Clients block on JoinGroup and SyncGroup; KIP-62.)
//! - Within one generation, each partition has one owner.
//! - An acknowledged commit is visible to every later fetch, unless it was replaced or deleted since.
//! - An offset is deleted only on request or after its retention or that of its empty group, and never while a member
//!   subscribes to its topic.
//! - Generations only increase, and only members of the latest generation commit.
//! - No two members share a member ID or an instance ID.
//! - A leader's member list includes every member of its generation.

use std::collections::{BTreeMap, BTreeSet};

use coordinators::coordinator_trait::Now;
use coordinators::group::{
    ClassicGroupState, FetchedGroup, GroupCoordinator, GroupRecord, GroupRequest, GroupResponse, JoinResponse,
    OffsetKey, OffsetValue,
};
use protocol::ErrorCode;

use crate::client::{owned_partitions, subscribed_topics};

/// The request that made the coordinator write a record, or `None` if a timer did.
pub(crate) type Cause = Option<GroupRequest>;

/// An offset commit record and its log position.
struct Commit {
    position: usize,
    key: OffsetKey,
    value: OffsetValue,
    producer: Option<i64>,
}

/// A group metadata record and its log position.
struct Generation {
    position: usize,
    group_id: String,
    generation_id: i32,
    /// The wall-clock time at which the group became empty; `None` if it has members.
    empty_since_ms: Option<i64>,
}

/// An independent model of the coordinator's log and of the results that clients have received.
#[derive(Default)]
pub(crate) struct Checker {
    commits: Vec<Commit>,
    /// The log position and key of each offset tombstone.
    tombstones: Vec<(usize, OffsetKey)>,
    /// Each transaction marker's log position, producer ID, and whether it commits.
    markers: Vec<(usize, i64, bool)>,
    /// The log position and group ID of each group tombstone.
    group_tombstones: Vec<(usize, String)>,
    /// The group metadata records in the log.
    generations: Vec<Generation>,
    /// The offsets whose commits were acknowledged. Each commit in a run uses a unique offset, shared only by its
    /// retries.
    acknowledged: BTreeSet<i64>,
    /// Maps (group, group incarnation, generation, partition) to the owning member. Each deletion of a group starts a
    /// new incarnation.
    owners: BTreeMap<(String, usize, i32, String), String>,
    /// The latest generation that the current coordinator returned from JoinGroup, by group and incarnation.
    check_join: BTreeMap<(String, usize), i32>,
    /// The latest generation returned from SyncGroup, by group and incarnation. Such a generation is in the log, so it
    /// survives a coordinator reload.
    check_sync: BTreeMap<(String, usize), i32>,
    pub(crate) offsets_seen: u64,
    pub(crate) assignments: u64,
}

impl Checker {
    /// Checks the record that was appended at `position`, and adds it to the model.
    pub(crate) fn on_append(
        &mut self,
        position: usize,
        record: &GroupRecord,
        now: Now,
        cause: &Cause,
        machine: &GroupCoordinator,
    ) {
        match record {
            GroupRecord::OffsetCommit { key, value: Some(value) } => {
                self.commits.push(Commit { position, key: key.clone(), value: value.clone(), producer: None });
                if let Some(GroupRequest::OffsetCommit(request)) = cause
                    && request.committer.generation_id >= 0
                {
                    // The committer's generation must be the latest one in the log. That holds during a rebalance too:
                    // while members join, the logged generation may still commit, and while the new assignment is
                    // pending, no member may commit.
                    let newest = self.generation_id(&key.group_id);
                    assert_eq!(request.committer.generation_id, newest, "{key:?}: a stale generation committed");
                }
            }
            GroupRecord::TxnOffsetCommit { key, value: Some(value), producer_id, .. } => {
                let producer = Some(*producer_id);
                self.commits.push(Commit { position, key: key.clone(), value: value.clone(), producer });
            }
            GroupRecord::OffsetCommit { key, value: None } | GroupRecord::TxnOffsetCommit { key, value: None, .. } => {
                self.check_tombstone(key, now, cause, machine);
                self.tombstones.push((position, key.clone()));
            }
            GroupRecord::Consumer { .. } | GroupRecord::Share { .. } | GroupRecord::Streams { .. } => {
                panic!("not a classic group record: {record:?}")
            }
            GroupRecord::TxnEnd { producer_id, committed } => self.markers.push((position, *producer_id, *committed)),
            GroupRecord::GroupMetadata { group_id, value: None } => {
                let by_request = matches!(cause, Some(GroupRequest::DeleteGroups(ids)) if ids.contains(group_id));
                let state = machine.describe(std::slice::from_ref(group_id))[0].state;
                assert!(by_request || cause.is_none(), "{group_id} was deleted by an unrelated request");
                // Accept `Dead` too: if a request deletes the same group twice, the group is already gone the second
                // time.
                assert!(matches!(state, ClassicGroupState::Empty | ClassicGroupState::Dead), "{group_id} is in use");
                self.group_tombstones.push((position, group_id.clone()));
            }
            GroupRecord::GroupMetadata { group_id, value: Some(value) } => {
                let newest = self.generation_id(group_id);
                let generation_id = value.generation_id;
                assert!(generation_id >= newest, "{group_id} went from generation {newest} to {generation_id}");
                let empty_since_ms = value.current_state_timestamp_ms.filter(|_| value.members.is_empty());
                let group_id = group_id.clone();
                self.generations.push(Generation { position, group_id, generation_id, empty_since_ms });
            }
        }
    }

    /// The group's latest generation in the log since its last deletion.
    fn newest_generation(&self, group_id: &str) -> Option<&Generation> {
        let deleted = self.group_tombstones.iter().rfind(|(_, group)| group == group_id).map(|(position, _)| *position);
        let newest = self.generations.iter().rfind(|generation| generation.group_id == group_id);
        newest.filter(|newest| deleted.is_none_or(|deleted| newest.position > deleted))
    }

    fn generation_id(&self, group_id: &str) -> i32 {
        self.newest_generation(group_id).map_or(0, |newest| newest.generation_id)
    }

    /// Checks that a deleted offset was either requested to be deleted or had expired.
    fn check_tombstone(&self, key: &OffsetKey, now: Now, cause: &Cause, machine: &GroupCoordinator) {
        let is_subscribed = || {
            let group = machine.describe(std::slice::from_ref(&key.group_id)).remove(0);
            let is_stable = group.state == ClassicGroupState::Stable;
            is_stable && group.members.iter().any(|member| subscribed_topics(&member.metadata).contains(&key.topic))
        };
        match cause {
            Some(GroupRequest::DeleteGroups(ids)) => assert!(ids.contains(&key.group_id)),
            Some(GroupRequest::TopicsDeleted(topics)) => assert!(topics.iter().any(|(name, _)| *name == key.topic)),
            Some(GroupRequest::OffsetDelete(request)) => {
                assert!(request.group_id == key.group_id && !is_subscribed(), "{key:?} is still subscribed");
            }
            Some(request) => panic!("{key:?} was deleted by {request:?}"),
            None => {
                let visible = |commit: &&Commit| commit.key == *key && self.has_taken_effect(commit, usize::MAX);
                let value = &self.commits.iter().rfind(visible).expect("only a committed offset is deleted").value;
                let empty_since_ms = self.newest_generation(&key.group_id).and_then(|newest| newest.empty_since_ms);
                let since_ms = empty_since_ms.unwrap_or(value.commit_timestamp_ms);
                let due_ms = value.expire_timestamp_ms.unwrap_or(since_ms + crate::world::RETENTION_MS);
                assert!(now.wall_ms >= due_ms, "{key:?} expired {} ms early", due_ms - now.wall_ms);
                assert!(!is_subscribed(), "{key:?} expired while subscribed");
            }
        }
    }

    /// The number of times that the group was deleted before `position`. Each deletion restarts its generations.
    fn incarnation(&self, group_id: &str, position: usize) -> usize {
        self.group_tombstones.iter().filter(|(at, group)| *at < position && group == group_id).count()
    }

    /// Updates the model after a failover truncated the log to `length` records.
    pub(crate) fn on_truncate(&mut self, length: usize) {
        self.commits.retain(|commit| commit.position < length);
        self.tombstones.retain(|(position, _)| *position < length);
        self.markers.retain(|(position, _, _)| *position < length);
        self.group_tombstones.retain(|(position, _)| *position < length);
        self.generations.retain(|generation| generation.position < length);
        self.check_join.clear();
    }

    /// Checks that a JoinGroup response does not lower the group's generation. `length` is the number of records in the
    /// log, all of which the coordinator has applied.
    pub(crate) fn check_join(&mut self, group_id: &str, response: &JoinResponse, length: usize) {
        if response.error.is_error() {
            return;
        }
        let key = (group_id.to_owned(), self.incarnation(group_id, length));
        let last = self.check_join.insert(key, response.generation_id).unwrap_or(0);
        let next = response.generation_id;
        assert!(next >= last && next > 0, "{group_id}: generation {next} joined after {last}");
    }

    /// Checks the JoinGroup responses that one call produced for one group.
    pub(crate) fn check_join_batch(&self, responses: &[&JoinResponse]) {
        let Some(leader) = responses.iter().find(|response| response.leader == response.member_id) else { return };
        for response in responses.iter().filter(|response| response.generation_id == leader.generation_id) {
            let is_listed = leader.members.iter().any(|member| member.member_id == response.member_id);
            assert!(
                is_listed,
                "the leader of generation {} was not sent member {}",
                leader.generation_id, response.member_id
            );
        }
    }

    /// Checks a SyncGroup response that is about to be sent.
    pub(crate) fn check_sync(
        &mut self,
        group_id: &str,
        owner: &str,
        generation: i32,
        assignment: &[u8],
        length: usize,
    ) {
        let incarnation = self.incarnation(group_id, length);
        let last = self.check_sync.insert((group_id.to_owned(), incarnation), generation).unwrap_or(0);
        assert!(generation >= last, "{group_id}: generation {generation} synced after {last}");
        for partition in owned_partitions(assignment) {
            self.assignments += 1;
            let key = (group_id.to_owned(), incarnation, generation, partition);
            let first = self.owners.entry(key.clone()).or_insert_with(|| owner.to_owned());
            assert_eq!(first, owner, "{key:?} has two owners");
        }
    }

    /// Records that the commit of `offset` is about to be acknowledged.
    pub(crate) fn acknowledged(&mut self, offset: i64) {
        assert!(self.commits.iter().any(|commit| commit.value.offset == offset), "{offset} is not in the log");
        self.acknowledged.insert(offset);
    }

    /// Checks an OffsetFetch response. The first `committed` records of the log are committed.
    pub(crate) fn check_fetch(&mut self, group: &FetchedGroup, committed: usize) {
        for topic in &group.topics {
            for partition in &topic.partitions {
                let key = OffsetKey {
                    group_id: group.group_id.clone(),
                    topic: topic.name.clone(),
                    partition: partition.partition_index,
                };
                if partition.error.is_none() {
                    self.check_offset(&key, partition.committed_offset, committed);
                } else {
                    assert_eq!(partition.error, ErrorCode::UNSTABLE_OFFSET_COMMIT);
                    assert!(self.commits.iter().any(|commit| commit.key == key && commit.producer.is_some()));
                }
            }
        }
    }

    fn check_offset(&mut self, key: &OffsetKey, offset: i64, committed: usize) {
        let deleted = self.tombstones.iter().filter(|(_, at)| at == key).map(|(position, _)| *position).max();
        let min_position = self.commits.iter().filter(|commit| {
            commit.key == *key
                && deleted.is_none_or(|deleted| commit.position > deleted)
                && self.acknowledged.contains(&commit.value.offset)
                && self.has_taken_effect(commit, committed)
        });
        let min_position = min_position.map(|commit| commit.position).max();
        if offset == -1 {
            assert_eq!(min_position, None, "{key:?} lost its offset");
            return;
        }
        self.offsets_seen += 1;
        let fetched_commit = self.commits.iter().rfind(|commit| commit.key == *key && commit.value.offset == offset);
        let fetched_commit =
            fetched_commit.unwrap_or_else(|| panic!("{key:?} has an offset that was never committed: {offset}"));
        assert!(
            min_position.is_none_or(|min_position| fetched_commit.position >= min_position),
            "{key:?} went back to {offset}"
        );
        assert!(deleted.is_none_or(|deleted| fetched_commit.position > deleted), "{key:?} reappeared after deletion");
    }

    /// Whether an offset commit has taken effect. A transactional one takes effect once its commit marker is among the
    /// first `committed` records of the log; any other takes effect immediately.
    fn has_taken_effect(&self, commit: &Commit, committed: usize) -> bool {
        let Some(producer) = commit.producer else { return true };
        let end = self.markers.iter().find(|(at, id, _)| *id == producer && *at > commit.position);
        end.is_some_and(|(at, _, is_commit)| *is_commit && *at < committed)
    }

    /// Checks that no member ID or instance ID appears twice in a group.
    pub(crate) fn check_unique_members(machine: &GroupCoordinator, group_ids: &[String]) {
        for group in machine.describe(group_ids) {
            let mut ids = BTreeSet::new();
            let mut instances = BTreeSet::new();
            for member in &group.members {
                assert!(ids.insert(&member.member_id), "{} is in {} twice", member.member_id, group.group_id);
                if let Some(instance) = &member.group_instance_id {
                    assert!(instances.insert(instance), "{instance} is in {} twice", group.group_id);
                }
            }
        }
    }
}

/// Returns the successful JoinGroup responses among `responses`.
pub(crate) fn joins<'a>(responses: impl Iterator<Item = &'a GroupResponse>) -> Vec<&'a JoinResponse> {
    let joins = responses.filter_map(|response| match response {
        GroupResponse::Join(response) if response.error.is_none() => Some(response),
        _ => None,
    });
    joins.collect()
}
