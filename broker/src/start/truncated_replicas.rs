//! Finishes crash recovery by telling the controller which replicas it may have shortened, which would not
//! recognize the retry of a tiered batch, and which were rolled back to when their partition was tiered.

use std::sync::Arc;

use cluster::{Cluster, raise_metadata_version};
use partition::Partition;
use state::cluster::{Image, Loss, MetadataVersion};
use tracing::{debug, warn};

use super::BrokerError;
use super::registration::{replicated_partitions, report_loss};

/// Call this after the logs are open and before the broker is unfenced, so that no election trusts such a replica.
pub(super) async fn report(cluster: &Arc<Cluster>) -> Result<(), BrokerError> {
    let (quorum, partitions) = (cluster.quorum(), cluster.partitions());
    let image = quorum.image();
    let mut truncated: Vec<_> =
        image.topics().flat_map(|topic| replicated_partitions(topic, cluster.node_id())).collect();
    truncated.retain(|local| {
        let dir = partitions.dir_of((local.topic_id, local.partition.index));
        let open = partitions.get_open(local.topic_id, local.partition.index);
        let lacks_producers = open.is_some_and(|open| lacks_tiered_producers(&open));
        if lacks_producers {
            warn!(partition = %local.partition, "the producer snapshot is missing or damaged; getting it from another replica; check the disk");
        }
        lacks_producers || dir.is_some_and(|dir| dir.log_dir.was_truncated(&local.partition))
    });
    // If the controller cannot raise the version, the election rules of version 1 apply.
    if !truncated.is_empty()
        && raise_metadata_version(quorum, MetadataVersion::V2, "this broker may have lost records").await.is_ok()
    {
        report_loss(quorum, cluster.incarnation(), truncated, Loss::Unflushed).await?;
    }
    report_tiered_copies(cluster, &image).await?;
    for dir in partitions.dirs().iter().filter(|dir| dir.is_online()) {
        // After a failure, as on a full disk, the next start only assumes more than happened.
        if let Err(error) = dir.log_dir.forget_truncations().and_then(|()| dir.log_dir.record_boot_id()) {
            debug!(%error, "cannot record that recovery has finished");
        }
    }
    Ok(())
}

/// The other replicas would take the start of such a log for a deletion.
async fn report_tiered_copies(cluster: &Cluster, image: &Image) -> Result<(), BrokerError> {
    let mut copies: Vec<_> = image.topics().flat_map(|topic| replicated_partitions(topic, cluster.node_id())).collect();
    copies.retain(|local| {
        let open = cluster.partitions().get_open(local.topic_id, local.partition.index);
        open.is_some_and(|open| open.predates_tier_exit())
    });
    for local in &copies {
        warn!(partition = %local.partition, "the log is a copy from when the topic was tiered; missing records will be fetched from other brokers");
    }
    report_loss(cluster.quorum(), cluster.incarnation(), copies, Loss::Partial).await
}

fn lacks_tiered_producers(partition: &Partition) -> bool {
    if partition.tier().is_none()
        && let Err(error) = partition.log().accept_producers()
    {
        debug!(%partition, %error, "cannot record that no producer state is missing");
    }
    partition.log().lacks_tiered_producers()
}
