//! Measures transaction throughput, and latency from the first record to the commit.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{OutgoingRecord, Target, TransactionalProducer};
use hdrhistogram::Histogram;
use protocol::records::Codec;
use serde::Serialize;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::CLIENT_ID;
use crate::clock::{Clock, Timer, nanos};
use crate::error::LoadError;
use crate::payload::ValuePool;
use crate::setup::random_u64;
use crate::summary::Latency;
use crate::topics::{clean_up, prepare};
use crate::workload::{CONNECTIONS_MAX, RATE_MAX, Topics, Values};

/// The maximum total size of the values in one request.
const BATCH_BYTES_MAX: usize = 100 << 20;
/// The margin added to a transaction's expected duration to get its timeout.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(60);
/// How long after the end of the run overdue requests may still be sent.
const GRACE: Duration = Duration::from_secs(1);
/// The number of significant digits in the latency histograms.
const SIGNIFICANT_DIGITS: u8 = 3;
const NANOS_PER_SECOND: f64 = 1e9;
const NANOS_PER_MICRO: u64 = 1000;

/// The parameters of a transaction benchmark.
#[derive(Clone, Debug)]
pub struct TransactionBenchmark {
    /// The single topic. Each producer sends one batch to each partition in turn.
    pub topics: Topics,
    /// The number of producers, each with its own transactional ID and connection.
    pub producers: usize,
    /// The prefix of the transactional IDs, which end with the producer's number.
    pub transactional_id: String,
    /// When to commit a transaction.
    pub size: TransactionSize,
    /// The number of records per request, at least 1. Each producer has one request in flight.
    pub batch_records: usize,
    /// The target records per second across all producers; `None` for unlimited. Each record has a fixed due time that
    /// does not depend on the broker's speed, and a request is due when its last record is.
    pub rate: Option<f64>,
    /// The record values.
    pub values: Values,
    /// The compression codec.
    pub codec: Codec,
    /// The initial period that the results exclude.
    pub warmup: Duration,
    /// The measurement period. Transactions still open at its end are committed but not counted.
    pub duration: Duration,
}

/// When to commit a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionSize {
    /// Commit after this many records, at least 1.
    Records(usize),
    /// Commit once the transaction has been open this long and its current request has completed.
    Age(Duration),
}

/// The results of a transaction benchmark, excluding the warm-up.
#[derive(Clone, Debug, Default, Serialize)]
pub struct TransactionResults {
    /// The number of concurrent producers.
    pub producers: usize,
    /// The duration of the measurement.
    pub seconds: f64,
    /// The number of committed transactions.
    pub transactions: u64,
    /// The number of records in the committed transactions.
    pub records: u64,
    /// The transaction throughput.
    pub transactions_per_second: f64,
    /// The record throughput.
    pub records_per_second: f64,
    /// The time from a transaction's first request until its commit is acknowledged. With a target rate, it is measured
    /// from that request's scheduled send time.
    pub begin_to_commit: Latency,
    /// The latency of the commit alone.
    pub commit: Latency,
    /// The records that were due but not sent. If this is not 0, the target rate was missed.
    pub unsent: u64,
    /// Whether the benchmark was stopped early.
    pub interrupted: bool,
}

impl TransactionBenchmark {
    fn check(&self) -> Result<(), LoadError> {
        let reason = if !(1..=CONNECTIONS_MAX).contains(&self.producers) {
            format!("invalid number of producers {}: it must be from 1 to {CONNECTIONS_MAX}", self.producers)
        } else if self.batch_records == 0 || self.size == TransactionSize::Records(0) {
            "batches and transactions must contain at least 1 record".into()
        } else if self.values.bytes().saturating_mul(self.batch_records) > BATCH_BYTES_MAX {
            format!("a batch must not exceed {BATCH_BYTES_MAX} bytes")
        } else if self.rate.is_some_and(|rate| !(f64::MIN_POSITIVE..=RATE_MAX).contains(&rate)) {
            format!("the rate must be greater than 0 and at most {RATE_MAX:e} records per second")
        } else if let Some(seconds) =
            self.seconds_per_transaction().filter(|seconds| *seconds > self.duration.as_secs_f64())
        {
            format!(
                "at this rate a producer needs {seconds:.1} s to fill one transaction, but the test lasts only \
                 {:.1} s; increase --duration, or reduce --transaction-records or --producers",
                self.duration.as_secs_f64()
            )
        } else {
            return Ok(());
        };
        Err(LoadError::Workload(reason))
    }

