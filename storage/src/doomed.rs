//! Files and directories that are pending deletion until `file.delete.delay.ms` has passed.
//!
//! They have been renamed so that startup does not mistake them for logs. Startup removes them regardless of the
//! delay.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The pending deletions.
#[derive(Debug, Default)]
pub(crate) struct Doomed(Mutex<Vec<Waiting>>);

#[derive(Debug)]
struct Waiting {
    path: PathBuf,
    is_dir: bool,
    /// `None` if the deadline overflows `Instant`, which means never.
    until: Option<Instant>,
}

impl Doomed {
    pub(crate) fn add_files(&self, files: impl IntoIterator<Item = PathBuf>, delay: Duration) {
        let until = Instant::now().checked_add(delay);
        self.all().extend(files.into_iter().map(|path| Waiting { path, is_dir: false, until }));
    }

    pub(crate) fn add_dir(&self, path: PathBuf, delay: Duration) {
        self.all().push(Waiting { path, is_dir: true, until: Instant::now().checked_add(delay) });
    }

    /// Removes and returns the files that are due, or all files if `is_hurried`. Due directories are not returned, but
    /// disappear from [`Doomed::dirs`].
    pub(crate) fn take_due(&self, is_hurried: bool) -> Vec<PathBuf> {
        let now = Instant::now();
        let is_due = |waiting: &mut Waiting| is_hurried || waiting.until.is_some_and(|until| until <= now);
        let mut all = self.all();
        let due = all.extract_if(.., is_due).filter(|waiting| !waiting.is_dir);
        due.map(|waiting| waiting.path).collect()
    }

    /// Returns the directories that are still pending.
    pub(crate) fn dirs(&self) -> HashSet<PathBuf> {
        self.all().iter().filter(|waiting| waiting.is_dir).map(|waiting| waiting.path.clone()).collect()
    }

    /// Returns the earliest deadline.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.all().iter().filter_map(|waiting| waiting.until).min()
    }

    fn all(&self) -> MutexGuard<'_, Vec<Waiting>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
