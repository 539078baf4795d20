//! Memory accounting: everything that a client can make grow is charged to a budget here.
//!
//! What happens when a budget is used up depends on what it holds:
//! * Bytes in transit (requests, responses, decompressed batches) move to a spill file, so a slow client or a
//!   large request never blocks other clients.
//! * Work (decoded requests and the responses being built) waits for a permit; `broker/server/src/dispatch/memory_admission.rs` splits it into pages.
//! * State (metadata, groups, transactions, producers, schemas) is rejected; see `state_budget.rs`.

mod budget;
mod resident;
mod spill_buffer;
mod state_budget;

use std::future::poll_fn;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub use budget::{ByteBudget, BytePermit};
use bytes::Bytes;
use protocol::records::{Batch, RecordSet};
use resident::ResidentMemory;
pub use resident::set_allocator_purge;
pub use spill_buffer::SpillBuffer;
pub use state_budget::{StateAccount, StateBudget, StateKind};
use storage::spill::{self, DecompressError, SpillFile};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::timeout;

/// Only allocations up to this size may use the last quarter of a memory budget, so that large allocations cannot
/// starve small ones.
const SMALL_BYTES: usize = 64 << 10;
/// How many times a request tries to get memory before it is spilled to disk. Under load, other requests release their
/// memory within milliseconds.
const REQUEST_RETRIES: usize = 12;
const REQUEST_RETRY_BACKOFF: Duration = Duration::from_millis(2);
/// The maximum number of threads that write spill files at once, for requests and for responses. It is limited because
/// a stalled disk blocks every one of them.
const REQUEST_SPILL_THREADS: usize = 4;
const RESPONSE_SPILL_THREADS: usize = 16;

/// What one read from disk may take until it is charged: its pages, its read-ahead and a copy. It is generous, because
/// reads that evict each other's pages end up as copies.
const DISK_READ_BYTES: usize = 32 << 20;
/// After this long a read gives up its turn, so that a stalled disk does not hold up reads from other disks.
const DISK_READ_TURN: Duration = Duration::from_secs(1);

/// The size of each budget.
#[derive(Clone, Copy, Debug)]
pub struct BudgetSizes {
    /// The budget for requests that are still being received, or that are just starting to be handled.
    pub request_bytes: usize,
    /// The budget for the records in fetch responses that are waiting to be sent.
    pub fetch_bytes: usize,
    /// The budget for all other response data that is waiting to be sent.
    pub response_bytes: usize,
    /// The budget for requests that are parked in their handler, such as a long poll.
    pub pending_bytes: usize,
    /// The budget for the working memory of large requests while they are being handled.
    pub work_bytes: usize,
    pub state_bytes: usize,
    /// The memory limit of the whole process, from the configuration or the cgroup.
    pub limit_bytes: Option<usize>,
    /// A batch whose decompressed size exceeds this is decompressed into a temporary file.
    pub decompress_bytes: usize,
}

/// The memory budgets of one broker. `BudgetSizes` says what each is for.
pub struct Memory {
    pub requests: Arc<ByteBudget>,
    pub fetches: Arc<ByteBudget>,
    pub responses: Arc<ByteBudget>,
    /// For what the kernel holds of large responses (`broker/server/src/socket_budget.rs`). `None` without a memory limit.
    pub sockets: Option<Arc<ByteBudget>>,
    pub pending: Arc<ByteBudget>,
    pub work: Arc<ByteBudget>,
    pub state: Arc<StateBudget>,
    pub request_spills: Semaphore,
    response_spills: Semaphore,
    /// The turns to read records from disk. `None` without a memory limit.
    disk_reads: Option<Semaphore>,
    /// Whether the last request that waited for memory from `requests` timed out. If so, stalled connections are
    /// holding that memory, and it is pointless for later requests to wait.
    is_request_budget_stuck: AtomicBool,
    resident: Option<ResidentMemory>,
    sizes: BudgetSizes,
    spill_dir: PathBuf,
}

impl Memory {
    pub fn new(sizes: BudgetSizes, spill_dir: &Path) -> Arc<Memory> {
        Arc::new(Memory {
            requests: ByteBudget::new(sizes.request_bytes),
            fetches: ByteBudget::new(sizes.fetch_bytes),
            responses: ByteBudget::new(sizes.response_bytes),
            sockets: sizes.limit_bytes.map(|limit_bytes| ByteBudget::new(limit_bytes / 4)),
            pending: ByteBudget::new(sizes.pending_bytes),
            work: ByteBudget::new(sizes.work_bytes),
            state: StateBudget::new(sizes.state_bytes),
            request_spills: Semaphore::new(REQUEST_SPILL_THREADS),
            response_spills: Semaphore::new(RESPONSE_SPILL_THREADS),
            disk_reads: sizes.limit_bytes.map(|limit_bytes| Semaphore::new((limit_bytes / DISK_READ_BYTES).max(2))),
            is_request_budget_stuck: AtomicBool::new(false),
            resident: sizes.limit_bytes.map(ResidentMemory::new),
            sizes,
            spill_dir: spill_dir.to_owned(),
        })
    }

