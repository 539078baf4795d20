//! The error of all bucket operations.

use std::fmt;

/// A failed operation. It does not name the bucket or the key, so one cause always produces the same message.
#[derive(Clone, Debug)]
pub struct BucketError {
    pub kind: ErrorKind,
    /// One line with the cause and the remedy. It contains no secrets.
    pub message: String,
}

/// The class of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The object does not exist. A missing bucket is `Config`.
    NotFound,
    /// The credentials are invalid or lack a permission.
    Denied,
    /// The URL, the environment or the bucket must be corrected.
    Config,
    /// The store is unreachable, slow or failing. A later attempt may succeed.
    Unavailable,
}

impl BucketError {
    pub(crate) fn config(message: impl Into<String>) -> BucketError {
        BucketError { kind: ErrorKind::Config, message: message.into() }
    }

    pub(crate) fn unavailable(message: impl Into<String>) -> BucketError {
        BucketError { kind: ErrorKind::Unavailable, message: message.into() }
    }

    pub(crate) fn not_found() -> BucketError {
        let message = "the object does not exist: check that no lifecycle rule or other program deletes objects";
        BucketError { kind: ErrorKind::NotFound, message: message.into() }
    }
}

impl fmt::Display for BucketError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for BucketError {}
