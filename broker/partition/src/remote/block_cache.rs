//! Downloads blocks of tiered storage for consumers, and keeps them in memory while they are being read.
//!
//! A lookup never waits: it starts a download, and the fetch is woken when that ends. A slow bucket therefore delays no
//! other partition. Each block belongs to a task, which holds its share of the memory budget until the consumer has moved
//! on. Downloads queue for that budget instead of evicting blocks, so many consumers cannot make each other thrash.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::Poll;
use std::time::Duration;

use archive::{Archive, ArchiveError, ExtentCursor, RecordBlock};
use config::BackupConfig;
use foundation::memory::{ByteBudget, BytePermit};
use foundation::mutex::lock;
use protocol::{ErrorCode, Uuid};
use state::cluster::{Image, PartitionBackup, PartitionId};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::BLOCK_BYTES;
use super::problems::{Activity, Problems};
use super::rate_limit::RateLimit;
use super::stats::{RemoteCounter, RemoteStats};

const READ_AHEAD_BLOCKS: usize = 6;
/// The most downloads that wait for memory. Further lookups start none, and are repeated by the next fetch.
const WAITING_MAX: usize = 1024;
/// How long an unused block is kept, and how long if another download is waiting for its memory.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
const CONTENDED_IDLE_TIMEOUT: Duration = Duration::from_millis(250);
/// How long a failure is returned before the download is tried again.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// The partition in which a block is looked up.
pub struct BlockRequest {
    pub key: (Uuid, i32),
    pub name: String,
    pub backup: Arc<PartitionBackup>,
    /// Nothing is read ahead from this offset on.
    pub(crate) local_start_offset: i64,
    pub(crate) on_downloaded: Box<dyn Fn() + Send + Sync>,
}

struct Entry {
    requested_offset: i64,
    /// The block's offsets, once the manifest has been read.
    offsets: OnceLock<Range<i64>>,
    block: OnceLock<Result<RecordBlock, ErrorCode>>,
    used_at: Mutex<Instant>,
    /// Notified when a consumer reads the next block.
    passed: Notify,
}

impl Entry {
    fn covers(&self, offset: i64) -> bool {
        self.offsets.get().map_or(offset == self.requested_offset, |offsets| offsets.contains(&offset))
    }

    fn end_offset(&self) -> Option<i64> {
        self.offsets.get().map(|offsets| offsets.end)
    }
}

type Entries = Vec<Arc<Entry>>;

#[derive(Clone, PartialEq, Eq)]
struct DamagedRead {
    key: (Uuid, i32),
    offset: i64,
    object: String,
    subject: String,
}

pub struct BlockCache {
    archive: Archive,
    entries: Mutex<HashMap<(Uuid, i32), Entries>>,
    budget: Arc<ByteBudget>,
    waiting: AtomicUsize,
    limit: RateLimit,
    max_wait_ms: AtomicU64,
    problems: Arc<Problems>,
    stats: Arc<RemoteStats>,
    /// The partitions in which a read has found damage.
    damaged: Mutex<BTreeSet<(Uuid, i32)>>,
    last_damaged_read: Mutex<Option<DamagedRead>>,
}

impl BlockCache {
    pub(super) fn new(
        archive: &Archive,
        bytes: usize,
        problems: &Arc<Problems>,
        stats: &Arc<RemoteStats>,
    ) -> Arc<Self> {
        Arc::new(BlockCache {
            archive: archive.clone(),
            entries: Mutex::default(),
            budget: ByteBudget::new(bytes),
            waiting: AtomicUsize::new(0),
            limit: RateLimit::new(),
            max_wait_ms: AtomicU64::new(0),
            problems: Arc::clone(problems),
            stats: Arc::clone(stats),
            damaged: Mutex::default(),
            last_damaged_read: Mutex::default(),
        })
    }

    pub(super) fn configure(&self, config: &BackupConfig) {
        self.limit.set(config.fetch_bytes_per_second);
        self.max_wait_ms.store(config.fetch_max_wait.as_millis() as u64, Ordering::Relaxed);
    }

    /// `remote.fetch.max.wait.ms`.
    pub(crate) fn max_wait(&self) -> Duration {
        Duration::from_millis(self.max_wait_ms.load(Ordering::Relaxed))
    }

    /// Returns the partitions in which reads have found damage since the last call.
    pub fn take_damaged(&self) -> BTreeSet<(Uuid, i32)> {
        std::mem::take(&mut lock(&self.damaged))
    }

    /// Ends the report of a damaged read once its records have been uploaded again or deleted. Its consumer may have left.
    pub async fn recheck_damaged_read(&self, image: &Image) {
        let last = lock(&self.last_damaged_read).clone();
        let Some(read) = last.filter(|_| self.problems.has(Activity::TieredReads)) else { return };
        let backup = image.partition_backup(PartitionId { topic_id: read.key.0, partition: read.key.1 });
        let offsets = read.offset..read.offset + 1;
        let found =
            ExtentCursor::new(&self.archive, &backup.cloned().unwrap_or_default(), &offsets).find(|_| true).await;
        if found.is_ok_and(|extent| extent.is_none_or(|extent| extent.block.key != read.object))
            && lock(&self.last_damaged_read).take_if(|last| *last == read).is_some()
        {
            self.problems.clear(Activity::TieredReads, &read.subject);
        }
    }

