//! ConsumerGroupHeartbeat: the single request with which a consumer protocol member joins its group, heartbeats,
//! receives its assignment and leaves (KIP-848).

use crate::api::*;
use crate::{ErrorCode, Uuid};

api! {
    /// Keeps a member in a group of the consumer protocol.
    ConsumerGroupHeartbeat = 68, versions 0..=1, flexible 0..;

    request ConsumerGroupHeartbeatRequest {
        group_id: String,
        member_id: String,
        /// 0 joins, −1 leaves, and −2 leaves temporarily as a static member.
        member_epoch: i32,
        instance_id: Option<String> [nullable 0],
        rack_id: Option<String> [nullable 0],
        /// −1 if unchanged since the member's last heartbeat.
        rebalance_timeout_ms: i32 = -1,
        /// Null if unchanged since the member's last heartbeat.
        subscribed_topic_names: Option<Vec<String>> [nullable 0],
        subscribed_topic_regex: Option<String> [since 1, nullable 1],
        server_assignor: Option<String> [nullable 0],
        /// The partitions that the member owns; null if unchanged since its last heartbeat.
        topic_partitions: Option<Vec<RequestedTopicPartitions>> [nullable 0],
    }

    response ConsumerGroupHeartbeatResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<String> [nullable 0],
        member_id: Option<String> [nullable 0],
        member_epoch: i32,
        heartbeat_interval_ms: i32,
        /// Null if the assignment is unchanged.
        assignment: Option<Assignment> [nullable 0],
    }

    struct RequestedTopicPartitions {
        topic_id: Uuid,
        partitions: Vec<i32>,
    }

    struct Assignment {
        topic_partitions: Vec<TopicPartitions>,
    }

    struct TopicPartitions {
        topic_id: Uuid,
        partitions: Vec<i32>,
    }
}
