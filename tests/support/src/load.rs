//! Continuous load: one producer per partition, writing sequentially numbered records.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use client::{Cluster, OutgoingRecord, Producer};
use protocol::records::Codec;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use crate::broker_process::DEADLINE;

/// Delay between a producer's batches: short enough for continuous traffic, long enough for a busy machine.
const BATCH_INTERVAL: Duration = Duration::from_millis(2);
/// Maximum time without an acknowledgement. No test keeps a partition unavailable for longer.
const ACK_TIMEOUT: Duration = DEADLINE.saturating_mul(3);
/// Records per batch.
const BATCH_RECORDS: u64 = 3;

/// A producer's final result.
#[derive(Debug)]
pub struct ProducerOutcome {
    /// Records `0..acknowledged` were acknowledged. One more batch may also have been written.
    pub acknowledged: u64,
    /// The longest time between two acknowledgements.
    pub longest_gap: Duration,
}

/// State shared by the producers of a [`Load`].
#[derive(Default)]
struct LoadControl {
    /// Delay between a producer's batches.
    interval: Duration,
    is_paused: AtomicBool,
    is_stopped: AtomicBool,
}

/// A writer for each partition of a topic.
pub struct Load {
    topic: &'static str,
    control: Arc<LoadControl>,
    writers: Vec<JoinHandle<ProducerOutcome>>,
    /// Acknowledged records per partition.
    acknowledged: Vec<watch::Receiver<u64>>,
}

impl Load {
    /// Starts the producers and waits until each has received an acknowledgement.
    pub async fn start(cluster: &Cluster, topic: &'static str, partitions: i32) -> Load {
        Load::start_paced(cluster, topic, partitions, BATCH_INTERVAL).await
    }

    /// Like `start`, with `interval` between a producer's batches.
    pub async fn start_paced(cluster: &Cluster, topic: &'static str, partitions: i32, interval: Duration) -> Load {
        let control = Arc::new(LoadControl { interval, ..LoadControl::default() });
        let (mut writers, mut acknowledged) = (Vec::new(), Vec::new());
        for partition in 0..partitions {
            // Idempotent producers retry until success without creating duplicates.
            let mut producer = Producer::idempotent(cluster, Codec::None).await.unwrap();
            producer.send(topic, partition, &records(0)).await.unwrap();
            let (progress, receiver) = watch::channel(BATCH_RECORDS);
            writers.push(tokio::spawn(write(producer, topic, partition, progress, Arc::clone(&control))));
            acknowledged.push(receiver);
        }
        Load { topic, control, writers, acknowledged }
    }

    /// Pauses or resumes the producers. A paused producer sends no new batch, but keeps retrying its batch in flight.
    pub fn set_paused(&self, is_paused: bool) {
        self.control.is_paused.store(is_paused, Ordering::Release);
    }

    /// The number of acknowledged records in each partition. Fails the test if a writer has failed.
    pub fn acknowledged(&self) -> Vec<u64> {
        assert!(!self.writers.iter().any(JoinHandle::is_finished), "a writer of {} has failed", self.topic);
        self.acknowledged.iter().map(|receiver| *receiver.borrow()).collect()
    }

    /// Checks that each partition has acknowledged a batch that was sent after `before` was taken.
    pub fn check_progress_since(&self, before: &[u64]) -> Result<(), String> {
        let stuck = self.acknowledged().iter().zip(before).position(|(now, before)| *now < before + 2 * BATCH_RECORDS);
        stuck.map_or(Ok(()), |partition| Err(format!("{}-{partition} acknowledges nothing", self.topic)))
    }

    /// Waits until each partition has acknowledged a batch sent after this call.
    pub async fn await_progress(&mut self) {
        for (partition, receiver) in self.acknowledged.iter_mut().enumerate() {
            // Wait for two batches, because the next batch may have been sent before this call.
            let wanted = *receiver.borrow() + 2 * BATCH_RECORDS;
            let more = timeout(DEADLINE, receiver.wait_for(|acknowledged| *acknowledged >= wanted)).await;
            more.unwrap_or_else(|_| panic!("[timeout] partition {partition}: no write was acknowledged")).unwrap();
        }
    }

    /// Stops the producers and returns the result for each partition.
    pub async fn stop(self) -> Vec<ProducerOutcome> {
        self.control.is_stopped.store(true, Ordering::Release);
        let mut outcomes = Vec::new();
        for writer in self.writers {
            outcomes.push(writer.await.unwrap());
        }
        outcomes
    }
}

async fn write(
    mut producer: Producer,
    topic: &str,
    partition: i32,
    progress: watch::Sender<u64>,
    control: Arc<LoadControl>,
) -> ProducerOutcome {
    let mut outcome = ProducerOutcome { acknowledged: BATCH_RECORDS, longest_gap: Duration::ZERO };
    let mut last_ack = Instant::now();
    while !control.is_stopped.load(Ordering::Acquire) {
        if control.is_paused.load(Ordering::Acquire) {
            tokio::time::sleep(control.interval).await;
            last_ack = Instant::now();
            continue;
        }
        let batch = records(outcome.acknowledged);
        // Resend the same batch when the client's own retries time out.
        while let Err(error) = producer.send(topic, partition, &batch).await {
            let can_retry = error.is_retriable() && last_ack.elapsed() < ACK_TIMEOUT;
            assert!(can_retry, "{topic}-{partition}, record {}: {error}", outcome.acknowledged);
        }
        outcome.acknowledged += BATCH_RECORDS;
        progress.send_replace(outcome.acknowledged);
        outcome.longest_gap = outcome.longest_gap.max(last_ack.elapsed());
        last_ack = Instant::now();
        tokio::time::sleep(control.interval).await;
    }
    outcome
}

fn records(first: u64) -> Vec<OutgoingRecord> {
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64;
    let record = |number: u64| OutgoingRecord {
        value: Some(number.to_string().into()),
        timestamp_ms: now_ms,
        ..Default::default()
    };
    (first..first + BATCH_RECORDS).map(record).collect()
}
