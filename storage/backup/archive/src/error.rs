//! The errors of reading and writing a backup.

use bucket::BucketError;

use crate::key_id::KeyId;

/// A failure, with its remedy where there is one.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ArchiveError {
    /// A request failed, and may succeed later.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// An object that should exist does not.
    #[error("object {key} is missing; check that no lifecycle rule or other program deletes objects under the prefix")]
    Missing { key: String },
    /// An object's content is not what was written.
    #[error("object {key} is corrupt: {reason}")]
    Corrupt { key: String, reason: String },
    /// A later release wrote the object.
    #[error("object {key} has format {version}, which this release cannot read; use the release that wrote it")]
    NewerFormat { key: String, version: u16 },
    /// The key file lacks the key of an object.
    #[error(
        "object {key} is encrypted with key {id}, which is not available; add that key to the file in \
         ottla.bucket.encryption.key.file, or in --encryption-key-file for `ottla backup`"
    )]
    UnknownKey { key: String, id: KeyId },
    /// No restore point matches, or the choice is ambiguous.
    #[error("{0}")]
    NoPoint(String),
}

impl ArchiveError {
    pub(crate) fn corrupt(key: &str, reason: impl ToString) -> ArchiveError {
        ArchiveError::Corrupt { key: key.to_owned(), reason: reason.to_string() }
    }

    /// Whether an object is missing or corrupt, which a retry is unlikely to change.
    pub fn is_damage(&self) -> bool {
        matches!(self, ArchiveError::Missing { .. } | ArchiveError::Corrupt { .. })
    }
}
