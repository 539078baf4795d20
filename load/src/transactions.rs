//! How many transactions a broker takes, and how long one takes from its first record to its commit.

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

/// Bytes of the values that one request may have.
const BATCH_BYTES_MAX: usize = 100 << 20;
/// What a transaction may take before the broker aborts it, beside the time that it is meant to take.
const SPARE: Duration = Duration::from_secs(60);
/// How long after the end requests may still be sent that were due before.
const GRACE: Duration = Duration::from_secs(1);
/// Digits of a time that are kept.
const DIGITS: u8 = 3;
const NANOS_PER_SECOND: f64 = 1e9;
const NANOS_PER_MICRO: u64 = 1000;

/// What is to be done.
#[derive(Clone, Debug)]
pub struct Transact {
    /// One topic; each producer takes its partitions in turn, a batch in each.
    pub topics: Topics,
    /// Each has a transactional id of its own, and a connection.
    pub producers: usize,
    /// What the ids begin with; a number follows.
    pub transactional_id: String,
    /// When a transaction is committed.
    pub size: TransactionSize,
    /// Records of a request, of which a producer has one at a time. At least 1.
    pub batch_records: usize,
    /// Records a second, over all producers; as many as possible without it. A request is due with its last record,
    /// however the broker does.
    pub rate: Option<f64>,
    /// What the records carry.
    pub values: Values,
    /// How batches are compressed.
    pub codec: Codec,
    /// At the beginning, and not counted.
    pub warmup: Duration,
    /// After that. Transactions that have begun then are committed and not counted.
    pub duration: Duration,
}

/// When a transaction is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionSize {
    /// When it has so many records, at least 1.
    Records(usize),
    /// After the request with which it is so old.
    Age(Duration),
}

/// What came of it, without the warm-up.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Transacted {
    /// That wrote at the same time.
    pub producers: usize,
    /// For so long.
    pub seconds: f64,
    /// That were committed.
    pub transactions: u64,
    /// In them.
    pub records: u64,
    /// Of `transactions`.
    pub transactions_per_second: f64,
    /// Of `records`.
    pub records_per_second: f64,
    /// From when the first request of a transaction is sent, or with a rate from when it is due, until its commit is
    /// acknowledged.
    pub begin_to_commit: Latency,
    /// The commit alone.
    pub commit: Latency,
    /// Records that were due and could not be sent: more than none says that the rate was not held.
    pub unsent: u64,
    /// Whether it was stopped before its end.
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

    /// How long a transaction may stay open.
    fn timeout(&self) -> Duration {
        let (age, records) = match self.size {
            TransactionSize::Records(records) => (Duration::ZERO, records),
            TransactionSize::Age(age) => (age, self.batch_records),
        };
        // Until they are due.
        let wait = self.interval_ns().map_or(0, |interval_ns| (interval_ns * records as f64) as u64);
        SPARE.saturating_add(age).saturating_add(Duration::from_nanos(wait))
    }

    /// From one transaction of a producer to its next, if there are a rate and a number of records.
    fn seconds_each(&self) -> Option<f64> {
        match self.size {
            TransactionSize::Records(records) => Some(self.interval_ns()? * records as f64 / NANOS_PER_SECOND),
            TransactionSize::Age(_) => None,
        }
    }

    /// Between two records of one producer, if there is a rate.
    fn interval_ns(&self) -> Option<f64> {
        self.rate.map(|rate| NANOS_PER_SECOND * self.producers as f64 / rate)
    }
}

/// Commits one transaction after the other at the cluster at `target`.
///
/// # Errors
/// [`LoadError`]: the first transaction that fails ends the run.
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
        // Their requests are not all due at the same moment.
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

/// Where records go.
#[derive(Clone)]
struct Place {
    topic: Arc<str>,
    partitions: i32,
}

/// When the records of a producer are due.
#[derive(Clone, Copy)]
struct Pace {
    start: u64,
    interval_ns: f64,
}

impl Pace {
    /// When so many are, in all.
    fn due_at(&self, records: u64) -> u64 {
        self.start.saturating_add((records.saturating_sub(1) as f64 * self.interval_ns) as u64)
    }

    /// How many are before this time.
    fn due_before(&self, time: u64) -> u64 {
        (time.saturating_sub(self.start) as f64 / self.interval_ns).ceil() as u64
    }
}

/// When a producer writes. Times are nanoseconds of the clock.
struct Run {
    clock: Arc<Clock>,
    timer: Timer,
    pace: Option<Pace>,
    /// From when on transactions count, and when they are over.
    from: u64,
    until: u64,
    /// Whether it is to end before that.
    end: watch::Receiver<bool>,
}

impl Run {
    /// Waits until so many records are due, in all, and answers since when they are; nothing, when that is after the end
    /// or they can no longer be sent. A transaction that `is_begun` goes on where nothing says when records are due.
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

    /// Whether a transaction counts that has just been committed.
    fn counts(&self, begun: u64) -> bool {
        begun >= self.from && (self.pace.is_some() || self.clock.now() <= self.until)
    }

    /// Records that were due by now, of which so many were sent.
    fn unsent(&self, sent: u64) -> u64 {
        let is_late = self.clock.now() >= self.until.saturating_add(nanos(GRACE));
        self.pace.filter(|_| is_late).map_or(0, |pace| pace.due_before(self.until).saturating_sub(sent))
    }
}

struct Counts {
    records: u64,
    unsent: u64,
    /// Microseconds.
    begin_to_commit: Histogram<u64>,
    /// Microseconds.
    commit: Histogram<u64>,
}

impl Counts {
    fn new() -> Counts {
        let empty = || Histogram::new(DIGITS).expect("three digits are possible");
        Counts { records: 0, unsent: 0, begin_to_commit: empty(), commit: empty() }
    }

    /// A transaction that took so long, of which the commit did; ns.
    fn count(&mut self, records: u64, begin_to_commit: u64, commit: u64) {
        self.records += records;
        // Histograms that resize themselves take any value.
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

/// A producer and what it writes.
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
        // An application has connections of its own.
        let cluster = target.connect(CLIENT_ID).await?;
        let id = format!("{}-{number}", wanted.transactional_id);
        let producer = TransactionalProducer::new(&cluster, wanted.codec, &id, wanted.timeout()).await?;
        Ok(Writer {
            producer,
            place: place.clone(),
            size: wanted.size,
            batch_records: wanted.batch_records,
            payloads: Payloads::new(&wanted.values, random_u64()?, None),
            // Not all at the same partition at once.
            partition: (number % place.partitions.max(1) as usize) as i32,
        })
    }

    /// One transaction after the other. Counts those that lie between the two moments of the run.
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

    /// How many records the next request has in a transaction of so many, of this age in ns; none when it is as it should
    /// be.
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
