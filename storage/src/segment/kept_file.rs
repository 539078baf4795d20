//! Counts the data files that segments keep open. The kernel cannot reclaim their inodes, and charges them to the cgroup.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::disk::DiskFile;

/// For all log directories, because they share the process's memory.
static COUNT: AtomicUsize = AtomicUsize::new(0);

#[derive(Debug)]
pub(super) struct KeptFile(Arc<dyn DiskFile>);

impl KeptFile {
    pub(super) fn new(file: Arc<dyn DiskFile>) -> KeptFile {
        COUNT.fetch_add(1, Ordering::Relaxed);
        KeptFile(file)
    }

    pub(super) fn share(&self) -> Arc<dyn DiskFile> {
        Arc::clone(&self.0)
    }
}

impl Drop for KeptFile {
    fn drop(&mut self) {
        COUNT.fetch_sub(1, Ordering::Relaxed);
    }
}

pub(crate) fn kept_file_count() -> usize {
    COUNT.load(Ordering::Relaxed)
}
