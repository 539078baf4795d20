//! Notices a snapshot of a log directory from before one of its logs was restarted at an earlier offset.
//!
//! That happens after an unclean election. An emptied log has no leader epoch, so its snapshot would pass for a current replica
//! that has deleted the records which have reused the offsets since. A snapshot from the broker's latest run has the latest
//! incarnation, and peers notice it only if it includes the metadata log. Other directories therefore count these *rewinds* in
//! the file `.rewinds`, and the metadata directory has a copy of that file.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use storage::OsDisk;
use storage::file_io::{read_file, write_file};
use tracing::warn;

use super::local_dir::LocalDir;

const FILE: &str = ".rewinds";

/// The rewinds in one log directory since the broker started.
#[derive(Default)]
pub(in crate::partition) struct Rewinds {
    count: AtomicU64,
    recorded: AtomicU64,
    /// The count of the latest failure, which is logged once.
    failed: AtomicU64,
}

impl LocalDir {
    /// Call this after the rewind, so that a snapshot with the new count has it too.
    pub(in crate::partition) fn on_rewind(&self) {
        self.rewinds.count.fetch_add(1, Ordering::AcqRel);
        self.total_retention.request_check();
    }

    /// Blocks on the disks if there has been a rewind since the last success.
    pub(in crate::partition) fn record_rewinds(&self, metadata_dir: &Path, broker_epoch: i64) {
        let (Rewinds { count, recorded, failed }, dir) = (&self.rewinds, self.log_dir.path());
        let count = count.load(Ordering::Acquire);
        if count == recorded.load(Ordering::Acquire) || dir == metadata_dir {
            return;
        }
        match write(dir, metadata_dir, broker_epoch, count) {
            Ok(()) => recorded.store(count, Ordering::Release),
            Err(error) if failed.swap(count, Ordering::AcqRel) != count => {
                warn!(dir = %dir.display(), %error, "failed to record that a log was restarted; retrying; check the disks");
            }
            Err(_) => {}
        }
    }
}

/// Whether `dir` lacks a rewind of the run with `broker_epoch`. The incarnations show an older copy.
pub(crate) fn lacks_rewind(dir: &Path, metadata_dir: &Path, broker_epoch: i64) -> bool {
    let known = read(&copy_path(dir, metadata_dir)).filter(|(epoch, _)| *epoch == broker_epoch);
    known.is_some() && read(&dir.join(FILE)) < known
}

/// The copy comes last, so that a crash never makes the directory look older.
fn write(dir: &Path, metadata_dir: &Path, broker_epoch: i64, count: u64) -> io::Result<()> {
    let content = format!("{broker_epoch} {count}");
    write_file(&OsDisk, &dir.join(FILE), content.as_bytes())?;
    write_file(&OsDisk, &copy_path(dir, metadata_dir), content.as_bytes())
}

/// Returns the broker epoch and the count, or `None` if the file is missing or malformed.
fn read(path: &Path) -> Option<(i64, u64)> {
    let content = String::from_utf8(read_file(&OsDisk, path).ok()??).ok()?;
    let (broker_epoch, count) = content.split_once(' ')?;
    broker_epoch.parse().ok().zip(count.parse().ok())
}

fn copy_path(dir: &Path, metadata_dir: &Path) -> PathBuf {
    metadata_dir.join(format!("{FILE}-{:08x}", crc32c::crc32c(dir.as_os_str().as_encoded_bytes())))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_a_directory_that_is_behind_in_the_latest_run_lacks_a_rewind() {
        let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let [dir, other, metadata] = dirs.each_ref().map(tempfile::TempDir::path);
        write(dir, metadata, 7, 2).unwrap();
        for (content, lacks) in [("7 2", false), ("7 3", false), ("7 1", true), ("6 9", true), ("", true)] {
            fs::write(dir.join(FILE), content).unwrap();
            assert_eq!(lacks_rewind(dir, metadata, 7), lacks, "{content}");
            assert!(!lacks_rewind(dir, metadata, 8) && !lacks_rewind(other, metadata, 7));
        }
    }
}
