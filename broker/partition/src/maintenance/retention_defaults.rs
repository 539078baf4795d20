//! Limits a broker's retention defaults to what a majority of a partition's replicas would apply.
//!
//! A topic's own settings are in the metadata, but defaults can come from each broker's file. One wrong file would otherwise
//! delete the records of every replica once that broker leads.

use std::collections::BTreeMap;
use std::sync::Arc;

use config::VolumeShare;
use foundation::mutex::lock;
use state::cluster::Image;
use storage::LogConfig;

use crate::{Partition, Partitions};

/// Total size limits count as the same up to this factor, because brokers' disks differ.
const LIMIT_FACTOR_MAX: u64 = 2;

/// The settings by which a broker removes records of topics that have none of their own. The default removes nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetentionDefaults {
    /// Whether `log.cleanup.policy` has `compact`.
    pub compacts: bool,
    /// `log.retention.ms` or its synonyms.
    pub age_ms: Option<u64>,
    /// `log.retention.bytes`.
    pub size_bytes: Option<u64>,
    /// `ottla.log.retention.total.bytes`.
    pub total_limit: Option<VolumeShare>,
}

/// What a member of a cluster knows of the brokers' defaults.
#[derive(Debug, PartialEq, Eq)]
pub struct KnownDefaults {
    pub own: RetentionDefaults,
    /// Lacks the brokers that have been down since this one started.
    pub others: BTreeMap<i32, RetentionDefaults>,
}

impl KnownDefaults {
    /// Returns the defaults of a partition's replicas on other brokers. One that is unknown is assumed to have what all known
    /// ones have, and otherwise to keep everything. That holds on a full disk too, which costs only availability.
    fn of_replicas(&self, broker_ids: &[i32]) -> Vec<RetentionDefaults> {
        let assumed = || match self.others.values().next() {
            Some(first) if self.others.values().all(|other| other == first) => *first,
            _ => RetentionDefaults::default(),
        };
        broker_ids.iter().map(|id| self.others.get(id).copied().unwrap_or_else(assumed)).collect()
    }

    /// What a majority of this broker and the others would apply. Unless all known ones agree, an unknown one keeps everything:
    /// assuming more would let one other broker outvote this one.
    fn of_majority(&self, broker_ids: &[i32]) -> RetentionDefaults {
        let is_unanimous = !self.others.is_empty() && self.others.values().all(|other| *other == self.own);
        let assumed = if is_unanimous { self.own } else { RetentionDefaults::default() };
        let others = broker_ids.iter().map(|id| self.others.get(id).copied().unwrap_or(assumed));
        let all: Vec<_> = others.chain([self.own]).collect();
        let compacts = all.iter().filter(|defaults| defaults.compacts).count() * 2 > all.len();
        // Without a majority for compaction, the limits of a broker that compacts may never have applied.
        let limit = |of: fn(&RetentionDefaults) -> Option<u64>| {
            majority_limit(all.iter().map(|defaults| of(defaults).filter(|_| compacts || !defaults.compacts)))
                .filter(|limit| *limit < u64::MAX)
        };
        let (age_ms, size_bytes) = (limit(|defaults| defaults.age_ms), limit(|defaults| defaults.size_bytes));
        RetentionDefaults { compacts, age_ms, size_bytes, total_limit: None }
    }
}

/// The lowest limit that a majority does not exceed. A missing limit counts as the maximum.
fn majority_limit(limits: impl Iterator<Item = Option<u64>>) -> Option<u64> {
    let mut limits: Vec<u64> = limits.map(|limit| limit.unwrap_or(u64::MAX)).collect();
    limits.sort_unstable();
    limits.get(limits.len() / 2).copied()
}

impl Partitions {
    /// The defaults that a majority of all brokers would apply. `None` on a standalone node.
    pub fn majority_retention_defaults(&self) -> Option<RetentionDefaults> {
        let known = lock(&self.shared.retention_defaults).clone()?;
        let image = self.image();
        let others: Vec<i32> =
            image.brokers().map(|broker| broker.broker_id).filter(|id| *id != self.node_id).collect();
        Some(known.of_majority(&others))
    }

