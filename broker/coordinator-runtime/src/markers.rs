//! Writes transaction markers to partitions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use coordinators::transaction::{MarkerResult, Partitions};
use foundation::error::{AppendRejection, append_failure};
use futures_util::future::BoxFuture;
use partition::{DurabilityResult, append_markers};
use protocol::ErrorCode;
use state::cluster::{NO_LEADER, OFFSETS_TOPIC};
use storage::TxnMarker;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::partition_errors::each_partition;
use super::transaction::TransactionCoordinators;
use super::txn_rpcs;

/// How long to wait for a transaction marker to commit before returning an error that the caller retries. If the wait
/// were longer, a requesting broker would time out, close its connection and fail all other requests on that
/// connection.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(15);

/// The topic, partition and result of one marker.
type PartitionMarkerResult = (String, i32, MarkerResult);

impl TransactionCoordinators {
    /// Writes a marker to each partition, local or remote. A partition missing from the result may not have received
    /// it.
    pub(super) async fn send_markers(&self, marker: TxnMarker, partitions: &Partitions) -> Vec<PartitionMarkerResult> {
        let (image, mut leaderless) = (self.cluster.image(), 0);
        let (mut results, mut by_leader) = (Vec::new(), BTreeMap::<i32, Partitions>::new());
        for (topic, index) in each_partition(partitions) {
            match image.topic(topic).and_then(|topic| topic.partition(index)).map(|partition| partition.leader) {
                None => results.push((topic.to_owned(), index, MarkerResult::PartitionDeleted)),
                // Leave the partition out of the results, so that the marker is retried once it has a leader.
                Some(NO_LEADER) => leaderless += 1,
                Some(leader) => {
                    by_leader.entry(leader).or_default().entry(topic.to_owned()).or_default().insert(index);
                }
            }
        }
        self.marker_queues.on_attempt(marker.producer_id, leaderless);
        let local = by_leader.remove(&self.cluster.node_id()).unwrap_or_default();
        let send = |(leader, partitions)| {
            tokio::spawn(txn_rpcs::send_markers(Arc::clone(&self.cluster), leader, marker, partitions))
        };
        let remote_sends: Vec<_> = by_leader.into_iter().map(send).collect();
        let mut responses = self.write_local_markers(marker, &local).await;
        for response in remote_sends {
            // If the task panicked, the panic hook has already reported it. Its partitions are left out of the results.
            responses.extend(response.await.unwrap_or_default());
        }
        // No error code shows that a partition was deleted, not even a local one. The retry finds that out.
        results.extend(responses.into_iter().map(|(topic, index, code)| (topic, index, MarkerResult::Response(code))));
        results
    }

    /// Writes a marker to locally led partitions and waits until the written markers are durable.
    ///
    /// Returns an error code per partition: `UNKNOWN_TOPIC_OR_PARTITION` if it does not exist, and `REQUEST_TIMED_OUT`
    /// for all partitions if any of them cannot commit.
    pub fn write_local_markers<'a>(
        &'a self,
        marker: TxnMarker,
        partitions: &'a Partitions,
    ) -> BoxFuture<'a, Vec<(String, i32, ErrorCode)>> {
        Box::pin(async move {
            timeout(COMMIT_TIMEOUT, self.write_and_wait(marker, partitions)).await.unwrap_or_else(|_| {
                let timed_out = |(topic, index): (&str, i32)| (topic.to_owned(), index, ErrorCode::REQUEST_TIMED_OUT);
                each_partition(partitions).map(timed_out).collect()
            })
        })
    }

    async fn write_and_wait(&self, marker: TxnMarker, partitions: &Partitions) -> Vec<(String, i32, ErrorCode)> {
        let mut outcomes = BTreeMap::new();
        let (mut local_partitions, mut topic_partitions, mut group_markers) = (Vec::new(), Vec::new(), Vec::new());
        for (topic, index) in each_partition(partitions).map(|(topic, index)| (topic.to_owned(), index)) {
            if topic == OFFSETS_TOPIC {
                // Write the marker through the group coordinator: it is the only writer of this log, and transactional
                // offsets take effect when it applies the marker.
                match self.groups.submit_marker(index, marker).await {
                    Ok(response) => group_markers.push((index, response)),
                    Err(code) => drop(outcomes.insert((topic, index), code)),
                }
                continue;
            }
            match self.cluster.partitions().leader_by_name(&topic, index) {
                // The transaction wrote to a deleted topic of the same name. This code tells a coordinator to skip it.
                Ok(partition) if partition.is_mirrored() => {
                    outcomes.insert((topic, index), ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT);
                }
                Ok(partition) => {
                    local_partitions.push(partition);
                    topic_partitions.push((topic, index));
                }
                Err(code) => drop(outcomes.insert((topic, index), code)),
            }
        }
        let written = append_markers(local_partitions.clone(), marker).await;
        for ((topic_partition, partition), appended) in topic_partitions.into_iter().zip(&local_partitions).zip(written)
        {
            let code = match appended {
                Ok(durable) => await_commit(durable).await,
                Err(error) => append_failure(partition, &AppendRejection::Log(error)).code,
            };
            outcomes.insert(topic_partition, code);
        }
        for (index, response) in group_markers {
            let code = match response.await {
                Ok(Ok(())) => ErrorCode::NONE,
                Ok(Err(code)) | Err(code) => code,
            };
            outcomes.insert((OFFSETS_TOPIC.to_owned(), index), code);
        }
        outcomes.into_iter().map(|((topic, index), code)| (topic, index, code)).collect()
    }
}

async fn await_commit(durable: oneshot::Receiver<DurabilityResult>) -> ErrorCode {
    match durable.await {
        Ok(Ok(())) => ErrorCode::NONE,
        Ok(Err(code)) => code,
        // The partition was dropped: it was deleted, or the broker is stopping.
        Err(_) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}
