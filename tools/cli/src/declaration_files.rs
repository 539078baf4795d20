//! Reads the input files of `ottla topic apply`, `ottla user apply` and `ottla convert`.

use std::path::{Path, PathBuf};

use config_files::Source;
use toolkit::error::Failure;

/// The maximum size of a file, or of all the files in a directory. Declaring ten thousand topics takes about a quarter
/// of this limit.
const BYTES_MAX: u64 = 8 << 20;

/// Reads a file, the files in a directory, or standard input for `-`.
pub(crate) fn read(path: &Path) -> Result<Vec<Source>, Failure> {
    read_within(path, BYTES_MAX)
}

/// Like [`read`], for several paths that share the size limit.
pub(crate) fn read_all(paths: &[PathBuf]) -> Result<Vec<Source>, Failure> {
    let mut sources: Vec<Source> = Vec::new();
    for path in paths {
        let read_bytes: u64 = sources.iter().map(|source| source.text.len() as u64).sum();
        sources.extend(read_within(path, BYTES_MAX.saturating_sub(read_bytes))?);
    }
    Ok(sources)
}

fn read_within(path: &Path, bytes_max: u64) -> Result<Vec<Source>, Failure> {
    let sources = if path == Path::new("-") {
        config_files::read_stream("stdin", std::io::stdin().lock(), bytes_max).map(|source| vec![source])
    } else {
        config_files::read_path(path, bytes_max)
    };
    sources.map_err(|error| Failure::Input(error.to_string()))
}
