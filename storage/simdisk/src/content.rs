//! File contents, and the part of them that survives a power failure.

use std::ops::Range;

use fastrand::Rng;

/// Sector sizes of older and newer disks. A sector is written atomically.
const SECTOR_SIZES: [usize; 2] = [512, 4096];
/// The maximum number of removed or truncated files whose stale data is remembered.
const STALE_FILES_MAX: usize = 16;
/// The maximum bytes of stale data remembered per file.
const STALE_BYTES_MAX: usize = 16 * 1024;

/// A write, truncation or preallocation that has not been fsynced.
#[derive(Clone, Debug)]
enum UnsyncedChange {
    Write { position: usize, bytes: Vec<u8> },
    Truncate(usize),
    Reserve(usize),
}

/// A file's bytes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Content {
    current: Vec<u8>,
    durable: Vec<u8>,
    /// Unwritten space below this position was preallocated, so it always reads as zeros.
    reserved: usize,
    unsynced: Vec<UnsyncedChange>,
}

impl Content {
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.current
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.current
    }

    pub(crate) fn write(&mut self, position: usize, bytes: &[u8]) {
        self.change(UnsyncedChange::Write { position, bytes: bytes.to_vec() });
    }

    pub(crate) fn truncate(&mut self, length: usize) {
        self.change(UnsyncedChange::Truncate(length));
    }

    pub(crate) fn reserve(&mut self, end: usize) {
        self.change(UnsyncedChange::Reserve(end));
    }

    fn change(&mut self, change: UnsyncedChange) {
        apply(&mut self.current, &change);
        self.unsynced.push(change);
    }

    pub(crate) fn sync(&mut self) {
        for change in self.unsynced.drain(..) {
            apply(&mut self.durable, &change);
            match change {
                UnsyncedChange::Reserve(end) => self.reserved = self.reserved.max(end),
                UnsyncedChange::Truncate(length) => self.reserved = self.reserved.min(length),
                UnsyncedChange::Write { .. } => {}
            }
        }
    }

    /// Simulates a failed fsync as on Linux: the written pages stay readable and count as clean, so no later fsync
    /// writes them.
    pub(crate) fn fail_sync(&mut self) {
        self.unsynced.retain(|change| !matches!(change, UnsyncedChange::Write { .. }));
        // Keep the length change: it is file system metadata, which still reaches the disk.
        self.unsynced.push(UnsyncedChange::Truncate(self.current.len()));
    }

    /// Replaces the contents with one state that a power failure could leave. See the crate documentation.
    pub(crate) fn lose_power(&mut self, rng: &mut Rng, behavior: &CrashBehavior, stale_data: &StaleData) {
        if self.unsynced.is_empty() {
            // Even without unsynced changes, the current contents can differ from the durable ones after a failed
            // fsync.
            self.current.clone_from(&self.durable);
            return;
        }
        let changes = std::mem::take(&mut self.unsynced);
        let lengths = lengths(self.durable.len(), &changes);
        let (max_length, count) = (lengths.iter().copied().max().unwrap_or_default(), changes.len());
        let kept = rng.usize(..=count);
        let (order, length) = match rng.u32(..8) {
            0 => (WriteOrder::Prefix(0), self.durable.len()),
            1 => (WriteOrder::Prefix(count), self.current.len()),
            2 | 3 => (WriteOrder::Prefix(kept), lengths[kept]),
            4 => (WriteOrder::Prefix(kept), random_length(rng, &lengths)),
            // The length may have changed, but none of the writes reached the disk.
            5 => (WriteOrder::Prefix(0), random_length(rng, &lengths)),
            _ => (WriteOrder::Scattered, random_length(rng, &lengths)),
        };
        let touched = changes
            .iter()
            .filter_map(UnsyncedChange::first_position)
            .min()
            .unwrap_or(max_length)
            .min(self.durable.len());
        let mut sectors = Sectors::new(touched..max_length, behavior.sector_bytes, order, count, rng);
        let durable_length = self.durable.len();
        let mut bytes = std::mem::take(&mut self.durable);
        bytes.resize(max_length, 0);
        for (i, change) in changes.iter().enumerate() {
            sectors.apply_change(i, change, &mut bytes);
        }
        if behavior.exposes_stale_data {
            let unallocated_from = durable_length.max(self.reserved).next_multiple_of(behavior.sector_bytes);
            sectors.fill_unwritten(unallocated_from, stale_data, &mut bytes, rng);
        }
        bytes.truncate(length);
        bytes.resize(length, 0);
        self.reserved = length;
        self.current.clone_from(&bytes);
        self.durable = bytes;
    }
}

impl UnsyncedChange {
    /// Returns the first position that the change modifies, if any.
    fn first_position(&self) -> Option<usize> {
        match self {
            UnsyncedChange::Write { position, .. } => Some(*position),
            UnsyncedChange::Truncate(length) => Some(*length),
            UnsyncedChange::Reserve(_) => None,
        }
    }
}

fn apply(bytes: &mut Vec<u8>, change: &UnsyncedChange) {
    match change {
        UnsyncedChange::Write { position, bytes: written } => {
            let end = position + written.len();
            if bytes.len() < end {
                bytes.resize(end, 0);
            }
            bytes[*position..end].copy_from_slice(written);
        }
        UnsyncedChange::Truncate(length) => bytes.resize(*length, 0),
        UnsyncedChange::Reserve(_) => {}
    }
}

