//! Loads a file range into the page cache without copying it to user space.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileTypeExt;
use std::sync::LazyLock;

use rustix::fs::sendfile;
use rustix::io::Errno;

/// `/dev/null`, the destination for bytes that are read only to load them into the page cache. `None` unless it is a
/// character device, because a regular file with that name would store the data.
static DEV_NULL: LazyLock<Option<File>> = LazyLock::new(|| {
    let file = File::options().write(true).open("/dev/null").ok()?;
    file.metadata().ok()?.file_type().is_char_device().then_some(file)
});

/// Blocks until a file range is in the page cache. Returns false if this method is unsupported.
///
/// The range is sent to `/dev/null`. The kernel treats that as a sequential read and reads ahead in large pages. That
/// takes a fifth of the work of loading 4 KiB pages through a memory map or an advice call, and also makes the later
/// send to the client cheaper.
pub fn page_in(file: &File, range: Range<u64>) -> io::Result<bool> {
    let Some(dev_null) = DEV_NULL.as_ref() else { return Ok(false) };
    let mut position = range.start;
    while position < range.end {
        let length = usize::try_from(range.end - position).unwrap_or(usize::MAX);
        match sendfile(dev_null, file, Some(&mut position), length) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(_) | Err(Errno::INTR) => {}
            Err(Errno::INVAL | Errno::NOSYS | Errno::PERM) => return Ok(false),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn evicted_pages_are_loaded_up_to_the_end_of_the_file() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&vec![7; 3_000_000]).unwrap();
        file.sync_all().unwrap();
        crate::evict(&file);
        assert!(page_in(&file, 1000..2_000_000).unwrap());
        let can_tell =
            crate::read_cached(&file, &mut [0], 1000).map_err(|error| error.kind()) != Err(io::ErrorKind::Unsupported);
        assert!(!can_tell || crate::read_cached(&file, &mut vec![0; 1_999_000], 1000).is_ok());
        assert_eq!(page_in(&file, 2_999_000..3_000_001).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }
}
