//! Runs a workload: opens the connections, applies the load, then drains the outstanding records.

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use client::Target;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::CLIENT_ID;
use crate::clock::{Clock, NANOS_PER_SECOND, nanos};
use crate::consumer::Reader;
use crate::error::{LoadError, flatten_join_result};
use crate::group_member::GroupMember;
use crate::rate_search::{PERIOD_NS, RateSearch, TargetRate, Totals};
use crate::setup::{RunContext, WeightedSender, random_u64, schedules};
use crate::stats::{Counts, StatsCollector};
use crate::summary::{ClientSummary, IntervalStats, Latency, Summary};
use crate::topics::{clean_up, delete, prepare};
use crate::workload::{ConsumerSettings, RunLength, Workload};

/// The delay between the end of setup and the first record.
const START_DELAY: Duration = Duration::from_millis(20);
/// The intervals for checking completion and for reporting progress.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// If consumers receive nothing for this long, the remaining records are considered missing.
const DRAIN_IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// A run that must consume a fixed number of records fails if none arrives for this long.
const CONSUME_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeouts for members to get their assignments and to leave their groups.
const JOIN_TIMEOUT: Duration = Duration::from_secs(120);
const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);

/// The phase of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Records are not measured yet.
    WarmingUp,
    /// Records are being measured.
    Measuring,
    /// All records have been sent, and the consumers are catching up.
    Draining,
}

/// A progress report, issued once per second.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The current phase.
    pub phase: Phase,
    /// The time since the run's start, when the first record was scheduled to be sent.
    pub elapsed: Duration,
    /// The producers' throughput in the last second.
    pub produced: Option<IntervalStats>,
    /// The consumers' throughput in the last second.
    pub consumed: Option<IntervalStats>,
}

/// Runs a workload against the cluster at `target`, calling `report` with the progress. If `stop` completes, the run
/// ends early and returns partial results. Unless the workload keeps them, topics that the run created are deleted,
/// even after an error.
///
/// Use a multi-threaded runtime. On a single thread, connections delay each other, which inflates the latencies.
///
/// # Errors
/// [`LoadError`]. Error responses from a broker do not fail the run. They are counted by error code.
pub async fn run(
    target: impl Into<Target>,
    workload: &Workload,
    report: &mut (dyn FnMut(&Progress) + Send),
    stop: impl Future<Output = ()>,
) -> Result<Summary, LoadError> {
    workload.check()?;
    let target: Target = target.into();
    let mut stop = pin!(stop);
    let stopped = || Ok(Summary { interrupted: true, ..Summary::default() });
    let cluster = tokio::select! {
        cluster = target.connect(CLIENT_ID) => cluster?,
        () = &mut stop => return stopped(),
    };
    let Some(prepared) = prepare(&cluster, &workload.topics, &mut stop).await? else { return stopped() };
    let clock = Arc::new(Clock::new());
    let is_end_to_end = workload.produce.is_some() && workload.consume.is_some();
    let context = RunContext {
        target: &target,
        cluster: cluster.clone(),
        topics: prepared.topics,
        produced: StatsCollector::new(&clock),
        consumed: StatsCollector::new(&clock),
        clock,
        run_marker: if is_end_to_end { Some(random_u64()?.to_be_bytes()) } else { None },
    };
    let result = execute(&context, workload, report, stop).await;
    if workload.topics.keep { result } else { clean_up(&cluster, &prepared.created, result).await }
}

/// Deletes topics that an earlier run created and kept.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub async fn delete_topics(target: impl Into<Target>, names: &[String]) -> Result<(), LoadError> {
    let target: Target = target.into();
    delete(&target.connect(CLIENT_ID).await?, names).await
}

async fn execute(
    context: &RunContext<'_>,
    workload: &Workload,
    report: &mut (dyn FnMut(&Progress) + Send),
    mut stop: impl Future<Output = ()> + Unpin,
) -> Result<Summary, LoadError> {
    let cpu_before = cpu_seconds();
    let (finished, finished_receiver) = watch::channel(false);
    let setting_up = async { ActiveRun::start(context, workload, &finished_receiver).await };
    let mut active = tokio::select! {
        active = setting_up => active?,
        () = &mut stop => return Ok(Summary { interrupted: true, ..Summary::default() }),
    };
    let (mut poll, mut report_tick) = (interval(POLL_INTERVAL), interval(REPORT_INTERVAL));
    poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
    report_tick.reset();
    let mut interrupted = false;
    while !active.is_finished()? {
        tokio::select! {
            Some(join_result) = active.senders.join_next() => active.unsent += flatten_join_result(join_result)?,
            Some(join_result) = active.readers.join_next() => flatten_join_result(join_result)?,
            _ = poll.tick() => active.poll(),
            _ = report_tick.tick() => report(&active.progress(REPORT_INTERVAL)),
            () = &mut stop => {
                interrupted = true;
                break;
            }
        }
    }
    active.progress(REPORT_INTERVAL);
    let summary = active.summary(interrupted, cpu_seconds() - cpu_before);
    let _ = finished.send(true);
    active.shutdown().await;
    Ok(summary)
}

