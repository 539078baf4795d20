//! The `__consumer_offsets` records of streams groups (KIP-1071).

use super::versioned;
use crate::api::*;

versioned! {
    /// Key of a group's epoch.
    StreamsGroupMetadataKey, versions 17..=17;
    {
        group_id: String,
    }
}

versioned! {
    /// A group's epoch, and the inputs whose change starts a new one.
    StreamsGroupMetadataValue, versions 0..=0, flexible 0..;
    {
        epoch: i32,
        /// A hash of all topics in the topology.
        metadata_hash: i64,
        /// The topology's epoch if all its topics exist with suitable partition counts, otherwise -1.
        validated_topology_epoch: i32 [tag 0] = -1,
        last_assignment_configs: Option<Vec<LastAssignmentConfig>> [nullable 0, tag 1],
        stored_description_topology_epoch: i32 [tag 2] = -1,
        failed_description_topology_epoch: i32 [tag 3] = -1,
    }
}

wire_struct! {
    /// A setting that the assignor used.
    LastAssignmentConfig {
        key: String,
        value: String,
    }
}

versioned! {
    /// Key of a member.
    StreamsGroupMemberMetadataKey, versions 19..=19;
    {
        group_id: String,
        member_id: String,
    }
}

versioned! {
    /// A member's identity.
    StreamsGroupMemberMetadataValue, versions 0..=0, flexible 0..;
    {
        instance_id: Option<String> [nullable 0],
        rack_id: Option<String> [nullable 0],
        client_id: String,
        client_host: String,
        rebalance_timeout_ms: i32 = -1,
        topology_epoch: i32,
        /// Identifies the application instance. Each of its stream threads is a member.
        process_id: String,
        user_endpoint: Option<Endpoint> [nullable 0],
        client_tags: Vec<KeyValue>,
    }
}

wire_struct! {
    /// The address at which an instance serves interactive queries.
    Endpoint {
        host: String,
        port: u16,
    }
}

wire_struct! {
    /// A client tag.
    KeyValue {
        key: String,
        value: String,
    }
}

versioned! {
    /// Key of the epoch of a group's target assignment.
    StreamsGroupTargetAssignmentMetadataKey, versions 20..=20;
    {
        group_id: String,
    }
}

versioned! {
    /// The group epoch that the target assignment was computed for.
    StreamsGroupTargetAssignmentMetadataValue, versions 0..=0, flexible 0..;
    {
        assignment_epoch: i32,
        assignment_timestamp: i64 [tag 0],
    }
}

versioned! {
    /// Key of a member's target assignment.
    StreamsGroupTargetAssignmentMemberKey, versions 21..=21;
    {
        group_id: String,
        member_id: String,
    }
}

versioned! {
    /// A member's target assignment.
    StreamsGroupTargetAssignmentMemberValue, versions 0..=0, flexible 0..;
    {
        active_tasks: Vec<TargetTaskIds>,
        standby_tasks: Vec<TargetTaskIds>,
        warmup_tasks: Vec<TargetTaskIds>,
    }
}

wire_struct! {
    /// Tasks of one subtopology in a target assignment.
    TargetTaskIds {
        subtopology_id: String,
        partitions: Vec<i32>,
    }
}

versioned! {
    /// Key of a member's current assignment.
    StreamsGroupCurrentMemberAssignmentKey, versions 22..=22;
    {
        group_id: String,
        member_id: String,
    }
}

versioned! {
    /// A member's epoch and the tasks that it holds.
    StreamsGroupCurrentMemberAssignmentValue, versions 0..=0, flexible 0..;
    {
        member_epoch: i32,
        previous_member_epoch: i32,
        /// 1: stable. 2: the member must revoke tasks. 3: it waits for other members to revoke tasks.
        state: i8,
        active_tasks: Vec<CurrentTaskIds>,
        standby_tasks: Vec<CurrentTaskIds>,
        warmup_tasks: Vec<CurrentTaskIds>,
        active_tasks_pending_revocation: Vec<CurrentTaskIds>,
        standby_tasks_pending_revocation: Vec<CurrentTaskIds>,
        warmup_tasks_pending_revocation: Vec<CurrentTaskIds>,
    }
}

wire_struct! {
    /// Tasks of one subtopology in a current assignment.
    CurrentTaskIds {
        subtopology_id: String,
        partitions: Vec<i32>,
        /// For each active task, the member epoch at which it was assigned.
        assignment_epochs: Option<Vec<i32>> [nullable 0, tag 0],
    }
}

versioned! {
    /// Key of a group's topology.
    StreamsGroupTopologyKey, versions 23..=23;
    {
        group_id: String,
    }
}

versioned! {
    /// The topics that an application reads and writes.
    StreamsGroupTopologyValue, versions 0..=0, flexible 0..;
    {
        epoch: i32,
        subtopologies: Vec<Subtopology>,
    }
}

wire_struct! {
    /// A part of a topology that has one task for each partition of its largest input topic.
    Subtopology {
        subtopology_id: String,
        source_topics: Vec<String>,
        source_topic_regex: Vec<String>,
        state_changelog_topics: Vec<TopicInfo>,
        repartition_sink_topics: Vec<String>,
        repartition_source_topics: Vec<TopicInfo>,
        copartition_groups: Vec<CopartitionGroup>,
    }
}

wire_struct! {
    /// Topics that must have equal partition counts, as indexes into the subtopology's lists.
    CopartitionGroup {
        source_topics: Vec<i16>,
        source_topic_regex: Vec<i16>,
        repartition_source_topics: Vec<i16>,
    }
}

wire_struct! {
    /// A changelog or repartition topic.
    TopicInfo {
        name: String,
        /// 0 if the count follows from the topology.
        partitions: i32,
        /// 0 selects the broker's default.
        replication_factor: i16,
        topic_configs: Vec<TopicConfig>,
    }
}

wire_struct! {
    /// A topic setting.
    TopicConfig {
        key: String,
        value: String,
    }
}
