//! The `__consumer_offsets` records of consumer protocol groups (KIP-848).
//!
//! Every value type uses the flexible encoding from its first version, so that tagged fields can be added without
//! breaking older brokers.

use bytes::Bytes;

use super::versioned;
use crate::Uuid;
use crate::api::*;

versioned! {
    /// Key of a group's epoch.
    ConsumerGroupMetadataKey, versions 3..=3;
    {
        group_id: String,
    }
}

versioned! {
    /// A group's epoch.
    ConsumerGroupMetadataValue, versions 0..=0, flexible 0..;
    {
        epoch: i32,
        /// A hash of all subscribed topics. A change triggers a new assignment (KIP-1101).
        metadata_hash: i64 [tag 0],
    }
}

versioned! {
    /// Key of a group's subscribed topic metadata.
    ConsumerGroupPartitionMetadataKey, versions 4..=4;
    {
        group_id: String,
    }
}

versioned! {
    /// The topic metadata on which a group's assignment is based. Since Kafka 4.1, a hash stored with the group epoch
    /// replaces it.
    ConsumerGroupPartitionMetadataValue, versions 0..=0, flexible 0..;
    {
        topics: Vec<ConsumerGroupTopicMetadata>,
    }
}

wire_struct! {
    /// The metadata of one subscribed topic.
    ConsumerGroupTopicMetadata {
        topic_id: Uuid,
        topic_name: String,
        num_partitions: i32,
        partition_metadata: Vec<ConsumerGroupPartitionMetadata>,
    }
}

wire_struct! {
    /// The racks of a partition's replicas. Unused since Kafka 4.0.
    ConsumerGroupPartitionMetadata {
        partition: i32,
        racks: Vec<String>,
    }
}

versioned! {
    /// Key of a member.
    ConsumerGroupMemberMetadataKey, versions 5..=5;
    {
        group_id: String,
        member_id: String,
    }
}

versioned! {
    /// A member's identity and subscription.
    ConsumerGroupMemberMetadataValue, versions 0..=0, flexible 0..;
    {
        instance_id: Option<String> [nullable 0],
        rack_id: Option<String> [nullable 0],
        client_id: String,
        client_host: String,
        subscribed_topic_names: Vec<String>,
        subscribed_topic_regex: Option<String> [nullable 0],
        rebalance_timeout_ms: i32 = -1,
        server_assignor: Option<String> [nullable 0],
        /// Set only for a member that uses the classic protocol.
        classic_member_metadata: Option<ClassicMemberMetadata> [nullable 0, tag 0],
    }
}

wire_struct! {
    /// A classic member's JoinGroup parameters.
    ClassicMemberMetadata {
        session_timeout_ms: i32,
        supported_protocols: Vec<ClassicProtocol>,
    }
}

wire_struct! {
    /// An assignment strategy of a classic member, with the member's metadata for it.
    ClassicProtocol {
        name: String,
        metadata: Bytes,
    }
}

versioned! {
    /// Key of the epoch of a group's target assignment.
    ConsumerGroupTargetAssignmentMetadataKey, versions 6..=6;
    {
        group_id: String,
    }
}

versioned! {
    /// The group epoch that the target assignment was computed for.
    ConsumerGroupTargetAssignmentMetadataValue, versions 0..=0, flexible 0..;
    {
        assignment_epoch: i32,
        /// When the assignment was computed (KIP-1263).
        assignment_timestamp: i64 [tag 0],
    }
}

versioned! {
    /// Key of a member's target assignment.
    ConsumerGroupTargetAssignmentMemberKey, versions 7..=7;
    {
        group_id: String,
        member_id: String,
    }
}

versioned! {
    /// A member's target assignment.
    ConsumerGroupTargetAssignmentMemberValue, versions 0..=0, flexible 0..;
    {
        topic_partitions: Vec<TargetTopicPartition>,
    }
}

wire_struct! {
    /// Partitions of one topic.
    TargetTopicPartition {
        topic_id: Uuid,
        partitions: Vec<i32>,
    }
}

versioned! {
    /// Key of a member's current assignment.
    ConsumerGroupCurrentMemberAssignmentKey, versions 8..=8;
    {
        group_id: String,
        member_id: String,
    }
}

versioned! {
    /// A member's assigned partitions and its partitions pending revocation.
    ConsumerGroupCurrentMemberAssignmentValue, versions 0..=0, flexible 0..;
    {
        member_epoch: i32,
        /// The member's previous epoch, kept because the response with the new epoch may have been lost.
        previous_member_epoch: i32,
        /// The member's reconciliation state: 0 is stable, 1 has unrevoked partitions, and 2 waits for other members to
        /// release partitions.
        state: i8,
        assigned_partitions: Vec<CurrentTopicPartitions>,
        partitions_pending_revocation: Vec<CurrentTopicPartitions>,
    }
}

wire_struct! {
    /// Partitions of one topic.
    CurrentTopicPartitions {
        topic_id: Uuid,
        partitions: Vec<i32>,
        /// For each partition, the epoch at which it was assigned to the member.
        assignment_epochs: Option<Vec<i32>> [nullable 0, tag 0],
    }
}

versioned! {
    /// Key of a regular expression that members subscribe to.
    ConsumerGroupRegularExpressionKey, versions 16..=16;
    {
        group_id: String,
        regular_expression: String,
    }
}

versioned! {
    /// The topics that match the regular expression.
    ConsumerGroupRegularExpressionValue, versions 0..=0, flexible 0..;
    {
        topics: Vec<String>,
        /// The version of the cluster metadata that the expression was resolved against.
        version: i64,
        timestamp: i64,
    }
}
