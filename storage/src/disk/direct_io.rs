//! Direct I/O reads, which neither use nor fill the page cache.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Direct reads need their position, length and memory aligned to the device's blocks, which are no larger than this.
const ALIGNMENT: usize = 4096;

/// Fills `buffer` up to the end of the file and returns the number of bytes read, or `None` if the file system has no
/// direct I/O.
pub(crate) fn read_direct(path: &Path, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
    let file = File::open(path)?;
    if !platform::bypass_page_cache(&file) {
        return Ok(None);
    }
    let leading_bytes = (position % ALIGNMENT as u64) as usize;
    let length = (leading_bytes + buffer.len()).next_multiple_of(ALIGNMENT);
    let mut memory = vec![0; length + ALIGNMENT];
    let padding = memory.as_ptr().addr().wrapping_neg() % ALIGNMENT;
    let aligned = &mut memory[padding..padding + length];
    let mut filled = 0;
    // A read that returns a partial block has reached the end of the file.
    while filled < length && filled.is_multiple_of(ALIGNMENT) {
        match file.read_at(&mut aligned[filled..], position - leading_bytes as u64 + filled as u64) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => return Ok(None),
            Err(error) => return Err(error),
        }
    }
    let count = filled.saturating_sub(leading_bytes).min(buffer.len());
    buffer[..count].copy_from_slice(&aligned[leading_bytes..leading_bytes + count]);
    Ok(Some(count))
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsFd;

    use platform::is_cached;

    use crate::disk::{Disk, OsDisk};

    #[test]
    fn unaligned_ranges_are_read_without_filling_the_page_cache() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let content: Vec<u8> = (0..20_000_u32).map(|number| (number % 251) as u8).collect();
        std::fs::write(file.path(), &content).unwrap();
        file.as_file().sync_all().unwrap();
        platform::evict(file.as_file());
        let was_cached = is_cached(file.as_fd(), &(0..1));
        for (position, length) in [(0, 4096), (1, 1), (4095, 8194), (19_990, 100), (20_000, 5), (30_000, 5)] {
            let mut buffer = vec![0; length];
            let count = OsDisk.read_uncached(file.path(), &mut buffer, position as u64).unwrap();
            assert_eq!(buffer[..count], content[position.min(20_000)..(position + length).min(20_000)]);
        }
        let is_direct = super::read_direct(file.path(), &mut [0], 0).unwrap().is_some();
        assert!(!is_direct || is_cached(file.as_fd(), &(0..1)) == was_cached);
    }
}
