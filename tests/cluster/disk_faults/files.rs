//! File-level faults in a data directory.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use fastrand::Rng;
use test_support::journal_power_loss::erase_journaled_records;

use super::plan::{Damage, DataDirPart, FileGroup, RestoreMode};
use crate::workload::segments::segment_paths;

const METADATA_LOG: &str = "ottla-metadata";
/// Holds the id of the boot in which the directory was last used.
const BOOT_ID_FILE: &str = ".machine-start";

impl DataDirPart {
    pub(super) fn path(&self, data_dir: &Path) -> PathBuf {
        match self {
            DataDirPart::Everything => data_dir.to_owned(),
            DataDirPart::MetadataLog => data_dir.join(METADATA_LOG),
            DataDirPart::Partition(name) => data_dir.join(name),
        }
    }
}

/// The entries of a directory, sorted. A missing directory has none.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

pub(super) fn remove(path: &Path) {
    let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    assert!(removed.as_ref().err().is_none_or(|error| error.kind() == ErrorKind::NotFound), "{removed:?}");
}

/// Makes `to` equal to `from`, overwriting existing files in place. Skips files that vanish meanwhile, as `cp` does.
pub(super) fn copy(from: &Path, to: &Path) {
    if from.is_dir() {
        fs::create_dir_all(to).unwrap();
        let extras = entries(to).into_iter().filter(|path| !from.join(path.file_name().unwrap()).exists());
        extras.for_each(|path| remove(&path));
        entries(from).iter().for_each(|path| copy(path, &to.join(path.file_name().unwrap())));
    } else {
        match fs::read(from) {
            Ok(content) => fs::write(to, content).unwrap(),
            Err(_) => remove(to),
        }
    }
}

pub(super) fn restore(backup: &Path, to: &Path, mode: RestoreMode) {
    if matches!(mode, RestoreMode::NewFiles) {
        remove(to);
    }
    copy(backup, to);
}

/// Damages one file of a group, and describes what it did.
pub(super) fn damage(data_dir: &Path, file: &FileGroup, damage: Damage, rng: &mut Rng) -> String {
    let mut candidates = match file {
        FileGroup::Segment(partition) => segment_paths(&data_dir.join(partition)),
        FileGroup::SegmentSidecars(partition) => {
            let all = entries(&data_dir.join(partition)).into_iter();
            all.filter(|path| path.extension().is_none_or(|extension| extension != "log")).collect()
        }
        FileGroup::MetadataLog => entries(&data_dir.join(METADATA_LOG)),
        FileGroup::TopLevel => entries(data_dir),
    };
    let size = |path: &Path| fs::metadata(path).map_or(0, |metadata| metadata.len());
    candidates.retain(|path| path.is_file() && (size(path) > 0 || matches!(damage, Damage::Delete)));
    // Choose the file and position as fractions, so that replaying a seed hits about the same place although the files
    // differ.
    let (file_fraction, position_fraction, bit) = (rng.f64(), rng.f64(), rng.u8(0..8));
    let Some(path) = candidates.get((file_fraction * candidates.len() as f64) as usize) else {
        return "there is no such file yet".to_owned();
    };
    let name = path.strip_prefix(data_dir).unwrap().display();
    let (Ok(content), Ok(opened)) = (fs::read(path), OpenOptions::new().write(true).open(path)) else {
        return format!("{name} has vanished");
    };
    // Zeros at the end may be preallocated space, where damage would test nothing.
    let used = content.iter().rposition(|byte| *byte != 0).map_or(content.len(), |last| last + 1);
    let position = (position_fraction * used as f64) as usize;
    match damage {
        Damage::Delete => remove(path),
        Damage::Truncate => opened.set_len(position as u64).unwrap(),
        Damage::FlipBit => {
            let byte = content.get(position).unwrap_or(&0) ^ (1 << bit);
            opened.write_all_at(&[byte], position as u64).unwrap();
        }
    }
    format!("{damage:?} {name} at byte {position} of {}, bit {bit}", content.len())
}

/// Returns the sizes of all segments. If called while fsync is blocked, nothing appended beyond these sizes is durable.
pub(super) fn segment_sizes(data_dir: &Path) -> BTreeMap<PathBuf, u64> {
    let segments = entries(data_dir).into_iter().filter(|path| !path.ends_with(METADATA_LOG));
    let segments = segments.flat_map(|partition| segment_paths(&partition));
    segments.filter_map(|path| Some((path.clone(), fs::metadata(path).ok()?.len()))).collect()
}

/// Simulates a power loss and reboot. Truncates each segment to a random size no smaller than its `durable` size, and
/// erases the records that only the journal made durable.
pub(super) fn lose_power(data_dir: &Path, durable: &BTreeMap<PathBuf, u64>, mut rng: Rng) {
    for (path, size) in segment_sizes(data_dir) {
        let kept = rng.u64(durable.get(&path).map_or(0, |durable| size.min(*durable))..=size);
        OpenOptions::new().write(true).open(path).unwrap().set_len(kept).unwrap();
    }
    erase_journaled_records(data_dir);
    fs::write(data_dir.join(BOOT_ID_FILE), "an earlier boot\n").unwrap();
}
