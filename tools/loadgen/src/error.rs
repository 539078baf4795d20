//! The error that ends a run.

use client::ClientError;
use tokio::task::JoinError;

/// The reason why a run failed. A broker's error responses during a run do not fail it; they are counted in the
/// statistics.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The workload is invalid or cannot be completed. The text gives the reason and the remedy.
    #[error("{0}")]
    Workload(String),
    /// A request to the cluster failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// An operating system call failed.
    #[error("{operation}: {source}")]
    System {
        /// The operation that failed.
        operation: &'static str,
        /// The underlying error.
        source: std::io::Error,
    },
}

/// Returns a connection task's result, or an error if the task panicked or was cancelled.
pub(crate) fn flatten_join_result<T>(join_result: Result<Result<T, LoadError>, JoinError>) -> Result<T, LoadError> {
    join_result.unwrap_or_else(|error| Err(LoadError::Workload(format!("a connection task failed: {error}"))))
}
