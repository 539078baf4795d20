//! The `__consumer_offsets` records of share groups (KIP-932).

use super::versioned;
use crate::Uuid;
use crate::api::*;

versioned! {
    /// Key of a member.
    ShareGroupMemberMetadataKey, versions 10..=10;
    {
        group_id: String,
        member_id: String,
    }
}

versioned! {
    /// A member's identity and subscription.
    ShareGroupMemberMetadataValue, versions 0..=0, flexible 0..;
    {
        rack_id: Option<String> [nullable 0],
        client_id: String,
        client_host: String,
        subscribed_topic_names: Vec<String>,
    }
}

versioned! {
    /// Key of a group's epoch.
    ShareGroupMetadataKey, versions 11..=11;
    {
        group_id: String,
    }
}

versioned! {
    /// A group's epoch.
    ShareGroupMetadataValue, versions 0..=0, flexible 0..;
    {
        epoch: i32,
        /// A hash of all subscribed topics. A change triggers a new assignment.
        metadata_hash: i64,
    }
}

versioned! {
    /// Key of the epoch of a group's target assignment.
    ShareGroupTargetAssignmentMetadataKey, versions 12..=12;
    {
        group_id: String,
    }
}

versioned! {
    /// The group epoch that the target assignment was computed for.
    ShareGroupTargetAssignmentMetadataValue, versions 0..=0, flexible 0..;
    {
        assignment_epoch: i32,
        assignment_timestamp: i64 [tag 0],
    }
}

versioned! {
    /// Key of a member's target assignment.
    ShareGroupTargetAssignmentMemberKey, versions 13..=13;
    {
        group_id: String,
        member_id: String,
    }
}

versioned! {
    /// A member's target assignment.
    ShareGroupTargetAssignmentMemberValue, versions 0..=0, flexible 0..;
    {
        topic_partitions: Vec<SharedTopicPartition>,
    }
}

wire_struct! {
    /// Partitions of one topic in a target assignment.
    SharedTopicPartition {
        topic_id: Uuid,
        partitions: Vec<i32>,
    }
}

versioned! {
    /// Key of a member's current assignment.
    ShareGroupCurrentMemberAssignmentKey, versions 14..=14;
    {
        group_id: String,
        member_id: String,
    }
}

versioned! {
    /// A member's epoch and assigned partitions.
    ShareGroupCurrentMemberAssignmentValue, versions 0..=0, flexible 0..;
    {
        member_epoch: i32,
        previous_member_epoch: i32,
        /// Always 0 (stable), because members of share groups never wait for a revocation.
        state: i8,
        assigned_partitions: Vec<SharedTopicPartitions>,
    }
}

wire_struct! {
    /// Partitions of one topic in a current assignment.
    SharedTopicPartitions {
        topic_id: Uuid,
        partitions: Vec<i32>,
    }
}

versioned! {
    /// Key of the partitions for which a group has delivery state.
    ShareGroupStatePartitionMetadataKey, versions 15..=15;
    {
        group_id: String,
    }
}

versioned! {
    /// The partitions for which a group has delivery state in `__share_group_state`.
    ShareGroupStatePartitionMetadataValue, versions 0..=0, flexible 0..;
    {
        initializing_topics: Vec<TopicPartitionsInfo>,
        initialized_topics: Vec<TopicPartitionsInfo>,
        deleting_topics: Vec<TopicInfo>,
    }
}

wire_struct! {
    /// Partitions of one topic, with the topic's name.
    TopicPartitionsInfo {
        topic_id: Uuid,
        topic_name: String,
        partitions: Vec<i32>,
    }
}

wire_struct! {
    /// A topic's ID and name.
    TopicInfo {
        topic_id: Uuid,
        topic_name: String,
    }
}
