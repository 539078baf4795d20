//! Deletes records from the start of partitions.
//!
//! A request that is delayed or retried must not delete what the operator never saw. So no leader waits for another, and each
//! gets fixed offsets and the ID that the topic had at first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client::{ClientError, Cluster, Connection, Retries, TopicMetadata, TopicPartition};
use ordered::CollectOrdered;
use protocol::messages::delete_records::{DeleteRecordsByIdRequest, DeleteRecordsPartition, DeleteRecordsTopicById};
use protocol::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::{ErrorCode, Uuid};
use tokio::task::JoinSet;

use super::{TIMEOUT_MS, offsets};

/// The special DeleteRecords offset that stands for the high watermark, and so deletes all records.
pub const ALL: i64 = -1;
/// A full disk cannot save the deletion while a reader still holds the deleted files, and a new leader needs a moment to learn
/// its high watermark.
const RETRIED: [ErrorCode; 2] = [ErrorCode::KAFKA_STORAGE_ERROR, ErrorCode::OFFSET_NOT_AVAILABLE];

type LowWatermarks = BTreeMap<TopicPartition, Result<i64, ClientError>>;
type Targets = BTreeMap<TopicPartition, Target>;
type Topics = BTreeMap<Arc<str>, Result<Arc<TopicMetadata>, ErrorCode>>;

/// What to delete from a partition.
struct Target {
    before: i64,
    /// The ID that the topic had when it was first seen, and zero until then.
    topic_id: Uuid,
}

/// The result of a deletion, which may have succeeded for some partitions only.
#[derive(Default)]
pub struct Deletion {
    /// The new low watermark or the error of each partition.
    pub low_watermarks: LowWatermarks,
    /// Why a broker gave no response.
    pub connection_error: Option<ClientError>,
}

/// Deletes the records before each offset, or [`ALL`] records. `seen` is a topic that the caller has already looked up.
pub async fn delete(
    cluster: &Cluster,
    mut seen: Option<Arc<TopicMetadata>>,
    before: BTreeMap<TopicPartition, i64>,
) -> Deletion {
    let mut pending: Targets = before
        .into_iter()
        .map(|(partition, before)| (partition, Target { before, topic_id: Uuid::ZERO }))
        .collect_map();
    let (mut deletion, mut retries) = (Deletion::default(), Retries::default());
    loop {
        let topics = seen.take().into_iter().map(|topic| (Arc::clone(&topic.name), Ok(topic))).collect_map();
        let by_leader = deletion.find_leaders(cluster, topics, pending).await;
        pending = deletion.ask_leaders(cluster, by_leader).await;
        let retried_code = |partition: &TopicPartition| {
            deletion.low_watermarks.get(partition)?.as_ref().err()?.code().filter(|code| RETRIED.contains(code))
        };
        pending.retain(|partition, _| retried_code(partition).is_some());
        let failure = pending.keys().find_map(|partition| Some(error_of(partition, retried_code(partition)?)));
        let Some(failure) = failure else { return deletion };
        if retries.after(failure).await.is_err() {
            return deletion;
        }
    }
}

impl Deletion {
    /// Groups the targets by leader, and records an error for those that have none.
    async fn find_leaders(
        &mut self,
        cluster: &Cluster,
        mut topics: Topics,
        targets: Targets,
    ) -> BTreeMap<i32, Targets> {
        let mut by_leader: BTreeMap<i32, Targets> = BTreeMap::new();
        for (partition, mut target) in targets {
            let name = &partition.topic;
            if !topics.contains_key(name) {
                let topic = cluster.topic_from_connected_broker(name).await;
                topics
                    .insert(Arc::clone(name), topic.map_err(|error| error.code().unwrap_or_else(|| self.note(error))));
            }
            let leader = topics[name].as_ref().map_err(|code| error_of(&partition, *code)).and_then(|topic| {
                if target.topic_id.is_zero() {
                    target.topic_id = topic.id;
                }
                topic.leader(partition.partition)
            });
            match leader {
                Ok(leader) => drop(by_leader.entry(leader).or_default().insert(partition, target)),
                Err(error) => drop(self.low_watermarks.insert(partition, Err(error))),
            }
        }
        by_leader
    }