/// The state of a run in progress.
struct ActiveRun<'a> {
    context: &'a RunContext<'a>,
    workload: &'a Workload,
    senders: JoinSet<Result<u64, LoadError>>,
    readers: JoinSet<Result<(), LoadError>>,
    /// Consumers that have not been started yet. They wait for the start of the run, or for the producers to build up
    /// the requested backlog.
    pending_readers: Vec<Reader>,
    start: u64,
    measure_from: u64,
    unsent: u64,
    /// Set if the run searches for the highest sustainable rate: the search's state, the rate that the producers
    /// follow, and the time of the next adjustment.
    search: Option<(RateSearch, Arc<TargetRate>, u64)>,
    /// The number of records to consume, if known in advance.
    records_to_consume: Option<u64>,
    /// The number of records consumed by the end of the warm-up.
    consumed_in_warmup: Option<u64>,
    /// The number of records consumed so far, and the last time that this number changed or a producer was still
    /// running. Used to detect idle consumers.
    last_consumed: (u64, u64),
    produced: [Counts; 2],
    consumed: [Counts; 2],
}

impl<'a> ActiveRun<'a> {
    async fn start(
        context: &'a RunContext<'a>,
        workload: &'a Workload,
        finished: &watch::Receiver<bool>,
    ) -> Result<ActiveRun<'a>, LoadError> {
        let mut readers = JoinSet::new();
        let (mut pending_readers, mut records_to_consume) = (Vec::new(), None);
        let has_producer = workload.produce.is_some();
        let mut start = None;
        if let Some(consume) = &workload.consume {
            let stops_at_end = workload.length == RunLength::Everything;
            if consume.joins_group {
                records_to_consume =
                    if stops_at_end { Some(context.existing_records().await? * consume.groups as u64) } else { None };
                let (members, assigned) = context.members(consume, has_producer).await?;
                if !has_producer {
                    // Start the run now, because group members start consuming as soon as they have joined.
                    start = Some(context.clock.now());
                    context.clock.set_measure_from(context.clock.now() + nanos(workload.warmup));
                }
                start_members(context, consume, members, assigned, &mut readers, finished).await?;
            } else {
                pending_readers = context.readers(consume, has_producer, stops_at_end).await?;
            }
        }
        let senders = match &workload.produce {
            Some(produce) => context.senders(produce).await?,
            None => Vec::new(),
        };
        let start = start.unwrap_or_else(|| context.clock.now() + nanos(START_DELAY));
        let measure_from = start + nanos(workload.warmup);
        context.clock.set_measure_from(measure_from);
        let mut active = ActiveRun {
            context,
            workload,
            senders: JoinSet::new(),
            readers,
            pending_readers,
            start,
            measure_from,
            unsent: 0,
            search: None,
            records_to_consume,
            consumed_in_warmup: None,
            last_consumed: (0, measure_from),
            produced: Default::default(),
            consumed: Default::default(),
        };
        if has_producer {
            active.release_readers();
        }
        active.start_senders(senders);
        Ok(active)
    }

    fn start_senders(&mut self, senders: Vec<WeightedSender>) {
        let Some(produce) = &self.workload.produce else { return };
        if let (true, Some(rate)) = (produce.searches_rate, produce.rate) {
            self.search = Some((RateSearch::new(rate), Arc::new(TargetRate::new(rate)), self.start + PERIOD_NS));
        }
        let target_rate = self.search.as_ref().map(|(_, target_rate, _)| target_rate);
        for (schedule, weighted) in
            schedules(self.workload, produce, &senders, self.start, target_rate).into_iter().zip(senders)
        {
            self.senders.spawn(weighted.sender.run(schedule));
        }
    }

    fn release_readers(&mut self) {
        let Some(consume) = &self.workload.consume else { return };
        if self.context.produced.bytes().saturating_mul(consume.groups as u64) >= consume.backlog_bytes {
            self.pending_readers.drain(..).for_each(|reader| drop(self.readers.spawn(reader.run())));
        }
    }

    /// Advances the search for the highest sustainable rate, once the current rate has run for a full period.
    fn search(&mut self, now: u64, read: u64) {
        let Some((search, target_rate, due)) = &mut self.search else { return };
        if now < *due || self.senders.is_empty() {
            return;
        }
        let written = self.context.produced.records() as f64;
        let read = self.workload.consume.map_or(written, |consume| read as f64 / consume.groups as f64);
        let seconds = (now - *due + PERIOD_NS) as f64 / NANOS_PER_SECOND as f64;
        target_rate.set(search.next(Totals { produced: written, consumed: read }, seconds));
        *due = now + PERIOD_NS;
    }

    fn poll(&mut self) {
        let (now, read) = (self.context.clock.now(), self.context.consumed.records());
        self.search(now, read);
        if !self.pending_readers.is_empty() && now >= self.start {
            self.release_readers();
        }
        if now >= self.measure_from && self.consumed_in_warmup.is_none() {
            self.consumed_in_warmup = Some(read);
        }
        if read != self.last_consumed.0 || !self.senders.is_empty() {
            self.last_consumed = (read, now);
        }
    }

    fn is_finished(&mut self) -> Result<bool, LoadError> {
        if !self.senders.is_empty() {
            return Ok(false);
        }
        let Some(consume) = &self.workload.consume else { return Ok(true) };
        if !self.pending_readers.is_empty() {
            if self.workload.produce.is_some() {
                // The producers have finished without reaching the requested backlog, so start the waiting readers
                // anyway.
                self.pending_readers.drain(..).for_each(|reader| drop(self.readers.spawn(reader.run())));
            }
            return Ok(false);
        }
        let read = self.context.consumed.records();
        let now = self.context.clock.now();
        let idle = Duration::from_nanos(now.saturating_sub(self.last_consumed.1));
        if self.workload.produce.is_some() {
            return Ok(read >= self.expected_records(consume) || idle > DRAIN_IDLE_TIMEOUT);
        }
        match self.workload.length {
            RunLength::Time(duration) => Ok(now >= self.measure_from + nanos(duration)),
            RunLength::Records(count) => has_consumed(count, self.consumed_in_warmup, read, idle),
            RunLength::Everything => Ok(match self.records_to_consume {
                Some(records_to_consume) => read >= records_to_consume || idle > DRAIN_IDLE_TIMEOUT,
                None => self.readers.is_empty(),
            }),
        }
    }

    /// Returns the number of records that the consumers should receive, given those acknowledged so far.
    fn expected_records(&self, consume: &ConsumerSettings) -> u64 {
        self.context.produced.records().saturating_mul(consume.groups as u64)
    }

    /// Collects the statistics since the last call.
    fn progress(&mut self, period: Duration) -> Progress {
        let now = self.context.clock.now();
        let phase = match now < self.measure_from {
            true => Phase::WarmingUp,
            false if self.senders.is_empty() && self.workload.produce.is_some() => Phase::Draining,
            false => Phase::Measuring,
        };
        let produced = drain_stats(&self.context.produced, &mut self.produced, period);
        let consumed = drain_stats(&self.context.consumed, &mut self.consumed, period);
        Progress {
            phase,
            elapsed: Duration::from_nanos(now.saturating_sub(self.start)),
            produced: self.workload.produce.as_ref().map(|_| produced),
            consumed: self.workload.consume.map(|_| consumed),
        }
    }

    fn summary(&self, interrupted: bool, client_cpu_seconds: f64) -> Summary {
        let client_summary =
            |[warmup, measured]: &[Counts; 2]| ClientSummary::from_counts(measured, warmup, self.measure_from);
        let has_producer = self.workload.produce.is_some();
        let expected = match (&self.workload.consume, has_producer, self.records_to_consume) {
            (Some(consume), true, _) => self.expected_records(consume),
            (Some(_), false, Some(records_to_consume)) => records_to_consume,
            _ => 0,
        };
        Summary {
            produced: has_producer.then(|| client_summary(&self.produced)),
            consumed: self.workload.consume.map(|_| client_summary(&self.consumed)),
            end_to_end: self.context.run_marker.map(|_| Latency::from_histogram(&self.consumed[1].end_to_end)),
            unsent: self.unsent,
            sustainable_rate: self.search.as_ref().and_then(|(search, ..)| search.sustained_rate()),
            missing: if interrupted { 0 } else { expected.saturating_sub(self.context.consumed.records()) },
            interrupted,
            client_cpu_seconds,
        }
    }

    /// Lets group members leave their groups, and aborts all other tasks.
    async fn shutdown(mut self) {
        self.senders.abort_all();
        if self.workload.consume.is_some_and(|consume| consume.joins_group) {
            let leave = async { while self.readers.join_next().await.is_some() {} };
            // Ignore a failure to leave: the coordinator removes the member when its session times out.
            let _ = timeout(LEAVE_TIMEOUT, leave).await;
        }
        self.readers.abort_all();
    }
}

