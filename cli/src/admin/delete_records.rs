//! Deletes records from the start of partitions.
//!
//! A request that is delayed or retried must not delete what the operator never saw. So no leader waits for another, and each
//! gets fixed offsets and the ID that the topic had at first.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::{ClientError, Cluster, Connection, Retries, TopicMetadata, TopicPartition};
use protocol::messages::delete_records::{DeleteRecordsByIdRequest, DeleteRecordsPartition, DeleteRecordsTopicById};
use protocol::{ErrorCode, Uuid};
use tokio::task::JoinSet;

use super::{TIMEOUT_MS, offsets};

/// The special DeleteRecords offset that stands for the high watermark, and so deletes all records.
pub(crate) const ALL: i64 = -1;

type LowWatermarks = BTreeMap<TopicPartition, Result<i64, ClientError>>;
type Targets = BTreeMap<TopicPartition, Target>;
type Topics = BTreeMap<Arc<str>, Arc<TopicMetadata>>;

/// What to delete from a partition.
struct Target {
    before: i64,
    /// The ID that the topic had when it was first seen, and zero until then.
    topic_id: Uuid,
}

/// The result of a deletion, which may have succeeded for some partitions only.
#[derive(Default)]
pub(crate) struct Deletion {
    /// The new low watermark or the error of each partition.
    pub(crate) low_watermarks: LowWatermarks,
    /// Why a leader gave no response.
    pub(crate) connection_error: Option<ClientError>,
}

/// Deletes the records before each offset, or [`ALL`] records. `seen` is a topic that the caller has already looked up.
pub(crate) async fn delete(
    cluster: &Cluster,
    mut seen: Option<Arc<TopicMetadata>>,
    before: BTreeMap<TopicPartition, i64>,
) -> Deletion {
    let mut pending: Targets =
        before.into_iter().map(|(partition, before)| (partition, Target { before, topic_id: Uuid::ZERO })).collect();
    let (mut deletion, mut retries) = (Deletion::default(), Retries::default());
    loop {
        let topics = seen.take().into_iter().map(|topic| (Arc::clone(&topic.name), topic)).collect();
        pending = deletion.attempt(cluster, topics, pending).await;
        // A full disk cannot save the deletion while a reader still holds the deleted files.
        let code = ErrorCode::KAFKA_STORAGE_ERROR;
        pending.retain(|partition, target| {
            let result = deletion.low_watermarks.get(partition);
            target.before != ALL && matches!(result, Some(Err(error)) if error.code() == Some(code))
        });
        let Some(partition) = pending.keys().next() else { return deletion };
        if retries.after(ClientError::Kafka { what: partition.to_string(), code, message: None }).await.is_err() {
            return deletion;
        }
    }
}

impl Deletion {
    /// Asks all leaders at once and records the results. Returns the targets that had a leader.
    async fn attempt(&mut self, cluster: &Cluster, mut topics: Topics, targets: Targets) -> Targets {
        let mut by_leader: BTreeMap<i32, Targets> = BTreeMap::new();
        for (partition, mut target) in targets {
            let leader = find_topic(cluster, &partition.topic, &mut topics).await.and_then(|topic| {
                // Kafka's brokers would not notice, because they ignore the ID in the request.
                if !target.topic_id.is_zero() && target.topic_id != topic.id {
                    ClientError::check(partition.to_string(), ErrorCode::UNKNOWN_TOPIC_ID, None)?;
                }
                target.topic_id = topic.id;
                topic.leader(partition.partition)
            });
            match leader {
                Ok(leader) => drop(by_leader.entry(leader).or_default().insert(partition, target)),
                Err(error) => drop(self.low_watermarks.insert(partition, Err(error))),
            }
        }
        let mut tasks = JoinSet::new();
        for (leader, mut targets) in by_leader {
            let cluster = cluster.clone();
            tasks.spawn(async move { (delete_on_leader(&cluster, leader, &mut targets).await, targets) });
        }
        let mut attempted = Targets::new();
        for (result, targets) in tasks.join_all().await {
            match result {
                Ok(low_watermarks) => self.low_watermarks.extend(low_watermarks),
                Err(error) => self.add_unconfirmed(&targets, error),
            }
            attempted.extend(targets);
        }
        attempted
    }

    fn add_unconfirmed(&mut self, targets: &Targets, error: ClientError) {
        let code = error.code().unwrap_or(ErrorCode::NETWORK_EXCEPTION);
        for partition in targets.keys() {
            let message = Some("its leader did not confirm the deletion".to_owned());
            let unconfirmed = ClientError::Kafka { what: partition.to_string(), code, message };
            self.low_watermarks.insert(partition.clone(), Err(unconfirmed));
        }
        self.connection_error.get_or_insert(error);
    }
}

async fn find_topic(
    cluster: &Cluster,
    name: &Arc<str>,
    topics: &mut Topics,
) -> Result<Arc<TopicMetadata>, ClientError> {
    if !topics.contains_key(name) {
        topics.insert(Arc::clone(name), cluster.topic_from_connected_broker(name).await?);
    }
    Ok(Arc::clone(&topics[name]))
}

async fn delete_on_leader(cluster: &Cluster, leader: i32, targets: &mut Targets) -> Result<LowWatermarks, ClientError> {
    let broker = cluster.broker(leader).await?;
    fix_end_offsets(&broker, targets).await?;
    let mut topics: BTreeMap<_, Vec<DeleteRecordsPartition>> = BTreeMap::new();
    for (partition, target) in &*targets {
        let requested = DeleteRecordsPartition { partition_index: partition.partition, offset: target.before };
        topics.entry((&*partition.topic, target.topic_id)).or_default().push(requested);
    }
    let topics = topics.into_iter().map(|((name, topic_id), partitions)| DeleteRecordsTopicById {
        name: name.into(),
        partitions,
        topic_id,
    });
    let request = DeleteRecordsByIdRequest { topics: topics.collect(), timeout_ms: TIMEOUT_MS };
    let mut results = LowWatermarks::new();
    for topic in broker.send(&request).await?.topics {
        for partition in topic.partitions {
            let topic_partition = TopicPartition::new(topic.name.as_str(), partition.partition_index);
            let result = ClientError::check(topic_partition.to_string(), partition.error_code, None);
            results.insert(topic_partition, result.map(|()| partition.low_watermark));
        }
    }
    Ok(results)
}

/// Replaces [`ALL`] with the end offset, so that a retry spares the records that are written meanwhile. Where the leader
/// reports none, the deletion is tried only once. This does not retry, because that would delay the other partitions.
async fn fix_end_offsets(leader: &Connection, targets: &mut Targets) -> Result<(), ClientError> {
    let whole: Vec<_> = targets.keys().filter(|partition| targets[partition].before == ALL).cloned().collect();
    if !whole.is_empty() {
        for (partition, end) in offsets::on_leader(leader, &whole, offsets::LATEST).await? {
            targets.entry(partition).and_modify(|target| target.before = end.unwrap_or(ALL));
        }
    }
    Ok(())
}
