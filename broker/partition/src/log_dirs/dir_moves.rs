//! Moves replicas between this broker's log directories, one at a time (KIP-113).
//!
//! The replica keeps serving while it is copied. Once the copy has caught up, writes wait while the rest is copied and
//! the partition switches to the new log. Its role, waiting requests and coordinators are unaffected.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use foundation::mutex::lock;
use futures_util::future::BoxFuture;
use storage::{FutureLog, StorageError};
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tracing::{error, info};

use crate::{LocalDir, Partition, PartitionKey, Partitions};

/// The most bytes that one step copies and flushes.
const STEP_MAX_BYTES: u64 = 8 << 20;
/// The fewest bytes that a throttled step may copy.
const STEP_MIN_BYTES: u64 = 1 << 10;
/// How often a throttled move checks whether its limit has changed, and how much of a second's allowance a step uses.
const THROTTLE_INTERVAL: Duration = Duration::from_millis(250);
/// The retry interval for moves whose replica is offline.
const BLOCKED_INTERVAL: Duration = Duration::from_secs(5);

/// What the task that moves replicas shares with requests.
#[derive(Default)]
pub(crate) struct MoveState {
    requested: Notify,
    /// The replica that is being copied.
    progress: Mutex<Option<(PartitionKey, MoveProgress)>>,
    /// Held while a partition switches directories, and while moves are requested or cancelled.
    pub(crate) switching: Mutex<()>,
}

/// How far a replica has been copied.
#[derive(Clone, Copy)]
pub struct MoveProgress {
    pub size_bytes: u64,
    pub offset_lag: i64,
}

/// Why a move was abandoned.
#[derive(Debug, thiserror::Error)]
enum MoveError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the destination is nearly full")]
    NoSpace,
}

/// A move that is under way.
pub(super) struct Move {
    partition: Arc<Partition>,
    target: Arc<LocalDir>,
    future: Option<FutureLog>,
}

impl Partitions {
    /// Durably requests that each replica moves to the directory at the given position in `log.dirs`. Naming its
    /// current directory cancels a move. Blocks on the disk.
    pub fn request_moves(&self, moves: &[(PartitionKey, usize)]) -> Result<(), StorageError> {
        let _switching = lock(&self.moves.switching);
        self.dir_set.request_moves(moves)?;
        self.moves.requested.notify_one();
        Ok(())
    }

    /// The progress of a replica's move. Nothing is copied while it waits for its turn.
    pub fn move_progress(&self, key: PartitionKey) -> MoveProgress {
        let running = lock(&self.moves.progress).filter(|(moving, _)| *moving == key);
        running.map(|(_, progress)| progress).unwrap_or_else(|| {
            let offsets = |partition: Arc<Partition>| partition.log_end_offset() - partition.log_start_offset();
            MoveProgress { size_bytes: 0, offset_lag: self.get_open(key.0, key.1).map_or(0, offsets) }
        })
    }

    /// Cancels those of `moves` that are still requested. Blocks on the disk.
    fn cancel_moves(&self, moves: &[(PartitionKey, usize)]) {
        let _switching = lock(&self.moves.switching);
        let requested = moves.iter().filter(|(key, target)| self.dir_set.move_target(*key) == Some(*target));
        let homes: Vec<_> = requested.filter_map(|(key, _)| Some((*key, self.dir_set.dir_of(*key)?))).collect();
        if let Err(error) = self.dir_set.request_moves(&homes) {
            error!(replicas = homes.len(), %error, "failed to cancel replica moves; check the disk");
        }
    }

    /// Cancels the moves to offline directories, which stay offline until a restart. Blocks on the disk.
    fn cancel_moves_to_offline_dirs(&self) {
        for (position, dir) in self.dir_set.dirs().iter().enumerate().filter(|(_, dir)| !dir.is_online()) {
            let mut moves = self.dir_set.requested_moves();
            moves.retain(|(_, target)| *target == position);
            if !moves.is_empty() {
                error!(
                    replicas = moves.len(), to = %dir.path().display(),
                    "cancelling replica moves: the destination is offline; repair it and request the moves again"
                );
                self.cancel_moves(&moves);
            }
        }
    }

    /// Returns the first requested move that can run now. Blocks on the disk.
    pub(super) fn next_move(&self) -> Option<Move> {
        // A move can be neither committed nor cancelled without the metadata directory.
        if self.dir_set.is_read_only() {
            return None;
        }
        self.cancel_moves_to_offline_dirs();
        self.dir_set.requested_moves().into_iter().find_map(|(key, position)| {
            let target = Arc::clone(self.dir_at(position).filter(|dir| dir.is_online())?);
            // A sole replica that has never been used is not open yet.
            let partition = self.get_open(key.0, key.1).or_else(|| self.open_one(key.0, key.1).ok())?;
            (!partition.is_offline()).then_some(Move { partition, target, future: None })
        })
    }

