//! Why an operation on the cluster failed.

use client::ClientError;

/// A message for the user, with the HTTP status that reports it.
#[derive(Debug)]
pub(crate) struct DevError {
    pub(crate) status: u16,
    pub(crate) message: String,
}

impl DevError {
    pub(crate) fn invalid(message: impl Into<String>) -> DevError {
        DevError { status: 400, message: message.into() }
    }

    pub(crate) fn not_found(message: impl Into<String>) -> DevError {
        DevError { status: 404, message: message.into() }
    }

    /// The cluster cannot do this in its current state.
    pub(crate) fn conflict(message: impl Into<String>) -> DevError {
        DevError { status: 409, message: message.into() }
    }
}

impl From<ClientError> for DevError {
    fn from(error: ClientError) -> DevError {
        DevError::conflict(error.to_string())
    }
}
