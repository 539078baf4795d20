//! Files and directories that are pending deletion until `file.delete.delay.ms` has passed.
//!
//! They have been renamed so that startup does not mistake them for logs. Startup removes them regardless of the
//! delay.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::mutex::lock;

/// The files and directories that are waiting for their deletion delay to pass.
#[derive(Debug, Default)]
pub(crate) struct PendingDeletes(Mutex<Vec<PendingDelete>>);

#[derive(Debug)]
struct PendingDelete {
    path: PathBuf,
    is_dir: bool,
    /// `None` if the deadline overflows `Instant`, which means never.
    deadline: Option<Instant>,
}

impl PendingDeletes {
    pub(crate) fn add_files(&self, files: impl IntoIterator<Item = PathBuf>, delay: Duration) {
        let deadline = Instant::now().checked_add(delay);
        lock(&self.0).extend(files.into_iter().map(|path| PendingDelete { path, is_dir: false, deadline }));
    }

    pub(crate) fn add_dir(&self, path: PathBuf, delay: Duration) {
        lock(&self.0).push(PendingDelete { path, is_dir: true, deadline: Instant::now().checked_add(delay) });
    }

    /// Removes the entries whose delay has passed, or all entries if `ignore_delay`, and returns the files among them.
    /// Directories are not returned: the caller finds them on disk and deletes those that [`PendingDeletes::dirs`] no
    /// longer lists.
    pub(crate) fn take_due(&self, ignore_delay: bool) -> Vec<PathBuf> {
        let now = Instant::now();
        let is_due =
            |pending: &mut PendingDelete| ignore_delay || pending.deadline.is_some_and(|deadline| deadline <= now);
        let mut entries = lock(&self.0);
        let due = entries.extract_if(.., is_due).filter(|pending| !pending.is_dir);
        due.map(|pending| pending.path).collect()
    }

    /// Returns the directories that are still pending.
    pub(crate) fn dirs(&self) -> HashSet<PathBuf> {
        lock(&self.0).iter().filter(|pending| pending.is_dir).map(|pending| pending.path.clone()).collect()
    }

    /// Returns the earliest deadline.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        lock(&self.0).iter().filter_map(|pending| pending.deadline).min()
    }
}
