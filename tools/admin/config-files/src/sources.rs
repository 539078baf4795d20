//! Reads the text of topic and user declarations from a file, a directory or a stream, within a size limit.

use ordered::OrderBy;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::{error, fmt};

use crate::text_encoding;

/// The file extensions read from a directory. Subdirectories are not searched.
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];

/// The text of one input, and its name for messages.
#[derive(Debug, PartialEq, Eq)]
pub struct Source {
    /// The path, or the name that the caller gave to a stream.
    pub name: String,
    /// The decoded content.
    pub text: String,
}

/// A one-sentence message naming the input that cannot be read and the cause.
#[derive(Debug, PartialEq, Eq)]
pub struct SourceError(String);

impl fmt::Display for SourceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl error::Error for SourceError {}

/// Reads a file, or the files of a directory in name order. `bytes_max` limits their combined size.
///
/// # Errors
/// The directory has no YAML or JSON files, or any one file cannot be read: applying only the other files might not be
/// what the user intended.
pub fn read_path(path: &Path, bytes_max: u64) -> Result<Vec<Source>, SourceError> {
    let paths = if path.is_dir() { list_declaration_files(path)? } else { vec![path.to_owned()] };
    let mut left = bytes_max;
    let mut sources = Vec::with_capacity(paths.len());
    for path in paths {
        let name = path.display().to_string();
        let file = File::open(&path).map_err(|error| SourceError(format!("{name}: {error}")))?;
        let (source, bytes) = read(&name, file, left)?;
        left -= bytes;
        sources.push(source);
    }
    Ok(sources)
}

/// Reads a stream to its end, using `name` in messages.
///
/// # Errors
/// The read fails, the stream exceeds `bytes_max`, or [`text_encoding::decode`] does not support its encoding.
pub fn read_stream(name: &str, from: impl Read, bytes_max: u64) -> Result<Source, SourceError> {
    read(name, from, bytes_max).map(|(source, _)| source)
}

/// Like `read_stream`, but also returns the number of bytes read.
fn read(name: &str, from: impl Read, bytes_max: u64) -> Result<(Source, u64), SourceError> {
    let problem = |cause: &dyn fmt::Display| SourceError(format!("{name}: {cause}"));
    let Some(bytes) = read_limited(from, bytes_max).map_err(|error| problem(&error))? else {
        return Err(problem(&format_args!("the file exceeds the remaining size limit of {bytes_max} bytes")));
    };
    let text = text_encoding::decode(&bytes).map_err(|reason| problem(&reason))?;
    Ok((Source { name: name.into(), text }, bytes.len() as u64))
}

/// Reads to the end, or returns `None` if there are more than `bytes_max` bytes. The limit is enforced while reading,
/// because devices and pipes do not report a size.
pub fn read_limited(from: impl Read, bytes_max: u64) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    from.take(bytes_max.saturating_add(1)).read_to_end(&mut bytes)?;
    Ok((bytes.len() as u64 <= bytes_max).then_some(bytes))
}

/// Reads a file of at most `bytes_max` bytes.
///
/// # Errors
/// The message gives the cause but not the path.
pub fn read_file(path: &Path, bytes_max: u64) -> Result<Vec<u8>, String> {
    let bytes = File::open(path).and_then(|file| read_limited(file, bytes_max)).map_err(|error| error.to_string())?;
    bytes.ok_or_else(|| format!("is larger than {bytes_max} bytes"))
}

fn list_declaration_files(directory: &Path) -> Result<Vec<PathBuf>, SourceError> {
    let problem = |error: io::Error| SourceError(format!("{}: {error}", directory.display()));
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).map_err(problem)? {
        let path = entry.map_err(problem)?.path();
        let has_known_extension =
            path.extension().and_then(|extension| extension.to_str()).is_some_and(|e| EXTENSIONS.contains(&e));
        // A mounted ConfigMap consists of symlinks, which `is_file` follows.
        if has_known_extension && path.is_file() {
            files.push(path);
        }
    }
    if files.is_empty() {
        return Err(SourceError(format!(
            "{}: the directory contains no .yaml, .yml or .json files",
            directory.display()
        )));
    }
    files.order();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mounted_config_map_is_read_once() {
        let directory = tempfile::tempdir().unwrap();
        let version = directory.path().join("..2024_05_01_10_00_00.1");
        fs::create_dir(&version).unwrap();
        for (name, text) in [("b.yaml", "- b"), ("a.yml", "- a"), ("notes.txt", "no")] {
            fs::write(version.join(name), text).unwrap();
            std::os::unix::fs::symlink(format!("..data/{name}"), directory.path().join(name)).unwrap();
        }
        std::os::unix::fs::symlink(version.file_name().unwrap(), directory.path().join("..data")).unwrap();
        let texts: Vec<String> =
            read_path(directory.path(), 100).unwrap().into_iter().map(|source| source.text).collect();
        assert_eq!(texts, ["- a", "- b"]);
    }

    #[test]
    fn size_limit_applies_to_all_files_combined() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("a.yaml"), "- a").unwrap();
        fs::write(directory.path().join("b.yaml"), "- bb").unwrap();
        assert_eq!(read_path(directory.path(), 7).unwrap().len(), 2);
        let error = read_path(directory.path(), 6).unwrap_err().to_string();
        assert!(error.contains("b.yaml: the file exceeds the remaining size limit of 3 bytes"), "{error}");
    }

    #[test]
    fn missing_file_and_empty_directory_are_reported() {
        let directory = tempfile::tempdir().unwrap();
        assert!(
            read_path(directory.path(), 9).unwrap_err().to_string().contains("contains no .yaml, .yml or .json files")
        );
        let missing = directory.path().join("missing.yaml");
        assert!(read_path(&missing, 9).unwrap_err().to_string().contains("missing.yaml: "));
    }
}