    /// Call this before allocating `bytes`. If the process is near its memory limit, unused pages are first returned to
    /// the operating system.
    pub fn will_allocate(&self, bytes: usize) {
        if let Some(resident) = &self.resident {
            resident.will_allocate(bytes);
        }
    }

    /// Whether there is memory for work that can be neither split into pages nor spilled to disk. Always true without a
    /// memory limit.
    pub fn has_capacity(&self, bytes: usize) -> bool {
        self.sizes.limit_bytes.is_none() || self.resident.as_ref().is_none_or(|resident| resident.has_capacity(bytes))
    }

    /// Whether there is a configured or cgroup limit.
    pub fn is_limited(&self) -> bool {
        self.sizes.limit_bytes.is_some()
    }

    /// Waits until `bytes` can be reserved from `work`, the memory budget for handling large requests.
    pub async fn acquire_work(&self, bytes: usize) -> BytePermit {
        let permit = self.work.acquire(bytes).await;
        self.will_allocate(bytes);
        permit
    }

    /// Whether allocating `bytes` more would bring the process too near its memory limit. This can be true even if no
    /// single budget is full: the budgets add up to more than the limit, because they are seldom all in use.
    pub fn is_near_limit(&self, bytes: usize) -> bool {
        let Some((limit_bytes, resident)) = self.sizes.limit_bytes.zip(self.resident.as_ref()) else { return false };
        resident.will_allocate(bytes);
        let budgets = [&self.requests, &self.fetches, &self.responses, &self.pending, &self.work];
        let transient_bytes: usize = budgets.iter().map(|budget| budget.used_bytes()).sum();
        // Cap the long-lived state at its budget. State loaded from disk may exceed the budget, and the excess must not
        // force all requests and responses to spill to disk.
        let state_bytes = self.state.total_bytes().min(self.sizes.state_bytes);
        transient_bytes + state_bytes + bytes > limit_bytes / 8 * 5 || resident.is_near_limit(bytes)
    }

    /// Makes a permit cover `bytes` in total, if that is possible without waiting.
    pub fn try_grow(&self, permit: &mut BytePermit, bytes: usize) -> bool {
        let (budget, more_bytes) = (permit.budget(), bytes.saturating_sub(permit.held_bytes()));
        let leaves_reserve = || budget.used_bytes() + more_bytes <= budget.capacity_bytes() / 4 * 3;
        if bytes <= SMALL_BYTES || more_bytes == 0 {
            self.will_allocate(more_bytes);
        } else if self.is_near_limit(more_bytes) || !leaves_reserve() {
            return false;
        }
        permit.try_grow_to(bytes)
    }

    /// A permit for `bytes` of a budget, if that is possible without waiting.
    pub fn try_acquire(&self, budget: &Arc<ByteBudget>, bytes: usize) -> Option<BytePermit> {
        let mut permit = BytePermit::empty(Arc::clone(budget));
        self.try_grow(&mut permit, bytes).then_some(permit)
    }

    /// Grows `permit` to cover the first `bytes` of a request whose total size is `frame_bytes`. Returns false if the
    /// request should be spilled to disk instead.
    pub async fn grow_request(&self, permit: &mut BytePermit, bytes: usize, frame_bytes: usize) -> bool {
        if frame_bytes > self.requests.capacity_bytes() / 4 {
            return false;
        }
        let is_stuck = self.is_request_budget_stuck.load(Ordering::Relaxed);
        for _ in 0..REQUEST_RETRIES {
            if self.try_grow(permit, bytes) {
                if is_stuck && bytes == frame_bytes && bytes > SMALL_BYTES {
                    self.is_request_budget_stuck.store(false, Ordering::Relaxed);
                }
                return true;
            }
            if is_stuck {
                return false;
            }
            tokio::time::sleep(REQUEST_RETRY_BACKOFF).await;
        }
        self.is_request_budget_stuck.store(true, Ordering::Relaxed);
        false
    }

    /// Charges `heap_bytes` to the response budget until the last chunk is dropped. If the budget is full, writes the
    /// chunks to a temporary file instead, blocking meanwhile, and returns chunks backed by that file.
    ///
    /// # Errors
    /// Fails if the budget is full and the spill file cannot be written.
    pub fn charge_or_spill(&self, mut chunks: Vec<Bytes>, heap_bytes: usize) -> io::Result<Vec<Bytes>> {
        if let Some(permit) = self.try_acquire(&self.responses, heap_bytes) {
            if let Some(last) = chunks.pop() {
                chunks.push(permit.attach_to(last));
            }
            return Ok(chunks);
        }
        let _thread = self
            .response_spills
            .try_acquire()
            .map_err(|_| io::Error::other("too many responses are waiting for the disk"))?;
        blocking(|| {
            let mut file = self.spill_file()?;
            chunks.into_iter().try_for_each(|chunk| file.write_all(&chunk))?;
            Ok(vec![file.finish()?])
        })
    }

