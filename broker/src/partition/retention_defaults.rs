//! Limits a broker's retention defaults to what a majority of a partition's replicas would apply.
//!
//! A topic's own settings are in the metadata, but defaults can come from each broker's file. One wrong file would otherwise
//! delete the records of every replica once that broker leads.

use std::collections::BTreeMap;

use state::cluster::Image;
use storage::LogConfig;

use super::{Partition, Partitions};
use crate::config::VolumeShare;
use crate::mutex::lock;

/// Total size limits count as the same up to this factor, because brokers' disks differ.
const LIMIT_FACTOR_MAX: u64 = 2;

/// The settings by which a broker removes records of topics that have none of their own. The default removes nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RetentionDefaults {
    /// Whether `log.cleanup.policy` has `compact`.
    pub(crate) compacts: bool,
    /// `log.retention.ms` or its synonyms.
    pub(crate) age_ms: Option<u64>,
    /// `log.retention.bytes`.
    pub(crate) size_bytes: Option<u64>,
    /// `ottla.log.retention.total.bytes`.
    pub(crate) total_limit: Option<VolumeShare>,
}

/// What a broker knows of the cluster's defaults. Empty on a standalone node.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct KnownDefaults {
    /// Includes this broker.
    pub(crate) by_broker: BTreeMap<i32, RetentionDefaults>,
    /// What to assume of any other broker; `None` if it does not count.
    pub(crate) others: Option<RetentionDefaults>,
}

impl Partitions {
    pub(crate) fn set_retention_defaults(&self, defaults: KnownDefaults) {
        let mut known = lock(&self.shared.retention_defaults);
        if *known != defaults {
            *known = defaults;
            self.dirs().iter().for_each(|dir| dir.total_retention.request_check());
        }
    }
}

impl Partition {
    pub(super) fn note_replicas(&self, replicas: &[i32]) {
        replicas.clone_into(&mut lock(&self.replicas));
    }

    /// This broker's defaults, and those of all replicas that count. `None` on a standalone node.
    fn retention_defaults(&self) -> Option<(RetentionDefaults, Vec<RetentionDefaults>)> {
        let known = lock(&self.shared.retention_defaults);
        let own = *known.by_broker.get(&self.shared.replication_queues.node_id)?;
        Some((
            own,
            lock(&self.replicas).iter().filter_map(|id| known.by_broker.get(id).copied().or(known.others)).collect(),
        ))
    }

    /// Whether a majority of the replicas has defaults for which `agrees(own, theirs)` holds.
    fn is_agreed(&self, agrees: impl Fn(&RetentionDefaults, &RetentionDefaults) -> bool) -> bool {
        self.retention_defaults()
            .is_none_or(|(own, all)| all.iter().filter(|theirs| agrees(&own, theirs)).count() * 2 > all.len())
    }

    /// Returns `retention.ms` and `retention.bytes`. One that is this broker's default is raised to what a majority has.
    pub(crate) fn agreed_retention(&self, topic: &LogConfig) -> (Option<u64>, Option<u64>) {
        let Some((own, all)) = self.retention_defaults() else { return (topic.retention_ms, topic.retention_bytes) };
        let agreed = |value: Option<u64>, default: fn(&RetentionDefaults) -> Option<u64>| {
            let mut limits: Vec<u64> = all.iter().map(|theirs| default(theirs).unwrap_or(u64::MAX)).collect();
            limits.sort_unstable();
            let majority = limits.get(limits.len() / 2).copied().filter(|_| value == default(&own));
            value.map(|value| value.max(majority.unwrap_or(0))).filter(|value| *value < u64::MAX)
        };
        (
            agreed(topic.retention_ms, |defaults| defaults.age_ms),
            agreed(topic.retention_bytes, |defaults| defaults.size_bytes),
        )
    }

    /// Whether a `cleanup.policy` with `compact` is the cluster's, and not just this broker's default.
    pub(super) fn may_compact(&self, image: &Image) -> bool {
        let is_topic_setting =
            image.topic_configs(self.topic()).is_some_and(|configs| configs.contains_key("cleanup.policy"));
        is_topic_setting || self.is_internal() || self.is_agreed(|_, theirs| theirs.compacts)
    }

    /// Whether most replicas' brokers have a total size limit like this broker's, or a lower one.
    pub(super) fn is_total_limit_agreed(&self) -> bool {
        self.is_agreed(|own, theirs| match (own.total_limit, theirs.total_limit) {
            (Some(VolumeShare::Bytes(own)), Some(VolumeShare::Bytes(theirs))) => theirs / LIMIT_FACTOR_MAX <= own,
            (Some(VolumeShare::Percent(own)), Some(VolumeShare::Percent(theirs))) => {
                u64::from(theirs) / LIMIT_FACTOR_MAX <= u64::from(own)
            }
            // Either limits of different kinds, or a limit that was set a moment ago and is not compared yet.
            _ => false,
        })
    }
}
