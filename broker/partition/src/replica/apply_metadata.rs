//! Applies metadata images to local partitions, setting their roles and configs. Also tracks the broker's lease.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use config::BrokerConfig;
use foundation::mutex::lock;
use state::cluster::{Change, Image, Topic, changes};
use tokio::time::Instant;
use tracing::{error, warn};

use crate::registry::ANY_BROKER_EPOCH;
use crate::{Partition, Partitions};

impl Partitions {
    /// Applies a new image: deletes logs that no longer belong on this broker, assigns roles and applies config
    /// changes. Blocks on the disk. Requests see the new state on return. The caller must pass images in order.
    ///
    /// Returns whether any log was deleted; [`Partitions::remove_deleted`] then removes the files.
    pub fn apply_image(&self, image: Arc<Image>, config: Arc<BrokerConfig>) -> bool {
        let mut last_applied = lock(&self.last_applied);
        self.shared.replication_queues.set_lag_max_ms(config.replica_lag_time_max_ms);
        self.image.store(Arc::clone(&image));
        self.remote().inspect(|remote| remote.configure(&config.backup));
        self.config.store(config);
        let any_deleted = self.assign_roles(&image, &mut last_applied);
        self.offline.retain(|(id, index), _| {
            let state = image.topic_by_id(*id).and_then(|topic| topic.partition(*index));
            state.is_some_and(|state| state.replicas.contains(&self.node_id))
        });
        self.dirs().iter().for_each(|dir| dir.total_retention.request_check());
        any_deleted
    }

    /// Applies the differences between `last_applied` and `image` to the partitions. Returns whether any was deleted.
    pub(crate) fn assign_roles(&self, image: &Arc<Image>, last_applied: &mut Option<Arc<Image>>) -> bool {
        if !self.has_this_incarnation(image) {
            return false;
        }
        let mut any_deleted = false;
        if last_applied.is_none() {
            // The logs were opened using an image from before this broker registered, so some may belong to topics that
            // have since been deleted.
            let is_deleted = |partition: &Arc<Partition>| image.topic_by_id(partition.key().0).is_none();
            for partition in self.all().iter().filter(|partition| is_deleted(partition)) {
                self.delete_damaged_copies(partition.key().0);
                self.delete(image, partition);
                any_deleted = true;
            }
        }
        let before = last_applied.replace(Arc::clone(image)).unwrap_or_default();
        let (mut configs_changed, mut brokers_changed) = (false, false);
        let changes = changes(&before, image);
        let is_topic_change =
            |change: &Change| !matches!(change, Change::ConfigsChanged { .. } | Change::BrokerChanged(_));
        if changes.iter().any(is_topic_change) {
            self.count_progress();
            // A replica that cannot be placed now is placed when its log is opened, which also reports the error.
            if let Err(error) = self.place_replicas(image) {
                warn!(%error, "failed to record the log directories of new replicas; check the disk");
            }
        }
        for change in changes {
            match change {
                Change::TopicDeleted(topic) => {
                    any_deleted |= self.delete_damaged_copies(topic.id);
                    for partition in (0..topic.partition_count()).filter_map(|index| self.get_open(topic.id, index)) {
                        self.delete(image, &partition);
                        any_deleted = true;
                    }
                }
                Change::TopicCreated(topic) | Change::TopicChanged { new: topic, .. } => {
                    any_deleted |= self.apply_topic(image, &topic);
                }
                Change::ConfigsChanged { .. } => configs_changed = true,
                Change::BrokerChanged(_) => brokers_changed = true,
            }
        }
        any_deleted |= self.apply_backup_changes(&before, image);
        if configs_changed {
            self.configure_all(image);
        }
        if configs_changed || brokers_changed {
            // Refresh the replicated partitions that this broker leads: a broker change can affect which replicas may
            // be in the ISR, and a config change can affect `min.insync.replicas`.
            for partition in self.all().iter().filter(|partition| partition.is_leader() && partition.is_replicated()) {
                if let Some(topic) = image.topic_by_id(partition.key().0) {
                    self.assign_role(image, topic, partition);
                }
            }
        }
        self.shared.replication_queues.notify_leaders_changed();
        any_deleted
    }

    /// Updates what has been uploaded, and assigns roles to the replicas that have been restored. Returns whether any
    /// partition was deleted.
    fn apply_backup_changes(&self, before: &Image, image: &Image) -> bool {
        let changed =
            image.changed_backups(before).into_iter().filter_map(|id| self.get_open(id.topic_id, id.partition));
        changed.for_each(|partition| self.apply_backup_state(image, &partition));
        let newest_point = |image: &Image| image.backup().and_then(|backup| backup.newest_point);
        if newest_point(image).is_some() && newest_point(image) != newest_point(before) {
            self.all().iter().for_each(|partition| partition.on_restore_point_completed());
        }
        let restored = before
            .topic_restores()
            .map(|(id, _)| *id)
            .filter(|id| before.is_restoring(*id, self.node_id) && !image.is_restoring(*id, self.node_id));
        restored
            .filter_map(|id| image.topic_by_id(id))
            .fold(false, |any_deleted, topic| self.apply_topic(image, topic) | any_deleted)
    }