    /// Returns the transaction timeout.
    fn timeout(&self) -> Duration {
        let (age, records) = match self.size {
            TransactionSize::Records(records) => (Duration::ZERO, records),
            TransactionSize::Age(age) => (age, self.batch_records),
        };
        // With a target rate, a transaction also stays open while it waits for its records' scheduled send times.
        let wait = self.interval_ns().map_or(0, |interval_ns| (interval_ns * records as f64) as u64);
        TIMEOUT_MARGIN.saturating_add(age).saturating_add(Duration::from_nanos(wait))
    }

    /// Returns the interval between a producer's transactions, if both the rate and the record count are fixed.
    fn seconds_per_transaction(&self) -> Option<f64> {
        match self.size {
            TransactionSize::Records(records) => Some(self.interval_ns()? * records as f64 / NANOS_PER_SECOND),
            TransactionSize::Age(_) => None,
        }
    }

    /// Returns the interval between one producer's records, if there is a rate.
    fn interval_ns(&self) -> Option<f64> {
        self.rate.map(|rate| NANOS_PER_SECOND * self.producers as f64 / rate)
    }
}

/// Runs a transaction benchmark against the cluster at `target`.
///
/// # Errors
/// [`LoadError`]. The first failed transaction ends the run.
pub async fn run_transactions(
    target: impl Into<Target>,
    benchmark: &TransactionBenchmark,
    stop: impl Future<Output = ()>,
) -> Result<TransactionResults, LoadError> {
    benchmark.check()?;
    let target: Target = target.into();
    let mut stop = pin!(stop);
    let stopped = || {
        Ok(TransactionResults { producers: benchmark.producers, interrupted: true, ..TransactionResults::default() })
    };
    let cluster = tokio::select! {
        cluster = target.connect(CLIENT_ID) => cluster?,
        () = &mut stop => return stopped(),
    };
    let Some(prepared) = prepare(&cluster, &benchmark.topics, &mut stop).await? else { return stopped() };
    let topic = prepared.topics.first();
    let destination = TargetTopic {
        topic: topic.map(|topic| Arc::from(&*topic.name)).unwrap_or_default(),
        partitions: topic.map_or(0, |topic| topic.partitions.len() as i32),
    };
    let result = measure(&target, benchmark, &destination, &mut stop).await;
    if benchmark.topics.keep { result } else { clean_up(&cluster, &prepared.created, result).await }
}

async fn measure(
    target: &Target,
    benchmark: &TransactionBenchmark,
    destination: &TargetTopic,
    stop: impl Future<Output = ()>,
) -> Result<TransactionResults, LoadError> {
    let (end, ended) = watch::channel(false);
    let mut stop = pin!(stop);
    let producers = async {
        let mut producers = Vec::new();
        for number in 0..benchmark.producers {
            producers.push(TransactionWorker::new(target, benchmark, destination, number).await?);
        }
        Ok::<_, LoadError>(producers)
    };
    let producers = tokio::select! {
        producers = producers => producers?,
        () = &mut stop => return Ok(TransactionResults { producers: benchmark.producers, interrupted: true, ..TransactionResults::default() }),
    };
    let clock = Arc::new(Clock::new());
    let start = clock.now();
    let measure_from = start + nanos(benchmark.warmup);
    let measure_until = measure_from + nanos(benchmark.duration);
    let mut tasks = JoinSet::new();
    for (number, worker) in producers.into_iter().enumerate() {
        // Stagger the producers so that their requests are not due at the same time.
        let share = number as f64 / benchmark.producers as f64 * benchmark.batch_records as f64;
        let schedule = benchmark
            .interval_ns()
            .map(|interval_ns| ProducerSchedule { start: start + (interval_ns * share) as u64, interval_ns });
        let timing = ProducerTiming {
            clock: Arc::clone(&clock),
            timer: Timer::new()?,
            schedule,
            measure_from,
            measure_until,
            stop: ended.clone(),
        };
        tasks.spawn(worker.run(timing));
    }
    let mut counts = TransactionCounts::new();
    let mut interrupted = false;
    loop {
        let done = tokio::select! {
            done = tasks.join_next() => done,
            () = &mut stop, if !interrupted => {
                interrupted = true;
                let _ = end.send(true);
                continue;
            }
        };
        match done {
            None => break,
            Some(Ok(result)) => counts.add(&result?),
            Some(Err(failed)) => return Err(LoadError::Workload(format!("a producer failed: {failed}"))),
        }
    }
    let seconds = clock.now().min(measure_until).saturating_sub(measure_from) as f64 / NANOS_PER_SECOND;
    Ok(counts.to_results(benchmark.producers, seconds, interrupted))
}

