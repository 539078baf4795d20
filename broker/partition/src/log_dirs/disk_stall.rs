//! Detects a disk that has stopped responding, and its recovery.
//!
//! While the disk is stalled the broker is not ready. In a cluster, the broker also gives up its leadership lease and
//! asks the controller to fence it, which moves its leaderships and removes it from every ISR.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use foundation::mutex::lock;
use futures_util::future::BoxFuture;
use rustix::io::Errno;
use storage::dir_set::check_present;
use storage::{Disk, OsDisk, PendingOperation, slowest_disk_operation};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep};
use tracing::{debug, error, info, warn};

use crate::{LocalDir, Partitions};

/// The file that a member of a cluster flushes regularly, so that a stall is found before a client writes.
const PROBE_FILE: &str = ".disk-probe";
/// The errors of a probe that show a lack of resources and not a failed disk.
const RESOURCE_ERRORS: [Errno; 5] = [Errno::NOSPC, Errno::DQUOT, Errno::MFILE, Errno::NFILE, Errno::NOMEM];
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// The check interval while an operation is overdue or the disk is stalled.
const RECHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How often `keep_runtime_awake` runs. It wakes a tokio worker in case the one that polls sockets and timers is
/// blocked on the disk.
const WAKE_INTERVAL: Duration = Duration::from_millis(500);
const WAKER_STACK_BYTES: usize = 128 << 10;

/// A disk operation that has not returned.
pub(crate) struct Stall {
    path: Arc<Path>,
    description: String,
}

impl Partitions {
    /// Returns a description of the hung disk operation, or `None` if no disk is stalled.
    pub fn disk_stall(&self) -> Option<String> {
        lock(&self.shared.stall).as_ref().map(|stall| stall.description.clone())
    }

    /// Whether the hung disk operation is in the directory `dir`.
    pub fn is_stalled_in(&self, dir: &Path) -> bool {
        let is_only_dir = self.dir_set.dirs().len() == 1;
        lock(&self.shared.stall).as_ref().is_some_and(|stall| is_only_dir || stall.path.starts_with(dir))
    }
}

/// Watches for the disk to stall and to recover, until `stop` changes.
pub fn run_disk_watchdog(partitions: Arc<Partitions>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let timeout = partitions.config().disk.stall_timeout;
        // A single node with one directory has nothing to fail over to, and so does not probe an idle disk.
        let is_probed = partitions.config().membership.is_some() || partitions.dir_set.tracks_replicas();
        let mut watchdog = Watchdog { timeout, probed: is_probed.then(|| Arc::clone(&partitions)), probe: None };
        let (runtime, stopped) = (Handle::current(), stop.clone());
        let thread = std::thread::Builder::new().name("disk-watchdog".into()).stack_size(WAKER_STACK_BYTES);
        if let Err(error) = thread.spawn(move || keep_runtime_awake(&runtime, &stopped)) {
            warn!(%error, "cannot start the disk watchdog's thread; a hung write may delay other requests");
        }
        let cycle = async {
            loop {
                let PendingOperation { action, path, .. } = watchdog.until_stalled().await;
                let stall = format!("{action} {} has taken more than {} ms", path.display(), timeout.as_millis());
                error!(
                    cause = stall,
                    "disk stalled: this broker is not ready, and in a cluster gives up leadership and leaves all ISRs until the disk responds; check the disk (dmesg)"
                );
                *lock(&partitions.shared.stall) = Some(Stall { path, description: stall });
                let since = Instant::now();
                watchdog.until_responsive().await;
                *lock(&partitions.shared.stall) = None;
                info!(
                    stalled_ms = since.elapsed().as_millis() as u64,
                    "disk recovered from a stall; this broker resumes"
                );
            }
        };
        tokio::select! {
            () = cycle => {}
            _ = stop.changed() => {}
        }
    })
}