    fn configure_all(&self, image: &Image) {
        let mut configs = BTreeMap::new();
        for partition in self.all() {
            let Some(topic) = image.topic_by_id(partition.key().0) else { continue };
            let config = configs
                .entry(topic.name.clone())
                .or_insert_with(|| self.config.load().topic_config(image.topic_configs(&topic.name)));
            partition.configure(config);
        }
    }

    /// Returns whether any of the topic's partitions was deleted locally.
    fn apply_topic(&self, image: &Image, topic: &Arc<Topic>) -> bool {
        let mut any_deleted = false;
        for (index, state) in (0..).zip(&topic.partitions) {
            let key = (topic.id, index);
            let is_local_replica = state.replicas.contains(&self.node_id);
            match self.get_open(topic.id, index) {
                Some(partition) if is_local_replica => self.assign_role(image, topic, &partition),
                Some(partition) => {
                    self.delete(image, &partition);
                    any_deleted = true;
                }
                // Open a replicated log now. Logs are otherwise opened by the first client request, but replication
                // cannot wait for that.
                None if is_local_replica && state.replicas.len() > 1 && !self.offline.contains_key(&key) => {
                    // `open_log` logs and records any error.
                    let _ = self.open_log(topic, index);
                }
                None => {}
            }
        }
        any_deleted
    }

    fn apply_backup_state(&self, image: &Image, partition: &Partition) {
        if partition.apply_backup_state(image) && partition.check_missed_tier_exit(image) {
            self.request_refetch(partition, "has missed the end of tiered storage, and lacks records that were there");
        }
    }

    /// Applies the image's leader, epoch and ISR to a partition.
    pub(crate) fn assign_role(&self, image: &Image, topic: &Topic, partition: &Arc<Partition>) {
        let (_, index) = partition.key();
        self.apply_backup_state(image, partition);
        if image.is_restoring(topic.id, self.node_id) {
            return;
        }
        let Some(state) = topic.partition(index).filter(|_| self.has_this_incarnation(image)) else { return };
        if let Err(error) = partition.apply_state(image, topic, state) {
            error!(%partition, %error, "failed to become leader: cannot start the leader epoch; check the disk");
        }
    }

    /// Whether the image contains the registration of this broker incarnation.
    fn has_this_incarnation(&self, image: &Image) -> bool {
        let broker_epoch = self.broker_epoch();
        broker_epoch == ANY_BROKER_EPOCH
            || image.broker(self.node_id).is_some_and(|broker| broker.epoch == broker_epoch)
    }

    /// Records the epoch of this broker's registration. Metadata images without that registration describe an earlier
    /// incarnation of the broker, so it takes no leader or follower roles from them.
    pub fn set_broker_epoch(&self, broker_epoch: i64) {
        self.broker_epoch.store(broker_epoch, Ordering::Release);
    }

    /// The epoch of this broker's registration.
    pub fn broker_epoch(&self) -> i64 {
        self.broker_epoch.load(Ordering::Acquire)
    }

    /// Extends the lease, this broker's time-limited right to act as a partition leader, to `until_ms` on
    /// [`Partitions::clock`]. After that the controller may have moved leadership, so a paused or partitioned broker
    /// stops acting as leader. If this is never called, as on a single node, the lease is unlimited.
    pub fn renew_lease(&self, until_ms: u64) {
        self.lease_until_ms.store(until_ms, Ordering::Release);
    }

    /// When the lease expires unless it is renewed; `None` on a single node.
    pub fn lease_end(&self) -> Option<Instant> {
        let until_ms = self.lease_until_ms.load(Ordering::Acquire);
        (until_ms != u64::MAX).then(|| self.clock().instant_at(until_ms))
    }

    /// The time since the lease expired; 0 while it is valid.
    pub fn lease_expired_ms(&self) -> u64 {
        match self.lease_until_ms.load(Ordering::Acquire) {
            u64::MAX => 0,
            until_ms => self.clock().monotonic_ms().saturating_sub(until_ms),
        }
    }

    /// Whether this broker's lease, its time-limited right to act as a partition leader, is valid.
    pub fn has_lease(&self) -> bool {
        let until_ms = self.lease_until_ms.load(Ordering::Acquire);
        until_ms == u64::MAX || self.clock().monotonic_ms() < until_ms
    }
}
