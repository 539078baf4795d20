//! A Kafka error code with a message for the client.

use std::fmt;

use protocol::ErrorCode;
use serde::{Deserialize, Serialize};

use super::serde_adapters;

/// The reason why an operation was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiError {
    /// The Kafka error code.
    #[serde(with = "serde_adapters::error_code")]
    pub error: ErrorCode,
    /// The human-readable message.
    pub message: String,
}

impl ApiError {
    /// Creates an error from an error code and a message.
    pub fn new(error: ErrorCode, message: impl Into<String>) -> ApiError {
        ApiError { error, message: message.into() }
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.error, self.message)
    }
}

impl std::error::Error for ApiError {}
