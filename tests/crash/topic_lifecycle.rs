//! Creates, alters and deletes topics, and checks their existence, their configs and that no records survive from a
//! deleted topic of the same name.

use client::{ClientError, Cluster, OutgoingRecord, Producer};
use protocol::ErrorCode;
use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::delete_topics::DeleteTopicState;
use protocol::messages::describe_configs::DescribeConfigsResource;
use protocol::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use protocol::messages::{
    CreateTopicsRequest, DeleteTopicsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest,
};
use protocol::records::Codec;
use test_support::partition_reader::read_partition;
use test_support::topics::now_ms;

use crate::clients::{ClientContext, backoff, is_connection_error};

const TOPIC_NAMES: [&str; 3] = ["made-a", "made-b", "made-c"];
const TOPIC_RESOURCE: i8 = 2;
const SET_OPERATION: i8 = 0;
/// Records written to each new topic, in one batch.
const RECORDS: usize = 3;

/// Whether the test's batch of records has been written to the topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FillState {
    Empty,
    Unknown,
    Filled,
}

#[derive(Debug)]
struct TrackedTopic {
    name: &'static str,
    /// Whether the topic exists, or `None` while a request for the topic has no response.
    exists: Option<bool>,
    /// Distinguishes successive topics with this name.
    generation: u32,
    /// The values that `retention.ms` may have. There are several if an alter request got no response.
    retention_ms: Vec<i64>,
    filled: FillState,
}

/// The client that creates and deletes the topics.
pub(crate) struct TopicAdmin {
    topics: Vec<TrackedTopic>,
    random: fastrand::Rng,
    pub(crate) changes: u64,
}

impl TopicAdmin {
    pub(crate) fn new(random: fastrand::Rng) -> TopicAdmin {
        let topic = |name| TrackedTopic {
            name,
            exists: Some(false),
            generation: 0,
            retention_ms: Vec::new(),
            filled: FillState::Empty,
        };
        TopicAdmin { topics: TOPIC_NAMES.map(topic).into(), random, changes: 0 }
    }

    pub(crate) async fn run(mut self, context: ClientContext) -> TopicAdmin {
        while !context.is_stopped() {
            let index = self.random.usize(..self.topics.len());
            let (action, retention_ms) = (self.random.u32(..4), self.random.i64(3_600_000..90_000_000));
            let topic = &mut self.topics[index];
            let result = match (topic.exists, action) {
                (None, _) => Ok(()),
                (Some(false), _) => topic.create(&context.cluster, retention_ms).await,
                (Some(true), 0) => topic.delete(&context.cluster).await,
                (Some(true), 1) => topic.alter(&context.cluster, retention_ms).await,
                (Some(true), _) => topic.fill(&context.cluster).await,
            };
            match result {
                Ok(()) => self.changes += 1,
                Err(error) => assert!(is_connection_error(&error), "{}: {error}", self.topics[index].name),
            }
            backoff().await;
        }
        self
    }

    /// Checks each topic against the broker's current state.
    pub(crate) async fn check(&mut self, cluster: &Cluster) {
        for topic in &mut self.topics {
            topic.check(cluster).await;
        }
    }
}

impl TrackedTopic {
    async fn create(&mut self, cluster: &Cluster, retention_ms: i64) -> Result<(), ClientError> {
        let config = CreatableTopicConfig { name: "retention.ms".into(), value: Some(retention_ms.to_string()) };
        let topic = CreatableTopic {
            name: self.name.into(),
            num_partitions: 1,
            replication_factor: 1,
            configs: vec![config],
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
        self.generation += 1;
        (self.exists, self.retention_ms, self.filled) = (None, vec![retention_ms], FillState::Empty);
        let response = cluster.any().await?.send(&request).await?;
        ClientError::check("create", response.topics[0].error_code, None)?;
        self.exists = Some(true);
        Ok(())
    }

    async fn delete(&mut self, cluster: &Cluster) -> Result<(), ClientError> {
        let name = self.name.to_string();
        let topic = DeleteTopicState { name: Some(name.clone()), ..Default::default() };
        let request = DeleteTopicsRequest { topics: vec![topic], topic_names: vec![name], timeout_ms: 10_000 };
        self.exists = None;
        let response = cluster.any().await?.send(&request).await?;
        ClientError::check("delete", response.responses[0].error_code, None)?;
        self.exists = Some(false);
        Ok(())
    }

    async fn alter(&mut self, cluster: &Cluster, retention_ms: i64) -> Result<(), ClientError> {
        let config = AlterableConfig {
            name: "retention.ms".into(),
            config_operation: SET_OPERATION,
            value: Some(retention_ms.to_string()),
        };
        let resource = AlterConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: self.name.into(),
            configs: vec![config],
        };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
        self.retention_ms.push(retention_ms);
        let response = cluster.any().await?.send(&request).await?;
        ClientError::check("alter", response.responses[0].error_code, None)?;
        self.retention_ms = vec![retention_ms];
        Ok(())
    }

    async fn fill(&mut self, cluster: &Cluster) -> Result<(), ClientError> {
        if self.filled != FillState::Empty {
            return Ok(());
        }
        self.filled = FillState::Unknown;
        let mut producer = Producer::idempotent(cluster, Codec::None).await?;
        let record =
            |value: Vec<u8>| OutgoingRecord { value: Some(value.into()), timestamp_ms: now_ms(), ..Default::default() };
        let records: Vec<OutgoingRecord> = self.expected().into_iter().map(record).collect();
        producer.send(self.name, 0, &records).await?;
        self.filled = FillState::Filled;
        Ok(())
    }

    fn expected(&self) -> Vec<Vec<u8>> {
        (0..RECORDS).map(|index| format!("{} {} {index}", self.name, self.generation).into_bytes()).collect()
    }

    async fn check(&mut self, cluster: &Cluster) {
        let exists = match cluster.topic(self.name).await {
            Ok(_) => true,
            Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => false,
            Err(error) => panic!("{}: {error}", self.name),
        };
        assert!(self.exists.is_none_or(|known| known == exists), "{self:?}: exists is {exists}");
        self.exists = Some(exists);
        if !exists {
            return;
        }
        let retention_ms = retention_ms(cluster, self.name).await;
        assert!(self.retention_ms.contains(&retention_ms), "{self:?}: retention.ms is {retention_ms}");
        self.retention_ms = vec![retention_ms];
        let contents = read_partition(cluster, self.name, 0).await.unwrap();
        let found: Vec<Vec<u8>> =
            contents.records.iter().map(|record| record.value.as_deref().unwrap_or_default().to_vec()).collect();
        let is_complete = found == self.expected();
        match self.filled {
            FillState::Empty => assert!(found.is_empty(), "{self:?}: {found:?}"),
            FillState::Unknown => assert!(is_complete || found.is_empty(), "{self:?}: {found:?}"),
            FillState::Filled => assert!(is_complete, "{self:?}: {found:?}"),
        }
        self.filled = if is_complete { FillState::Filled } else { FillState::Empty };
    }
}

async fn retention_ms(cluster: &Cluster, topic: &str) -> i64 {
    let resource = DescribeConfigsResource {
        resource_type: TOPIC_RESOURCE,
        resource_name: topic.into(),
        configuration_keys: Some(vec!["retention.ms".into()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    let value = response.results[0].configs.first().and_then(|config| config.value.as_deref());
    value.unwrap_or_else(|| panic!("{topic} has no retention.ms: {response:?}")).parse().unwrap()
}