/// The target topic and its partition count.
#[derive(Clone)]
struct TargetTopic {
    topic: Arc<str>,
    partitions: i32,
}

/// The send schedule of one producer.
#[derive(Clone, Copy)]
struct ProducerSchedule {
    start: u64,
    interval_ns: f64,
}

impl ProducerSchedule {
    /// Returns the time by which a total of `records` records are due.
    fn due_at(&self, records: u64) -> u64 {
        self.start.saturating_add((records.saturating_sub(1) as f64 * self.interval_ns) as u64)
    }

    /// Returns the number of records that are due before `time`.
    fn due_before(&self, time: u64) -> u64 {
        (time.saturating_sub(self.start) as f64 / self.interval_ns).ceil() as u64
    }
}

/// The timing of one producer. Times are in nanoseconds on the run's clock.
struct ProducerTiming {
    clock: Arc<Clock>,
    timer: Timer,
    schedule: Option<ProducerSchedule>,
    /// The start and end of the measurement.
    measure_from: u64,
    measure_until: u64,
    /// Set to stop the run early.
    stop: watch::Receiver<bool>,
}

impl ProducerTiming {
    /// Waits until a total of `records` records are due to be sent, and returns that due time. Returns `None` if the
    /// due time is after the end of the run, or if the grace period after the run has passed. Without a target rate, it
    /// never waits, and returns `None` only between transactions.
    async fn wait_until_due(&mut self, records: u64, is_in_transaction: bool) -> Option<u64> {
        let now = self.clock.now();
        let Some(schedule) = self.schedule else {
            let is_finished = !is_in_transaction && (*self.stop.borrow() || now >= self.measure_until);
            return (!is_finished).then_some(now);
        };
        let due_at = schedule.due_at(records);
        if due_at >= self.measure_until || now >= self.measure_until.saturating_add(nanos(GRACE)) {
            return None;
        }
        tokio::select! {
            biased;
            _ = self.stop.wait_for(|is_finished| *is_finished) => None,
            () = self.timer.sleep_until(&self.clock, due_at) => Some(due_at),
        }
    }

    /// Returns whether a transaction that has just been committed counts toward the results.
    fn is_measured(&self, started: u64) -> bool {
        started >= self.measure_from && (self.schedule.is_some() || self.clock.now() <= self.measure_until)
    }

    /// Returns the number of records that were due but not sent. `sent` is the number of records sent.
    fn unsent(&self, sent: u64) -> u64 {
        let is_late = self.clock.now() >= self.measure_until.saturating_add(nanos(GRACE));
        self.schedule
            .filter(|_| is_late)
            .map_or(0, |schedule| schedule.due_before(self.measure_until).saturating_sub(sent))
    }
}

struct TransactionCounts {
    records: u64,
    unsent: u64,
    /// The latency from a transaction's first request to its commit, in microseconds.
    begin_to_commit: Histogram<u64>,
    /// The latency of the commit alone, in microseconds.
    commit: Histogram<u64>,
}

impl TransactionCounts {
    fn new() -> TransactionCounts {
        let empty = || Histogram::new(SIGNIFICANT_DIGITS).expect("three significant digits are supported");
        TransactionCounts { records: 0, unsent: 0, begin_to_commit: empty(), commit: empty() }
    }

    /// Counts a committed transaction. The durations are in nanoseconds.
    fn count(&mut self, records: u64, begin_to_commit: u64, commit: u64) {
        self.records += records;
        // An auto-resizing histogram accepts any value.
        let _ = self.begin_to_commit.record(begin_to_commit / NANOS_PER_MICRO);
        let _ = self.commit.record(commit / NANOS_PER_MICRO);
    }

    fn add(&mut self, other: &TransactionCounts) {
        self.records += other.records;
        self.unsent += other.unsent;
        let _ = self.begin_to_commit.add(&other.begin_to_commit);
        let _ = self.commit.add(&other.commit);
    }

