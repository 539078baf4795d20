//! Having the page cache bring a part of a file, without looking at it.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileTypeExt;
use std::sync::LazyLock;

use rustix::fs::sendfile;
use rustix::io::Errno;

/// Takes everything. A plain file of that name would keep it.
static NOWHERE: LazyLock<Option<File>> = LazyLock::new(|| {
    let file = File::options().write(true).open("/dev/null").ok()?;
    file.metadata().ok()?.file_type().is_char_device().then_some(file)
});

/// Waits until a part of a file is in memory; answers false where it cannot be had this way.
///
/// It is sent nowhere. To the kernel that is a reader which goes on and on, for whom it reads ahead in large pages: a fifth
/// of the work of those that a map or an advice brings, which are of 4 KiB, and less to send afterwards, too.
///
/// # Errors
/// The disk's.
pub(crate) fn page_in(file: &File, part: Range<u64>) -> io::Result<bool> {
    let Some(nowhere) = NOWHERE.as_ref() else { return Ok(false) };
    let mut position = part.start;
    while position < part.end {
        let length = usize::try_from(part.end - position).unwrap_or(usize::MAX);
        match sendfile(nowhere, file, Some(&mut position), length) {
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

    use rustix::fs::{Advice, fadvise};

    use super::*;
    use crate::map::FileMap;

    #[test]
    fn what_was_forgotten_comes_back_as_far_as_the_file_goes() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&vec![7; 3_000_000]).unwrap();
        file.sync_all().unwrap();
        fadvise(&file, 0, None, Advice::DontNeed).unwrap();
        assert!(page_in(&file, 1000..2_000_000).unwrap());
        assert!(FileMap::new(&file, 3_000_000).unwrap().is_resident(&(1000..2_000_000)));
        assert_eq!(page_in(&file, 2_999_000..3_000_001).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }
}
