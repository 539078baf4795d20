//! Takes a follower out of the ISR when it cannot append, because acks=all waits for every ISR member.
//!
//! The fetcher reports each failed append, not only the first: the proposal to leave the ISR can be lost, and the
//! leader can add the follower to the ISR again.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;

use cluster::Cluster;
use partition::PartitionKey;
use state::cluster::{Image, MetadataVersion, PartitionId};
use storage::{AppendError, StorageError};
use tokio::task::JoinHandle;

use super::disk_failover::{PARTITIONS_PER_COMMAND, propose_resignation};
use super::replica_reports::partition_id;

/// A partition whose fetched records could not be appended.
pub(super) struct FailedAppend {
    partition: PartitionId,
    is_disk_full: bool,
}

impl FailedAppend {
    pub(super) fn new(key: PartitionKey, error: &AppendError) -> FailedAppend {
        let is_disk_full = matches!(
            error,
            AppendError::Storage(StorageError::Io { source, .. }) if source.kind() == ErrorKind::StorageFull
        );
        FailedAppend { partition: partition_id(key), is_disk_full }
    }

    /// Whether this follower should ask to leave the ISR.
    ///
    /// A replica that leaves at its own request does not join the eligible leader replicas (ELR), whereas one that the
    /// leader removes does. A replica whose disk is merely full has an intact log and should remain electable. So if
    /// its leaving would take the ISR below the minimum size, it waits for the leader to remove it. Waiting costs
    /// nothing, because acks=all writes fail either way.
    fn should_resign(&self, image: &Image, node_id: i32) -> bool {
        let Some(topic) = image.topic_by_id(self.partition.topic_id) else { return false };
        let Some(state) = topic.partition(self.partition.partition) else { return false };
        let keeps_min_isr = state.isr.len() > state.min_isr(image.min_insync_replicas(&topic.name));
        state.leader != node_id && image.has_fallback_replica(state, node_id) && (keeps_min_isr || !self.is_disk_full)
    }
}

/// Sends a replica fetcher's requests to the controller to remove this broker from ISRs. At most one is in flight.
#[derive(Default)]
pub(super) struct Resignations {
    in_flight: Option<JoinHandle<()>>,
}

impl Resignations {
    /// Asks the controller to remove this replica from the ISRs, without waiting for the result. If a proposal is
    /// skipped or fails, the next fetch reports the failed append again.
    pub(super) fn propose(&mut self, cluster: &Arc<Cluster>, failures: &[FailedAppend]) {
        if failures.is_empty() || self.in_flight.as_ref().is_some_and(|task| !task.is_finished()) {
            return;
        }
        let image = cluster.image();
        let resigning = failures.iter().filter(|failure| failure.should_resign(&image, cluster.node_id()));
        let mut by_kind = BTreeMap::<bool, Vec<PartitionId>>::new();
        for failure in resigning {
            // Disks of one size fill together, so another follower may be resigning too.
            let keeps_min_isr = failure.is_disk_full && image.metadata_version() >= MetadataVersion::V4;
            by_kind.entry(keeps_min_isr).or_default().push(failure.partition);
        }
        if by_kind.is_empty() {
            return;
        }
        let cluster = Arc::clone(cluster);
        self.in_flight = Some(tokio::spawn(async move {
            for (keeps_min_isr, partitions) in by_kind {
                for partitions in partitions.chunks(PARTITIONS_PER_COMMAND) {
                    if propose_resignation(&cluster, partitions, keeps_min_isr).await.is_err() {
                        return;
                    }
                }
            }
        }));
    }
}

#[cfg(test)]
mod tests {
    use partition::fixture::register_broker;
    use protocol::Uuid;
    use state::cluster::{BrokerIncarnation, Command, NewTopic};

    use super::*;

    /// Brokers 1 to 3 share one partition, which broker 1 leads.
    fn image_with_partition(topic_id: Uuid) -> Image {
        let mut image = Image::default();
        for broker_id in 1..=3 {
            register_broker(&mut image, broker_id);
        }
        let configs = [("min.insync.replicas".to_owned(), "2".to_owned())].into_iter().collect();
        let topic = NewTopic {
            name: "orders".into(),
            id: topic_id,
            assignments: vec![vec![1, 2, 3]],
            configs,
            ..Default::default()
        };
        assert!(image.apply(&Command::CreateTopics(vec![topic])).into_items()[0].is_ok());
        image
    }

    #[test]
    fn full_follower_resigns_only_while_the_isr_can_spare_it() {
        let topic_id = Uuid::from_random([9; 16]).unwrap();
        let mut image = image_with_partition(topic_id);
        let failure = |kind: ErrorKind| {
            let error = StorageError::Io { operation: "write", path: "orders-0".into(), source: kind.into() };
            FailedAppend::new((topic_id, 0), &error.into())
        };
        let (full, broken) = (failure(ErrorKind::StorageFull), failure(ErrorKind::Other));
        assert_eq!([1, 2, 3].map(|node_id| full.should_resign(&image, node_id)), [false, true, true]);

        let both_resign = [3, 2].map(|broker_id| {
            let replica = BrokerIncarnation { broker_id, broker_epoch: image.broker(broker_id).unwrap().epoch };
            let command = Command::GiveUpPartitions { replica, partitions: vec![full.partition], keeps_min_isr: true };
            image.apply(&command).into_items()[0].is_ok()
        });
        assert_eq!(both_resign, [true, false]);
        assert!(!full.should_resign(&image, 3), "it has left the ISR");
        assert!(!full.should_resign(&image, 2), "it must stay an eligible leader");
        assert!(broken.should_resign(&image, 2));
    }
}