    fn to_results(&self, producers: usize, seconds: f64, interrupted: bool) -> TransactionResults {
        let transactions = self.begin_to_commit.len();
        let per_second = |amount: u64| if seconds > 0.0 { amount as f64 / seconds } else { 0.0 };
        TransactionResults {
            producers,
            seconds,
            transactions,
            records: self.records,
            transactions_per_second: per_second(transactions),
            records_per_second: per_second(self.records),
            begin_to_commit: Latency::from_histogram(&self.begin_to_commit),
            commit: Latency::from_histogram(&self.commit),
            unsent: if interrupted { 0 } else { self.unsent },
            interrupted,
        }
    }
}

/// A transactional producer and its workload.
struct TransactionWorker {
    producer: TransactionalProducer,
    destination: TargetTopic,
    size: TransactionSize,
    batch_records: usize,
    value_pool: ValuePool,
    partition: i32,
}

impl TransactionWorker {
    async fn new(
        target: &Target,
        benchmark: &TransactionBenchmark,
        destination: &TargetTopic,
        number: usize,
    ) -> Result<TransactionWorker, LoadError> {
        // Each producer has its own connections, as a real application does.
        let cluster = target.connect(CLIENT_ID).await?;
        let id = format!("{}-{number}", benchmark.transactional_id);
        let producer = TransactionalProducer::new(&cluster, benchmark.codec, &id, benchmark.timeout()).await?;
        Ok(TransactionWorker {
            producer,
            destination: destination.clone(),
            size: benchmark.size,
            batch_records: benchmark.batch_records,
            value_pool: ValuePool::new(&benchmark.values, random_u64()?, None),
            // Stagger the producers so that they start with different partitions.
            partition: (number % destination.partitions.max(1) as usize) as i32,
        })
    }

    /// Runs transactions back to back, and counts those within the measurement period.
    async fn run(mut self, mut timing: ProducerTiming) -> Result<TransactionCounts, LoadError> {
        let mut counts = TransactionCounts::new();
        let mut sent = 0;
        loop {
            let before = sent;
            let mut started = None;
            let mut is_complete = true;
            while let Some(batch_records) =
                self.next_batch_records((sent - before) as usize, started.map(|started| timing.clock.now() - started))
            {
                let Some(due) = timing.wait_until_due(sent + batch_records as u64, started.is_some()).await else {
                    is_complete = false;
                    break;
                };
                started.get_or_insert(due);
                self.send(batch_records).await?;
                sent += batch_records as u64;
            }
            let Some(started) = started else { break };
            let commit_started = timing.clock.now();
            self.producer.end(true).await?;
            if is_complete && timing.is_measured(started) {
                let now = timing.clock.now();
                counts.count(sent - before, now - started, now - commit_started);
            }
        }
        counts.unsent = timing.unsent(sent);
        Ok(counts)
    }

    /// Returns how many records to send in the next request, or `None` if the transaction is ready to commit. The
    /// transaction has `records` records so far and has been open for `age` nanoseconds.
    fn next_batch_records(&self, records: usize, age: Option<u64>) -> Option<usize> {
        let left = match self.size {
            TransactionSize::Records(all) => all.saturating_sub(records),
            TransactionSize::Age(next_batch_records) if age.is_some_and(|age| age >= nanos(next_batch_records)) => 0,
            TransactionSize::Age(_) => self.batch_records,
        };
        Some(left.min(self.batch_records)).filter(|next_batch_records| *next_batch_records > 0)
    }

    async fn send(&mut self, records: usize) -> Result<(), LoadError> {
        let timestamp_ms = client::now_ms();
        let mut next = || OutgoingRecord {
            value: Some(Bytes::copy_from_slice(self.value_pool.next(0))),
            timestamp_ms,
            ..OutgoingRecord::default()
        };
        let batch: Vec<OutgoingRecord> = (0..records).map(|_| next()).collect();
        self.producer.send(&self.destination.topic, self.partition, &batch).await?;
        self.partition = (self.partition + 1) % self.destination.partitions.max(1);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_due_with_its_last_record() {
        let schedule = ProducerSchedule { start: 1000, interval_ns: 100.0 };
        assert_eq!((schedule.due_at(1), schedule.due_at(20), schedule.due_at(40)), (1000, 2900, 4900));
        assert_eq!((schedule.due_before(1000), schedule.due_before(1001), schedule.due_before(2900)), (0, 1, 19));
    }
}
