//! Decides when to take a restore point, on the active broker with the lowest ID.

use std::sync::Arc;
use std::time::Duration;

use foundation::clock::wall_ms;
use partition::remote::Activity;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info};

use super::attempt::Attempt;
use super::error::BackupError;
use super::point_writer::LastPoint;
use super::service::Backup;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(15);
const INTERRUPTED_BACKOFF_MAX: Duration = Duration::from_secs(3);
/// Interruptions that last longer than a failover are a problem, and a partial point is then better than none.
const FAILOVER_TIME_MAX: Duration = Duration::from_secs(20);

pub(super) async fn run(backup: Arc<Backup>) {
    let (interval, problems) = (backup.cluster.config().backup.interval, &backup.remote.problems);
    let (mut requests, mut served_request_ms) = (backup.requested_after_ms.subscribe(), 0);
    let (mut last, mut is_confirmed, mut failures) = (None::<LastPoint>, false, 0);
    let mut interrupted_at = None::<Instant>;
    loop {
        backup.participant.cancel_abandoned_attempt();
        let is_restoring = backup.cluster.image().backup().is_some_and(|state| state.restore.is_some());
        if !backup.is_coordinator() || is_restoring {
            (last, is_confirmed, failures, interrupted_at) = (None, false, 0, None);
            problems.clear(Activity::RestorePoints, "");
            problems.clear(Activity::PartialPoint, "");
            problems.clear(Activity::History, "");
            sleep(CHECK_INTERVAL.min(interval)).await;
            continue;
        }
        let requested_ms = *requests.borrow_and_update();
        // A point from the future was taken before the clock went back.
        let is_after_request = |last: &LastPoint| requested_ms < last.started_ms && last.started_ms <= wall_ms();
        if let Some(last) = last.as_ref().filter(|last| is_after_request(last) || requested_ms == served_request_ms)
            && let Some(remaining) = interval.checked_sub(last.started_at.elapsed())
        {
            let _ = timeout(remaining.min(CHECK_INTERVAL), requests.changed()).await;
            continue;
        }
        // The point must start in a later millisecond than the request for it.
        sleep(Duration::from_millis(1)).await;
        let is_stuck = interrupted_at.is_some_and(|at| at.elapsed() > FAILOVER_TIME_MAX);
        let taken = async {
            backup.ensure_generation(is_confirmed).await?;
            let generation = backup.uploader.bucket_check.generation().await?;
            if !is_confirmed {
                backup.copy_from_source().await?;
            }
            if last.as_ref().is_none_or(|last| last.key.generation != generation) || problems.has(Activity::History) {
                backup.check_history(&generation).await?;
            }
            is_confirmed = true;
            let may_be_partial = is_stuck || last.as_ref().is_some_and(|last| last.has_unavailable);
            let attempt = Attempt::new(&backup, generation, may_be_partial)?;
            attempt.run(last.as_ref(), requested_ms != served_request_ms).await
        };
        match taken.await {
            Ok(point) => {
                if last.is_none() {
                    info!(bucket = %backup.remote.archive.bucket(), key = %point.key, "restore point created; later ones are not logged");
                }
                (last, failures, served_request_ms, interrupted_at) = (Some(point), 0, requested_ms, None);
                problems.clear(Activity::RestorePoints, "");
            }
            Err(error) => {
                let is_in_cluster = matches!(error, BackupError::Interrupted(_) | BackupError::Unreadable(_));
                interrupted_at = is_in_cluster.then(|| interrupted_at.unwrap_or_else(Instant::now));
                match error {
                    BackupError::Interrupted(reason) if !is_stuck => debug!(reason, "restore point interrupted"),
                    error => problems.report(Activity::RestorePoints, "", error.to_string()),
                }
                let backoff_max = if is_in_cluster && !is_stuck { INTERRUPTED_BACKOFF_MAX } else { BACKOFF_MAX };
                let backoff = (INITIAL_BACKOFF * 2u32.pow(failures.min(10))).min(backoff_max);
                let _ = timeout(backoff, requests.changed()).await;
                failures += 1;
            }
        }
    }
}
