//! The thread that writes the log.
//!
//! It performs group commit: all queued jobs are written with one call, flushed once, and acknowledged in order, so a
//! slow disk yields larger groups rather than a longer queue. After an error it stops writing, because the kernel may
//! have dropped the unflushed pages and report success for the next flush.

use ordered::OrderBy;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::storage::LogFlushed;
use state::cluster::MetadataVersion;
use storage::{Deletion, Disk, DiskFile, file_io, removal};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::checkpoint::{Checkpoint, WalPosition};
use super::memory_state::WritePlan;
use crate::mutex::lock;
use crate::types::{LogId, TypeConfig};
use crate::{dir_listing, format_version};

/// The queue capacity. openraft awaits most writes one by one, so more than two are rarely queued.
const QUEUED_JOBS_MAX: usize = 64;

/// The callback to notify when a job is durable.
pub(super) enum Completion {
    Flushed(LogFlushed<TypeConfig>),
    Reply(oneshot::Sender<io::Result<()>>),
}

/// A request to the writer thread.
enum Task {
    Write(Job),
    /// Record in the checkpoint that this entry is committed. Needs no flush.
    Commit(Option<LogId>),
}

/// The writer's durable position and recent flush latency.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FlushState {
    pub(crate) durable: WalPosition,
    /// The start time of the write in progress.
    pub(crate) flushing_since: Option<Instant>,
    /// The durations of the last flushes, newest first.
    recent: [Duration; 3],
}

impl FlushState {
    /// The median duration of the last three flushes, so that a single stall does not count.
    pub(crate) fn flush_time(&self) -> Duration {
        let mut recent = self.recent;
        recent.order();
        recent[1]
    }
}

/// A write request.
pub(super) struct Job {
    pub(super) plan: WritePlan,
    /// The index of the job's last entry, if it has entries.
    pub(super) last_index: Option<u64>,
    /// The highest metadata version that the job's entries raise the log to, if any of them does.
    pub(super) raised_version: Option<MetadataVersion>,
    pub(super) completion: Completion,
}

/// The last file of the log and its valid length.
pub(super) struct ActiveFile {
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) number: u64,
    pub(super) bytes: u64,
}

impl ActiveFile {
    pub(super) fn end(&self) -> WalPosition {
        WalPosition { file: self.number, offset: self.bytes }
    }
}

/// The open files of a log.
pub(super) struct WalFiles {
    pub(super) active: ActiveFile,
    pub(super) checkpoint_file: Arc<dyn DiskFile>,
    pub(super) checkpoint: Checkpoint,
}

/// A handle to the writer thread.
#[derive(Clone)]
pub(super) struct Writer {
    tasks: mpsc::Sender<Task>,
    state: Arc<Mutex<FlushState>>,
    /// The log index below which entries have been written and so can be read from the log files.
    pub(super) written_end: Arc<AtomicU64>,
}

impl Writer {
    /// Creates a handle and the `WriterThread`, which the caller must run. The thread ends when the last `Writer` is
    /// dropped and the queue is drained.
    pub(super) fn new(disk: Arc<dyn Disk>, dir: PathBuf, files: WalFiles, written_end: u64) -> (Writer, WriterThread) {
        let WalFiles { active, checkpoint_file, checkpoint } = files;
        let (tasks, queue) = mpsc::channel(QUEUED_JOBS_MAX);
        let written_end = Arc::new(AtomicU64::new(written_end));
        let state = Arc::new(Mutex::new(FlushState { durable: checkpoint.durable, ..FlushState::default() }));
        let writer = Writer { tasks, state: Arc::clone(&state), written_end: Arc::clone(&written_end) };
        (
            writer,
            WriterThread { disk, dir, active, checkpoint_file, checkpoint, queue, state, written_end, failure: None },
        )
    }

    /// Waits for room in the queue, so that the caller can plan a job and queue it in one step. Jobs must be written in
    /// the order of their plans. Fails only if the writer thread has ended.
    pub(super) async fn reserve(&self) -> io::Result<impl FnOnce(Job)> {
        let permit = self.tasks.reserve().await.map_err(|_| io::Error::other("the metadata log is closed"))?;
        Ok(move |job| permit.send(Task::Write(job)))
    }

    /// Records the last committed entry in the checkpoint, without waiting. If the queue is full, the update is
    /// dropped, and the next commit supersedes it.
    pub(super) fn commit(&self, committed: Option<LogId>) {
        let _ = self.tasks.try_send(Task::Commit(committed));
    }

    pub(super) fn state(&self) -> FlushState {
        *lock(&self.state)
    }
}

/// The path of the log file with this sequence number.
pub(super) fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("wal-{number:020}.log"))
}

/// The state of the writer thread.
pub(crate) struct WriterThread {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    active: ActiveFile,
    checkpoint_file: Arc<dyn DiskFile>,
    checkpoint: Checkpoint,
    queue: mpsc::Receiver<Task>,
    state: Arc<Mutex<FlushState>>,
    written_end: Arc<AtomicU64>,
    failure: Option<(io::ErrorKind, String)>,
}

