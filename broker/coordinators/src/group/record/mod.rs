//! The group coordinator's log records, stored in `__consumer_offsets` in Kafka's format.
//!
//! This file defines the records of offsets and classic groups, and `consumer.rs` those of consumer protocol groups.
//! `format.rs` and `consumer_format.rs` encode and decode them. `share.rs` and `streams.rs` have the
//! records of share groups and streams groups.

mod consumer;
mod consumer_format;
mod format;
mod share;
mod streams;
mod tasks;
mod versioned;

use bytes::Bytes;
use protocol::Uuid;

pub use consumer::*;
pub use share::{ShareAssignment, ShareMemberMetadata, ShareRecord, SharedTopics};
pub use streams::StreamsRecord;
pub use tasks::{CurrentTasks, TaskId, Tasks};
pub use versioned::UnknownRecord;

/// One record of `__consumer_offsets`.
///
/// Records are self-contained and only their order matters, so a long list may be split over several batches.
#[derive(Clone, Debug, PartialEq)]
pub enum GroupRecord {
    /// A committed offset, or its tombstone if the value is `None`.
    OffsetCommit {
        /// The group and partition.
        key: OffsetKey,
        /// The committed offset, or `None` for a tombstone.
        value: Option<OffsetValue>,
    },
    /// An offset that takes effect when the transaction commits. Must be written in a transactional batch of this
    /// producer.
    TxnOffsetCommit {
        /// The ID of the transactional producer that committed the offset.
        producer_id: i64,
        /// The producer epoch.
        producer_epoch: i16,
        /// The group and partition.
        key: OffsetKey,
        /// The offset, or `None` for a tombstone.
        value: Option<OffsetValue>,
    },
    /// A transaction marker. The broker writes it as a control batch on WriteTxnMarkers; the group coordinator only
    /// applies it.
    TxnEnd {
        /// The transaction's producer.
        producer_id: i64,
        /// Whether the transaction committed.
        committed: bool,
    },
    /// A classic group's latest generation, or its tombstone if the value is `None`.
    GroupMetadata {
        /// The group ID.
        group_id: String,
        /// The group's metadata.
        value: Option<GroupMetadata>,
    },
    /// A record of a group that uses the `consumer` rebalance protocol (KIP-848).
    Consumer {
        /// The group ID.
        group_id: String,
        /// The record's content.
        record: ConsumerRecord,
    },
    /// A record of a share group (KIP-932).
    Share {
        /// The group ID.
        group_id: String,
        /// The record's content.
        record: ShareRecord,
    },
    /// A record of a streams group (KIP-1071).
    Streams {
        /// The group ID.
        group_id: String,
        /// The record's content.
        record: StreamsRecord,
    },
}

/// The key of a committed offset.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OffsetKey {
    /// The group.
    pub group_id: String,
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
}

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetValue {
    /// The next offset to consume.
    pub offset: i64,
    /// The leader epoch of the last consumed record, or -1 if unknown.
    pub leader_epoch: i32,
    /// The topic ID at commit time, which detects a recreated topic. Zero if unknown.
    pub topic_id: Uuid,
    /// Opaque client metadata.
    pub metadata: String,
    /// The wall-clock commit time.
    pub commit_timestamp_ms: i64,
    /// The wall-clock expiry time. Set only if an old client requested its own retention.
    pub expire_timestamp_ms: Option<i64>,
}

/// The latest generation of a classic group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMetadata {
    /// The protocol type, such as `consumer`. Empty for a group that never had members.
    pub protocol_type: String,
    /// The generation.
    pub generation_id: i32,
    /// The selected assignment protocol.
    pub protocol: Option<String>,
    /// The leader's member id.
    pub leader: Option<String>,
    /// The wall-clock time of the last state change; `None` in records older than Kafka 2.1.
    pub current_state_timestamp_ms: Option<i64>,
    /// The members; empty for an empty group.
    pub members: Vec<MemberMetadata>,
}

/// A member of a stable group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberMetadata {
    /// The member ID.
    pub member_id: String,
    /// The instance ID of a static member.
    pub group_instance_id: Option<String>,
    /// The member's client ID.
    pub client_id: String,
    /// The member's client host.
    pub client_host: String,
    /// How long a rebalance waits for the member.
    pub rebalance_timeout_ms: i32,
    /// The member's session timeout.
    pub session_timeout_ms: i32,
    /// The member's metadata for the selected protocol.
    pub subscription: Bytes,
    /// The member's assignment.
    pub assignment: Bytes,
}

/// An upper bound on a record's fixed-size fields and framing.
const FIXED_BYTES: usize = 128;

impl GroupRecord {
    /// An upper bound on the encoded size, for checking in advance that the log will accept the record.
    pub fn size_bytes(&self) -> usize {
        let offset = |key: &OffsetKey, value: &Option<OffsetValue>| {
            key.group_id.len() + key.topic.len() + value.as_ref().map_or(0, |value| value.metadata.len())
        };
        let variable_bytes = match self {
            GroupRecord::OffsetCommit { key, value } | GroupRecord::TxnOffsetCommit { key, value, .. } => {
                offset(key, value)
            }
            GroupRecord::TxnEnd { .. } => 0,
            GroupRecord::Consumer { group_id, record } => group_id.len() + record.size_bytes(),
            GroupRecord::Share { group_id, record } => group_id.len() + record.size_bytes(),
            GroupRecord::Streams { group_id, record } => group_id.len() + record.size_bytes(),
            GroupRecord::GroupMetadata { group_id, value } => {
                group_id.len() + value.as_ref().map_or(0, GroupMetadata::size_bytes)
            }
        };
        variable_bytes + FIXED_BYTES
    }

    /// The ID and epoch of the producer in whose transactional batch the record belongs; `None` if it is not
    /// transactional.
    pub fn producer(&self) -> Option<(i64, i16)> {
        match self {
            GroupRecord::TxnOffsetCommit { producer_id, producer_epoch, .. } => Some((*producer_id, *producer_epoch)),
            GroupRecord::OffsetCommit { .. }
            | GroupRecord::TxnEnd { .. }
            | GroupRecord::GroupMetadata { .. }
            | GroupRecord::Consumer { .. }
            | GroupRecord::Share { .. }
            | GroupRecord::Streams { .. } => None,
        }
    }
}

impl GroupMetadata {
    fn size_bytes(&self) -> usize {
        let text_len = |text_len: &Option<String>| text_len.as_ref().map_or(0, String::len);
        let members = self.members.iter().map(|member| {
            let texts = member.member_id.len() + member.client_id.len() + member.client_host.len();
            texts
                + text_len(&member.group_instance_id)
                + member.subscription.len()
                + member.assignment.len()
                + MemberMetadata::FIXED_BYTES
        });
        self.protocol_type.len() + text_len(&self.protocol) + text_len(&self.leader) + members.sum::<usize>()
    }
}

impl MemberMetadata {
    /// The encoded size of the two timeouts and of the length prefixes of six fields.
    const FIXED_BYTES: usize = 2 * 4 + 4 * 2 + 2 * 4;
}