    /// Like [`Memory::charge_or_spill`], for a response that is a single buffer.
    ///
    /// # Errors
    /// As [`Memory::charge_or_spill`].
    pub fn charge_or_spill_buffer(&self, mut buffer: Vec<u8>) -> io::Result<Bytes> {
        buffer.shrink_to_fit();
        let heap_bytes = buffer.len();
        Ok(self.charge_or_spill(vec![buffer.into()], heap_bytes)?.pop().unwrap_or_default())
    }

    /// Reads records for a response on a blocking thread. Under a memory limit, only a few such reads run at a time.
    ///
    /// # Errors
    /// If `read` panics.
    pub async fn read_from_disk<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let Some(turns) = &self.disk_reads else { return spawn_blocking(read).await };
        let turn = turns.acquire().await;
        let mut reading = spawn_blocking(read);
        if let Ok(result) = timeout(DISK_READ_TURN, &mut reading).await {
            return result;
        }
        drop(turn);
        reading.await
    }

    pub fn spill_dir(&self) -> &Path {
        &self.spill_dir
    }

    /// Creates a spill file. Blocks on disk I/O.
    pub fn spill_file(&self) -> io::Result<SpillFile> {
        SpillFile::create(&self.spill_dir)
    }

    /// The most memory that one decompressed batch, or one decoded or reformatted record, may take.
    pub fn decompress_bytes(&self) -> usize {
        self.sizes.decompress_bytes
    }

    /// The size limit of a Schema Registry list response, which is built in memory. Larger lists must be requested in pages.
    pub fn list_max_bytes(&self) -> usize {
        self.sizes.limit_bytes.map_or(usize::MAX, |_| self.sizes.work_bytes)
    }

    /// Decompresses a batch's records, into a temporary file if they are large. Blocks the calling thread.
    pub fn decompress<'a>(&self, batch: &Batch<'a>) -> Result<RecordSet<'a>, DecompressError> {
        self.will_allocate(batch.size_bytes());
        spill::decompress(batch, self.sizes.decompress_bytes, &self.spill_dir)
    }
}

/// Runs blocking `work` on this thread, after tokio has moved this worker's other tasks to another thread.
pub fn blocking<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Awaits `future`. Set `is_heavy` if one poll may take milliseconds; each poll then runs through `blocking`, so that
/// it does not delay other tasks.
pub async fn run_blocking_if<F: Future>(is_heavy: bool, future: F) -> F::Output {
    let mut future = pin!(future);
    poll_fn(|context| match is_heavy {
        true => blocking(|| future.as_mut().poll(context)),
        false => future.as_mut().poll(context),
    })
    .await
}

/// A request frame without its length prefix, and the memory reserved for it.
pub struct Frame {
    pub bytes: Bytes,
    /// The size of the underlying heap buffer, which any slice keeps alive. Zero if the frame is in a spill file.
    pub buffer_bytes: usize,
    /// The frame's memory reservation, which is released when the request has been handled.
    pub permit: Option<BytePermit>,
}

impl Memory {
    /// Creates a `Memory` in which every budget is `bytes`.
    pub fn for_tests(bytes: usize, spill_dir: &Path) -> Arc<Memory> {
        let sizes = BudgetSizes {
            request_bytes: bytes,
            fetch_bytes: bytes,
            response_bytes: bytes,
            pending_bytes: bytes,
            work_bytes: bytes,
            state_bytes: bytes,
            limit_bytes: None,
            decompress_bytes: bytes,
        };
        Memory::new(sizes, spill_dir)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_responses_are_spilled_and_leave_budget_for_small_ones() {
        let dir = tempfile::tempdir().unwrap();
        let memory = Memory::for_tests(1 << 20, dir.path());
        let held: Vec<Bytes> =
            (0..4).map(|byte| memory.charge_or_spill_buffer(vec![byte; 300 << 10]).unwrap()).collect();
        assert_eq!(memory.responses.used_bytes(), 600 << 10);
        assert!((0..).zip(&held).all(|(byte, bytes)| *bytes == vec![byte; 300 << 10]));

        let small = memory.charge_or_spill_buffer(vec![9; SMALL_BYTES]).unwrap();
        assert_eq!(memory.responses.used_bytes(), (600 << 10) + SMALL_BYTES);
        drop((held, small));
        assert_eq!(memory.responses.used_bytes(), 0);
    }

    #[test]
    fn response_that_fits_neither_in_memory_nor_on_disk_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let memory = Memory::for_tests(1 << 20, &dir.path().join("missing"));
        assert!(memory.charge_or_spill_buffer(vec![0; 2 << 20]).is_err());
    }
}
