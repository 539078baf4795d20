//! The broker's access to `ottla.bucket`, shared by uploads, restores and reads from tiered storage.

mod block_cache;
mod problems;
mod rate_limit;
mod stats;
mod timestamp_search;

use std::fs::File;
use std::sync::Arc;

use archive::{Archive, KeyRing};
pub(crate) use block_cache::{BlockCache, BlockRequest};
use bucket::Bucket;
use config::{BackupConfig, BrokerConfig};
pub use problems::{Activity, Problems};
use rate_limit::RateLimit;
pub use stats::{RemoteCounter, RemoteStats};
pub(crate) use timestamp_search::{find_max_timestamp, find_timestamp};

/// The usual size of a block of records, which is also what a consumer fetches from a partition by default.
pub const BLOCK_BYTES: usize = 1 << 20;

/// Exists only if `ottla.bucket` or `ottla.restore.bucket` is set.
pub struct RemoteStorage {
    pub archive: Archive,
    pub blocks: Arc<BlockCache>,
    pub problems: Arc<Problems>,
    pub stats: Arc<RemoteStats>,
    pub upload_limit: RateLimit,
}

impl RemoteStorage {
    /// Opens the configured bucket, if there is one, without contacting it.
    ///
    /// # Errors
    /// If credentials or encryption keys are missing or malformed.
    pub fn open(config: &BrokerConfig) -> Result<Option<Arc<RemoteStorage>>, String> {
        let open = |name: &str, url: &Option<String>| {
            url.as_deref().map(Bucket::open).transpose().map_err(|error| format!("cannot use {name}: {error}"))
        };
        let own = open("ottla.bucket", &config.backup.bucket)?;
        let mut source = open("ottla.restore.bucket", &config.backup.restore_bucket)?;
        let Some(bucket) = own.or_else(|| source.take().map(Bucket::into_read_only)) else { return Ok(None) };
        let keys = config.backup.encryption_key_file.as_deref().map(read_keys).transpose()?.unwrap_or_default();
        let archive =
            source.into_iter().fold(Archive::new(bucket, keys, config.limits.cached_manifests()), Archive::with_source);
        let (problems, stats) = (Arc::<Problems>::default(), Arc::<RemoteStats>::default());
        let blocks = BlockCache::new(&archive, config.limits.bucket_transfer_bytes(), &problems, &stats);
        Ok(Some(Arc::new(RemoteStorage { archive, blocks, problems, stats, upload_limit: RateLimit::new() })))
    }

    /// Whether the cluster has a backup of its own. A drill may only read that of another.
    pub fn is_writable(&self) -> bool {
        !self.archive.bucket().is_read_only()
    }

    /// Applies the settings that can change at runtime.
    pub(crate) fn configure(&self, config: &BackupConfig) {
        self.upload_limit.set(config.upload_bytes_per_second);
        self.blocks.configure(config);
    }
}

fn read_keys(path: &str) -> Result<KeyRing, String> {
    // The path is left out, because a user may have put the key itself there.
    let keys =
        File::open(path).map_err(|error| format!("{error}; give the path of a readable file")).and_then(KeyRing::read);
    keys.map_err(|error| format!("cannot use ottla.bucket.encryption.key.file: {error}"))
}
