//! All groups of one coordinator, with an index of their deadlines and an estimate of their memory.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use protocol::ErrorCode;

use super::GroupConfig;
use super::classic::{ClassicGroup, classic_bytes, classic_protocols_bytes};
use super::consumer::ConsumerGroup;
use super::group_state::ClassicGroupState;
use super::heap_size::{group_bytes, subscription_bytes};
use super::offsets::GroupOffsets;
use super::streams::StreamsGroup;
use crate::coordinator_trait::{Footprint, Headroom};
use state::cluster::ApiError;

/// Estimating a group's memory visits every member, so large groups are measured less often: on average, this many
/// members are visited per change to the group.
const MEMBERS_MEASURED_PER_CHANGE: usize = 8;
/// After a request that adds at least this many bytes, the group's memory is measured again immediately.
const MEASURED_GROWTH_BYTES: usize = 16 * 1024;

/// The bytes of memory that a request adds to a group. The variant selects which limit of the [`Headroom`] applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Growth {
    /// The request adds a group or a member, or comes from a non-member.
    New(usize),
    /// The request comes from an existing member.
    Existing(usize),
}

/// A group's members and offsets.
///
/// A group uses the classic, the consumer or the streams protocol. At most one of `consumer` and `streams` is set, and
/// `classic` then has no members.
pub(crate) struct GroupEntry {
    pub(crate) classic: ClassicGroup,
    pub(crate) consumer: Option<Box<ConsumerGroup>>,
    pub(crate) streams: Option<Box<StreamsGroup>>,
    pub(crate) offsets: GroupOffsets,
    /// Whether the group has ever had offsets. As in Kafka, a group that loses its last offset stays Empty until it is
    /// deleted or the next expiration scan removes it.
    had_offsets: bool,
    /// The wake-up time under which the group is currently listed in `GroupRegistry::wake_index`, if any.
    indexed_wake_ms: Option<u64>,
    /// The number of this group's members that `GroupRegistry::member_count` currently includes.
    counted_members: usize,
    /// The group's memory in bytes, excluding its offsets, when it was last measured.
    measured_bytes: usize,
    /// The number of changes to the group until `measured_bytes` is recomputed.
    changes_until_measurement: usize,
}

impl GroupEntry {
    /// The estimated size of a member's subscription, if it is in the group.
    pub(crate) fn subscription_bytes(&self, member_id: &str) -> Option<usize> {
        match &self.consumer {
            Some(group) => group.member(member_id).map(|member| subscription_bytes(&member.metadata)),
            None => classic_protocols_bytes(&self.classic, member_id),
        }
    }

    fn bytes(&self) -> usize {
        self.measured_bytes + self.offsets.bytes()
    }

    pub(crate) fn is_classic(&self) -> bool {
        self.consumer.is_none() && self.streams.is_none()
    }

    /// The number of members, unless the group is a classic group.
    pub(crate) fn heartbeat_member_count(&self) -> Option<usize> {
        let streams = self.streams.as_ref().map(|group| group.member_count());
        self.consumer.as_ref().map(|group| group.member_count()).or(streams)
    }

    /// Whether the group is Empty in Kafka's sense. It may still have offsets and pending members.
    pub(crate) fn is_empty_group(&self) -> bool {
        self.heartbeat_member_count().map_or(self.classic.state() == ClassicGroupState::Empty, |count| count == 0)
    }

    /// Whether the group has neither members nor pending members.
    pub(crate) fn is_vacant(&self) -> bool {
        self.heartbeat_member_count().map_or(self.classic.is_vacant(), |count| count == 0)
    }

    /// Whether the coordinator's log may contain records for the group other than committed offsets. If so, deleting
    /// the group must write tombstones for them.
    pub(crate) fn is_logged(&self) -> bool {
        !self.is_classic() || self.classic.is_logged() || self.had_offsets
    }

