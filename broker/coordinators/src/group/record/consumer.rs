//! The log records of a consumer protocol group.

use ordered::CollectOrdered;
use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::Uuid;

/// Sorted partitions by topic ID. No topic has an empty list.
pub type Assignment = BTreeMap<Uuid, Vec<i32>>;

/// Partitions by topic ID, each with the epoch at which it was assigned. No topic has an empty map.
pub type OwnedPartitions = BTreeMap<Uuid, BTreeMap<i32, i32>>;

/// A record of a consumer protocol group. A `None` value is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConsumerRecord {
    /// The group epoch. Its tombstone deletes the group.
    Epoch(Option<ConsumerGroupEpoch>),
    /// A member's identity and subscription.
    Member {
        /// The member ID.
        member_id: String,
        /// The member's metadata.
        value: Option<ConsumerMemberMetadata>,
    },
    /// The assignment epoch, and the wall-clock time at which the target assignment was computed.
    TargetEpoch(Option<(i32, i64)>),
    /// A member's target assignment.
    Target {
        /// The member ID.
        member_id: String,
        /// The partitions that the member should eventually own.
        value: Option<Assignment>,
    },
    /// A member's current assignment.
    Current {
        /// The member ID.
        member_id: String,
        /// The member's epoch, reconciliation state and partitions.
        value: Option<CurrentAssignment>,
    },
    /// A regular expression that members subscribe to.
    Pattern {
        /// The expression.
        pattern: String,
        /// The topics that it matches.
        value: Option<ResolvedPattern>,
    },
}

/// The group epoch, bumped whenever the assignment must be recomputed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsumerGroupEpoch {
    /// The epoch.
    pub epoch: i32,
    /// A hash of the subscribed topics' metadata.
    pub metadata_hash: i64,
}

/// A member's identity and subscription.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerMemberMetadata {
    /// The instance ID of a static member.
    pub instance_id: Option<String>,
    /// The member's rack.
    pub rack_id: Option<String>,
    /// The member's client ID.
    pub client_id: String,
    /// The member's client host.
    pub client_host: String,
    /// The subscribed topic names, sorted.
    pub subscribed_topic_names: Vec<String>,
    /// The subscribed regular expression; never an empty string.
    pub subscribed_topic_regex: Option<String>,
    /// The time within which the member must revoke partitions.
    pub rebalance_timeout_ms: i32,
    /// The member's preferred assignor.
    pub server_assignor: Option<String>,
    /// Set only for members that use the classic protocol.
    pub classic: Option<ClassicMember>,
}

/// The JoinGroup parameters of a classic member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicMember {
    /// The member's session timeout.
    pub session_timeout_ms: i32,
    /// The assignment protocols in order of preference, each with its metadata.
    pub protocols: Vec<(String, Bytes)>,
}

/// A member's reconciliation state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemberState {
    /// The member owns its target assignment for its epoch.
    #[default]
    Stable,
    /// The member must revoke partitions before it moves to the next epoch.
    UnrevokedPartitions,
    /// The member waits for other members to release partitions in its target.
    UnreleasedPartitions,
}

/// A member's current assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CurrentAssignment {
    /// 0 before the first assignment; -2 for a static member that has left temporarily.
    pub member_epoch: i32,
    /// The previous member epoch, kept because the response with the new epoch may have been lost.
    pub previous_member_epoch: i32,
    /// The reconciliation state.
    pub state: MemberState,
    /// The partitions assigned to the member.
    pub assigned: OwnedPartitions,
    /// The partitions that the member must revoke and may still be consuming.
    pub pending_revocation: OwnedPartitions,
}

impl CurrentAssignment {
    /// Returns the partitions that the member owns, including those whose revocation it has not acknowledged yet.
    pub(crate) fn owned_partitions(&self) -> Assignment {
        let mut all = self.assigned.clone();
        for (topic, partitions) in &self.pending_revocation {
            all.entry(*topic).or_default().extend(partitions);
        }
        without_epochs(&all)
    }
}

/// Strips the assignment epochs from owned partitions.
pub(crate) fn without_epochs(owned: &OwnedPartitions) -> Assignment {
    owned.iter().map(|(topic, partitions)| (*topic, partitions.keys().copied().collect())).collect_map()
}

/// The topics that a regular expression matched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResolvedPattern {
    /// Sorted by name.
    pub topics: Vec<String>,
    /// The wall-clock time at which the expression was matched against the topic names.
    pub timestamp_ms: i64,
}

impl ConsumerRecord {
    /// Whether the record is a tombstone.
    pub(crate) fn is_tombstone(&self) -> bool {
        match self {
            ConsumerRecord::Epoch(value) => value.is_none(),
            ConsumerRecord::Member { value, .. } => value.is_none(),
            ConsumerRecord::TargetEpoch(value) => value.is_none(),
            ConsumerRecord::Target { value, .. } => value.is_none(),
            ConsumerRecord::Current { value, .. } => value.is_none(),
            ConsumerRecord::Pattern { value, .. } => value.is_none(),
        }
    }

    /// An upper bound on the encoded size, excluding the group ID and fixed-size fields.
    pub(crate) fn size_bytes(&self) -> usize {
        match self {
            ConsumerRecord::Epoch(_) | ConsumerRecord::TargetEpoch(_) => 0,
            ConsumerRecord::Member { member_id, value } => {
                member_id.len() + value.as_ref().map_or(0, ConsumerMemberMetadata::size_bytes)
            }
            ConsumerRecord::Target { member_id, value } => {
                let partitions = value.iter().flatten().map(|(_, partitions)| TOPIC_BYTES + partitions.len() * 4);
                member_id.len() + partitions.sum::<usize>()
            }
            ConsumerRecord::Current { member_id, value } => {
                let owned =
                    value.iter().flat_map(|value| value.assigned.values().chain(value.pending_revocation.values()));
                member_id.len() + owned.map(|partitions| TOPIC_BYTES + partitions.len() * 8).sum::<usize>()
            }
            ConsumerRecord::Pattern { pattern, value } => {
                let topics = value.iter().flat_map(|value| &value.topics);
                pattern.len() + topics.map(|topic| topic.len() + LENGTH_BYTES).sum::<usize>()
            }
        }
    }
}

/// The maximum encoded overhead of one topic in an assignment: its ID and two array lengths.
const TOPIC_BYTES: usize = 16 + 2 * LENGTH_BYTES;

/// The maximum encoded size of a string or array length.
const LENGTH_BYTES: usize = 5;

impl ConsumerMemberMetadata {
    fn size_bytes(&self) -> usize {
        let text_len = |text_len: &Option<String>| text_len.as_ref().map_or(0, String::len);
        let names = self.subscribed_topic_names.iter().map(|name| name.len() + LENGTH_BYTES);
        let protocols = self.classic.iter().flat_map(|classic| &classic.protocols);
        text_len(&self.instance_id)
            + text_len(&self.rack_id)
            + self.client_id.len()
            + self.client_host.len()
            + names.sum::<usize>()
            + text_len(&self.subscribed_topic_regex)
            + text_len(&self.server_assignor)
            + protocols.map(|(name, metadata)| name.len() + metadata.len() + 2 * LENGTH_BYTES).sum::<usize>()
    }
}
