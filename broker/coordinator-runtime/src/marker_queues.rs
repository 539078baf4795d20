//! Counts the transactions that cannot end yet, for the two gauges of Kafka's marker channel.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use foundation::instruments::Gauge;
use foundation::mutex::lock;
use tokio::time::Instant;

/// A transaction whose markers were not retried for this long has moved to another coordinator.
const RETRY_INTERVAL_MAX: Duration = Duration::from_secs(30);

#[derive(Default)]
pub struct MarkerQueues {
    /// By producer ID, how many partitions had no leader at the last attempt, and the time of that attempt.
    leaderless: Mutex<HashMap<i64, (usize, Instant)>>,
    completing: Gauge,
}

impl MarkerQueues {
    /// The markers that wait for their partition to get a leader.
    pub fn leaderless_markers(&self) -> usize {
        let mut leaderless = lock(&self.leaderless);
        leaderless.retain(|_, (_, attempted_at)| attempted_at.elapsed() < RETRY_INTERVAL_MAX);
        leaderless.values().map(|(partitions, _)| partitions).sum()
    }

    /// The transactions whose markers are written, and that wait for the transaction log.
    pub fn completing_transactions(&self) -> i64 {
        self.completing.get()
    }

    pub(super) fn on_attempt(&self, producer_id: i64, leaderless_partitions: usize) {
        let mut leaderless = lock(&self.leaderless);
        match leaderless_partitions {
            0 => drop(leaderless.remove(&producer_id)),
            partitions => drop(leaderless.insert(producer_id, (partitions, Instant::now()))),
        }
    }

    /// Counts a transaction until `append` has finished, which must not be cancelled.
    pub(super) async fn while_completing(&self, append: impl Future<Output = ()>) {
        self.completing.add(1);
        append.await;
        self.completing.add(-1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn queues_count_what_waits() {
        let queues = MarkerQueues::default();
        for (producer_id, leaderless_partitions, total) in [(1, 2, 2), (2, 3, 5), (1, 1, 4), (2, 0, 1)] {
            queues.on_attempt(producer_id, leaderless_partitions);
            assert_eq!(queues.leaderless_markers(), total);
        }
        queues.while_completing(async { assert_eq!(queues.completing_transactions(), 1) }).await;
        assert_eq!(queues.completing_transactions(), 0);
    }
}
