//! Describes streams groups (KIP-1071). Their offsets are managed like those of consumer groups.

use std::collections::BTreeMap;

use client::{ClientError, Cluster, Connection, StreamsInputs};
use ordered::OrderBy;
use protocol::ErrorCode;
use protocol::messages::streams_group_describe::{self, DescribedGroup, StreamsGroupDescribeRequest, Subtopology};

use super::groups::{Epochs, Group, Member, TargetAssignment, with_coordinator};
use super::topics;

/// The group type and the protocol type of streams groups.
pub const STREAMS: &str = "streams";

/// A streams group as its coordinator describes it.
pub struct StreamsGroup {
    /// The description, with its members sorted by ID.
    pub described: DescribedGroup,
    /// The coordinator's address, as `host:port`.
    coordinator: String,
}

/// Describes a streams group.
///
/// # Errors
/// `GROUP_ID_NOT_FOUND` if the group does not exist or has another type.
pub async fn describe(cluster: &Cluster, id: &str) -> Result<StreamsGroup, ClientError> {
    let request = StreamsGroupDescribeRequest { group_ids: vec![id.into()], ..Default::default() };
    let describe = async |coordinator: &Connection| {
        let mut described = coordinator.send(&request).await?.groups.into_iter().next().unwrap_or_default();
        ClientError::check(format!("group {id}"), described.error_code, described.error_message.take())?;
        described.members.order_by(|a, b| a.member_id.cmp(&b.member_id));
        Ok(StreamsGroup { described, coordinator: coordinator.address().to_string() })
    };
    with_coordinator(cluster, id, describe).await
}

impl StreamsGroup {
    pub fn subtopologies(&self) -> impl Iterator<Item = &Subtopology> {
        self.described.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten())
    }

    /// Converts the group to the form of a consumer group, in which each member has the partitions that its active tasks
    /// read.
    pub async fn with_partitions(&self, cluster: &Cluster) -> Result<Group, ClientError> {
        let (group, mut counts) = (&self.described, BTreeMap::new());
        let inputs = StreamsInputs::of(group);
        for name in inputs.topics().filter(|_| !group.members.is_empty()) {
            match topics::partitions(cluster, name).await {
                Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {}
                found => drop(counts.insert(name.as_str(), i32::try_from(found?.len()).unwrap_or(i32::MAX))),
            }
        }
        let partitions = |assignment| inputs.partitions(assignment, |name| counts.get(name).copied().unwrap_or(0));
        let members = group.members.iter().map(|member: &streams_group_describe::Member| Member {
            id: member.member_id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            host: member.client_host.clone(),
            assigned: partitions(&member.assignment),
            target: Some(TargetAssignment {
                member_epoch: member.member_epoch,
                assigned: partitions(&member.target_assignment),
                is_upgraded: None,
            }),
        });
        Ok(Group {
            id: group.group_id.clone(),
            state: group.group_state.clone(),
            protocol_type: STREAMS.to_owned(),
            assignor: group.assignor_name.clone().unwrap_or_default(),
            coordinator: self.coordinator.clone(),
            members: members.collect(),
            epochs: Some(Epochs { group: group.group_epoch, assignment: group.assignment_epoch }),
        })
    }
}