/// Returns the file's length before the changes and after each change.
fn lengths(durable: usize, changes: &[UnsyncedChange]) -> Vec<usize> {
    let mut lengths = vec![durable];
    let mut length = durable;
    for change in changes {
        match change {
            UnsyncedChange::Write { position, bytes } => length = length.max(position + bytes.len()),
            UnsyncedChange::Truncate(to) => length = *to,
            UnsyncedChange::Reserve(_) => {}
        }
        lengths.push(length);
    }
    lengths
}

/// Picks one of `lengths`, or a value between two consecutive lengths.
fn random_length(rng: &mut Rng, lengths: &[usize]) -> usize {
    let at = rng.usize(..lengths.len());
    let (length, next) = (lengths[at], lengths[(at + 1).min(lengths.len() - 1)]);
    match rng.u32(..4) {
        0 => rng.usize(length.min(next)..=length.max(next)),
        _ => length,
    }
}

/// The disk's behavior during one power failure.
#[derive(Debug)]
pub(crate) struct CrashBehavior {
    sector_bytes: usize,
    /// Whether unwritten space exposes stale data of other files, as on file systems that do not zero it.
    exposes_stale_data: bool,
}

impl CrashBehavior {
    pub(crate) fn random(rng: &mut Rng, allows_stale_data: bool) -> CrashBehavior {
        let sector_bytes = SECTOR_SIZES[rng.usize(..SECTOR_SIZES.len())];
        CrashBehavior { sector_bytes, exposes_stale_data: rng.u32(..4) == 0 && allows_stale_data }
    }
}

/// Which writes reached the disk.
enum WriteOrder {
    /// The first `n` changes reached the disk.
    Prefix(usize),
    /// Each sector received only the first `n` changes, with `n` chosen independently per sector.
    Scattered,
}

/// The sectors that unsynced changes touch. For each sector, records how many of the changes reached the disk, and
/// whether any of those was a write.
struct Sectors {
    first_sector: usize,
    bytes: usize,
    sectors: Vec<(usize, bool)>,
}

impl Sectors {
    fn new(touched: Range<usize>, bytes: usize, order: WriteOrder, changes: usize, rng: &mut Rng) -> Sectors {
        let first_sector = touched.start / bytes;
        let count = touched.end.div_ceil(bytes).saturating_sub(first_sector);
        let mut applied_changes = || match order {
            WriteOrder::Prefix(kept) => kept,
            WriteOrder::Scattered => rng.usize(..=changes),
        };
        Sectors { first_sector, bytes, sectors: (0..count).map(|_| (applied_changes(), false)).collect() }
    }

    /// Applies the unsynced change with index `number` to the sectors in which it reached the disk.
    fn apply_change(&mut self, number: usize, change: &UnsyncedChange, bytes: &mut [u8]) {
        let range = match change {
            UnsyncedChange::Write { position, bytes } => *position..position + bytes.len(),
            UnsyncedChange::Truncate(length) => *length..bytes.len(),
            UnsyncedChange::Reserve(_) => return,
        };
        let mut at = range.start;
        while at < range.end {
            let sector = at / self.bytes;
            let end = ((sector + 1) * self.bytes).min(range.end);
            let (applied_changes, is_written) = &mut self.sectors[sector - self.first_sector];
            if *applied_changes > number {
                match change {
                    UnsyncedChange::Write { bytes: written, .. } => {
                        bytes[at..end].copy_from_slice(&written[at - range.start..end - range.start]);
                        *is_written = true;
                    }
                    _ => bytes[at..end].fill(0),
                }
            }
            at = end;
        }
    }

    /// Fills a random subset of the unwritten sectors from `unallocated_from` on with stale data of other files.
    fn fill_unwritten(&self, unallocated_from: usize, stale_data: &StaleData, bytes: &mut [u8], rng: &mut Rng) {
        for (i, (_, is_written)) in self.sectors.iter().enumerate() {
            let start = (self.first_sector + i) * self.bytes;
            if start >= unallocated_from && !is_written && rng.bool() {
                let end = (start + self.bytes).min(bytes.len());
                stale_data.copy_to(&mut bytes[start..end], self.bytes, rng);
            }
        }
    }
}

/// Stale data that removed or truncated files left on the disk.
#[derive(Debug, Default)]
pub(crate) struct StaleData(Vec<Vec<u8>>);

impl StaleData {
    pub(crate) fn add(&mut self, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        if self.0.len() == STALE_FILES_MAX {
            self.0.remove(0);
        }
        self.0.push(bytes[..bytes.len().min(STALE_BYTES_MAX)].to_vec());
    }

    fn copy_to(&self, sector: &mut [u8], sector_bytes: usize, rng: &mut Rng) {
        if self.0.is_empty() {
            return;
        }
        let file = &self.0[rng.usize(..self.0.len())];
        let start = rng.usize(..file.len().div_ceil(sector_bytes)) * sector_bytes;
        let count = sector.len().min(file.len() - start);
        sector[..count].copy_from_slice(&file[start..start + count]);
    }
}