/// Periodically spawns a task to wake a tokio worker. Runs on its own thread until the broker stops.
///
/// Small appends run on a tokio worker. If that worker was polling sockets and timers and its write hangs, tokio does
/// not wake a sleeping worker to take over, so no request, heartbeat or timer would run. Spawning any task wakes a
/// worker.
fn keep_runtime_awake(runtime: &Handle, stop: &watch::Receiver<bool>) {
    while !*stop.borrow() && stop.has_changed().is_ok() {
        std::thread::sleep(WAKE_INTERVAL);
        if slowest_disk_operation().is_some() {
            runtime.spawn(async {});
        }
    }
}

struct Watchdog {
    timeout: Duration,
    /// The partitions whose directories are probed, if any.
    probed: Option<Arc<Partitions>>,
    /// The task of the latest probe flush, and when it started.
    probe: Option<(JoinHandle<()>, Instant)>,
}

impl Watchdog {
    /// Waits until a disk operation exceeds the timeout, and returns that operation.
    async fn until_stalled(&mut self) -> PendingOperation {
        loop {
            let delay = slowest_disk_operation().map_or(Duration::ZERO, |operation| operation.delay());
            if delay < self.timeout {
                let max_sleep = if self.probed.is_some() { PROBE_INTERVAL } else { self.timeout };
                sleep((self.timeout - delay).min(max_sleep)).await;
                let is_due = |(probe, started): &(JoinHandle<()>, Instant)| {
                    probe.is_finished() && started.elapsed() >= PROBE_INTERVAL
                };
                if self.probe.as_ref().is_none_or(is_due) {
                    self.probe = self.start_probe().map(|probe| (probe, Instant::now()));
                }
                continue;
            }
            // Check again before reporting a stall. If the whole process was paused, an operation looks overdue until
            // its thread runs again.
            sleep(RECHECK_INTERVAL).await;
            if let Some(operation) = self.overdue_operation() {
                return operation;
            }
        }
    }

    /// Returns when no operation is overdue and a new flush finishes in time. A disk on which every flush exceeds the
    /// timeout therefore stays stalled, instead of rejoining after each one.
    async fn until_responsive(&self) {
        loop {
            sleep(RECHECK_INTERVAL).await;
            if self.overdue_operation().is_some() {
                continue;
            }
            let started = Instant::now();
            if let Some(probe) = self.start_probe() {
                // Ignore the join error: if the probe panicked, the panic hook has already reported it.
                let _ = probe.await;
            }
            if started.elapsed() < self.timeout && self.overdue_operation().is_none() {
                return;
            }
        }
    }

    fn overdue_operation(&self) -> Option<PendingOperation> {
        slowest_disk_operation().filter(|operation| operation.delay() >= self.timeout)
    }

    fn start_probe(&self) -> Option<JoinHandle<()>> {
        let partitions = Arc::clone(self.probed.as_ref()?);
        Some(spawn_blocking(move || {
            partitions.dir_set.repair_files();
            for dir in partitions.dirs() {
                if partitions.dir_set.tracks_replicas() {
                    dir.probe();
                } else if let Err(error) = write_probe(dir.log_dir.path()) {
                    // A disk that returns an error is not stalled. Failed writes of real data are handled elsewhere.
                    debug!(dir = %dir.log_dir.path().display(), %error, "the disk probe failed");
                }
            }
        }))
    }
}

impl LocalDir {
    /// Takes the directory offline if it has vanished or cannot be written, although no flush of records has failed.
    /// Returns whether it is online. Blocks on the disk.
    pub fn probe(&self) -> bool {
        let path = self.log_dir.path();
        // Look for the identity first, so that nothing is written to the mount point of a disk that was unmounted.
        let write = || check_present(&OsDisk, path).and_then(|()| write_probe(path));
        if self.is_online()
            && let Err(error) = write()
            && !Errno::from_io_error(&error).is_some_and(|errno| RESOURCE_ERRORS.contains(&errno))
        {
            self.log_dir.state().set_offline(path, &error);
        }
        self.is_online()
    }
}

fn write_probe(dir: &Path) -> io::Result<()> {
    let file = OsDisk.open(&dir.join(PROBE_FILE), true)?;
    file.write_at(b"\n", 0)?;
    file.sync()
}