    /// Whether the members are consumers, whose subscriptions the coordinator can parse.
    pub(crate) fn has_consumer_members(&self) -> bool {
        !self.is_classic() || self.classic.has_consumer_protocol_type()
    }

    /// The subscribed topics, or `None` if they cannot be determined.
    pub(crate) fn subscribed_topics(&self) -> Option<BTreeSet<String>> {
        match (&self.consumer, &self.streams) {
            (Some(group), _) => Some(group.subscribed_topics()),
            (_, Some(group)) => Some(group.subscribed_topics()),
            (None, None) => self.classic.subscribed_topics(),
        }
    }

    /// The number of committed and pending offsets.
    pub(crate) fn offset_count(&self) -> usize {
        self.offsets.committed_len() + self.offsets.pending_len()
    }

    /// Whether the group subscribes to `topic`. `subscribed` is the result of [`GroupEntry::subscribed_topics`]. If a
    /// consumer's subscription cannot be parsed, the group is assumed to subscribe to every topic.
    pub(crate) fn is_subscribed(&self, subscribed: Option<&BTreeSet<String>>, topic: &str) -> bool {
        subscribed.map_or_else(|| self.has_consumer_members(), |topics| topics.contains(topic))
    }

    /// Whether the group has no state left in memory or in the log.
    fn has_no_state(&self) -> bool {
        let has_no_members = match &self.consumer {
            Some(group) => group.has_no_state(),
            None => self.streams.is_none() && self.classic.is_vacant() && !self.classic.is_logged(),
        };
        has_no_members && self.offsets.is_empty() && !self.had_offsets
    }
}

/// All groups of one coordinator.
///
/// Call [`GroupRegistry::refresh`] after any change to a group, to update the index and the counts.
#[derive(Default)]
pub(crate) struct GroupRegistry {
    groups: BTreeMap<Arc<str>, GroupEntry>,
    /// `(wake-up time, group ID)` for each group that has a deadline. The wake-up time is at or before the group's
    /// earliest deadline.
    wake_index: BTreeSet<(u64, Arc<str>)>,
    member_count: usize,
    pub(crate) footprint: Footprint,
    pub(crate) headroom: Headroom,
    pub(crate) has_memory_rejection: bool,
}

impl GroupRegistry {
    pub(crate) fn len(&self) -> usize {
        self.groups.len()
    }

    /// Members and pending members of all groups.
    pub(crate) fn member_count(&self) -> usize {
        self.member_count
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &GroupEntry)> {
        self.groups.iter()
    }

    /// Iterates over the groups from `start` (inclusive) in ID order.
    pub(crate) fn iter_from(&self, start: Option<&Arc<str>>) -> impl Iterator<Item = (&Arc<str>, &GroupEntry)> {
        let start = start.map_or(Bound::Unbounded, |id| Bound::Included(Arc::clone(id)));
        self.groups.range((start, Bound::Unbounded))
    }

    pub(crate) fn get(&self, group_id: &str) -> Option<&GroupEntry> {
        self.groups.get(group_id)
    }

    pub(crate) fn get_mut(&mut self, group_id: &str) -> Option<&mut GroupEntry> {
        self.groups.get_mut(group_id)
    }

    pub(crate) fn get_or_create(&mut self, group_id: &str) -> &mut GroupEntry {
        if !self.groups.contains_key(group_id) {
            let id: Arc<str> = Arc::from(group_id);
            let classic = ClassicGroup::new(Arc::clone(&id));
            let offsets = GroupOffsets::default();
            self.footprint.total_bytes += group_bytes(group_id);
            self.groups.insert(
                id,
                GroupEntry {
                    classic,
                    consumer: None,
                    streams: None,
                    offsets,
                    had_offsets: false,
                    indexed_wake_ms: None,
                    counted_members: 0,
                    measured_bytes: group_bytes(group_id),
                    changes_until_measurement: 0,
                },
            );
        }
        self.groups.get_mut(group_id).expect("the group exists or was just inserted")
    }

