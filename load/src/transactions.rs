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
use crate::crew::random_u64;
use crate::payload::Payloads;
use crate::summary::Latency;
use crate::topics::{cleaned, prepare};
use crate::workload::{CONNECTIONS_MAX, LoadError, RATE_MAX, Topics, Values};

/// The maximum total size of the values in one request.
const BATCH_BYTES_MAX: usize = 100 << 20;
/// The margin added to a transaction's expected duration to get its timeout.
const SPARE: Duration = Duration::from_secs(60);
/// How long after the end overdue requests may still be sent.
const GRACE: Duration = Duration::from_secs(1);
/// The number of significant digits in the latency histograms.
const DIGITS: u8 = 3;
const NANOS_PER_SECOND: f64 = 1e9;
const NANOS_PER_MICRO: u64 = 1000;

/// The parameters of a transaction benchmark.
#[derive(Clone, Debug)]
pub struct Transact {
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
    /// The target records per second across all producers; `None` for unlimited. A request is due when its last record
    /// is, regardless of the broker's speed.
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
    /// After this many records, at least 1.
    Records(usize),
    /// After the request during which the transaction reaches this age.
    Age(Duration),
}

/// The results of a transaction benchmark, excluding the warm-up.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Transacted {
    /// The number of concurrent producers.
    pub producers: usize,
    /// The duration of the measurement.
    pub seconds: f64,
    /// The number of committed transactions.
    pub transactions: u64,
    /// The number of records in those transactions.
    pub records: u64,
    /// The transaction throughput.
    pub transactions_per_second: f64,
    /// The record throughput.
    pub records_per_second: f64,
    /// The time from a transaction's first request until its commit is acknowledged. With a rate, it is measured from
    /// the request's due time.
    pub begin_to_commit: Latency,
    /// The latency of the commit alone.
    pub commit: Latency,
    /// The records that were due but not sent. If this is not 0, the target rate was missed.
    pub unsent: u64,
    /// Whether the benchmark was stopped early.
    pub interrupted: bool,
}

impl Transact {
    fn check(&self) -> Result<(), LoadError> {
        let refusal = if !(1..=CONNECTIONS_MAX).contains(&self.producers) {
            format!("invalid number of producers {}: it must be from 1 to {CONNECTIONS_MAX}", self.producers)
        } else if self.batch_records == 0 || self.size == TransactionSize::Records(0) {
            "batches and transactions must contain at least 1 record".into()
        } else if self.values.bytes().saturating_mul(self.batch_records) > BATCH_BYTES_MAX {
            format!("a batch must not exceed {BATCH_BYTES_MAX} bytes")
        } else if self.rate.is_some_and(|rate| !(f64::MIN_POSITIVE..=RATE_MAX).contains(&rate)) {
            format!("the rate must be greater than 0 and at most {RATE_MAX:e} records per second")
        } else if let Some(seconds) = self.seconds_each().filter(|seconds| *seconds > self.duration.as_secs_f64()) {
            format!(
                "at this rate a producer needs {seconds:.1} s to fill one transaction, but the test lasts only \
                 {:.1} s; increase --duration, or reduce --transaction-records or --producers",
                self.duration.as_secs_f64()
            )
        } else {
            return Ok(());
        };
        Err(LoadError::Workload(refusal))
    }

    /// Returns the transaction timeout.
    fn timeout(&self) -> Duration {
        let (age, records) = match self.size {
            TransactionSize::Records(records) => (Duration::ZERO, records),
            TransactionSize::Age(age) => (age, self.batch_records),
        };
        // The time spent waiting for the records to become due.
        let wait = self.interval_ns().map_or(0, |interval_ns| (interval_ns * records as f64) as u64);
        SPARE.saturating_add(age).saturating_add(Duration::from_nanos(wait))
    }

