//! Keeps restored records from being removed at once.
//!
//! The original's defaults may have come from its files, so a restore point saves them, and a restored topic gets those
//! that keep more as its own settings. Records that have outlived even that retention are held for a day.

use std::collections::BTreeMap;

use archive::{Archive, ArchiveError, ExtentCursor, PartitionPoint, RestorePoint, format_time};
use config::BrokerConfig;
use foundation::clock::stamp_ms;
use futures_util::{StreamExt, TryStreamExt, stream};
use ordered::CollectOrdered;
use partition::Partitions;
use state::cluster::{NewTopic, OFFSETS_TOPIC, is_internal};
use tracing::{info, warn};

const POLICY_KEY: &str = "cleanup.policy";
/// The topic settings for which a lower value removes more. A negative value is unlimited.
const LIMIT_KEYS: [&str; 4] = ["retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms"];
const OFFSETS_KEY: &str = "offsets.retention.minutes";
pub(crate) const HOLD_KEY: &str = "ottla.retention.hold.until";
const MINUTE_MS: i64 = 60 * 1000;
/// Records that expire this soon after the start of the restore are held.
const SOON_MS: i64 = 60 * MINUTE_MS;
const HOLD_MS: i64 = 24 * 60 * MINUTE_MS;
/// The hold starts before the download, and allows for one as slow as this.
const SLOW_DOWNLOAD_BYTES_PER_MS: u64 = 10_000;
const CONCURRENT_MANIFESTS: usize = 16;

/// The values for [`RestorePoint::defaults`]. A default that only this broker has never applied to the topics, and must not
/// apply to their restored copies.
pub(crate) fn saved_defaults(partitions: &Partitions) -> BTreeMap<String, String> {
    let mut defaults = own_defaults(&partitions.config());
    let Some(majority) = partitions.majority_retention_defaults() else { return defaults };
    if defaults.get(POLICY_KEY).is_some_and(|policy| policy.contains("compact") != majority.compacts) {
        defaults.insert(POLICY_KEY.to_owned(), if majority.compacts { "compact" } else { "delete" }.to_owned());
    }
    for (key, limit) in [("retention.ms", majority.age_ms), ("retention.bytes", majority.size_bytes)] {
        defaults.insert(key.to_owned(), limit.map_or("-1".to_owned(), |limit| limit.to_string()));
    }
    defaults
}

fn own_defaults(config: &BrokerConfig) -> BTreeMap<String, String> {
    let topic_default = |key: &str| Some((key.to_owned(), config.topic_values.get(key)?.to_string()));
    let offsets = (OFFSETS_KEY.to_owned(), (config.group.offsets_retention_ms / MINUTE_MS).to_string());
    LIMIT_KEYS.into_iter().chain([POLICY_KEY]).filter_map(topic_default).chain([offsets]).collect_map()
}

/// A restore point, and the settings of the cluster that its topics are restored into.
pub(super) struct RetentionGuard<'a> {
    pub(super) archive: &'a Archive,
    pub(super) point: &'a RestorePoint,
    pub(super) config: &'a BrokerConfig,
}

impl RetentionGuard<'_> {
    /// Adds settings to a topic that is about to be created from `rows`.
    pub(super) async fn protect(&self, topic: &mut NewTopic, rows: &[PartitionPoint]) -> Result<(), ArchiveError> {
        let name = topic.name.as_str();
        for (key, saved) in self.longer_defaults().filter(|(key, _)| *key != OFFSETS_KEY && !is_internal(name)) {
            if !topic.configs.contains_key(key) {
                info!(
                    topic = name,
                    key,
                    value = saved,
                    "the restored topic keeps its original default as its own setting"
                );
                topic.configs.insert(key.to_owned(), saved.to_owned());
            }
        }
        let config = self.config.topic_config(Some(&topic.configs.clone().into()));
        let (now_ms, download_ms) = (stamp_ms(), (self.point.size_bytes / SLOW_DOWNLOAD_BYTES_PER_MS).cast_signed());
        let (soon_ms, until_ms) = (now_ms + download_ms + SOON_MS, now_ms + download_ms + HOLD_MS);
        let expires_soon = match config.retention_ms.filter(|_| config.delete) {
            _ if name == OFFSETS_TOPIC => self.offsets_may_expire(now_ms),
            Some(retention_ms) => self.has_records_before(rows, soon_ms.saturating_sub_unsigned(retention_ms)).await?,
            None => false,
        };
        if expires_soon && config.retention_hold_until_ms < until_ms {
            let until = format_time(until_ms);
            let setting = if name == OFFSETS_TOPIC { OFFSETS_KEY } else { "retention.ms" };
            warn!(
                topic = name,
                until,
                "restored records may be past their retention, and are held until this time; raise {setting} to keep them"
            );
            topic.configs.insert(HOLD_KEY.to_owned(), until);
        }
        Ok(())
    }

    /// The original's defaults that keep something that this cluster's would remove.
    fn longer_defaults(&self) -> impl Iterator<Item = (&str, &str)> {
        let (own, limit) = (own_defaults(self.config), |text: &str| text.parse::<u64>().unwrap_or(u64::MAX));
        let keeps_more = move |(key, saved): &(&String, &String)| {
            own.get(*key).is_some_and(|own| if *key == POLICY_KEY { own != *saved } else { limit(own) < limit(saved) })
        };
        self.point.defaults.iter().filter(keeps_more).map(|(key, saved)| (key.as_str(), saved.as_str()))
    }

    fn offsets_may_expire(&self, now_ms: i64) -> bool {
        now_ms - self.point.times.completed_ms > SOON_MS || self.longer_defaults().any(|(key, _)| key == OFFSETS_KEY)
    }

    async fn has_records_before(&self, rows: &[PartitionPoint], time_ms: i64) -> Result<bool, ArchiveError> {
        let starts_before = |index: usize| async move {
            let (row, offsets) = (&rows[index], rows[index].start_offset..rows[index].end_offset);
            let first = ExtentCursor::new(self.archive, &row.backup, &offsets).find(|_| true).await?;
            let first = first.or_else(|| row.tail.iter().find_map(|extent| extent.clamp(&offsets)));
            // The age of records whose manifest is lost is unknown.
            Ok(first.is_some_and(|first| first.newest_ms < time_ms || first.newest_ms == i64::MAX))
        };
        let results = stream::iter(0..rows.len()).map(starts_before).buffer_unordered(CONCURRENT_MANIFESTS);
        results.try_any(std::future::ready).await
    }
}