    /// Returns the block that covers `offset`, or starts its download.
    pub fn poll(self: &Arc<Self>, request: BlockRequest, offset: i64) -> Poll<Result<RecordBlock, ErrorCode>> {
        let mut all = lock(&self.entries);
        let entries = all.get(&request.key).map_or(&[][..], Vec::as_slice);
        entries.iter().filter(|entry| entry.end_offset() == Some(offset)).for_each(|entry| entry.passed.notify_one());
        let find = |offset| entries.iter().find(|entry| entry.covers(offset));
        let (block, to_download) = match find(offset) {
            None => (None, (self.waiting.load(Ordering::Relaxed) < WAITING_MAX).then_some(offset)),
            Some(entry) => {
                *lock(&entry.used_at) = Instant::now();
                let following = std::iter::successors(entry.end_offset(), |offset| find(*offset)?.end_offset());
                let missing = following.take(READ_AHEAD_BLOCKS).find(|offset| find(*offset).is_none());
                let end_offset = request.local_start_offset.min(request.backup.end_offset);
                (entry.block.get().cloned(), missing.filter(|offset| *offset < end_offset && self.has_spare_memory()))
            }
        };
        if let Some(requested_offset) = to_download {
            let (used_at, passed) = (Mutex::new(Instant::now()), Notify::new());
            let entry =
                Arc::new(Entry { requested_offset, offsets: OnceLock::new(), block: OnceLock::new(), used_at, passed });
            all.entry(request.key).or_default().push(Arc::clone(&entry));
            self.waiting.fetch_add(1, Ordering::Relaxed);
            tokio::spawn(Arc::clone(self).run_entry(request, entry));
        }
        block.map_or(Poll::Pending, Poll::Ready)
    }

    fn has_spare_memory(&self) -> bool {
        self.budget.used_bytes() + self.waiting.load(Ordering::Relaxed) * BLOCK_BYTES
            <= self.budget.capacity_bytes() / 2
    }

    async fn run_entry(self: Arc<Self>, request: BlockRequest, entry: Arc<Entry>) {
        let mut permit = self.budget.acquire(BLOCK_BYTES).await;
        self.waiting.fetch_sub(1, Ordering::Relaxed);
        let downloaded = self.download(&request, &entry, &mut permit).await;
        self.record(&request, entry.requested_offset, &downloaded);
        // Any other error code could make the consumer skip the records.
        let is_ok = entry.block.get_or_init(|| downloaded.map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR)).is_ok();
        *lock(&entry.used_at) = Instant::now();
        (request.on_downloaded)();
        if is_ok {
            while timeout(CONTENDED_IDLE_TIMEOUT, entry.passed.notified()).await.is_err() && !self.is_idle(&entry) {}
        } else {
            permit.shrink_to(0);
            sleep(RETRY_BACKOFF).await;
        }
        let mut all = lock(&self.entries);
        let entries = all.entry(request.key).or_default();
        entries.retain(|other| !Arc::ptr_eq(other, &entry));
        if entries.is_empty() {
            all.remove(&request.key);
        }
    }

    fn is_idle(&self, entry: &Entry) -> bool {
        let is_contended = self.waiting.load(Ordering::Relaxed) > 0;
        lock(&entry.used_at).elapsed() >= if is_contended { CONTENDED_IDLE_TIMEOUT } else { IDLE_TIMEOUT }
    }

    async fn download(
        &self,
        request: &BlockRequest,
        entry: &Entry,
        permit: &mut BytePermit,
    ) -> Result<RecordBlock, ArchiveError> {
        let mut cursor = ExtentCursor::new(&self.archive, &request.backup, &(0..i64::MAX));
        let extent = cursor.find(|extent| extent.offsets.contains(&entry.requested_offset)).await?;
        let extent = extent.ok_or_else(|| ArchiveError::Corrupt {
            key: request.backup.manifest.as_ref().map(|manifest| manifest.key.clone()).unwrap_or_default(),
            reason: "its manifest lacks the offset".to_owned(),
        })?;
        entry.offsets.get_or_init(|| extent.offsets.clone());
        let size_bytes = extent.block.size_bytes as usize;
        permit.shrink_to(size_bytes);
        // A block exceeds its usual size if it is a single large batch.
        permit.grow_to(size_bytes).await;
        self.limit.acquire(size_bytes).await;
        self.archive.records(&extent).await
    }

    fn record(&self, request: &BlockRequest, offset: i64, downloaded: &Result<RecordBlock, ArchiveError>) {
        let (topic_id, subject) = (Some(request.key.0), format!("{} at offset {offset}", request.name));
        self.stats.add(topic_id, RemoteCounter::FetchRequests, 1);
        self.stats.add(topic_id, RemoteCounter::FetchErrors, downloaded.is_err().into());
        match downloaded {
            Ok(block) => {
                self.stats.add(topic_id, RemoteCounter::FetchBytes, block.batches.len() as u64);
                self.problems.clear(Activity::TieredReads, &subject);
            }
            Err(error @ (ArchiveError::Missing { key: object } | ArchiveError::Corrupt { key: object, .. })) => {
                lock(&self.damaged).insert(request.key);
                let remedy =
                    "put the object back, or move the consumers past it; `ottla backup verify` lists its offsets";
                self.problems.report(Activity::TieredReads, &subject, format!("{subject}: {error}; {remedy}"));
                let read = DamagedRead { key: request.key, offset, object: object.clone(), subject };
                *lock(&self.last_damaged_read) = Some(read);
            }
            Err(error) => self.problems.report(Activity::TieredReads, "", error.to_string()),
        }
    }
}
