//! Reads small user-written files, such as settings, partition lists and workloads.

use std::fs::File;
use std::path::Path;

use crate::error::Failure;

/// The size limit. A larger file is assumed to be the wrong file.
const BYTES_MAX: u64 = 1 << 20;

/// Reads a whole file. Fails if it is unreadable or larger than 1 MiB.
pub fn read(path: impl AsRef<Path>) -> Result<Vec<u8>, Failure> {
    let path = path.as_ref();
    let to_failure = |cause: &dyn std::fmt::Display| Failure::Input(format!("{}: {cause}", path.display()));
    match File::open(path).and_then(|file| config_files::read_limited(file, BYTES_MAX)) {
        Ok(None) => Err(to_failure(&format_args!("larger than {BYTES_MAX} bytes"))),
        Ok(Some(bytes)) => Ok(bytes),
        Err(error) => Err(to_failure(&error)),
    }
}

/// Like [`read`], but decodes the file as text.
pub fn read_text(path: impl AsRef<Path>) -> Result<String, Failure> {
    let path = path.as_ref();
    config_files::decode(&read(path)?).map_err(|reason| Failure::Input(format!("{}: {reason}", path.display())))
}
