//! Finds or creates the topics of a run, and deletes the created ones afterwards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{ClientError, Cluster, StartOffset, TopicMetadata, list_offsets};
use protocol::ErrorCode;
use protocol::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest, CreateTopicsResponse,
};
use protocol::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse};

use crate::error::LoadError;
use crate::leader_routing::is_leader_change;
use crate::workload::{NewTopic, Topics};

const TIMEOUT_MS: i32 = 30_000;
/// The timeout for all partitions of a new topic to get a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for a deleted topic to disappear from the metadata.
const DELETE_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The metadata of a run's topics, and the names of those that the run created.
#[derive(Default)]
pub(crate) struct PreparedTopics {
    pub(crate) topics: Vec<Arc<TopicMetadata>>,
    pub(crate) created: Vec<String>,
}

/// Looks up the topics of a run, creating missing ones if allowed. Returns `None` if `stop` completes first. In that
/// case, and after an error, the created topics are deleted.
pub(crate) async fn prepare(
    cluster: &Cluster,
    wanted: &Topics,
    stop: impl Future<Output = ()>,
) -> Result<Option<PreparedTopics>, LoadError> {
    let mut prepared = PreparedTopics::default();
    let result = tokio::select! {
        result = find_or_create_all(cluster, wanted, &mut prepared) => result.map(|()| true),
        () = stop => Ok(false),
    };
    match result {
        Ok(true) => Ok(Some(prepared)),
        Ok(false) => clean_up(cluster, &prepared.created, Ok(None)).await,
        Err(failure) => clean_up(cluster, &prepared.created, Err(failure)).await,
    }
}

/// Deletes the topics that a run created. If both the run and the deletion fail, returns the run's error, which is
/// often the cause of both.
pub(crate) async fn clean_up<T>(
    cluster: &Cluster,
    created: &[String],
    result: Result<T, LoadError>,
) -> Result<T, LoadError> {
    let deleted = delete(cluster, created).await;
    let value = result?;
    deleted?;
    Ok(value)
}

async fn find_or_create_all(
    cluster: &Cluster,
    wanted: &Topics,
    prepared: &mut PreparedTopics,
) -> Result<(), LoadError> {
    for name in &wanted.names {
        let is_unknown = match cluster.topic(name).await {
            Ok(_) => false,
            Err(failure) if failure.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => true,
            Err(failure) => return Err(failure.into()),
        };
        if is_unknown {
            let new = wanted.create.as_ref().ok_or_else(|| {
                LoadError::Workload(format!(
                    "topic {name} does not exist; create and fill it with `ottla perf produce {} --keep`, or omit \
                     --topic to use a temporary topic",
                    security::escape::ShellOption("--topic", name)
                ))
            })?;
            // Note the topic for cleanup before sending the request, because the broker may create the topic even if
            // the request is cancelled.
            prepared.created.push(name.clone());
            if let Err(failure) = create(cluster, name, new).await {
                prepared.created.pop();
                return Err(failure.into());
            }
        }
        let topic = wait_for_leaders(cluster, name).await?;
        wait_until_leaders_respond(cluster, &topic).await?;
        prepared.topics.push(topic);
    }
    Ok(())
}

/// Deletes topics, ignoring those that do not exist.
pub(crate) async fn delete(cluster: &Cluster, names: &[String]) -> Result<(), LoadError> {
    if names.is_empty() {
        return Ok(());
    }
    let state = |name: &String| DeleteTopicState { name: Some(name.clone()), ..Default::default() };
    let request = DeleteTopicsRequest {
        topics: names.iter().map(state).collect(),
        topic_names: names.to_vec(),
        timeout_ms: TIMEOUT_MS,
    };
    let code =
        |response: &DeleteTopicsResponse| response.responses.first().map_or(ErrorCode::NONE, |topic| topic.error_code);
    for topic in cluster.admin(&request, code).await?.responses {
        let name = topic.name.unwrap_or_default();
        if topic.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
            continue;
        }
        ClientError::check(format!("deleting topic {name}"), topic.error_code, topic.error_message)?;
    }
    // Brokers learn of a deletion after the response. Wait, so that a later run with the same names does not find the
    // old topics.
    let started = Instant::now();
    for name in names {
        while cluster.topic(name).await.is_ok() && started.elapsed() < DELETE_TIMEOUT {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

async fn create(cluster: &Cluster, name: &str, new: &NewTopic) -> Result<(), ClientError> {
    let setting =
        |(name, value): &(String, String)| CreatableTopicConfig { name: name.clone(), value: Some(value.clone()) };
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: new.partitions,
        replication_factor: new.replication_factor,
        configs: new.settings.iter().map(setting).collect(),
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, ..Default::default() };
    let code =
        |response: &CreateTopicsResponse| response.topics.first().map_or(ErrorCode::NONE, |topic| topic.error_code);
    for topic in cluster.admin(&request, code).await?.topics {
        ClientError::check(format!("topic {}", topic.name), topic.error_code, topic.error_message)?;
    }
    Ok(())
}

/// Waits until the metadata has a leader for every partition, which takes time for a new topic.
async fn wait_for_leaders(cluster: &Cluster, name: &str) -> Result<Arc<TopicMetadata>, LoadError> {
    let started = Instant::now();
    loop {
        let failure = match cluster.topic(name).await {
            Ok(topic) if topic.partitions.iter().all(|partition| partition.leader.is_some()) => return Ok(topic),
            Ok(_) => LoadError::Workload(format!("a partition of topic {name} has no leader")),
            Err(failure) => failure.into(),
        };
        if started.elapsed() > LEADER_TIMEOUT {
            return Err(failure);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Waits until every leader responds to ListOffsets. The metadata can name a leader before that broker knows its role,
/// and with thousands of partitions that delay outlasts the client's own retries.
async fn wait_until_leaders_respond(cluster: &Cluster, topic: &TopicMetadata) -> Result<(), LoadError> {
    let partitions: Vec<_> = topic.all_partitions().collect();
    let started = Instant::now();
    loop {
        match list_offsets(cluster, &partitions, StartOffset::Latest).await {
            Ok(_) => return Ok(()),
            Err(failure) if started.elapsed() > LEADER_TIMEOUT || !failure.code().is_some_and(is_leader_change) => {
                return Err(failure.into());
            }
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Groups a topic's partitions by leader.
pub(crate) fn by_leader(topic: &TopicMetadata) -> BTreeMap<i32, Vec<i32>> {
    let mut leaders: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
    for partition in &topic.partitions {
        if let Some(leader) = partition.leader {
            leaders.entry(leader).or_default().push(partition.index);
        }
    }
    leaders
}
