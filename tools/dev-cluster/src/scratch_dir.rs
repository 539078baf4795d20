//! The cluster's temporary directory, which is removed however the cluster ends.
//!
//! A small process of its own waits for a pipe to close, which the supervisor and the nodes hold, and then removes the
//! directory. If that process is killed too, the next `ottla dev` finds the directory unlocked.

use std::fs::{self, File};
use std::io::{self, PipeWriter, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

/// The hidden command of the process that removes the directory.
pub const CLEANUP_COMMAND: &str = "__dev-cleanup";
const PREFIX: &str = "ottla-dev-";
/// Holds the directory's name, so that neither a copy nor an unrelated directory is ever removed. The supervisor locks it.
const MARKER_FILE: &str = "ottla-dev.lock";

pub(crate) struct ScratchDir {
    path: PathBuf,
    cleaner: Child,
    /// `None` while it is dropped.
    in_use: Option<(PipeWriter, File)>,
}

impl ScratchDir {
    pub(crate) fn new(program: &Path) -> io::Result<ScratchDir> {
        let dir = tempfile::Builder::new().prefix(PREFIX).permissions(PermissionsExt::from_mode(0o700)).tempdir()?;
        let mut marker = File::create_new(dir.path().join(MARKER_FILE))?;
        // Lock first, because the name makes the directory eligible for removal.
        marker.lock()?;
        marker.write_all(dir.path().file_name().unwrap_or_default().as_bytes())?;
        let (reader, writer) = io::pipe()?;
        let mut cleaner = Command::new(program);
        // In its own process group, it survives a signal to the test's group.
        cleaner.arg(CLEANUP_COMMAND).arg(dir.path()).process_group(0);
        let cleaner = cleaner.stdin(reader).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        Ok(ScratchDir { path: dir.keep(), cleaner, in_use: Some((writer, marker)) })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a descriptor that delays the removal for as long as a process has it open.
    pub(crate) fn keep_alive(&self) -> io::Result<PipeWriter> {
        if !is_marked(&self.path) {
            return Err(io::Error::other(format!("{} was removed, with the cluster's data", self.path.display())));
        }
        self.in_use.as_ref().ok_or(io::ErrorKind::BrokenPipe)?.0.try_clone()
    }

    /// Names the process that is to be stopped if this one is killed, or none.
    pub(crate) fn set_dependent(&self, process: Option<Pid>) {
        if let Some((pipe, _)) = &self.in_use {
            // This fails only if the process that would stop it was killed.
            let _ = (&*pipe).write_all(format!("{}\n", Pid::as_raw(process)).as_bytes());
        }
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        self.in_use = None;
        // The wait reaps the process. It may have been killed before it did its work.
        let _ = self.cleaner.wait();
        remove_if_marked(&self.path);
    }
}

/// Removes abandoned directories beside `dir`, and `dir` itself once standard input is closed.
pub fn clean_up_after_exit(dir: &Path) {
    let is_abandoned = |path: &Path| {
        let is_own = fs::symlink_metadata(path)
            .is_ok_and(|found| found.is_dir() && found.uid() == rustix::process::geteuid().as_raw());
        is_own && is_marked(path) && File::open(path.join(MARKER_FILE)).is_ok_and(|marker| marker.try_lock().is_ok())
    };
    let siblings = dir.parent().and_then(|parent| fs::read_dir(parent).ok()).into_iter().flatten().flatten();
    let candidates = siblings.filter(|entry| entry.file_name().as_bytes().starts_with(PREFIX.as_bytes()));
    let others = candidates.map(|entry| entry.path()).filter(|path| path != dir);
    others.filter(|path| is_abandoned(path)).for_each(|path| remove_if_marked(&path));
    let Ok(dependents) = io::read_to_string(io::stdin()) else { return };
    let dependent =
        dependents.lines().last().and_then(|id| id.parse().ok()).filter(|id| *id > 0).and_then(Pid::from_raw);
    if let Some(dependent) = dependent.filter(|_| is_marked(dir)) {
        // It may have been killed with the supervisor.
        let _ = kill_process(dependent, Signal::TERM);
    }
    remove_if_marked(dir);
}

fn is_marked(dir: &Path) -> bool {
    let (marker, name) = (dir.join(MARKER_FILE), dir.file_name().unwrap_or_default().as_bytes());
    let has_size = fs::metadata(&marker).is_ok_and(|found| found.is_file() && found.len() == name.len() as u64);
    name.starts_with(PREFIX.as_bytes()) && has_size && fs::read(marker).is_ok_and(|stored| stored == name)
}

/// The marker goes last, so that a later run can finish a removal that was interrupted.
fn remove_if_marked(dir: &Path) {
    if is_marked(dir) {
        let mut nodes =
            fs::read_dir(dir).into_iter().flatten().flatten().filter(|entry| entry.file_name() != MARKER_FILE);
        let _ = nodes.try_for_each(|entry| fs::remove_dir_all(entry.path()));
        let _ = fs::remove_dir_all(dir);
    }
}
