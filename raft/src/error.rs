//! Errors from starting the quorum and from proposing commands.

use std::io;
use std::path::{Path, PathBuf};

/// The reason that the quorum cannot start.
#[derive(Debug, thiserror::Error)]
pub enum RaftError {
    /// An I/O operation failed.
    #[error("cannot {operation} {}: {source}", path.display())]
    Io {
        /// The operation that failed.
        operation: &'static str,
        /// The affected file or directory.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A file is corrupt.
    #[error("{} is corrupt at byte {position}: {reason}. The file is unchanged. Restore the data directory from a \
         backup, or run `ottla cluster recover` to continue with the readable metadata", path.display())]
    Corrupt {
        /// The corrupt file.
        path: PathBuf,
        /// The byte offset of the corruption.
        position: u64,
        /// A description of the corruption.
        reason: String,
    },
    /// The directory belongs to another node or cluster, or to a newer release.
    #[error("{}: {reason}", path.display())]
    Mismatch {
        /// The file or directory that does not match.
        path: PathBuf,
        /// The problem and its remedy.
        reason: String,
    },
    /// Another process has the directory open.
    #[error("{} is in use by another process: stop it, or choose another data directory (log.dirs)", path.display())]
    InUse {
        /// The locked directory.
        path: PathBuf,
    },
    /// A partition cannot be read or repaired.
    #[error("{0}")]
    Storage(#[from] storage::StorageError),
    /// The configuration is invalid.
    #[error("{0}")]
    Config(String),
    /// openraft failed during startup, or the node did not become leader.
    #[error("the metadata quorum did not start: {0}")]
    NotStarted(String),
}

impl RaftError {
    pub(crate) fn not_started(cause: impl ToString) -> RaftError {
        RaftError::NotStarted(cause.to_string())
    }

    pub(crate) fn io(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> RaftError {
        move |source| RaftError::Io { operation, path: path.to_owned(), source }
    }
}

/// The reason that a command was not applied, or that its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, serde::Serialize, serde::Deserialize)]
pub enum ProposeError {
    /// No leader was found in time, or another node is the leader. The command was not applied. Maps to Kafka's
    /// NOT_CONTROLLER.
    #[error("the metadata quorum has no known leader")]
    NotLeader {
        /// The current leader, if known.
        leader_id: Option<i32>,
    },
    /// The command exceeds the log's size limit and was not applied.
    #[error(
        "the command is {size_bytes} bytes, which exceeds the metadata log's limit of {} bytes",
        crate::types::MAX_COMMAND_BYTES
    )]
    TooLarge {
        /// The command's encoded size.
        size_bytes: usize,
    },
    /// The pending commands exceed their memory budget. The command was not applied.
    #[error("too many large metadata changes are pending; the request was not applied, retry later")]
    Busy,
    /// The proposal timed out. The command may still be applied, so the caller must retry it or check the metadata
    /// image.
    #[error("timed out waiting for the metadata quorum; the command may still be applied")]
    OutcomeUnknown,
    /// The quorum has stopped. The command's outcome is known only after the next start.
    #[error("the metadata quorum has stopped")]
    Stopped,
}
