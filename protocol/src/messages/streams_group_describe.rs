//! StreamsGroupDescribe: an admin client asks a group coordinator for the state, topology and members of streams groups
//! (KIP-1071).

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Describes streams groups.
    StreamsGroupDescribe = 89, versions 0..=1, flexible 0..;

    request StreamsGroupDescribeRequest {
        group_ids: Vec<String>,
        include_authorized_operations: bool,
        include_topology_description: bool [since 1],
    }

    response StreamsGroupDescribeResponse {
        throttle_time_ms: i32,
        groups: Vec<DescribedGroup>,
    }

    struct DescribedGroup {
        error_code: ErrorCode,
        error_message: Option<String> [nullable 0],
        group_id: String,
        group_state: String,
        group_epoch: i32,
        assignment_epoch: i32,
        topology: Option<Topology> [nullable 0],
        members: Vec<Member>,
        /// A bit field of the authorized operations, by operation code; `i32::MIN` if not requested.
        authorized_operations: i32 = i32::MIN,
        topology_description: Option<TopologyDescription> [since 1, nullable 1],
        /// 0: not requested. 1: not stored. 2: error. 3: available.
        topology_description_status: i8 [since 1],
        assignor_name: Option<String> [since 1, nullable 1],
    }

    struct TopologyDescription {
        subtopologies: Vec<TopologyDescriptionSubtopology> [since 1],
        global_stores: Vec<TopologyDescriptionGlobalStore> [since 1],
    }

    struct TopologyDescriptionSubtopology {
        subtopology_id: String [since 1],
        nodes: Vec<TopologyDescriptionNode> [since 1],
    }

    struct TopologyDescriptionNode {
        name: String [since 1],
        /// 1: source. 2: processor. 3: sink.
        node_type: i8 [since 1],
        source_topics: Vec<String> [since 1],
        sink_topic: Option<String> [since 1, nullable 1],
        stores: Vec<String> [since 1],
        successors: Vec<String> [since 1],
    }

    struct TopologyDescriptionGlobalStore {
        source: TopologyDescriptionNode [since 1],
        processor: TopologyDescriptionNode [since 1],
    }

    struct Topology {
        epoch: i32,
        subtopologies: Option<Vec<Subtopology>> [nullable 0],
    }

    struct Subtopology {
        subtopology_id: String,
        source_topics: Vec<String>,
        repartition_sink_topics: Vec<String>,
        state_changelog_topics: Vec<TopicInfo>,
        repartition_source_topics: Vec<TopicInfo>,
    }

    struct Member {
        member_id: String,
        member_epoch: i32,
        instance_id: Option<String> [nullable 0],
        rack_id: Option<String> [nullable 0],
        client_id: String,
        client_host: String,
        topology_epoch: i32,
        process_id: String,
        user_endpoint: Option<Endpoint> [nullable 0],
        client_tags: Vec<KeyValue>,
        task_offsets: Vec<TaskOffset>,
        task_end_offsets: Vec<TaskOffset>,
        assignment: Assignment,
        target_assignment: Assignment,
        is_classic: bool,
    }

    struct Endpoint {
        host: String,
        port: u16,
    }

    struct TaskOffset {
        subtopology_id: String,
        partition: i32,
        offset: i64,
    }

    struct Assignment {
        active_tasks: Vec<TaskIds>,
        standby_tasks: Vec<TaskIds>,
        warmup_tasks: Vec<TaskIds>,
    }

    struct TaskIds {
        subtopology_id: String,
        partitions: Vec<i32>,
    }

    struct KeyValue {
        key: String,
        value: String,
    }

    struct TopicInfo {
        name: String,
        partitions: i32,
        replication_factor: i16,
        topic_configs: Vec<KeyValue>,
    }
}