/// Returns whether `count` records have been consumed since the warm-up. `read` is the total consumed so far, `before`
/// is the total at the end of the warm-up (`None` during it), and `idle` is the time since the last record.
///
/// # Errors
/// Fails if no record has arrived for too long.
fn has_consumed(count: u64, before: Option<u64>, read: u64, idle: Duration) -> Result<bool, LoadError> {
    let measured_records = before.map_or(0, |before| read - before);
    if before.is_some() && measured_records >= count {
        return Ok(true);
    }
    if idle > CONSUME_IDLE_TIMEOUT {
        return Err(LoadError::Workload(format!(
            "received {measured_records} of {count} records after the warm-up, then none for {} s; lower --records, or check \
             that a producer is running",
            CONSUME_IDLE_TIMEOUT.as_secs()
        )));
    }
    Ok(false)
}

/// Starts the members and waits until every group has assigned all partitions.
async fn start_members(
    context: &RunContext<'_>,
    consume: &ConsumerSettings,
    members: Vec<GroupMember>,
    assigned: Vec<watch::Receiver<usize>>,
    tasks: &mut JoinSet<Result<(), LoadError>>,
    finished: &watch::Receiver<bool>,
) -> Result<(), LoadError> {
    members.into_iter().for_each(|member| drop(tasks.spawn(member.run(finished.clone()))));
    let partitions: usize = context.topics.iter().map(|topic| topic.partitions.len()).sum();
    let wanted = partitions * consume.groups;
    let mut poll = interval(POLL_INTERVAL);
    let all_assigned = async {
        loop {
            tokio::select! {
                Some(join_result) = tasks.join_next() => flatten_join_result(join_result)?,
                _ = poll.tick() => if assigned.iter().map(|count| *count.borrow()).sum::<usize>() == wanted {
                    return Ok(());
                }
            }
        }
    };
    let timed_out = || {
        LoadError::Workload(format!("the consumer groups are still missing members after {} s", JOIN_TIMEOUT.as_secs()))
    };
    timeout(JOIN_TIMEOUT, all_assigned).await.unwrap_or_else(|_| Err(timed_out()))
}

