//! The errors of backup and restore tasks.

use archive::ArchiveError;
use protocol::ErrorCode;
use serde::{Deserialize, Serialize};
use state::cluster::ApiError;

/// A failure, classified by what a retry can achieve. The text has the cause and the remedy.
#[derive(Clone, Debug, thiserror::Error, Serialize, Deserialize)]
pub(crate) enum BackupError {
    /// The cluster changed meanwhile, for example by a failover. This is routine unless it persists.
    #[error("{0}")]
    Interrupted(String),
    /// The bucket or a disk is failing, or a setting is wrong.
    #[error("{0}")]
    Failed(String),
    /// The bucket lacks what is needed, so a retry fails too.
    #[error("{0}")]
    Permanent(String),
    /// One local log cannot be read.
    #[error("{0}")]
    Unreadable(String),
}

impl From<ArchiveError> for BackupError {
    fn from(error: ArchiveError) -> BackupError {
        match error {
            ArchiveError::Bucket(_) => BackupError::Failed(error.to_string()),
            _ => BackupError::Permanent(error.to_string()),
        }
    }
}

impl From<ApiError> for BackupError {
    fn from(error: ApiError) -> BackupError {
        BackupError::Interrupted(error.message)
    }
}

impl From<ErrorCode> for BackupError {
    fn from(code: ErrorCode) -> BackupError {
        BackupError::Interrupted(code.to_string())
    }
}

impl From<tokio::task::JoinError> for BackupError {
    fn from(_: tokio::task::JoinError) -> BackupError {
        BackupError::Interrupted("the broker is stopping".to_owned())
    }
}
