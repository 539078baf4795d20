//! The registry state that this broker has loaded from the `_schemas` topic.

use std::sync::atomic::{AtomicI32, AtomicI64, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use foundation::error::CoordinatorLoadError;
use foundation::memory::{Memory, StateAccount, StateKind};
use foundation::panics;
use partition::Partition;
use protocol::Uuid;
use protocol::records::{self, Batch};
use protocol::wire::Records;
use registry::{Registry, Settings};
use storage::StorageError;
use storage::spill::DecompressError;
use tokio::sync::Mutex;
use tracing::warn;

/// The maximum bytes read from the log at a time.
const READ_BYTES: usize = 1 << 20;

/// The registry state loaded from the `_schemas` topic. It is replaced if the topic is deleted and recreated. New
/// records are applied only when `catch_up` is called.
pub(super) struct LoadedState {
    pub(super) topic_id: Uuid,
    registry: RwLock<Registry>,
    /// The next offset to read.
    next_offset: AtomicI64,
    /// The leader epoch of the record before `next_offset`.
    epoch: AtomicI32,
    /// Lets one task read the log while the others wait.
    read_lock: Mutex<()>,
    memory: Arc<Memory>,
    /// Reports the size of `registry` to the broker's memory budget for long-lived state.
    pub(super) account: StateAccount,
}

impl LoadedState {
    pub(super) fn new(topic_id: Uuid, settings: Settings, memory: &Arc<Memory>) -> Arc<LoadedState> {
        let registry = RwLock::new(Registry::new(settings));
        Arc::new(LoadedState {
            topic_id,
            registry,
            next_offset: AtomicI64::new(0),
            epoch: AtomicI32::new(-1),
            read_lock: Mutex::default(),
            memory: Arc::clone(memory),
            account: memory.state.account(StateKind::Schemas),
        })
    }

    pub(super) fn registry(&self) -> RwLockReadGuard<'_, Registry> {
        self.registry.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether [`LoadedState::registry`] would return without blocking.
    pub(super) fn is_readable(&self) -> bool {
        self.registry.try_read().is_ok()
    }

    /// Whether a panic occurred while a record was being applied. The state must then be reloaded from the topic.
    pub(super) fn is_poisoned(&self) -> bool {
        self.registry.is_poisoned()
    }

    pub(super) fn next_offset(&self) -> i64 {
        self.next_offset.load(Ordering::Acquire)
    }

    /// Whether the state includes records that the log no longer has: an unclean election truncated them, and other
    /// records may have replaced them.
    pub(super) fn is_ahead_of(&self, partition: &Partition) -> bool {
        let next = self.next_offset.load(Ordering::Acquire);
        let is_same = || next == 0 || partition.epoch_for_offset(next - 1) == self.epoch.load(Ordering::Acquire);
        next > partition.log_end_offset() || !is_same()
    }

    /// Records that everything before `next` has been applied.
    fn advance_to(&self, next: i64, partition: &Partition) {
        self.epoch.store(partition.epoch_for_offset(next - 1), Ordering::Release);
        self.next_offset.store(next, Ordering::Release);
    }

    /// Applies all records up to the high watermark.
    ///
    /// # Errors
    /// If the log cannot be read or is corrupt.
    pub(super) async fn catch_up(self: &Arc<Self>, partition: &Arc<Partition>) -> Result<(), CoordinatorLoadError> {
        if self.next_offset.load(Ordering::Acquire) >= partition.high_watermark() {
            return Ok(());
        }
        let _guard = self.read_lock.lock().await;
        loop {
            let (next, end) = (self.next_offset.load(Ordering::Acquire), partition.high_watermark());
            if next >= end {
                return Ok(());
            }
            let records =
                panics::uncontained(partition.read_uncommitted(next.max(partition.log_start_offset()), READ_BYTES))
                    .await?;
            let (loaded, log) = (Arc::clone(self), Arc::clone(partition));
            // Applying many schemas is slow, so keep it off the async workers.
            let applied = panics::spawn_blocking(move || loaded.apply_records(&records, end, &log));
            let read_to = applied.await.unwrap_or(Err(CoordinatorLoadError::Closed))?;
            if read_to <= next {
                // The read made no progress, so compaction has removed every record up to `end`. Skip that gap.
                self.advance_to(end, partition);
            }
        }
    }

    /// Applies the batches below `end`. Returns the next offset to read.
    fn apply_records(&self, records: &Records, end: i64, partition: &Partition) -> Result<i64, CoordinatorLoadError> {
        let mut registry = self.registry.write().map_err(|_| CoordinatorLoadError::Closed)?;
        for chunk in records.chunks() {
            for batch in records::batches(chunk) {
                let offset = self.next_offset.load(Ordering::Acquire);
                let damaged =
                    |reason: String| CoordinatorLoadError::from(partition.log().corrupt_error(offset, reason));
                let batch = batch.map_err(|error| damaged(error.to_string()))?;
                if batch.next_offset() > end {
                    return Ok(offset);
                }
                if !batch.is_crc_valid() {
                    return Err(damaged("checksum mismatch".to_owned()));
                }
                if !batch.is_control() {
                    apply_batch(&mut registry, &batch, partition, &self.memory)?;
                    self.account.set_bytes(registry.retained_bytes());
                }
                self.advance_to(batch.next_offset(), partition);
            }
        }
        Ok(self.next_offset.load(Ordering::Acquire))
    }
}

fn apply_batch(
    registry: &mut Registry,
    batch: &Batch<'_>,
    partition: &Partition,
    memory: &Memory,
) -> Result<(), StorageError> {
    let set = match memory.decompress(batch) {
        Ok(set) => set,
        // The spill file for decompression could not be written, so the batch itself may be valid. Fail, because
        // skipping it would let the registry issue its schema IDs again.
        Err(DecompressError::Spill(source)) => {
            return Err(StorageError::Io { operation: "spill to", path: memory.spill_dir().to_owned(), source });
        }
        Err(DecompressError::Batch(error)) => {
            let offset = batch.base_offset();
            warn!(%partition, offset, %error, "skipping schemas: failed to decompress their records");
            return Ok(());
        }
    };
    for record in set.iter().filter_map(Result::ok) {
        if let Some(key) = record.key {
            registry.apply(record.offset, record.timestamp, key, record.value);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use access::authz::{Caller, HTTP_API_KEY};
    use config::{ConfigInput, ConfigSource};
    use foundation::mutex::lock;
    use foundation::principal::Principal;
    use registry::Outcome;

    use super::*;
    use crate::RawRequest;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn panic_fails_one_request_and_half_applied_state_is_reloaded() {
        let dir = tempfile::tempdir().unwrap();
        let set = vec!["listeners=PLAINTEXT://127.0.0.1:0".to_owned(), format!("log.dirs={}", dir.path().display())];
        let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
        let running = broker::start(source).await.unwrap();
        let registry =
            crate::SchemaRegistry::new(Arc::clone(running.broker().cluster()), Arc::clone(running.broker().groups()));
        let caller =
            Caller { principal: Principal::shared_anonymous(), host: [127, 0, 0, 1].into(), api_key: HTTP_API_KEY };
        let register = |name: &str| RawRequest {
            method: "POST".to_owned(),
            path: format!("/subjects/{name}/versions"),
            query: String::new(),
            accept: None,
            content_type: None,
            accepts_unknown_properties: false,
            body: format!(r#"{{"schema":"\"{name}\""}}"#),
        };
        assert!(registry.handle(&register("int"), caller).await.body.contains(r#""id":1"#));

        let loaded = lock(&registry.loaded).clone().unwrap();
        let outcome = registry.work_queues.run(&loaded, &register("long"), || panic!("injected panic")).await;
        assert!(matches!(outcome, Outcome::Respond(response) if response.status == 500) && !loaded.is_poisoned());
        let applied: Result<(), _> = panics::contain(|| {
            let mut state = loaded.registry.write().unwrap();
            *state = Registry::new(registry.settings());
            panic!("injected panic");
        });
        assert!(applied.is_err() && loaded.is_poisoned());
        let second = registry.handle(&register("long"), caller).await;
        assert!(second.body.contains(r#""id":2"#), "{second:?}");
    }
}
