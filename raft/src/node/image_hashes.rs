//! Hashes the metadata image, at a limited rate, so that nodes can compare their images.

use std::sync::Mutex;

use state::cluster::Image;
use tokio::time::Instant;

use crate::blocking::blocking;
use crate::handles::RaftHandles;
use crate::mutex::lock;

/// After hashing the image, the node waits this many times as long as the hashing took before it hashes again. That
/// bounds the CPU use.
const HASH_DUTY_DIVISOR: u32 = 20;

/// Caches the most recently computed hash of this node's metadata image.
#[derive(Default)]
pub(crate) struct ImageHashes(Mutex<Option<CachedHash>>);

#[derive(Clone, Copy)]
struct CachedHash {
    index: u64,
    hash: u32,
    next_hash_at: Instant,
}

impl ImageHashes {
    /// Returns the hash of the metadata image as of log entry `index`, from the cache if possible. Returns `None` if
    /// the hash is not cached and either the current image is at another index or the rate limit forbids hashing now.
    pub(crate) async fn hash_at(&self, handles: &RaftHandles, index: u64) -> Option<u32> {
        let (last, image, started) = (*lock(&self.0), handles.published.image(), Instant::now());
        match last {
            Some(last) if last.index == index => return Some(last.hash),
            Some(last) if started < last.next_hash_at => return None,
            _ if image.applied_index() != index => return None,
            _ => {}
        }
        let (hash, elapsed) = blocking(move || {
            let started = Instant::now();
            (hash(&image), started.elapsed())
        })
        .await
        .ok()?;
        *lock(&self.0) = Some(CachedHash { index, hash, next_hash_at: Instant::now() + elapsed * HASH_DUTY_DIVISOR });
        Some(hash)
    }
}

fn hash(image: &Image) -> u32 {
    let mut json = Vec::new();
    image.records().fold(0, |hash, record| {
        json.clear();
        // Ignore the result: metadata records always serialize to JSON, as snapshots also require.
        let _ = serde_json::to_writer(&mut json, &record);
        crc32c::crc32c_append(hash, &json)
    })
}