impl WriterThread {
    pub(super) fn spawn(mut self) -> io::Result<()> {
        let thread = std::thread::Builder::new().name("metadata-log".to_owned());
        thread.spawn(move || {
            while let Some(first) = self.queue.blocking_recv() {
                self.write_group(first);
            }
        })?;
        Ok(())
    }

    /// Writes the queued jobs. Returns false if the queue was empty.
    #[cfg(test)]
    pub(crate) fn write_queued(&mut self) -> bool {
        match self.queue.try_recv() {
            Ok(first) => {
                self.write_group(first);
                true
            }
            Err(_) => false,
        }
    }

    /// Writes and flushes everything that is queued, and acknowledges the jobs.
    fn write_group(&mut self, first: Task) {
        lock(&self.state).flushing_since = Some(Instant::now());
        let mut jobs = Vec::new();
        for task in std::iter::successors(Some(first), |_| self.queue.try_recv().ok()) {
            match task {
                Task::Write(job) => jobs.push(job),
                Task::Commit(committed) => self.checkpoint.committed = committed,
            }
        }
        if self.failure.is_none()
            && let Err(error) = self.write_with_checkpoint(&jobs)
        {
            tracing::error!(
                %error, dir = %self.dir.display(),
                "failed to write the metadata log; stopping the broker; check the disk (dmesg) and its free space, \
                 then restart"
            );
            self.failure = Some((error.kind(), error.to_string()));
        }
        self.finish_group(jobs);
    }

    fn write_with_checkpoint(&mut self, jobs: &[Job]) -> io::Result<()> {
        if let Some(version) = jobs.iter().filter_map(|job| job.raised_version).max() {
            format_version::prepare_for(&*self.disk, &self.dir, version)?;
        }
        if jobs.is_empty() {
            return self.checkpoint.write(&*self.checkpoint_file);
        }
        self.write_all(jobs)?;
        self.checkpoint.durable = self.active.end();
        self.checkpoint.write(&*self.checkpoint_file)?;
        self.checkpoint_file.sync()
    }

    fn finish_group(&mut self, jobs: Vec<Job>) {
        let mut state = lock(&self.state);
        if let Some(since) = state.flushing_since.take().filter(|_| !jobs.is_empty()) {
            state.durable = self.checkpoint.durable;
            state.recent = [since.elapsed(), state.recent[0], state.recent[1]];
        }
        drop(state);
        for job in jobs {
            self.finish(job);
        }
    }

    fn write_all(&mut self, jobs: &[Job]) -> io::Result<()> {
        let mut group = Vec::new();
        for job in jobs {
            if let Some((number, prologue)) = &job.plan.roll {
                self.write(&group)?;
                group.clear();
                if job.plan.is_rewrite {
                    self.replace_files(*number, prologue)?;
                    continue;
                }
                // Flush the old file before creating the new one, because recovery tolerates a torn write only in the
                // last file.
                self.active.file.sync()?;
                let file = file_io::create_file(&*self.disk, &path(&self.dir, *number))?;
                self.active = ActiveFile { file, number: *number, bytes: 0 };
                group.extend_from_slice(prologue);
            }
            if jobs.len() == 1 && group.is_empty() {
                self.write(&job.plan.bytes)?;
            } else {
                group.extend_from_slice(&job.plan.bytes);
            }
        }
        self.write(&group)?;
        self.active.file.sync()
    }

    /// Makes the file `number` the only one. It appears atomically, because a torn one would hide flushed entries.
    fn replace_files(&mut self, number: u64, content: &[u8]) -> io::Result<()> {
        let (disk, new) = (&*self.disk, path(&self.dir, number));
        file_io::write_file(disk, &new, content)?;
        self.active = ActiveFile { file: disk.open(&new, false)?, number, bytes: content.len() as u64 };
        // The checkpoint file may have been deleted too.
        self.checkpoint_file = self.checkpoint.open(disk, &self.dir).map_err(io::Error::other)?;
        let files = dir_listing::list(disk, &self.dir, ".log").map_err(io::Error::other)?;
        let superseded = Deletion::Superseded { newer_count: usize::from(files.contains(&new)) };
        files.iter().filter(|old| **old != new).try_for_each(|old| removal::remove_file(disk, old, superseded))?;
        disk.sync_dir(&self.dir)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.active.file.write_at(bytes, self.active.bytes)?;
        self.active.bytes += bytes.len() as u64;
        Ok(())
    }

    fn finish(&self, job: Job) {
        let result = match &self.failure {
            None => Ok(()),
            Some((kind, message)) => Err(io::Error::new(*kind, message.clone())),
        };
        if result.is_ok() {
            if let Some(index) = job.last_index {
                self.written_end.fetch_max(index + 1, Ordering::Release);
            }
            for number in job.plan.obsolete {
                let path = path(&self.dir, number);
                let newer_count = usize::try_from(self.active.number.saturating_sub(number)).unwrap_or(usize::MAX);
                if let Err(error) = removal::remove_file(&*self.disk, &path, Deletion::Superseded { newer_count }) {
                    tracing::warn!(%error, path = %path.display(), "failed to delete an old metadata log file");
                }
            }
        }
        match job.completion {
            Completion::Flushed(callback) => callback.log_io_completed(result),
            // Ignore a send error: the caller may have been cancelled.
            Completion::Reply(reply) => drop(reply.send(result)),
        }
    }
}
