//! Offline partitions that have no other replica to be repaired from, or to fail over to.

use std::sync::Arc;
use std::time::Duration;

use foundation::mutex::lock;
use futures_util::future::BoxFuture;
use state::cluster::Topic;
use storage::TopicPartition;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::info;

use super::log_repair::{is_damage, topic_partition};
use crate::{PartitionKey, Partitions};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Opens logs again that failed to open for a reason that may pass, until `stop` changes. Sleeps while there are none.
pub fn run_open_retries(partitions: Arc<Partitions>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        loop {
            let due = async {
                partitions.repairs.retry_due.notified().await;
                sleep(RETRY_INTERVAL).await;
            };
            tokio::select! {
                () = due => {}
                _ = stop.changed() => return,
            }
            partitions.run_disk_work(Partitions::retry_opening).await;
        }
    })
}

impl Partitions {
    /// Opens the only replicas again whose files are not known to be damaged. Blocks on the disk.
    fn retry_opening(&self) {
        let keys = std::mem::take(&mut *lock(&self.repairs.retryable));
        for key in keys {
            let _image_lock = lock(&self.last_applied);
            let image = self.image();
            let is_only_replica =
                |topic: &&Arc<Topic>| topic.partition(key.1).is_some_and(|state| state.replicas.len() == 1);
            let topic = image.topic_by_id(key.0).filter(is_only_replica);
            let Some(topic) = topic.filter(|_| self.offline.contains_key(&key) && !self.is_dir_offline(key)) else {
                continue;
            };
            match self.try_open_log(topic, key.1) {
                Ok(partition) => {
                    self.offline.remove(&key);
                    info!(%partition, "partition online again: its log has opened");
                    self.replication_queues().notify_leaders_changed();
                }
                Err(error) if is_damage(&error) => self.mark_offline(topic, key.1, &error),
                Err(_) => {
                    lock(&self.repairs.retryable).insert(key);
                    self.repairs.retry_due.notify_one();
                }
            }
        }
    }

    /// The partitions whose only replica is here and offline, although its directory works. The metadata does not show that.
    pub fn offline_only_replicas(&self) -> Vec<TopicPartition> {
        let image = self.image();
        let stopped =
            self.all().into_iter().filter(|partition| partition.is_offline()).map(|partition| partition.key());
        let keys = self.offline_replicas().into_keys().chain(stopped).filter(|key| !self.is_dir_offline(*key));
        let name = |(topic_id, index): PartitionKey| {
            let topic = image.topic_by_id(topic_id)?;
            (topic.partition(index)?.replicas.len() == 1).then(|| topic_partition(topic, index))
        };
        keys.filter_map(name).collect()
    }
}