    /// Returns the interval between a producer's transactions, if both the rate and the record count are fixed.
    fn seconds_each(&self) -> Option<f64> {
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
pub async fn transact(
    target: impl Into<Target>,
    wanted: &Transact,
    stop: impl Future<Output = ()>,
) -> Result<Transacted, LoadError> {
    wanted.check()?;
    let target: Target = target.into();
    let mut stop = pin!(stop);
    let stopped = || Ok(Transacted { producers: wanted.producers, interrupted: true, ..Transacted::default() });
    let cluster = tokio::select! {
        cluster = target.connect(CLIENT_ID) => cluster?,
        () = &mut stop => return stopped(),
    };
    let Some(prepared) = prepare(&cluster, &wanted.topics, &mut stop).await? else { return stopped() };
    let topic = prepared.topics.first();
    let place = Place {
        topic: topic.map(|topic| Arc::from(&*topic.name)).unwrap_or_default(),
        partitions: topic.map_or(0, |topic| topic.partitions.len() as i32),
    };
    let result = measure(&target, wanted, &place, &mut stop).await;
    if wanted.topics.keep { result } else { cleaned(&cluster, &prepared.made, result).await }
}

async fn measure(
    target: &Target,
    wanted: &Transact,
    place: &Place,
    stop: impl Future<Output = ()>,
) -> Result<Transacted, LoadError> {
    let (end, ended) = watch::channel(false);
    let mut stop = pin!(stop);
    let producers = async {
        let mut producers = Vec::new();
        for number in 0..wanted.producers {
            producers.push(Writer::new(target, wanted, place, number).await?);
        }
        Ok::<_, LoadError>(producers)
    };
    let producers = tokio::select! {
        producers = producers => producers?,
        () = &mut stop => return Ok(Transacted { producers: wanted.producers, interrupted: true, ..Transacted::default() }),
    };
    let clock = Arc::new(Clock::new());
    let start = clock.now();
    let from = start + nanos(wanted.warmup);
    let until = from + nanos(wanted.duration);
    let mut tasks = JoinSet::new();
    for (number, writer) in producers.into_iter().enumerate() {
        // Stagger the producers so that their requests are not due at the same time.
        let share = number as f64 / wanted.producers as f64 * wanted.batch_records as f64;
        let pace =
            wanted.interval_ns().map(|interval_ns| Pace { start: start + (interval_ns * share) as u64, interval_ns });
        let run = Run { clock: Arc::clone(&clock), timer: Timer::new()?, pace, from, until, end: ended.clone() };
        tasks.spawn(writer.run(run));
    }
    let mut counts = Counts::new();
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
    let seconds = clock.now().min(until).saturating_sub(from) as f64 / NANOS_PER_SECOND;
    Ok(counts.told(wanted.producers, seconds, interrupted))
}

/// The target topic and its partition count.
#[derive(Clone)]
struct Place {
    topic: Arc<str>,
    partitions: i32,
}

/// The send schedule of one producer.
#[derive(Clone, Copy)]
struct Pace {
    start: u64,
    interval_ns: f64,
}

impl Pace {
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
struct Run {
    clock: Arc<Clock>,
    timer: Timer,
    pace: Option<Pace>,
    /// The start and end of the measurement.
    from: u64,
    until: u64,
    /// Set to stop the run early.
    end: watch::Receiver<bool>,
}

impl Run {
    /// Waits until a total of `records` records are due, and returns their due time. Returns `None` if that is after
    /// the end of the run, or if it is too late to send them. Without a rate, a transaction that `is_begun` always
    /// continues.
    async fn due(&mut self, records: u64, is_begun: bool) -> Option<u64> {
        let now = self.clock.now();
        let Some(pace) = self.pace else {
            let is_over = !is_begun && (*self.end.borrow() || now >= self.until);
            return (!is_over).then_some(now);
        };
        let due = pace.due_at(records);
        if due >= self.until || now >= self.until.saturating_add(nanos(GRACE)) {
            return None;
        }
        tokio::select! {
            biased;
            _ = self.end.wait_for(|is_over| *is_over) => None,
            () = self.timer.until(&self.clock, due) => Some(due),
        }
    }

    /// Returns whether a transaction that has just been committed is measured.
    fn counts(&self, begun: u64) -> bool {
        begun >= self.from && (self.pace.is_some() || self.clock.now() <= self.until)
    }

    /// Returns the number of due records that were not sent, given that `sent` were.
    fn unsent(&self, sent: u64) -> u64 {
        let is_late = self.clock.now() >= self.until.saturating_add(nanos(GRACE));
        self.pace.filter(|_| is_late).map_or(0, |pace| pace.due_before(self.until).saturating_sub(sent))
    }
}

struct Counts {
    records: u64,
    unsent: u64,
    /// In microseconds.
    begin_to_commit: Histogram<u64>,
    /// In microseconds.
    commit: Histogram<u64>,
}

impl Counts {
    fn new() -> Counts {
        let empty = || Histogram::new(DIGITS).expect("three digits are possible");
        Counts { records: 0, unsent: 0, begin_to_commit: empty(), commit: empty() }
    }

    /// Counts a committed transaction. The durations are in nanoseconds.
    fn count(&mut self, records: u64, begin_to_commit: u64, commit: u64) {
        self.records += records;
        // An auto-resizing histogram accepts any value.
        let _ = self.begin_to_commit.record(begin_to_commit / NANOS_PER_MICRO);
        let _ = self.commit.record(commit / NANOS_PER_MICRO);
    }

    fn add(&mut self, other: &Counts) {
        self.records += other.records;
        self.unsent += other.unsent;
        let _ = self.begin_to_commit.add(&other.begin_to_commit);
        let _ = self.commit.add(&other.commit);
    }

    fn told(&self, producers: usize, seconds: f64, interrupted: bool) -> Transacted {
        let transactions = self.begin_to_commit.len();
        let per_second = |amount: u64| if seconds > 0.0 { amount as f64 / seconds } else { 0.0 };
        Transacted {
            producers,
            seconds,
            transactions,
            records: self.records,
            transactions_per_second: per_second(transactions),
            records_per_second: per_second(self.records),
            begin_to_commit: Latency::of(&self.begin_to_commit),
            commit: Latency::of(&self.commit),
            unsent: if interrupted { 0 } else { self.unsent },
            interrupted,
        }
    }
}

/// A transactional producer and its workload.
struct Writer {
    producer: TransactionalProducer,
    place: Place,
    size: TransactionSize,
    batch_records: usize,
    payloads: Payloads,
    partition: i32,
}

impl Writer {
    async fn new(target: &Target, wanted: &Transact, place: &Place, number: usize) -> Result<Writer, LoadError> {
        // Each producer has its own connections, as a real application does.
        let cluster = target.connect(CLIENT_ID).await?;
        let id = format!("{}-{number}", wanted.transactional_id);
        let producer = TransactionalProducer::new(&cluster, wanted.codec, &id, wanted.timeout()).await?;
        Ok(Writer {
            producer,
            place: place.clone(),
            size: wanted.size,
            batch_records: wanted.batch_records,
            payloads: Payloads::new(&wanted.values, random_u64()?, None),
            // Stagger the producers so that they start with different partitions.
            partition: (number % place.partitions.max(1) as usize) as i32,
        })
    }

    /// Runs transactions back to back, and counts those within the measurement period.
    async fn run(mut self, mut run: Run) -> Result<Counts, LoadError> {
        let mut counts = Counts::new();
        let mut sent = 0;
        loop {
            let before = sent;
            let mut begun = None;
            let mut is_whole = true;
            while let Some(wanted) = self.wanted((sent - before) as usize, begun.map(|begun| run.clock.now() - begun)) {
                let Some(due) = run.due(sent + wanted as u64, begun.is_some()).await else {
                    is_whole = false;
                    break;
                };
                begun.get_or_insert(due);
                self.send(wanted).await?;
                sent += wanted as u64;
            }
            let Some(begun) = begun else { break };
            let committing = run.clock.now();
            self.producer.end(true).await?;
            if is_whole && run.counts(begun) {
                let now = run.clock.now();
                counts.count(sent - before, now - begun, now - committing);
            }
        }
        counts.unsent = run.unsent(sent);
        Ok(counts)
    }

    /// Returns the record count of the next request for a transaction with `records` records and an `age` in
    /// nanoseconds. Returns `None` if the transaction is ready to commit.
    fn wanted(&self, records: usize, age: Option<u64>) -> Option<usize> {
        let left = match self.size {
            TransactionSize::Records(all) => all.saturating_sub(records),
            TransactionSize::Age(wanted) if age.is_some_and(|age| age >= nanos(wanted)) => 0,
            TransactionSize::Age(_) => self.batch_records,
        };
        Some(left.min(self.batch_records)).filter(|wanted| *wanted > 0)
    }

    async fn send(&mut self, records: usize) -> Result<(), LoadError> {
        let timestamp_ms = wall_ms();
        let mut next = || OutgoingRecord {
            value: Some(Bytes::copy_from_slice(self.payloads.next(0))),
            timestamp_ms,
            ..OutgoingRecord::default()
        };
        let batch: Vec<OutgoingRecord> = (0..records).map(|_| next()).collect();
        self.producer.send(&self.place.topic, self.partition, &batch).await?;
        self.partition = (self.partition + 1) % self.place.partitions.max(1);
        Ok(())
    }
}

fn wall_ms() -> i64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_due_with_its_last_record() {
        let pace = Pace { start: 1000, interval_ns: 100.0 };
        assert_eq!((pace.due_at(1), pace.due_at(20), pace.due_at(40)), (1000, 2900, 4900));
        assert_eq!((pace.due_before(1000), pace.due_before(1001), pace.due_before(2900)), (0, 1, 19));
    }
}
