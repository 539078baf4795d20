//! Finds damage to a running node's metadata files, and rewrites them from memory.
//!
//! The files are normally read only at startup, when the state that they held is no longer in memory. A damaged snapshot
//! is replaced by a new one. A damaged log is purged up to a new snapshot, and the rest of it is written to a new file.
//! Neither needs another node, and the node keeps its vote and role.

use std::io::ErrorKind;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use storage::file_io;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, error, info, warn};

use crate::config::{METADATA_DIR, QuorumConfig};
use crate::data_dir::{self, DirectoryLock, run_blocking};
use crate::data_dir_state::NodeState;
use crate::error::RaftError;
use crate::handles::RaftHandles;
use crate::meta_properties::MetaProperties;
use crate::mutex::lock;
use crate::state_machine::NewestSnapshot;
use crate::{format_version, snapshot};

/// The pause after a pass is this multiple of its duration, within the limits below.
const PAUSE_FACTOR: u32 = 100;
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// A read that keeps failing starts passes at most this often.
const PAUSE_AFTER_FAILED_READ: Duration = Duration::from_millis(100);
/// How long a repair waits for openraft to write a snapshot and purge the log. The next pass tries again.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(10);
const PURGE_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The error of a sector that the device cannot read.
const EIO: i32 = 5;

/// What the metadata directory of a running node must hold.
pub(crate) struct Scrubber {
    pub(crate) config: Arc<QuorumConfig>,
    pub(crate) handles: RaftHandles,
    pub(crate) newest_snapshot: NewestSnapshot,
    /// What a lost `node.state` is replaced with.
    pub(crate) state: NodeState,
    /// The directory's format at startup.
    pub(crate) format: u32,
    /// The lock of the metadata directory, which is taken again if the directory is deleted.
    pub(crate) lock: Weak<Mutex<Option<DirectoryLock>>>,
    /// Whether the loss of the whole directory has been logged.
    pub(crate) is_dir_gone: AtomicBool,
    /// Whether passes may run: from the end of the startup until the shutdown. Locked during a pass.
    pub(crate) is_active: tokio::sync::Mutex<bool>,
}

impl Scrubber {
    /// Runs passes until `stop` changes or is dropped.
    pub(crate) async fn start(self: &Arc<Scrubber>, mut stop: watch::Receiver<bool>) {
        *self.is_active.lock().await = true;
        let scrubber = Arc::clone(self);
        tokio::spawn(async move {
            tokio::select! {
                () = scrubber.run() => {}
                _ = stop.changed() => {}
            }
        });
    }

    /// Runs a step of the startup, and meanwhile repairs entries that a follower needs. A new leader may need that follower to
    /// commit anything.
    pub(crate) async fn repair_during<T>(&self, step: impl Future<Output = T>) -> T {
        let repairs = async {
            loop {
                self.handles.wal.unreadable().reported().await;
                self.check_files().await;
                sleep(PAUSE_AFTER_FAILED_READ).await;
            }
        };
        tokio::select! {
            result = step => result,
            never = repairs => never,
        }
    }

    /// Runs a last pass, so that the next start finds intact files.
    pub(crate) async fn finish(&self) {
        let mut is_active = self.is_active.lock().await;
        if std::mem::take(&mut *is_active) {
            self.pass().await;
        }
    }

    async fn run(&self) {
        let mut pause = PAUSE_MIN;
        loop {
            sleep(PAUSE_AFTER_FAILED_READ).await;
            let _ = timeout(pause, self.handles.wal.unreadable().reported()).await;
            let (is_active, started) = (self.is_active.lock().await, Instant::now());
            let is_intact = !*is_active || self.pass().await;
            pause = if is_intact { (started.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX) } else { PAUSE_MIN };
        }
    }

    /// Returns whether the log and the snapshot were intact.
    async fn pass(&self) -> bool {
        if self.handles.raft.metrics().borrow().running_state.is_err() {
            return true;
        }
        match self.restore_identity().await {
            Ok(()) => self.is_dir_gone.store(false, Ordering::Relaxed),
            Err(error @ RaftError::Mismatch { .. }) if !self.is_dir_gone.swap(true, Ordering::Relaxed) => {
                error!(%error, "the metadata directory is gone; check that its disk is mounted, then restart");
                return true;
            }
            Err(error) => {
                debug!(%error, "failed to check the metadata directory; retrying");
                return true;
            }
        }
        self.check_files().await
    }

