//! Why an import is refused, or has failed.

use std::io;
use std::path::{Path, PathBuf};

/// The remedy for whatever Kafka repairs or completes when it starts.
pub(crate) const RESTART_KAFKA: &str = "start Kafka, and stop it again with SIGTERM";

/// Each message has the remedy.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The directory is not one that can be imported, or not in that state.
    #[error("{0}")]
    Refused(String),
    /// A file cannot be read or written.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// What was attempted.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// A log cannot be opened.
    #[error("{0}; {RESTART_KAFKA}")]
    Storage(#[from] storage::StorageError),
    /// The metadata cannot be written.
    #[error("{0}")]
    Raft(#[from] raft::RaftError),
}

pub(crate) type Result<T> = std::result::Result<T, ImportError>;

pub(crate) fn refuse<T>(reason: impl Into<String>) -> Result<T> {
    Err(ImportError::Refused(reason.into()))
}

/// Refuses for a reason that MirrorMaker does not mind.
pub(crate) fn unsupported<T>(reason: impl std::fmt::Display) -> Result<T> {
    refuse(format!("{reason}; copy the topics with MirrorMaker instead (docs/migration.md)"))
}

pub(crate) fn damaged<T>(path: &Path, reason: impl std::fmt::Display) -> Result<T> {
    refuse(format!("{} is damaged or incomplete: {reason}; {RESTART_KAFKA}", path.display()))
}

pub(crate) fn io_error<'a>(action: &'static str, path: &'a Path) -> impl FnOnce(io::Error) -> ImportError + 'a {
    move |source| ImportError::Io { action, path: path.to_owned(), source }
}
