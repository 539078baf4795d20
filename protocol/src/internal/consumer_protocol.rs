//! The embedded protocol of classic consumer groups, which the coordinator relays between members as opaque bytes.
//!
//! Version 1 adds owned partitions (KIP-429), version 2 the generation (KIP-792), and version 3 the rack (KIP-881).

use bytes::Bytes;

use super::versioned;
use crate::api::*;

versioned! {
    /// A consumer's subscription, sent in JoinGroup.
    ConsumerProtocolSubscription, versions 0..=3;
    {
        topics: Vec<String>,
        user_data: Option<Bytes> [nullable 0],
        owned_partitions: Vec<TopicPartition> [since 1],
        generation_id: i32 [since 2] = -1,
        rack_id: Option<String> [since 3, nullable 3],
    }
}

versioned! {
    /// A consumer's assignment, sent by the group leader in SyncGroup.
    ConsumerProtocolAssignment, versions 0..=3;
    {
        assigned_partitions: Vec<TopicPartition>,
        user_data: Option<Bytes> [nullable 0],
    }
}

wire_struct! {
    /// Partitions of one topic.
    TopicPartition {
        topic: String,
        partitions: Vec<i32>,
    }
}
