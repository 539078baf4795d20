//! Describes a streams group.

use std::collections::BTreeMap;

use protocol::internal::streams_group as stored;
use protocol::messages::streams_group_describe::*;

use super::group::{self, StreamsGroup};
use super::{assignor, topology};
use crate::group::record::{TaskId, Tasks};
use crate::group::topic_metadata::Topics;

impl StreamsGroup {
    pub(super) fn describe(&self, topics: &Topics) -> DescribedGroup {
        DescribedGroup {
            group_id: self.id.clone(),
            group_state: self.state().to_owned(),
            group_epoch: self.metadata.epoch,
            assignment_epoch: self.assignment_epoch,
            // Admin clients fail on a group without a topology.
            topology: Some(describe_topology(self.topology.as_deref().unwrap_or(&Default::default()), topics)),
            members: self.members.iter().map(|(id, member)| self.describe_member(id, member)).collect(),
            assignor_name: Some(assignor::NAME.to_owned()),
            ..Default::default()
        }
    }

    fn describe_member(&self, member_id: &str, member: &group::Member) -> Member {
        let (metadata, session) = (member.metadata.clone(), self.sessions.get(member_id));
        let offsets = |offsets: Option<&BTreeMap<TaskId, i64>>| {
            let entries = offsets.into_iter().flatten().map(|(task, &offset)| TaskOffset {
                subtopology_id: task.subtopology.to_string(),
                partition: task.partition,
                offset,
            });
            entries.collect()
        };
        Member {
            member_id: member_id.to_owned(),
            member_epoch: member.current.epoch,
            instance_id: metadata.instance_id,
            rack_id: metadata.rack_id,
            client_id: metadata.client_id,
            client_host: metadata.client_host,
            topology_epoch: metadata.topology_epoch,
            process_id: metadata.process_id,
            user_endpoint: metadata.user_endpoint.map(|stored::Endpoint { host, port }| Endpoint { host, port }),
            client_tags: metadata
                .client_tags
                .into_iter()
                .map(|stored::KeyValue { key, value }| KeyValue { key, value })
                .collect(),
            task_offsets: offsets(session.map(|session| &session.task_offsets)),
            task_end_offsets: offsets(session.map(|session| &session.task_end_offsets)),
            assignment: describe_tasks(&member.current.assigned),
            target_assignment: describe_tasks(&member.target),
            is_classic: false,
        }
    }
}

fn describe_tasks(tasks: &Tasks) -> Assignment {
    let list = |tasks| TaskId::group(tasks, |subtopology_id, partitions| TaskIds { subtopology_id, partitions });
    Assignment { active_tasks: list(&tasks.active), standby_tasks: list(&tasks.standby), warmup_tasks: Vec::new() }
}

/// Reports the partition counts of the internal topics once the topology is ready, and the requested ones until then.
fn describe_topology(topology: &stored::StreamsGroupTopologyValue, topics: &Topics) -> Topology {
    let is_ready = topology::resolve(topology, topics).is_ok_and(|resolved| resolved.tasks.is_ok());
    let describe_topic = |topic: stored::TopicInfo| {
        let count = topics.get(&topic.name).filter(|_| is_ready).and_then(|(_, count)| i32::try_from(count).ok());
        let configs = topic.topic_configs.into_iter().map(|stored::TopicConfig { key, value }| KeyValue { key, value });
        TopicInfo {
            name: topic.name,
            partitions: count.unwrap_or(topic.partitions),
            replication_factor: topic.replication_factor,
            topic_configs: configs.collect(),
        }
    };
    let subtopologies = topology::by_id(topology).into_values().cloned().map(|subtopology| Subtopology {
        subtopology_id: subtopology.subtopology_id,
        source_topics: subtopology.source_topics,
        repartition_sink_topics: subtopology.repartition_sink_topics,
        state_changelog_topics: subtopology.state_changelog_topics.into_iter().map(describe_topic).collect(),
        repartition_source_topics: subtopology.repartition_source_topics.into_iter().map(describe_topic).collect(),
    });
    Topology { epoch: topology.epoch, subtopologies: Some(subtopologies.collect()) }
}
