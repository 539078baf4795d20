//! Finds the topics that depend on the bucket.

use std::sync::Arc;

use cluster::Cluster;
use state::cluster::PartitionBackup;

/// Returns a topic that has records in tiered storage.
pub(super) fn topic_in_tiered_storage(cluster: &Cluster) -> Option<Arc<str>> {
    find_tiered_topic(cluster, |backup| backup.manifest.is_some())
}

/// Returns a tiered topic with a partition that `is_wanted` accepts.
pub(super) fn find_tiered_topic(cluster: &Cluster, is_wanted: fn(&PartitionBackup) -> bool) -> Option<Arc<str>> {
    let image = cluster.image();
    let tiered = image.partition_backups().filter(|(_, backup)| backup.is_tiered && is_wanted(backup));
    let mut names = tiered.filter_map(|(id, _)| image.topic_by_id(id.topic_id)).map(|topic| &topic.name);
    names.find(|name| cluster.partitions().topic_config(name).local_retention.is_some()).cloned()
}
