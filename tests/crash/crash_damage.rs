//! Simulates file damage from a crash: torn writes, stale indexes and missing files.
//!
//! The broker must recover from all of it. Acknowledged records are never modified.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};

use protocol::records::{BatchBuilder, Codec};

/// A kind of damage, reported when a test fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Damage {
    Garbage,
    Zeros,
    HalfBatch,
    TornBatch,
    IndexTruncated,
    IndexRemoved,
    IndexGarbage,
    TimeIndexTruncated,
    TimeIndexRemoved,
    TimeIndexGarbage,
    ProducerSnapshotsRemoved,
    EpochsRemoved,
    RecoveryPointsRemoved,
    LogStartsRemoved,
}

const ALL: [Damage; 14] = [
    Damage::Garbage,
    Damage::Zeros,
    Damage::HalfBatch,
    Damage::TornBatch,
    Damage::IndexTruncated,
    Damage::IndexRemoved,
    Damage::IndexGarbage,
    Damage::TimeIndexTruncated,
    Damage::TimeIndexRemoved,
    Damage::TimeIndexGarbage,
    Damage::ProducerSnapshotsRemoved,
    Damage::EpochsRemoved,
    Damage::RecoveryPointsRemoved,
    Damage::LogStartsRemoved,
];
const TAIL_DAMAGES: [Damage; 4] = [Damage::Garbage, Damage::Zeros, Damage::HalfBatch, Damage::TornBatch];

/// Maximum number of bytes appended to a log.
const TAIL_BYTES_MAX: usize = 20_000;
/// Size of a batch header, excluding the base offset and length fields.
const HEADER_BYTES: usize = 49;
/// Position of `lastOffsetDelta` in a batch.
const LAST_OFFSET_DELTA_POSITION: usize = 23;

impl Damage {
    pub(crate) fn random(random: &mut fastrand::Rng) -> Damage {
        ALL[random.usize(..ALL.len())]
    }

    /// Picks a kind of damage that can affect any append-only file.
    pub(crate) fn random_tail(random: &mut fastrand::Rng) -> Damage {
        TAIL_DAMAGES[random.usize(..TAIL_DAMAGES.len())]
    }

    /// Applies the damage to a partition. Does nothing if the partition has no files yet.
    pub(crate) fn apply(self, data: &Path, partition: &str, random: &mut fastrand::Rng) {
        let dir = data.join(partition);
        let length = random.usize(1..TAIL_BYTES_MAX);
        let garbage: Vec<u8> = std::iter::repeat_with(|| random.u8(..)).take(length).collect();
        match self {
            Damage::Garbage => append_to_last_segment(&dir, &garbage),
            Damage::Zeros => append_to_last_segment(&dir, &vec![0; length]),
            Damage::HalfBatch => {
                let whole = batch(next_offset(&dir), &garbage);
                append_to_last_segment(&dir, &whole[..random.usize(1..whole.len())]);
            }
            Damage::TornBatch => {
                let mut whole = batch(next_offset(&dir), &garbage);
                // A batch ends with zeros, so a tear among those would leave it whole.
                let last_nonzero = whole.iter().rposition(|byte| *byte != 0).unwrap();
                let torn = random.usize(LAST_OFFSET_DELTA_POSITION..=last_nonzero);
                whole[torn..].fill(0);
                append_to_last_segment(&dir, &whole);
            }
            Damage::IndexTruncated => for_random_files(&dir, ".index", random, truncate),
            Damage::TimeIndexTruncated => for_random_files(&dir, ".timeindex", random, truncate),
            Damage::IndexRemoved => for_random_files(&dir, ".index", random, remove),
            Damage::TimeIndexRemoved => for_random_files(&dir, ".timeindex", random, remove),
            Damage::ProducerSnapshotsRemoved => for_random_files(&dir, ".snapshot", random, remove),
            // Startup does not fully read indexes below the recovery point, so this garbage may survive it. The broker
            // validates each index lookup instead.
            Damage::IndexGarbage => append_to_last_file(&dir, ".index", &garbage),
            Damage::TimeIndexGarbage => append_to_last_file(&dir, ".timeindex", &garbage),
            Damage::EpochsRemoved => remove_if_exists(&dir.join("leader-epoch-checkpoint")),
            Damage::RecoveryPointsRemoved => remove_if_exists(&data.join("recovery-point-offset-checkpoint")),
            Damage::LogStartsRemoved => remove_if_exists(&data.join("log-start-offset-checkpoint")),
        }
    }
}

/// Returns a valid batch that could be the next one in the log.
fn batch(base_offset: i64, payload: &[u8]) -> Vec<u8> {
    let mut builder = BatchBuilder::new(base_offset).codec(Codec::None, None);
    builder.append(0, None, Some(payload), &[]);
    builder.build().to_vec()
}

/// Returns the offset after the last parseable batch of the partition's last segment.
fn next_offset(dir: &Path) -> i64 {
    let bytes = files(dir, ".log").last().map(|path| fs::read(path).unwrap()).unwrap_or_default();
    let (mut rest, mut next) = (bytes.as_slice(), 0);
    while rest.len() > HEADER_BYTES {
        let number = |at: usize| i32::from_be_bytes(rest[at..at + 4].try_into().unwrap());
        let Ok(size) = usize::try_from(number(8)) else { break };
        let Some(after) = rest.get(12 + size..).filter(|_| size >= HEADER_BYTES) else { break };
        next = i64::from_be_bytes(rest[..8].try_into().unwrap())
            .saturating_add(number(LAST_OFFSET_DELTA_POSITION).into())
            .saturating_add(1);
        rest = after;
    }
    next
}

/// Files with this suffix, ascending.
fn files(dir: &Path, suffix: &str) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(dir) else { return Vec::new() };
    let paths = entries.map(|entry| entry.unwrap().path());
    let mut files: Vec<PathBuf> = paths.filter(|path| path.to_string_lossy().ends_with(suffix)).collect();
    files.sort();
    files
}

fn append_to_last_segment(dir: &Path, bytes: &[u8]) {
    append_to_last_file(dir, ".log", bytes);
}

fn append_to_last_file(dir: &Path, suffix: &str, bytes: &[u8]) {
    if let Some(path) = files(dir, suffix).last() {
        OpenOptions::new().append(true).open(path).unwrap().write_all(bytes).unwrap();
    }
}

fn for_random_files(dir: &Path, suffix: &str, random: &mut fastrand::Rng, action: impl Fn(&Path, &mut fastrand::Rng)) {
    for path in files(dir, suffix) {
        if random.bool() {
            action(&path, random);
        }
    }
}

fn truncate(path: &Path, random: &mut fastrand::Rng) {
    let file = OpenOptions::new().write(true).open(path).unwrap();
    let length = file.metadata().unwrap().len();
    file.set_len(random.u64(..=length)).unwrap();
}

fn remove(path: &Path, _: &mut fastrand::Rng) {
    remove_if_exists(path);
}

fn remove_if_exists(path: &Path) {
    if let Err(error) = fs::remove_file(path) {
        assert_eq!(error.kind(), std::io::ErrorKind::NotFound, "{}", path.display());
    }
}
