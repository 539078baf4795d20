//! Reads the input files of `ottla topic apply` and `ottla user apply`.

use std::path::Path;

use declared::Source;

use crate::error::Failure;

/// The maximum size of a file, or of all the files in a directory. Declaring ten thousand topics takes about a quarter
/// of this limit.
const BYTES_MAX: u64 = 8 << 20;

/// Reads a file, the files in a directory, or standard input for `-`.
pub(crate) fn read(path: &Path) -> Result<Vec<Source>, Failure> {
    let sources = if path == Path::new("-") {
        declared::read_stream("stdin", std::io::stdin().lock(), BYTES_MAX).map(|source| vec![source])
    } else {
        declared::read_path(path, BYTES_MAX)
    };
    sources.map_err(|error| Failure::Input(error.to_string()))
}
