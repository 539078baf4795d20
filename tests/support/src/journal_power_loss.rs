//! Simulates the worst power loss for a killed broker with a journal: every record that the journal must restore is
//! erased from its segment. This reads the documented format independently of the broker's code.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

const BLOCK_BYTES: usize = 4096;
const FRAME_HEADER_BYTES: usize = 32;
const ENTRY_HEADER_BYTES: usize = 41;

/// The journal's name in the data directory.
pub const JOURNAL_FILE: &str = "ottla-journal";

fn number(bytes: &[u8], position: usize, length: usize) -> usize {
    bytes[position..position + length].iter().fold(0, |number, byte| number << 8 | usize::from(*byte))
}

/// Zeroes the bytes of the active segments that the journal has a copy of, except for records below the partition's
/// recovery point. Returns the number of bytes zeroed.
pub fn erase_journaled_records(data_dir: &Path) -> usize {
    let journal = fs::read(data_dir.join(JOURNAL_FILE)).unwrap_or_default();
    let Some((header, ring)) = journal.split_at_checked(2 * BLOCK_BYTES) else { return 0 };
    let (salt, capacity, mut position) = (&header[12..20], number(header, 20, 8), number(header, 28, 8));
    let recovery_points = fs::read_to_string(data_dir.join("recovery-point-offset-checkpoint")).unwrap_or_default();
    // Concatenate the journal's ring buffer with itself, because a frame may wrap around its end.
    let (ring, mut erased) = ([ring, ring].concat(), 0);
    while let Some(start) = position.checked_rem(capacity) {
        let frame = &ring[start..];
        let length = number(frame, 4, 4);
        let is_frame = &frame[8..16] == salt && number(frame, 16, 8) == position;
        if !is_frame || number(frame, 0, 4) != crc32c::crc32c(&frame[4..length]) as usize {
            break;
        }
        let mut entries = &frame[FRAME_HEADER_BYTES..length];
        while !entries.is_empty() {
            let (topic, rest) = entries[ENTRY_HEADER_BYTES..].split_at(number(entries, 36, 1));
            let (batches, rest) = rest.split_at(number(entries, 37, 4));
            let (topic, partition) = (String::from_utf8_lossy(topic), number(entries, 16, 4));
            let row = recovery_points.lines().find_map(|row| row.strip_prefix(&format!("{topic} {partition} ")));
            if number(batches, 0, 8) >= row.map_or(0, |offset| offset.parse().unwrap()) {
                let dir = data_dir.join(format!("{topic}-{partition}"));
                erased += erase(&dir, number(entries, 20, 8), number(entries, 28, 8), batches.len());
            }
            entries = rest;
        }
        position += length.next_multiple_of(BLOCK_BYTES);
    }
    erased
}

/// Zeroes a range of a segment, but only if that is the partition's last segment. Earlier segments were flushed when
/// the log rolled.
fn erase(partition_dir: &Path, segment_base: usize, position: usize, length: usize) -> usize {
    let paths = fs::read_dir(partition_dir).into_iter().flatten().map(|entry| entry.unwrap().path());
    let last = paths.filter(|path| path.extension().is_some_and(|extension| extension == "log")).max();
    let Some(last) = last.filter(|last| last.ends_with(format!("{segment_base:020}.log"))) else { return 0 };
    File::options().write(true).open(last).unwrap().write_all_at(&vec![0; length], position as u64).unwrap();
    length
}
