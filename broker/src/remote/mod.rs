//! The broker's access to `ottla.bucket`, shared by uploads, restores and reads from tiered storage.

mod block_cache;
mod problems;
mod rate_limit;
mod stats;
mod timestamp_search;

use std::sync::Arc;

use archive::Archive;
use bucket::{Bucket, BucketError};

use crate::config::{BackupConfig, BrokerConfig};
pub(crate) use block_cache::{BlockCache, BlockRequest};
pub(crate) use problems::{Activity, Problems};
use rate_limit::RateLimit;
pub(crate) use stats::{RemoteCounter, RemoteStats};
pub(crate) use timestamp_search::{find_max_timestamp, find_timestamp};

/// The usual size of a block of records, which is also what a consumer fetches from a partition by default.
pub(crate) const BLOCK_BYTES: usize = 1 << 20;

/// Exists only if `ottla.bucket` is set.
pub(crate) struct RemoteStorage {
    pub(crate) archive: Archive,
    pub(crate) blocks: Arc<BlockCache>,
    pub(crate) problems: Arc<Problems>,
    pub(crate) stats: Arc<RemoteStats>,
    pub(crate) upload_limit: RateLimit,
}

impl RemoteStorage {
    /// Opens the configured bucket, if there is one, without contacting it.
    ///
    /// # Errors
    /// If credentials are missing or malformed.
    pub(crate) fn open(config: &BrokerConfig) -> Result<Option<Arc<RemoteStorage>>, BucketError> {
        let Some(url) = &config.backup.bucket else { return Ok(None) };
        let archive = Archive::new(Bucket::open(url)?, config.limits.cached_manifests());
        let (problems, stats) = (Arc::<Problems>::default(), Arc::<RemoteStats>::default());
        let blocks = BlockCache::new(&archive, config.limits.bucket_transfer_bytes(), &problems, &stats);
        Ok(Some(Arc::new(RemoteStorage { archive, blocks, problems, stats, upload_limit: RateLimit::new() })))
    }

    /// Applies the settings that can change at runtime.
    pub(crate) fn configure(&self, config: &BackupConfig) {
        self.upload_limit.set(config.upload_bytes_per_second);
        self.blocks.configure(config);
    }
}
