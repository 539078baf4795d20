//! Moves a metadata log out of the way without deleting it.

use std::path::{Path, PathBuf};

use storage::{Deletion, Disk, file_io, removal};

use crate::dir_listing::list;
use crate::error::RaftError;

const PREFIX: &str = "set-aside-";
/// The number of old metadata logs to keep after they were moved aside. The limit stops repeated restores from filling
/// the disk.
const RETAINED_LOGS: usize = 3;
/// The suffixes of the files of a log and its snapshots, in the order in which they are moved. The checkpoint is last:
/// if the move is interrupted, the checkpoint left behind shows that the log is damaged.
const LOG_SUFFIXES: [&str; 4] = [".log", ".snapshot", ".corrupt", ".checkpoint"];

/// Moves the log and snapshots of `dir` into a new subdirectory, durably, and returns that subdirectory.
pub(crate) fn set_aside(disk: &dyn Disk, dir: &Path, except: Option<&Path>) -> Result<PathBuf, RaftError> {
    let target = create_target(disk, dir)?;
    for suffix in LOG_SUFFIXES {
        for path in list(disk, dir, suffix)?.into_iter().filter(|path| Some(path.as_path()) != except) {
            let name = path.file_name().unwrap_or_default();
            disk.rename(&path, &target.join(name)).map_err(RaftError::io("move", &path))?;
        }
    }
    disk.sync_dir(&target).map_err(RaftError::io("flush", &target))?;
    disk.sync_dir(dir).map_err(RaftError::io("flush", dir))?;
    Ok(target)
}

/// Creates the next subdirectory for a log that is set aside.
fn create_target(disk: &dyn Disk, dir: &Path) -> Result<PathBuf, RaftError> {
    let names = disk.list(dir).map_err(RaftError::io("list", dir))?;
    let mut numbers: Vec<u64> = names.iter().filter_map(|(name, _)| name.strip_prefix(PREFIX)?.parse().ok()).collect();
    numbers.sort_unstable();
    let path = |number: u64| dir.join(format!("{PREFIX}{number}"));
    for (newer_count, number) in numbers.iter().rev().enumerate().skip(RETAINED_LOGS - 1) {
        removal::remove_dir(disk, &path(*number), Deletion::Superseded { newer_count })
            .map_err(RaftError::io("remove", &path(*number)))?;
    }
    let target = path(numbers.last().map_or(1, |last| last + 1));
    file_io::create_dir(disk, &target).map_err(RaftError::io("create", &target))?;
    Ok(target)
}
