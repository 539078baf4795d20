//! Writers that never tire: one for each partition, whose records are numbered.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use client::{Cluster, OutgoingRecord, Producer};
use protocol::records::Codec;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use crate::broker_process::DEADLINE;

/// Between two batches of a writer: enough of them for each moment to have one, few enough for a busy machine.
const PAUSE: Duration = Duration::from_millis(2);
/// Without an acknowledgement: no test leaves a partition alone for longer.
const PATIENCE: Duration = DEADLINE.saturating_mul(3);
/// Records of a batch.
const BATCH_RECORDS: u64 = 3;

/// What a writer knows when it ends.
#[derive(Debug)]
pub(crate) struct Written {
    /// Records 0 to this one, exclusively, were acknowledged. The three behind them may have been written.
    pub(crate) acknowledged: u64,
    /// The longest time between two acknowledgements.
    pub(crate) longest_gap: Duration,
}

/// What the writers of a [`Load`] share.
#[derive(Default)]
struct Control {
    /// Between two batches of a writer.
    interval: Duration,
    is_paused: AtomicBool,
    is_stopped: AtomicBool,
}

/// A writer for each partition of a topic.
pub(crate) struct Load {
    topic: &'static str,
    control: Arc<Control>,
    writers: Vec<JoinHandle<Written>>,
    /// How many records each was acknowledged.
    acknowledged: Vec<watch::Receiver<u64>>,
}

impl Load {
    /// Begins to write; returns when each has been acknowledged something.
    pub(crate) async fn start(cluster: &Cluster, topic: &'static str, partitions: i32) -> Load {
        Load::start_paced(cluster, topic, partitions, PAUSE).await
    }

    /// The same with `interval` between two batches of a writer.
    pub(crate) async fn start_paced(
        cluster: &Cluster,
        topic: &'static str,
        partitions: i32,
        interval: Duration,
    ) -> Load {
        let control = Arc::new(Control { interval, ..Control::default() });
        let (mut writers, mut acknowledged) = (Vec::new(), Vec::new());
        for partition in 0..partitions {
            // Each writes again until it succeeds, and nothing comes twice: exactly what Kafka's producers promise.
            let mut producer = Producer::idempotent(cluster, Codec::None).await.unwrap();
            producer.send(topic, partition, &records(0)).await.unwrap();
            let (progress, seen) = watch::channel(BATCH_RECORDS);
            writers.push(tokio::spawn(write(producer, topic, partition, progress, Arc::clone(&control))));
            acknowledged.push(seen);
        }
        Load { topic, control, writers, acknowledged }
    }

    /// Paused writers send no new batch, but keep retrying the one in flight.
    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.control.is_paused.store(is_paused, Ordering::Release);
    }

    /// The number of acknowledged records in each partition. Fails the test if a writer has failed.
    pub(crate) fn acknowledged(&self) -> Vec<u64> {
        assert!(!self.writers.iter().any(JoinHandle::is_finished), "a writer of {} has failed", self.topic);
        self.acknowledged.iter().map(|seen| *seen.borrow()).collect()
    }

    /// Checks that each partition has acknowledged a batch that was sent after `before` was taken.
    pub(crate) fn check_progress_since(&self, before: &[u64]) -> Result<(), String> {
        let stuck = self.acknowledged().iter().zip(before).position(|(now, before)| *now < before + 2 * BATCH_RECORDS);
        stuck.map_or(Ok(()), |partition| Err(format!("{}-{partition} acknowledges nothing", self.topic)))
    }

    /// Returns when each has been acknowledged something that it has written from now on.
    pub(crate) async fn goes_on(&mut self) {
        for (partition, seen) in self.acknowledged.iter_mut().enumerate() {
            // The next batch may be on its way already.
            let wanted = *seen.borrow() + 2 * BATCH_RECORDS;
            let more = timeout(DEADLINE, seen.wait_for(|acknowledged| *acknowledged >= wanted)).await;
            more.unwrap_or_else(|_| panic!("[timeout] partition {partition}: nothing is acknowledged")).unwrap();
        }
    }

    /// Ends it. Answers what became of each partition.
    pub(crate) async fn stop(self) -> Vec<Written> {
        self.control.is_stopped.store(true, Ordering::Release);
        let mut all = Vec::new();
        for writer in self.writers {
            all.push(writer.await.unwrap());
        }
        all
    }
}

async fn write(
    mut producer: Producer,
    topic: &str,
    partition: i32,
    progress: watch::Sender<u64>,
    control: Arc<Control>,
) -> Written {
    let mut written = Written { acknowledged: BATCH_RECORDS, longest_gap: Duration::ZERO };
    let mut last = Instant::now();
    while !control.is_stopped.load(Ordering::Acquire) {
        if control.is_paused.load(Ordering::Acquire) {
            tokio::time::sleep(control.interval).await;
            last = Instant::now();
            continue;
        }
        let batch = records(written.acknowledged);
        // The client has lost patience, and sends the same again.
        while let Err(error) = producer.send(topic, partition, &batch).await {
            let goes_on = error.is_retriable() && last.elapsed() < PATIENCE;
            assert!(goes_on, "{topic}-{partition}, record {}: {error}", written.acknowledged);
        }
        written.acknowledged += BATCH_RECORDS;
        progress.send_replace(written.acknowledged);
        written.longest_gap = written.longest_gap.max(last.elapsed());
        last = Instant::now();
        tokio::time::sleep(control.interval).await;
    }
    written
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