    /// Repairs the log and the snapshot if necessary. Returns whether they were intact.
    async fn check_files(&self) -> bool {
        let log_damage = self.handles.wal.verify().await.err().and_then(describe_damage);
        let snapshot_damage = self.verify_snapshot().await.err().and_then(describe_damage);
        let Some(cause) = log_damage.as_ref().or(snapshot_damage.as_ref()) else { return true };
        error!(cause, "the metadata log is damaged; rewriting it from memory; check the disk");
        let repaired = timeout(REPAIR_TIMEOUT, self.repair(log_damage.is_some())).await;
        match repaired.unwrap_or_else(|_| Err("timed out".to_owned())) {
            Ok(()) => info!("metadata log repaired"),
            Err(cause) => warn!(cause, "failed to repair the metadata log; retrying"),
        }
        false
    }

    /// Rewrites the small files that are missing or damaged.
    ///
    /// # Errors
    /// Also if the directory is no longer this node's, as when its disk was unmounted. Nothing may be written to it then.
    async fn restore_identity(&self) -> Result<(), RaftError> {
        let version = self.format.max(format_version::required_for(self.handles.published.image().metadata_version()));
        let (state, held_lock) = (self.state.clone(), Weak::clone(&self.lock));
        run_blocking(&self.config, move |config| {
            let (disk, dir, meta) = (&*config.disk, &config.dir, &state.meta);
            let (file, copy) = (MetaProperties::read_any(disk, dir)?, NodeState::read(disk, dir)?);
            if copy.as_ref().map(|copy| &copy.meta).or(file.as_ref()) != Some(meta) {
                return Err(RaftError::Mismatch {
                    path: dir.clone(),
                    reason: "it is empty or another node's".to_owned(),
                });
            }
            if copy.is_none() {
                let metadata_dir = dir.join(METADATA_DIR);
                file_io::create_dir(disk, &metadata_dir).map_err(RaftError::io("create", &metadata_dir))?;
                disk.restrict_permissions(&metadata_dir);
                if !disk
                    .list(&metadata_dir)
                    .is_ok_and(|names| names.iter().any(|(name, _)| name == data_dir::LOCK_FILE))
                {
                    let new_lock = data_dir::lock(disk, &metadata_dir)?;
                    if let Some(held_lock) = held_lock.upgrade() {
                        *lock(&held_lock) = Some(new_lock);
                    }
                }
                state.write(disk, dir)?;
                warn!(dir = %dir.display(), "node.state was missing or damaged; restored it; check the disk");
            }
            if file.as_ref() != Some(meta) {
                meta.save(disk, dir)?;
                warn!(dir = %dir.display(), "meta.properties is missing or was changed; restored it; check the disk");
            }
            storage::format_version::restore(disk, dir, version).map_err(RaftError::io("write to", dir))
        })
        .await
    }

    async fn verify_snapshot(&self) -> Result<(), RaftError> {
        let mut newest = self.newest_snapshot.subscribe();
        let Some((_, path)) = newest.borrow_and_update().clone() else { return Ok(()) };
        let verified = run_blocking(&self.config, move |config| snapshot::verify(&*config.disk, &path)).await;
        // A snapshot that has been superseded may be deleted at any time.
        if newest.has_changed().unwrap_or(false) { Ok(()) } else { verified }
    }

    async fn repair(&self, is_log_damaged: bool) -> Result<(), String> {
        let RaftHandles { raft, wal, .. } = &self.handles;
        let mut newest = self.newest_snapshot.subscribe();
        raft.trigger().snapshot().await.map_err(|error| error.to_string())?;
        newest.changed().await.map_err(|error| error.to_string())?;
        if !is_log_damaged {
            return Ok(());
        }
        let snapshot_end = newest.borrow().as_ref().and_then(|(meta, _)| meta.last_log_id);
        while let Some(end) = snapshot_end.filter(|end| wal.purged() < Some(*end)) {
            // openraft ignores the request until it has learned of the snapshot.
            raft.trigger().purge_log(end.index).await.map_err(|error| error.to_string())?;
            sleep(PURGE_POLL_INTERVAL).await;
        }
        wal.rewrite().await.map_err(|error| error.to_string())
    }
}

/// Returns `None` for an error that says nothing about the file, such as a lack of file descriptors.
fn describe_damage(error: RaftError) -> Option<String> {
    match &error {
        RaftError::Corrupt { path, position, reason } => {
            Some(format!("{} is corrupt at byte {position}: {reason}", path.display()))
        }
        RaftError::Io { source, .. } if source.kind() == ErrorKind::NotFound || source.raw_os_error() == Some(EIO) => {
            Some(error.to_string())
        }
        _ => None,
    }
}