    pub fn set_retention_defaults(&self, defaults: KnownDefaults) {
        let mut known = lock(&self.shared.retention_defaults);
        if known.as_deref() != Some(&defaults) {
            *known = Some(Arc::new(defaults));
            self.dirs().iter().for_each(|dir| dir.total_retention.request_check());
        }
    }
}

impl Partition {
    pub(crate) fn note_replicas(&self, replicas: &[i32]) {
        replicas.clone_into(&mut lock(&self.replicas));
    }

    /// This broker's defaults, and those of all replicas that count. `None` on a standalone node.
    fn retention_defaults(&self) -> Option<(RetentionDefaults, Vec<RetentionDefaults>)> {
        let known = lock(&self.shared.retention_defaults).clone()?;
        let (own, others): (Vec<i32>, Vec<i32>) =
            lock(&self.replicas).iter().partition(|id| **id == self.shared.replication_queues.node_id);
        let mut all = known.of_replicas(&others);
        all.extend(own.iter().map(|_| known.own));
        Some((known.own, all))
    }

    /// Whether a majority of the replicas has defaults for which `agrees(own, theirs)` holds.
    fn is_agreed(&self, agrees: impl Fn(&RetentionDefaults, &RetentionDefaults) -> bool) -> bool {
        self.retention_defaults()
            .is_none_or(|(own, all)| all.iter().filter(|theirs| agrees(&own, theirs)).count() * 2 > all.len())
    }

    /// Returns `retention.ms` and `retention.bytes` as they apply now. One that is this broker's default is raised to what
    /// a majority has.
    pub fn agreed_retention(&self, topic: &LogConfig) -> (Option<u64>, Option<u64>) {
        if self.follows_source_start() {
            return (None, None);
        }
        let retention_ms = topic.retention_ms.filter(|_| !self.is_retention_held());
        let Some((own, all)) = self.retention_defaults() else { return (retention_ms, topic.retention_bytes) };
        let agreed = |value: Option<u64>, default: fn(&RetentionDefaults) -> Option<u64>| {
            let majority = majority_limit(all.iter().map(default)).filter(|_| value == default(&own));
            value.map(|value| value.max(majority.unwrap_or(0))).filter(|value| *value < u64::MAX)
        };
        (
            agreed(retention_ms, |defaults| defaults.age_ms),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_of_one_broker_is_not_taken_for_the_clusters() {
        let usual = RetentionDefaults { age_ms: Some(7), ..RetentionDefaults::default() };
        let wrong = RetentionDefaults { compacts: true, age_ms: Some(1), size_bytes: Some(1), total_limit: None };
        let majority = |own, others: &[RetentionDefaults]| {
            KnownDefaults { own, others: (2..).zip(others.iter().copied()).collect() }.of_majority(&[2, 3])
        };
        assert_eq!(majority(wrong, &[usual, usual]), usual);
        assert_eq!(majority(usual, &[wrong, usual]), usual);
        assert_eq!(majority(usual, &[wrong, wrong]), wrong);
        assert_eq!(majority(wrong, &[]), RetentionDefaults::default());
        assert_eq!(majority(usual, &[wrong]), RetentionDefaults::default(), "the third broker is down");
        assert_eq!(majority(usual, &[usual]), usual);
    }

    #[test]
    fn replica_that_is_down_never_confirms_a_default_that_only_this_broker_has() {
        let with_age = |age_ms| RetentionDefaults { age_ms: Some(age_ms), ..RetentionDefaults::default() };
        let assumed = |others: &[(i32, u64)]| {
            let others = others.iter().map(|(id, age_ms)| (*id, with_age(*age_ms))).collect();
            KnownDefaults { own: with_age(1), others }.of_replicas(&[9])
        };
        let keeps_everything = [RetentionDefaults::default()];
        assert_eq!(assumed(&[]), keeps_everything);
        assert_eq!(assumed(&[(2, 500), (3, 500)]), [with_age(500)]);
        assert_eq!(assumed(&[(2, 1), (3, 500)]), keeps_everything);
        assert_eq!(assumed(&[(2, 1), (9, 700)]), [with_age(700)]);
    }
}
