//! A file that holds disk space back for the next start, in case another program fills the disk.
//!
//! A node must write metadata before it can serve reads or delete anything. The freed space is less than the reserve, so
//! producers do not get it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{debug, warn};

const FILE_NAME: &str = "ottla-ballast";
const BYTES_MAX: u64 = 8 << 20;
const VOLUME_SHARE_DIVISOR: u64 = 128;
/// The file is created only if this multiple of its size is free, which is twice the default reserve.
const FREE_FACTOR: u64 = 16;
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Returns the size that the file should have, and the free space, in bytes.
fn sizes(dir: &Path) -> io::Result<(u64, u64)> {
    let volume = rustix::fs::statvfs(dir)?;
    let bytes = |blocks: u64| blocks.saturating_mul(volume.f_frsize);
    Ok(((bytes(volume.f_blocks) / VOLUME_SHARE_DIVISOR).min(BYTES_MAX), bytes(volume.f_bavail)))
}

pub(super) fn release_if_disk_is_full(dir: &Path) {
    if sizes(dir).is_ok_and(|(size, free)| free < size) && fs::remove_file(dir.join(FILE_NAME)).is_ok() {
        warn!(dir = %dir.display(), "the disk is full; starting with the space of {FILE_NAME}; free space or expand the volume");
    }
}

/// Creates the file as soon as there is room for it.
pub(super) async fn restore(dir: PathBuf, mut stop: watch::Receiver<bool>) {
    loop {
        let dir = dir.clone();
        match spawn_blocking(move || try_create(&dir)).await.map_err(io::Error::other).flatten() {
            Ok(true) => return,
            Ok(false) => {}
            Err(error) => debug!(%error, "failed to create {FILE_NAME}; retrying"),
        }
        tokio::select! {
            () = sleep(RETRY_INTERVAL) => {}
            _ = stop.changed() => return,
        }
    }
}

/// The file's length stays zero, so that copies of the directory do not grow.
fn try_create(dir: &Path) -> io::Result<bool> {
    let (size, free) = sizes(dir)?;
    if free < FREE_FACTOR * size {
        return Ok(false);
    }
    let file = File::options().create(true).write(true).truncate(false).open(dir.join(FILE_NAME))?;
    platform::preallocate(&file, 0, size).map(|()| true)
}
