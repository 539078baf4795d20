//! Bounded retries with exponential backoff.

use std::time::Duration;

use crate::ClientError;

/// The maximum number of retries. The backoffs add up to about seven seconds, enough for a broker restart.
const RETRIES_MAX: u32 = 10;
const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// Counts consecutive failures.
#[derive(Debug, Default)]
pub struct Retries {
    failures: u32,
}

impl Retries {
    /// Resets the count after a success.
    pub(crate) fn reset(&mut self) {
        self.failures = 0;
    }

    /// Records a failure and sleeps for the backoff.
    ///
    /// # Errors
    /// Returns `failure` if it is not retriable or the retries are exhausted.
    pub async fn after(&mut self, failure: ClientError) -> Result<(), ClientError> {
        if !failure.is_retriable() {
            return Err(failure);
        }
        self.after_any(failure).await
    }

    /// Like `after`, but also retries a non-retriable error that the caller can recover from.
    pub(crate) async fn after_any(&mut self, failure: ClientError) -> Result<(), ClientError> {
        if self.failures == RETRIES_MAX {
            return Err(failure);
        }
        tracing::debug!(error = %failure, attempt = self.failures + 1, "request failed; retrying");
        let backoff = backoff(self.failures);
        // Count the failure before the backoff, because the caller may be cancelled while it sleeps.
        self.failures += 1;
        tokio::time::sleep(backoff).await;
        Ok(())
    }
}

/// Returns the backoff, which doubles with each failure up to a limit.
fn backoff(failures: u32) -> Duration {
    INITIAL_BACKOFF.saturating_mul(1 << failures.min(16)).min(MAX_BACKOFF)
}

#[cfg(test)]
mod tests {
    use protocol::ErrorCode;

    use super::*;

    #[test]
    fn backoff_grows_to_a_limit_and_totals_seconds() {
        assert_eq!([0, 1, 4].map(backoff), [50, 100, 800].map(Duration::from_millis));
        let total: Duration = (0..RETRIES_MAX).map(backoff).sum();
        assert!(total > Duration::from_secs(5) && total < Duration::from_secs(10), "{total:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn gives_up_after_max_retries_or_on_non_retriable_error() {
        let failure = |code| ClientError::check("x", code, None).unwrap_err();
        let mut retries = Retries::default();
        for _ in 0..RETRIES_MAX {
            retries.after(failure(ErrorCode::NOT_COORDINATOR)).await.unwrap();
        }
        assert!(retries.after(failure(ErrorCode::NOT_COORDINATOR)).await.is_err());
        retries.reset();
        retries.after(failure(ErrorCode::NOT_COORDINATOR)).await.unwrap();
        assert!(retries.after(failure(ErrorCode::INVALID_GROUP_ID)).await.is_err());
    }
}
