//! Writes transaction markers to partitions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use protocol::ErrorCode;
use state::cluster::{NO_LEADER, OFFSETS_TOPIC};
use state::transaction::{MarkerResult, Partitions};
use storage::TxnMarker;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::admission::each_partition;
use super::elsewhere;
use super::transaction::Transactions;
use crate::error::{AppendRefusal, append_failure};
use crate::partition::{Durable, append_markers};

/// How long to wait for a marker to commit; the caller retries. After a longer wait, a remote caller would close the
/// connection and fail all other requests on it.
const PATIENCE: Duration = Duration::from_secs(15);

/// The topic, partition and result of one marker.
type Told = (String, i32, MarkerResult);

impl Transactions {
    /// Writes a marker to each partition, local or remote. A partition missing from the result may not have received
    /// it.
    pub(super) async fn tell_partitions(&self, marker: TxnMarker, partitions: &Partitions) -> Vec<Told> {
        let image = self.cluster.image();
        let (mut told, mut by_leader) = (Vec::new(), BTreeMap::<i32, Partitions>::new());
        for (topic, index) in each_partition(partitions) {
            match image.topic(topic).and_then(|topic| topic.partition(index)).map(|partition| partition.leader) {
                None => told.push((topic.to_owned(), index, MarkerResult::PartitionDeleted)),
                // Retried once the partition has a leader.
                Some(NO_LEADER) => {}
                Some(leader) => {
                    by_leader.entry(leader).or_default().entry(topic.to_owned()).or_default().insert(index);
                }
            }
        }
        let here = by_leader.remove(&self.cluster.node_id()).unwrap_or_default();
        let send = |(leader, partitions)| {
            tokio::spawn(elsewhere::send_markers(Arc::clone(&self.cluster), leader, marker, partitions))
        };
        let elsewhere: Vec<_> = by_leader.into_iter().map(send).collect();
        told.extend(self.write_markers(marker, &here).await.into_iter().map(|(topic, index, code)| {
            let result = match code {
                // This came from the current local metadata, so the partition is really gone.
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => MarkerResult::PartitionDeleted,
                code => MarkerResult::Response(code),
            };
            (topic, index, result)
        }));
        for answer in elsewhere {
            // The panic hook has already reported any panic.
            let written = answer.await.unwrap_or_default();
            told.extend(written.into_iter().map(|(topic, index, code)| (topic, index, MarkerResult::Response(code))));
        }
        told
    }

    /// Writes a marker to locally led partitions and waits until the written markers are durable.
    ///
    /// Returns an error code per partition: `UNKNOWN_TOPIC_OR_PARTITION` if it does not exist, and `REQUEST_TIMED_OUT`
    /// for all partitions if any of them cannot commit.
    pub(crate) async fn write_markers(
        &self,
        marker: TxnMarker,
        partitions: &Partitions,
    ) -> Vec<(String, i32, ErrorCode)> {
        timeout(PATIENCE, self.write_and_wait(marker, partitions)).await.unwrap_or_else(|_| {
            let late = |(topic, index): (&str, i32)| (topic.to_owned(), index, ErrorCode::REQUEST_TIMED_OUT);
            each_partition(partitions).map(late).collect()
        })
    }

    async fn write_and_wait(&self, marker: TxnMarker, partitions: &Partitions) -> Vec<(String, i32, ErrorCode)> {
        let mut outcomes = BTreeMap::new();
        let (mut logs, mut places, mut of_groups) = (Vec::new(), Vec::new(), Vec::new());
        for (topic, index) in each_partition(partitions).map(|(topic, index)| (topic.to_owned(), index)) {
            if topic == OFFSETS_TOPIC {
                // The group coordinator is the log's only writer, and offsets take effect when it applies the marker.
                match self.groups.submit_marker(index, marker).await {
                    Ok(answer) => of_groups.push((index, answer)),
                    Err(code) => drop(outcomes.insert((topic, index), code)),
                }
                continue;
            }
            match self.cluster.partitions().leader_by_name(&topic, index) {
                Ok(partition) => {
                    logs.push(partition);
                    places.push((topic, index));
                }
                Err(code) => drop(outcomes.insert((topic, index), code)),
            }
        }
        let written = append_markers(logs.clone(), marker).await;
        for ((place, partition), marked) in places.into_iter().zip(&logs).zip(written) {
            let code = match marked {
                Ok(durable) => durability(durable).await,
                Err(error) => append_failure(partition, &AppendRefusal::Log(error)).code,
            };
            outcomes.insert(place, code);
        }
        for (index, answer) in of_groups {
            let code = match answer.await {
                Ok(Ok(())) => ErrorCode::NONE,
                Ok(Err(code)) | Err(code) => code,
            };
            outcomes.insert((OFFSETS_TOPIC.to_owned(), index), code);
        }
        outcomes.into_iter().map(|((topic, index), code)| (topic, index, code)).collect()
    }
}

async fn durability(durable: oneshot::Receiver<Durable>) -> ErrorCode {
    match durable.await {
        Ok(Ok(())) => ErrorCode::NONE,
        Ok(Err(code)) => code,
        // The partition was dropped: it was deleted, or the broker is stopping.
        Err(_) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}