fn drain_stats(stats: &StatsCollector, totals: &mut [Counts; 2], period: Duration) -> IntervalStats {
    let (warmup, measured) = stats.drain();
    totals[0].add(&warmup);
    totals[1].add(&measured);
    let mut both = warmup;
    both.add(&measured);
    IntervalStats::from_counts(&both, period.as_secs_f64(), totals[0].error_count() + totals[1].error_count())
}

/// Returns the CPU time that this process has used.
fn cpu_seconds() -> f64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use client::Acks;
    use protocol::records::Codec;
    use tokio::net::TcpListener;

    use super::*;
    use crate::workload::{ProducerSettings, Topics, Values};

    #[test]
    fn consumer_fails_when_no_records_arrive() {
        let (short_idle, long_idle) = (CONSUME_IDLE_TIMEOUT / 2, CONSUME_IDLE_TIMEOUT * 2);
        assert!(!has_consumed(10, None, 50, short_idle).unwrap(), "warm-up records are not counted");
        assert!(!has_consumed(10, Some(5), 14, short_idle).unwrap());
        assert!(has_consumed(10, Some(5), 15, long_idle).unwrap());
        let error = has_consumed(10, Some(5), 14, long_idle).unwrap_err().to_string();
        assert!(error.contains("9 of 10 records"), "{error}");
        assert!(has_consumed(10, None, 0, long_idle).is_err());
    }

    #[tokio::test]
    async fn run_can_be_stopped_before_the_first_response() {
        // The listener accepts connections but never responds.
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let produce = ProducerSettings {
            connections: 1,
            values: Values::random(10, 1.0),
            keys: 0,
            batch_bytes: 100,
            linger: Duration::ZERO,
            acks: Acks::All,
            codec: Codec::None,
            idempotent: false,
            rate: None,
            searches_rate: false,
            in_flight: 1,
            pre_encoded: false,
            max_version: None,
        };
        let workload = Workload {
            topics: Topics { names: vec!["t".into()], create: None, keep: false },
            produce: Some(produce),
            consume: None,
            warmup: Duration::ZERO,
            length: RunLength::Records(1),
        };
        let mut report = |_: &Progress| ();
        let stop = async { drop(listener.accept().await.unwrap().0.readable().await) };
        let ran = timeout(Duration::from_secs(20), run(&address, &workload, &mut report, stop)).await;
        assert!(ran.expect("the run did not stop").unwrap().interrupted);
        let waited = timeout(Duration::from_millis(50), run(&address, &workload, &mut report, pending())).await;
        assert!(waited.is_err(), "the run ended without any response");
    }
}