    /// Whether the move is still requested, and its partition still open.
    fn is_wanted(&self, running: &Move) -> bool {
        let key = running.partition.key();
        self.dir_set.move_target(key) == Some(running.target.position)
            && self.get_open(key.0, key.1).is_some_and(|open| Arc::ptr_eq(&open, &running.partition))
    }

    /// Copies up to `max_bytes`, and switches directories if that was all. Returns whether the move continues. Blocks on
    /// the disk.
    fn advance(&self, running: &mut Move, max_bytes: u64) -> Result<bool, MoveError> {
        let (partition, target) = (&running.partition, &running.target);
        let (log, source) = (partition.log(), Arc::clone(partition.dir()));
        let mut future = match running.future.take() {
            Some(future) => future,
            None => target.log_dir.create_future_log(log.partition())?,
        };
        let missing_bytes = log.size_bytes().saturating_sub(future.size_bytes());
        if target.space.is_near_reserve(missing_bytes) {
            return Err(MoveError::NoSpace);
        }
        if future.catch_up(log, max_bytes)? == max_bytes {
            let progress = MoveProgress { size_bytes: future.size_bytes(), offset_lag: future.offset_lag(log) };
            *lock(&self.moves.progress) = Some((partition.key(), progress));
            running.future = Some(future);
            return Ok(true);
        }
        {
            // This lock excludes role changes and deletion.
            let _image_lock = lock(&self.last_applied);
            let _switching = lock(&self.moves.switching);
            if !self.is_wanted(running) {
                return Ok(false);
            }
            let _writes = partition.locations.block_writes();
            let publish = |moved| partition.locations.push(moved, Arc::clone(target));
            running.future = self.dir_set.finish_move(log, future, STEP_MAX_BYTES, publish)?;
            if running.future.is_some() {
                return Ok(true);
            }
            partition.on_moved();
        }
        let (from, to) = (source.log_dir.path().display(), target.log_dir.path().display());
        info!(%partition, %from, %to, size_bytes = log.size_bytes(), "replica moved to another log directory");
        target.total_retention.request_check();
        source.remove_deleted();
        Ok(false)
    }

    /// Runs one step, and returns the move if it continues. A move that fails is cancelled. Blocks on the disk.
    pub(super) fn run_step(&self, mut running: Move, max_bytes: u64) -> Option<Move> {
        let error = match self.is_wanted(&running).then(|| self.advance(&mut running, max_bytes))? {
            Ok(continues) => return continues.then_some(running),
            // The log was deleted, or the broker is shutting down and resumes the move at its next start.
            Err(MoveError::Storage(StorageError::Closed)) => return None,
            Err(error) => error,
        };
        let (partition, to) = (&running.partition, running.target.log_dir.path().display());
        error!(
            %partition, %to, %error,
            "failed to move a replica; it stays in its log directory; remove the cause and request the move again"
        );
        self.cancel_moves(&[(partition.key(), running.target.position)]);
        None
    }
}

/// Runs the requested moves until `stop` changes.
pub fn run_dir_moves(partitions: Arc<Partitions>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let run_all = async {
            loop {
                let worker = Arc::clone(&partitions);
                if let Ok(Some(next)) = spawn_blocking(move || worker.next_move()).await {
                    let (key, target) = (next.partition.key(), next.target.position);
                    run_move(&partitions, next).await;
                    *lock(&partitions.moves.progress) = None;
                    // Pause before repeating a move that could be neither finished nor cancelled.
                    if partitions.dir_set.move_target(key) != Some(target) {
                        continue;
                    }
                }
                tokio::select! {
                    () = partitions.moves.requested.notified() => {}
                    () = sleep(BLOCKED_INTERVAL), if !partitions.dir_set.requested_moves().is_empty() => {}
                }
            }
        };
        tokio::select! {
            () = run_all => {}
            _ = stop.changed() => {}
        }
    })
}

async fn run_move(partitions: &Arc<Partitions>, mut running: Move) {
    let limit = || partitions.config().log_dirs.move_bytes_per_second;
    loop {
        let (started, step_limit) = (Instant::now(), limit());
        let allowance = |limit: u64| (limit as f64 * THROTTLE_INTERVAL.as_secs_f64()) as u64;
        let max_bytes =
            step_limit.map_or(STEP_MAX_BYTES, |limit| allowance(limit).clamp(STEP_MIN_BYTES, STEP_MAX_BYTES));
        let worker = Arc::clone(partitions);
        let Ok(Some(next)) = spawn_blocking(move || worker.run_step(running, max_bytes)).await else { return };
        running = next;
        while let Some(limit) = limit().filter(|_| partitions.is_wanted(&running))
            && let due = Duration::from_secs_f64(max_bytes as f64 / limit.max(1) as f64)
            && let Some(remaining) = due.checked_sub(started.elapsed())
        {
            sleep(remaining.min(THROTTLE_INTERVAL)).await;
        }
    }
}
