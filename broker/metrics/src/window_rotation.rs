//! Rotates the sliding windows of metrics that report recent values instead of totals.

use std::time::Duration;

use context::api::CONSUMER_FETCH_STATS;
use foundation::instruments::{Gauge, rotate_client_windows};
use futures_util::future::BoxFuture;
use partition::FLUSH_STATS;
use server::dispatch::ROUTES;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::elections::ELECTIONS;

/// How often the sliding time windows of metrics advance. A window covers the last one to two intervals.
const ROTATION_INTERVAL: Duration = Duration::from_secs(15);
const ROTATIONS_PER_MINUTE: usize = 4;

/// Idle ratio of the runtime's workers in parts per million, over the last interval and the last minute.
static IDLE_PPM: [Gauge; 2] = [Gauge::new(), Gauge::new()];

/// The workers' cumulative busy time at one instant.
#[derive(Clone, Copy)]
struct BusySnapshot {
    at: Instant,
    busy: Duration,
}

impl BusySnapshot {
    fn now() -> BusySnapshot {
        BusySnapshot { at: Instant::now(), busy: busy_times().sum() }
    }

    /// Returns the idle ratio of `workers` between this snapshot and `now`, in parts per million.
    fn idle_ppm(&self, now: &BusySnapshot, workers: usize) -> i64 {
        let elapsed = (now.at - self.at).as_secs_f64().max(1e-3) * workers.max(1) as f64;
        let spent = now.busy.saturating_sub(self.busy).as_secs_f64() / elapsed;
        ((1.0 - spent).clamp(0.0, 1.0) * 1e6) as i64
    }
}

/// Advances the metrics' sliding time windows every `ROTATION_INTERVAL`, until `stop` changes.
pub fn rotate_windows(mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        IDLE_PPM.iter().for_each(|idle| idle.set(1_000_000));
        let workers = Handle::current().metrics().num_workers();
        let mut ticks = interval(ROTATION_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The workers' busy time at each rotation of the last minute, oldest first.
        let mut snapshots = [BusySnapshot::now(); ROTATIONS_PER_MINUTE];
        // The first tick completes immediately.
        ticks.tick().await;
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                _ = stop.changed() => return,
            }
            ROUTES.iter().for_each(|route| route.stats.rotate_window());
            CONSUMER_FETCH_STATS.rotate_window();
            FLUSH_STATS.latency.rotate_window();
            ELECTIONS.rotate_window();
            rotate_client_windows();
            let now = BusySnapshot::now();
            for (idle, since) in IDLE_PPM.iter().zip([snapshots[ROTATIONS_PER_MINUTE - 1], snapshots[0]]) {
                idle.set(since.idle_ppm(&now, workers));
            }
            snapshots.rotate_left(1);
            snapshots[ROTATIONS_PER_MINUTE - 1] = now;
        }
    })
}

/// Returns the workers' idle ratio, from 0 to 1, over the last interval and the last minute.
pub(super) fn idle_ratios() -> [f64; 2] {
    IDLE_PPM.each_ref().map(|idle| idle.get() as f64 / 1e6)
}

/// Returns the cumulative busy time of each runtime worker.
pub(super) fn busy_times() -> impl Iterator<Item = Duration> {
    let metrics = Handle::current().metrics();
    (0..metrics.num_workers()).map(move |worker| metrics.worker_total_busy_duration(worker))
}
