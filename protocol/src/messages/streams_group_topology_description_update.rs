//! StreamsGroupTopologyDescriptionUpdate: a Kafka Streams instance sends its processor graph to a broker that has a
//! plug-in to store it (KIP-1331).

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Stores the description of a streams group's topology.
    StreamsGroupTopologyDescriptionUpdate = 93, versions 0..=0, flexible 0..;

    request StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: String,
        member_id: String,
        topology_epoch: i32,
        topology_description: TopologyDescription,
    }

    response StreamsGroupTopologyDescriptionUpdateResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<String> [nullable 0],
    }

    struct TopologyDescription {
        subtopologies: Vec<TopologyDescriptionSubtopology>,
        global_stores: Vec<TopologyDescriptionGlobalStore>,
    }

    struct TopologyDescriptionSubtopology {
        subtopology_id: String,
        nodes: Vec<TopologyDescriptionNode>,
    }

    struct TopologyDescriptionNode {
        name: String,
        /// 1: source. 2: processor. 3: sink.
        node_type: i8,
        source_topics: Vec<String>,
        sink_topic: Option<String> [nullable 0],
        stores: Vec<String>,
        successors: Vec<String>,
    }

    struct TopologyDescriptionGlobalStore {
        source: TopologyDescriptionNode,
        processor: TopologyDescriptionNode,
    }
}
