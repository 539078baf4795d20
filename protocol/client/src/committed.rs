//! Fetching a group's committed offsets.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use protocol::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics, OffsetFetchResponse,
};

use crate::retry::Retries;
use crate::{ClientError, Cluster, Connection, TopicPartition};

/// The oldest usable OffsetFetch version. Earlier versions read offsets from ZooKeeper or cannot request all
/// partitions.
const FIRST_VERSION: i16 = 2;
/// The last version that identifies topics by name rather than by id.
const LAST_NAME_VERSION: i16 = 9;

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record to read.
    pub offset: i64,
    /// The epoch of the last record read, or −1.
    pub leader_epoch: i32,
    /// The metadata committed with the offset; may be empty.
    pub metadata: String,
}

/// Fetches the group's committed offsets for `partitions`, or for all partitions if `None`. Partitions without a
/// commit are omitted, and offsets pending in open transactions are not visible.
///
/// # Errors
/// The group-level error or the first partition error, after retries.
pub fn fetch_committed<'a>(
    cluster: &'a Cluster,
    group_id: &'a str,
    partitions: Option<&'a [TopicPartition]>,
) -> BoxFuture<'a, Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError>> {
    Box::pin(async move {
        let request = request(group_id, partitions, false);
        let mut retries = Retries::default();
        loop {
            match fetch_once(cluster, group_id, &request).await {
                Ok(found) => return Ok(found),
                Err(failure) => retries.after(failure).await?,
            }
        }
    })
}

/// Fetches committed offsets for a consumer to resume from, without retrying. Fails with UNSTABLE_OFFSET_COMMIT if an
/// open transaction has pending offsets, because its records would otherwise be processed twice (KIP-447).
pub(crate) async fn fetch_stable(
    cluster: &Cluster,
    group_id: &str,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
    fetch_once(cluster, group_id, &request(group_id, Some(partitions), true)).await
}

async fn fetch_once(
    cluster: &Cluster,
    group_id: &str,
    request: &OffsetFetchRequest,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
    send(&*cluster.coordinator(group_id).await?, group_id, request).await
}

/// Fetches all of a group's offsets from its coordinator, without retrying. With `require_stable`, fails while an open
/// transaction has pending offsets.
pub fn fetch_committed_from<'a>(
    coordinator: &'a Connection,
    group_id: &'a str,
    require_stable: bool,
) -> BoxFuture<'a, Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError>> {
    Box::pin(async move { send(coordinator, group_id, &request(group_id, None, require_stable)).await })
}

async fn send(
    connection: &Connection,
    group_id: &str,
    request: &OffsetFetchRequest,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
    let version = connection.version_up_to::<OffsetFetchRequest>(LAST_NAME_VERSION)?;
    if version < FIRST_VERSION {
        return Err(ClientError::Unsupported { address: connection.address().into(), api: "OffsetFetch v2" });
    }
    parse_response(group_id, connection.send_version(request, version).await?)
}

/// Fills in the fields of all versions; the encoder omits those that the chosen version lacks.
fn request(group_id: &str, partitions: Option<&[TopicPartition]>, require_stable: bool) -> OffsetFetchRequest {
    let by_topic = partitions.map(|partitions| {
        let mut by_topic: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        partitions.iter().for_each(|topic_partition| {
            by_topic.entry(&topic_partition.topic).or_default().push(topic_partition.partition)
        });
        by_topic
    });
    let single = by_topic.as_ref().map(|topics| {
        let topic = |(name, indexes): (&&str, &Vec<i32>)| OffsetFetchRequestTopic {
            name: name.to_string(),
            partition_indexes: indexes.clone(),
        };
        topics.iter().map(topic).collect()
    });
    let batched = by_topic.as_ref().map(|topics| {
        let topic = |(name, indexes): (&&str, &Vec<i32>)| OffsetFetchRequestTopics {
            name: name.to_string(),
            partition_indexes: indexes.clone(),
            ..Default::default()
        };
        topics.iter().map(topic).collect()
    });
    let group = OffsetFetchRequestGroup { group_id: group_id.into(), topics: batched, ..Default::default() };
    OffsetFetchRequest { group_id: group_id.into(), topics: single, groups: vec![group], require_stable }
}

fn parse_response(
    group_id: &str,
    response: OffsetFetchResponse,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
    let context = || format!("the offsets of group {group_id}");
    ClientError::check(context(), response.error_code, None)?;
    let mut found = BTreeMap::new();
    let mut add = |topic: &Arc<str>, partition, code, offset, leader_epoch, metadata: Option<String>| {
        let topic_partition = TopicPartition::new(Arc::clone(topic), partition);
        ClientError::check(format!("{} of {topic_partition}", context()), code, None)?;
        if offset >= 0 {
            found.insert(
                topic_partition,
                CommittedOffset { offset, leader_epoch, metadata: metadata.unwrap_or_default() },
            );
        }
        Ok::<(), ClientError>(())
    };
    for topic in response.topics {
        let name: Arc<str> = topic.name.into();
        for p in topic.partitions {
            add(&name, p.partition_index, p.error_code, p.committed_offset, p.committed_leader_epoch, p.metadata)?;
        }
    }
    for group in response.groups {
        ClientError::check(context(), group.error_code, None)?;
        for topic in group.topics {
            let name: Arc<str> = topic.name.into();
            for p in topic.partitions {
                add(&name, p.partition_index, p.error_code, p.committed_offset, p.committed_leader_epoch, p.metadata)?;
            }
        }
    }
    Ok(found)
}
