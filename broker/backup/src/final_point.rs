//! The restore point that a broker takes when it stops.

use std::time::Duration;

use archive::format_time;
use futures_util::future::BoxFuture;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::service::Backup;

/// Half of Docker's grace period. The rest is for the transfer of leadership and the flushes.
const TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Backup {
    /// Waits for a restore point with everything that is committed now, unless that is failing or takes too long.
    pub fn take_final_point(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if !self.is_writable() {
                return;
            }
            let too_slow = || Err(format!("it took over {} s", TIMEOUT.as_secs()));
            match timeout(TIMEOUT, self.next_point_ms()).await.unwrap_or_else(|_| too_slow()) {
                Ok(time_ms) => info!(time = format_time(time_ms), "restore point created before the shutdown"),
                Err(reason) => warn!(reason, "stopping without a final restore point; keep the data directories"),
            }
        })
    }

    async fn next_point_ms(&self) -> Result<i64, String> {
        let before = self.describe(0).await;
        loop {
            let status = self.describe(before.now_ms).await;
            if status.point_started_ms > before.now_ms && status.point_started_ms != before.point_started_ms {
                return Ok(status.point_completed_ms);
            } else if let Some(problem) = status.problems.into_iter().find(|problem| problem.blocks_restore_points) {
                return Err(problem.detail);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
