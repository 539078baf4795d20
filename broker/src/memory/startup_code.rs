//! Removes the code that ran during startup from the process's resident set.
//!
//! Startup touches functions all over the binary, and the kernel maps 64 KiB around each of them. Most of that code never
//! runs again, but it would be four fifths of an idle broker's RSS. The pages stay in the page cache, so code that is still
//! in use costs one minor fault.

use std::ops::Range;

/// Unmaps the pages of the binary's code. Does nothing in debug builds, because it would also discard breakpoints.
pub(crate) fn release_startup_code() {
    let maps = if cfg!(debug_assertions) { None } else { std::fs::read_to_string("/proc/self/maps").ok() };
    let own_address = (release_startup_code as fn() as *const ()).addr();
    let Some(code) = maps.and_then(|maps| file_backed_code(&maps, own_address)) else { return };
    // SAFETY: the range is a read-only mapping of a file, so the kernel restores the same bytes on the next access.
    #[allow(unsafe_code)]
    unsafe {
        libc::madvise(std::ptr::without_provenance_mut(code.start), code.len(), libc::MADV_DONTNEED);
    }
}

/// Finds the mapping that contains `address`, if it is read-only code from a file. Code that an executable packer
/// unpacked into anonymous memory could not be restored.
fn file_backed_code(maps: &str, address: usize) -> Option<Range<usize>> {
    maps.lines().find_map(|line| {
        let [range, "r-xp", _offset, _device, inode, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        let (start, end) = range.split_once('-')?;
        let range = usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?;
        (inode != "0" && range.contains(&address)).then_some(range)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_read_only_code_from_a_file_is_released() {
        let maps = "1000-3000 r-xp 00004000 fe:00 5424045    /usr/bin/ottla\n\
                    3000-4000 rw-p 00006000 fe:00 5424045    /usr/bin/ottla\n\
                    5000-6000 r-xp 00000000 00:00 0\n";
        assert_eq!(file_backed_code(maps, 0x2fff), Some(0x1000..0x3000));
        assert_eq!(file_backed_code(maps, 0x3000), None);
        assert_eq!(file_backed_code(maps, 0x5000), None);
    }
}
