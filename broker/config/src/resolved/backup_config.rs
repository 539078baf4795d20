//! The broker's settings for backup, restore and tiered storage.

use std::time::Duration;

use super::typed_reader::TypedReader;

#[derive(Clone, Debug)]
pub struct BackupConfig {
    pub bucket: Option<String>,
    pub encryption_key_file: Option<String>,
    pub interval: Duration,
    pub retention_ms: i64,
    pub restore_time_ms: Option<i64>,
    /// `None` if it is the same as `bucket`.
    pub restore_bucket: Option<String>,
    pub restore_generation: Option<String>,
    pub restore_skips_damage: bool,
    pub fetch_max_wait: Duration,
    pub list_offsets_timeout: Duration,
    pub upload_bytes_per_second: u64,
    pub fetch_bytes_per_second: u64,
}

impl BackupConfig {
    /// Whether there is a bucket to read from.
    pub(crate) fn has_bucket(&self) -> bool {
        self.bucket.is_some() || self.restore_bucket.is_some()
    }
}

impl TypedReader<'_> {
    pub(super) fn backup(&self) -> BackupConfig {
        let text = |name| self.text(name).filter(|text| !text.is_empty());
        BackupConfig {
            bucket: text("ottla.bucket"),
            encryption_key_file: text("ottla.bucket.encryption.key.file"),
            interval: Duration::from_millis(self.unsigned("ottla.backup.interval.ms")),
            retention_ms: self.integer("ottla.backup.retention.ms"),
            restore_time_ms: text("ottla.restore").and_then(|time| archive::parse_time(&time).ok()),
            restore_bucket: text("ottla.restore.bucket").filter(|url| Some(url) != text("ottla.bucket").as_ref()),
            restore_generation: text("ottla.restore.generation"),
            restore_skips_damage: self.flag("ottla.restore.skip.damaged"),
            fetch_max_wait: Duration::from_millis(self.unsigned("remote.fetch.max.wait.ms")),
            list_offsets_timeout: Duration::from_millis(self.unsigned("remote.list.offsets.request.timeout.ms")),
            upload_bytes_per_second: self.unsigned("remote.log.manager.copy.max.bytes.per.second"),
            fetch_bytes_per_second: self.unsigned("remote.log.manager.fetch.max.bytes.per.second"),
        }
    }
}
