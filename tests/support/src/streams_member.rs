//! A member of the streams group `app`, whose one subtopology reads the topic `input` and has a changelog.

use client::{Cluster, Retries};
use protocol::messages::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::streams_group_heartbeat::*;

const GROUP: &str = "app";
/// The application's internal topic.
pub const CHANGELOG: &str = "app-store-changelog";

/// A stream thread that is alone in its process.
pub struct StreamsMember {
    /// The member ID and process ID.
    pub id: String,
    /// The member epoch; 0 before joining.
    pub epoch: i32,
    /// The changelog's replication factor; 0 for the broker's default.
    pub replication_factor: i16,
}

impl StreamsMember {
    /// Creates a member that has not joined yet.
    pub fn new(id: &str) -> StreamsMember {
        StreamsMember { id: id.to_owned(), epoch: 0, replication_factor: 0 }
    }

    /// Sends a heartbeat, which must succeed once the coordinator has loaded.
    pub async fn heartbeat(&mut self, cluster: &Cluster) -> StreamsGroupHeartbeatResponse {
        let (request, mut retries) = (self.request(), Retries::default());
        loop {
            let response =
                cluster.coordinator(GROUP).await.expect("a coordinator").send(&request).await.expect("a response");
            match client::ClientError::check("the heartbeat", response.error_code, response.error_message.clone()) {
                Err(error) => retries.after(error).await.expect("the heartbeat succeeds"),
                Ok(()) => {
                    self.epoch = response.member_epoch.max(0);
                    return response;
                }
            }
        }
    }

    /// Joins an empty group, and sends heartbeats until the member has tasks.
    pub async fn join_until_assigned(&mut self, cluster: &Cluster) {
        for _ in 0..10 {
            if self.heartbeat(cluster).await.active_tasks.is_some_and(|tasks| !tasks.is_empty()) {
                return;
            }
        }
        panic!("the member got no tasks");
    }

    /// Leaves the group.
    pub async fn leave(&mut self, cluster: &Cluster) {
        self.epoch = -1;
        self.heartbeat(cluster).await;
    }

    /// Commits an offset of `input`.
    pub async fn commit(&self, cluster: &Cluster, partition_index: i32, committed_offset: i64) {
        let partitions = vec![OffsetCommitRequestPartition { partition_index, committed_offset, ..Default::default() }];
        let request = OffsetCommitRequest {
            group_id: GROUP.into(),
            member_id: self.id.clone(),
            generation_id_or_member_epoch: self.epoch,
            topics: vec![OffsetCommitRequestTopic { name: "input".into(), partitions, ..Default::default() }],
            ..Default::default()
        };
        let response = cluster.coordinator(GROUP).await.expect("a coordinator").send_version(&request, 9).await;
        assert_eq!(response.expect("a response").topics[0].partitions[0].error_code, protocol::ErrorCode::NONE);
    }

    fn request(&self) -> StreamsGroupHeartbeatRequest {
        let (group_id, member_id) = (GROUP.into(), self.id.clone());
        let request =
            StreamsGroupHeartbeatRequest { group_id, member_id, member_epoch: self.epoch, ..Default::default() };
        if self.epoch != 0 {
            return request;
        }
        let changelog = TopicInfo {
            name: CHANGELOG.into(),
            partitions: 0,
            replication_factor: self.replication_factor,
            topic_configs: vec![KeyValue { key: "cleanup.policy".into(), value: "compact".into() }],
        };
        let subtopology = Subtopology {
            subtopology_id: "0".into(),
            source_topics: vec!["input".into()],
            state_changelog_topics: vec![changelog],
            ..Default::default()
        };
        StreamsGroupHeartbeatRequest {
            rebalance_timeout_ms: 300_000,
            topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
            process_id: Some(self.id.clone()),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            ..request
        }
    }
}
