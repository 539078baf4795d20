//! What can go wrong, for the operator and for whoever proposed something.

use std::io;
use std::path::{Path, PathBuf};

/// Why the quorum cannot start.
#[derive(Debug, thiserror::Error)]
pub enum RaftError {
    /// The operating system refused.
    #[error("cannot {operation} {}: {source}", path.display())]
    Io {
        /// What was tried.
        operation: &'static str,
        /// On which file or directory.
        path: PathBuf,
        /// What came back.
        source: io::Error,
    },
    /// A file does not hold what was written to it.
    #[error("{} is corrupt at byte {position}: {reason}. The file is unchanged. Restore the data directory from a \
         backup, or run `ottla cluster recover` to continue with the readable metadata", path.display())]
    Corrupt {
        /// Which file.
        path: PathBuf,
        /// Where in it.
        position: u64,
        /// What is wrong.
        reason: String,
    },
    /// The directory belongs to another node or cluster, or to a newer release.
    #[error("{}: {reason}", path.display())]
    Mismatch {
        /// The file that says so.
        path: PathBuf,
        /// What is wrong and how to cure it.
        reason: String,
    },
    /// Another process has the directory open.
    #[error("{} is in use by another process: stop it, or choose another data directory (log.dirs)", path.display())]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// A partition cannot be read or repaired.
    #[error("{0}")]
    Storage(#[from] storage::StorageError),
    /// The configuration is not possible.
    #[error("{0}")]
    Config(String),
    /// The core did not become leader, or died at once.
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

/// Why a command was not done, or is not known to be done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, serde::Serialize, serde::Deserialize)]
pub enum ProposeError {
    /// No leader was found in time, or another node leads: nothing was done. Kafka's NOT_CONTROLLER.
    #[error("the metadata quorum has no known leader")]
    NotLeader {
        /// Who does, if known.
        leader_id: Option<i32>,
    },
    /// The command is larger than the log takes: nothing was done.
    #[error(
        "the command is {size_bytes} bytes, which exceeds the metadata log's limit of {} bytes",
        crate::MAX_COMMAND_BYTES
    )]
    TooLarge {
        /// Its size.
        size_bytes: usize,
    },
    /// Commands of too many bytes wait already: nothing was done.
    #[error("too many large metadata changes are pending; the request was not applied, retry later")]
    Busy,
    /// No answer came in time. The command may still be done: propose the same again, or look.
    #[error("timed out waiting for the metadata quorum; the command may still be applied")]
    OutcomeUnknown,
    /// The quorum has stopped. Whether the command was done shows after the next start.
    #[error("the metadata quorum has stopped")]
    Stopped,
}