    /// Whether the group exists or the group limit allows another one.
    pub(crate) fn has_capacity_for(&self, group_id: &str, config: &GroupConfig) -> bool {
        self.groups.len() < config.max_groups || self.groups.contains_key(group_id)
    }

    /// Requires that the coordinator's limits allow another member, and the group if it is new.
    pub(crate) fn check_member_limits(&self, group_id: &str, config: &GroupConfig) -> Result<(), ApiError> {
        if !self.has_capacity_for(group_id, config) {
            let message = format!("The coordinator has reached its limit of {} groups.", config.max_groups);
            return Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message));
        }
        if self.member_count() >= config.max_members {
            let message = format!("The coordinator has reached its limit of {} members.", config.max_members);
            return Err(ApiError::new(ErrorCode::GROUP_MAX_SIZE_REACHED, message));
        }
        Ok(())
    }

    /// As [`GroupRegistry::admit`], with the error for a heartbeat.
    pub(crate) fn check_memory(&mut self, group_id: &str, growth: Growth) -> Result<(), ApiError> {
        let message = "The broker has no memory for another group member. Raise ottla.memory.limit.";
        if self.admit(group_id, growth) {
            Ok(())
        } else {
            Err(ApiError::new(ErrorCode::GROUP_MAX_SIZE_REACHED, message))
        }
    }

    /// Whether the memory limits (`Headroom`) allow the group to grow by `growth`.
    pub(crate) fn admit(&mut self, group_id: &str, growth: Growth) -> bool {
        let (bytes, available_bytes) = match growth {
            Growth::New(0) | Growth::Existing(0) => return true,
            Growth::New(bytes) => (bytes, self.headroom.new_bytes),
            Growth::Existing(bytes) => (bytes, self.headroom.existing_bytes),
        };
        let (old_bytes, bytes) = match self.groups.get_mut(group_id) {
            Some(entry) => {
                if bytes >= MEASURED_GROWTH_BYTES {
                    entry.changes_until_measurement = 0;
                }
                (entry.bytes(), bytes)
            }
            None => (0, bytes + group_bytes(group_id)),
        };
        let fits = bytes <= available_bytes && old_bytes + bytes <= self.headroom.group_max_bytes;
        self.has_memory_rejection |= !fits;
        fits
    }

    /// Updates the deadline index, the member count and the memory estimate after a change to a group. Removes the
    /// group if it has no state left.
    pub(crate) fn refresh(&mut self, group_id: &str) {
        let Some((id, entry)) = self.groups.get_key_value(group_id) else { return };
        let (id, has_no_state) = (Arc::clone(id), entry.has_no_state());
        let Some(entry) = self.groups.get_mut(group_id) else { return };

        let members = entry.classic.member_count() + entry.heartbeat_member_count().unwrap_or(0);
        self.member_count = self.member_count - entry.counted_members + members;
        entry.counted_members = members;
        if entry.changes_until_measurement == 0 || members < MEMBERS_MEASURED_PER_CHANGE {
            let old_bytes = entry.bytes();
            let consumer_bytes = entry.consumer.as_ref().map_or(0, |group| group.retained_bytes());
            let streams_bytes = entry.streams.as_ref().map_or(0, |group| group.retained_bytes());
            entry.measured_bytes =
                group_bytes(group_id) + classic_bytes(&entry.classic) + consumer_bytes + streams_bytes;
            entry.changes_until_measurement = members / MEMBERS_MEASURED_PER_CHANGE;
            update_footprint(&mut self.footprint, old_bytes, entry.bytes());
        } else {
            entry.changes_until_measurement -= 1;
        }

        let consumer_wake_ms = entry.consumer.as_ref().and_then(|group| group.wake_ms());
        let streams_wake_ms = entry.streams.as_ref().and_then(|group| group.wake_ms());
        let wake_ms = [entry.classic.wake_ms(), consumer_wake_ms, streams_wake_ms]
            .into_iter()
            .flatten()
            .min()
            .filter(|_| !has_no_state);
        if wake_ms != entry.indexed_wake_ms {
            if let Some(old_ms) = entry.indexed_wake_ms.take() {
                self.wake_index.remove(&(old_ms, Arc::clone(&id)));
            }
            if let Some(wake_ms) = wake_ms {
                self.wake_index.insert((wake_ms, Arc::clone(&id)));
            }
            entry.indexed_wake_ms = wake_ms;
        }
        if has_no_state {
            update_footprint(&mut self.footprint, entry.bytes(), 0);
            self.groups.remove(group_id);
        }
    }

    /// Changes the offsets of a group, if it exists.
    pub(crate) fn change_offsets(&mut self, group_id: &str, change: impl FnOnce(&mut GroupOffsets)) {
        let Some(entry) = self.groups.get_mut(group_id) else { return };
        let old_bytes = entry.bytes();
        change(&mut entry.offsets);
        update_footprint(&mut self.footprint, old_bytes, entry.bytes());
    }

    /// Adds an offset to a group, which is created if necessary.
    pub(crate) fn add_offset(&mut self, group_id: &str, add: impl FnOnce(&mut GroupOffsets)) {
        self.get_or_create(group_id).had_offsets = true;
        self.change_offsets(group_id, add);
    }

    /// Applies the tombstone of a classic group's metadata record. The group's offsets are kept, because they are
    /// deleted by their own tombstones.
    pub(crate) fn apply_group_tombstone(&mut self, group_id: &str) {
        if let Some((id, _)) = self.groups.get_key_value(group_id) {
            let id = Arc::clone(id);
            let entry = self.get_or_create(group_id);
            entry.classic = ClassicGroup::new(id);
            entry.had_offsets = entry.offset_count() > 0;
            self.refresh(group_id);
        }
    }

    /// Returns the group if it uses the consumer protocol.
    pub(crate) fn consumer_group(&self, group_id: &str) -> Option<&ConsumerGroup> {
        self.groups.get(group_id)?.consumer.as_deref()
    }

    /// Returns the group as a consumer protocol group, creating or converting it if needed. Used when applying a
    /// consumer protocol record.
    pub(crate) fn get_or_create_consumer_group(&mut self, group_id: &str) -> &mut ConsumerGroup {
        let id: Arc<str> = Arc::from(group_id);
        let entry = self.get_or_create(group_id);
        if entry.consumer.is_none() {
            (entry.classic, entry.streams) = (ClassicGroup::new(Arc::clone(&id)), None);
        }
        entry.consumer.get_or_insert_with(|| Box::new(ConsumerGroup::new(id)))
    }

    /// Returns the group as a streams group, creating or converting it if needed. Used when applying a streams record.
    pub(crate) fn get_or_create_streams_group(&mut self, group_id: &str) -> &mut StreamsGroup {
        let entry = self.get_or_create(group_id);
        if entry.streams.is_none() {
            (entry.classic, entry.consumer) = (ClassicGroup::new(group_id.into()), None);
        }
        entry.streams.get_or_insert_with(|| Box::new(StreamsGroup::new(group_id)))
    }

    /// The earliest time at which any group's `expire` must run.
    pub(crate) fn next_wake_ms(&self) -> Option<u64> {
        self.wake_index.first().map(|(wake_ms, _)| *wake_ms)
    }

    /// The groups whose `expire` must run by `monotonic_ms`.
    pub(crate) fn due(&self, monotonic_ms: u64) -> Vec<Arc<str>> {
        let due = self.wake_index.iter().take_while(|(wake_ms, _)| *wake_ms <= monotonic_ms);
        due.map(|(_, id)| Arc::clone(id)).collect()
    }
}

fn update_footprint(footprint: &mut Footprint, old_bytes: usize, new_bytes: usize) {
    footprint.total_bytes = footprint.total_bytes - old_bytes + new_bytes;
    footprint.largest_bytes = footprint.largest_bytes.max(new_bytes);
}