    /// Asks all leaders at once and records the results. Returns the targets, with their offsets fixed.
    async fn ask_leaders(&mut self, cluster: &Cluster, by_leader: BTreeMap<i32, Targets>) -> Targets {
        let mut tasks = JoinSet::new();
        for (leader, mut targets) in by_leader {
            let cluster = cluster.clone();
            tasks.spawn(async move { (delete_on_leader(&cluster, leader, &mut targets).await, targets) });
        }
        let mut asked = Targets::new();
        for (result, targets) in tasks.join_all().await {
            let results = result.unwrap_or_else(|error| {
                let (code, message) = (self.note(error), Some("its leader did not confirm the deletion".to_owned()));
                let unconfirmed = |what| Err(ClientError::Kafka { what, code, message: message.clone() });
                targets.keys().map(|partition| (partition.clone(), unconfirmed(partition.to_string()))).collect_map()
            });
            self.low_watermarks.extend(results);
            asked.extend(targets);
        }
        asked
    }

    /// Keeps the first failure of a whole request, and returns the error code for its partitions.
    fn note(&mut self, error: ClientError) -> ErrorCode {
        let code = error.code().unwrap_or(ErrorCode::NETWORK_EXCEPTION);
        self.connection_error.get_or_insert(error);
        code
    }
}

async fn delete_on_leader(cluster: &Cluster, leader: i32, targets: &mut Targets) -> Result<LowWatermarks, ClientError> {
    let broker = cluster.broker(leader).await?;
    let mut results = fix_end_offsets(&broker, targets).await?;
    results.extend(check_topic_ids(&broker, targets).await?);
    let mut topics: BTreeMap<_, Vec<DeleteRecordsPartition>> = BTreeMap::new();
    for (partition, target) in targets.iter().filter(|(partition, _)| !results.contains_key(partition)) {
        let requested = DeleteRecordsPartition { partition_index: partition.partition, offset: target.before };
        topics.entry((&*partition.topic, target.topic_id)).or_default().push(requested);
    }
    let topic = |((name, topic_id), partitions): ((&str, _), _)| DeleteRecordsTopicById {
        name: name.into(),
        partitions,
        topic_id,
    };
    let request = DeleteRecordsByIdRequest { topics: topics.into_iter().map(topic).collect(), timeout_ms: TIMEOUT_MS };
    for topic in broker.send(&request).await?.topics {
        for partition in topic.partitions {
            let topic_partition = TopicPartition::new(topic.name.as_str(), partition.partition_index);
            let result = ClientError::check(topic_partition.to_string(), partition.error_code, None);
            results.insert(topic_partition, result.map(|()| partition.low_watermark));
        }
    }
    Ok(results)
}

/// Replaces [`ALL`] with the end offset. Returns an error for each partition whose end the leader does not report.
async fn fix_end_offsets(leader: &Connection, targets: &mut Targets) -> Result<LowWatermarks, ClientError> {
    let whole: Vec<_> = targets.keys().filter(|partition| targets[partition].before == ALL).cloned().collect();
    let mut errors = LowWatermarks::new();
    if whole.is_empty() {
        return Ok(errors);
    }
    let mut ends = offsets::on_leader(leader, &whole, offsets::LATEST).await?;
    for (partition, target) in targets.iter_mut().filter(|(_, target)| target.before == ALL) {
        let end = ends.remove(partition).filter(|end| !matches!(end, Ok(..0)));
        match end.unwrap_or_else(|| Err(error_of(partition, ErrorCode::OFFSET_NOT_AVAILABLE))) {
            Ok(end) => target.before = end,
            Err(error) => drop(errors.insert(partition.clone(), Err(error))),
        }
    }
    Ok(errors)
}

/// Returns an error for each partition whose topic the leader no longer has under the same ID. Kafka and earlier releases
/// ignore the ID in the request, so this is checked as late as possible.
async fn check_topic_ids(leader: &Connection, targets: &Targets) -> Result<LowWatermarks, ClientError> {
    let names: BTreeSet<&str> = targets.keys().map(|partition| &*partition.topic).collect_set();
    let topic = |name: &str| MetadataRequestTopic { name: Some(name.to_owned()), ..Default::default() };
    let topics = Some(names.into_iter().map(topic).collect());
    let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
    let response = leader.send(&request).await?;
    let topics = response.topics.iter().map(|topic| (topic.name.as_deref(), topic)).collect_map();
    let mut errors = LowWatermarks::new();
    for (partition, target) in targets {
        let code = match topics.get(&Some(&*partition.topic)) {
            Some(topic) if topic.error_code.is_error() => topic.error_code,
            Some(topic) if topic.topic_id == target.topic_id => continue,
            _ => ErrorCode::UNKNOWN_TOPIC_ID,
        };
        errors.insert(partition.clone(), Err(error_of(partition, code)));
    }
    Ok(errors)
}

fn error_of(partition: &TopicPartition, code: ErrorCode) -> ClientError {
    ClientError::Kafka { what: partition.to_string(), code, message: None }
}
