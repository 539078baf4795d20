//! Runs a workload: opens the connections, applies the load, then drains the outstanding records.

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use client::Target;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::CLIENT_ID;
use crate::clock::{Clock, NANOS, nanos};
use crate::crew::{Post, Site, random_u64, schedules};
use crate::member::Member;
use crate::reader::Reader;
use crate::search::{PERIOD_NS, Search, Tempo, Totals};
use crate::summary::{Latency, Pace, Side, Summary};
use crate::tally::{Counts, Tally};
use crate::topics::{cleaned, delete, prepare};
use crate::workload::{Consume, Length, LoadError, Workload};

/// The delay between the end of setup and the first record.
const LEAD: Duration = Duration::from_millis(20);
/// The intervals for checking completion and for reporting progress.
const LOOK_INTERVAL: Duration = Duration::from_millis(5);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// If consumers receive nothing for this long, the remaining records are considered missing.
const QUIET_MAX: Duration = Duration::from_secs(10);
/// A run that must consume a fixed number of records fails if none arrives for this long.
const NOTHING_MAX: Duration = Duration::from_secs(30);
/// The timeouts for members to get their assignments and to leave their groups.
const JOIN_PATIENCE: Duration = Duration::from_secs(120);
const LEAVE_PATIENCE: Duration = Duration::from_secs(10);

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
    /// The time since the first record was due.
    pub elapsed: Duration,
    /// The producers' throughput in the last second.
    pub produced: Option<Pace>,
    /// The consumers' throughput in the last second.
    pub consumed: Option<Pace>,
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
    let is_timed = workload.produce.is_some() && workload.consume.is_some();
    let site = Site {
        target: &target,
        cluster: cluster.clone(),
        topics: prepared.topics,
        produced: Tally::new(&clock),
        consumed: Tally::new(&clock),
        clock,
        mark: if is_timed { Some(random_u64()?.to_be_bytes()) } else { None },
    };
    let result = carry_out(&site, workload, report, stop).await;
    if workload.topics.keep { result } else { cleaned(&cluster, &prepared.made, result).await }
}

/// Deletes topics that an earlier run created and kept.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub async fn delete_topics(target: impl Into<Target>, names: &[String]) -> Result<(), LoadError> {
    let target: Target = target.into();
    delete(&target.connect(CLIENT_ID).await?, names).await
}

async fn carry_out(
    site: &Site<'_>,
    workload: &Workload,
    report: &mut (dyn FnMut(&Progress) + Send),
    mut stop: impl Future<Output = ()> + Unpin,
) -> Result<Summary, LoadError> {
    let cpu_before = cpu_seconds();
    let (over, is_over) = watch::channel(false);
    let setting_up = async { Under::way(site, workload, &is_over).await };
    let mut under_way = tokio::select! {
        under_way = setting_up => under_way?,
        () = &mut stop => return Ok(Summary { interrupted: true, ..Summary::default() }),
    };
    let (mut look, mut second) = (interval(LOOK_INTERVAL), interval(REPORT_INTERVAL));
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    second.reset();
    let mut interrupted = false;
    while !under_way.is_over()? {
        tokio::select! {
            Some(ended) = under_way.senders.join_next() => under_way.unsent += joined(ended)?,
            Some(ended) = under_way.readers.join_next() => joined(ended)?,
            _ = look.tick() => under_way.look(),
            _ = second.tick() => report(&under_way.progress(REPORT_INTERVAL)),
            () = &mut stop => {
                interrupted = true;
                break;
            }
        }
    }
    under_way.progress(REPORT_INTERVAL);
    let summary = under_way.summary(interrupted, cpu_seconds() - cpu_before);
    let _ = over.send(true);
    under_way.dismiss().await;
    Ok(summary)
}

/// The state of a run in progress.
struct Under<'a> {
    site: &'a Site<'a>,
    workload: &'a Workload,
    senders: JoinSet<Result<u64, LoadError>>,
    readers: JoinSet<Result<(), LoadError>>,
    /// Readers that wait for the start of the run or for the backlog to build up.
    held_back: Vec<Reader>,
    start: u64,
    measure_from: u64,
    unsent: u64,
    /// For a rate search: its state, the rate that the producers follow, and the time of the next adjustment.
    search: Option<(Search, Arc<Tempo>, u64)>,
    /// The number of records to consume, if known in advance.
    there: Option<u64>,
    /// The number of records consumed by the end of the warm-up.
    read_before: Option<u64>,
    /// The consumed record count and the time when it last changed.
    last_read: (u64, u64),
    produced: [Counts; 2],
    consumed: [Counts; 2],
}

impl<'a> Under<'a> {
    async fn way(
        site: &'a Site<'a>,
        workload: &'a Workload,
        over: &watch::Receiver<bool>,
    ) -> Result<Under<'a>, LoadError> {
        let mut readers = JoinSet::new();
        let (mut held_back, mut there) = (Vec::new(), None);
        let has_producer = workload.produce.is_some();
        let mut start = None;
        if let Some(consume) = &workload.consume {
            let ends = workload.length == Length::Everything;
            if consume.joined {
                there = if ends { Some(site.records_there().await? * consume.groups as u64) } else { None };
                let members = site.members(consume, has_producer).await?;
                if !has_producer {
                    // Group members start consuming as soon as they have joined.
                    start = Some(site.clock.now());
                    site.clock.set_measure_from(site.clock.now() + nanos(workload.warmup));
                }
                gather(site, consume, members, (&mut readers, over)).await?;
            } else {
                held_back = site.readers(consume, has_producer, ends).await?;
            }
        }
        let posts = match &workload.produce {
            Some(produce) => site.senders(produce).await?,
            None => Vec::new(),
        };
        let start = start.unwrap_or_else(|| site.clock.now() + nanos(LEAD));
        let measure_from = start + nanos(workload.warmup);
        site.clock.set_measure_from(measure_from);
        let mut under_way = Under {
            site,
            workload,
            senders: JoinSet::new(),
            readers,
            held_back,
            start,
            measure_from,
            unsent: 0,
            search: None,
            there,
            read_before: None,
            last_read: (0, measure_from),
            produced: Default::default(),
            consumed: Default::default(),
        };
        if has_producer {
            under_way.release_readers();
        }
        under_way.begin(posts);
        Ok(under_way)
    }

    fn begin(&mut self, posts: Vec<Post>) {
        let Some(produce) = &self.workload.produce else { return };
        if let (true, Some(rate)) = (produce.searches_rate, produce.rate) {
            self.search = Some((Search::new(rate), Arc::new(Tempo::new(rate)), self.start + PERIOD_NS));
        }
        let tempo = self.search.as_ref().map(|(_, tempo, _)| tempo);
        for (schedule, post) in schedules(self.workload, produce, &posts, self.start, tempo).into_iter().zip(posts) {
            self.senders.spawn(post.sender.run(schedule));
        }
    }

    fn release_readers(&mut self) {
        let Some(consume) = &self.workload.consume else { return };
        if self.site.produced.bytes().saturating_mul(consume.groups as u64) >= consume.after_bytes {
            self.held_back.drain(..).for_each(|reader| drop(self.readers.spawn(reader.run())));
        }
    }

    /// Adjusts the rate once the current one has run for a full period.
    fn search(&mut self, now: u64, read: u64) {
        let Some((search, tempo, due)) = &mut self.search else { return };
        if now < *due || self.senders.is_empty() {
            return;
        }
        let written = self.site.produced.records() as f64;
        let read = self.workload.consume.map_or(written, |consume| read as f64 / consume.groups as f64);
        let seconds = (now - *due + PERIOD_NS) as f64 / NANOS as f64;
        tempo.set(search.next(Totals { written, read }, seconds));
        *due = now + PERIOD_NS;
    }

    fn look(&mut self) {
        let (now, read) = (self.site.clock.now(), self.site.consumed.records());
        self.search(now, read);
        if !self.held_back.is_empty() && now >= self.start {
            self.release_readers();
        }
        if now >= self.measure_from && self.read_before.is_none() {
            self.read_before = Some(read);
        }
        if read != self.last_read.0 || !self.senders.is_empty() {
            self.last_read = (read, now);
        }
    }

    fn is_over(&mut self) -> Result<bool, LoadError> {
        if !self.senders.is_empty() {
            return Ok(false);
        }
        let Some(consume) = &self.workload.consume else { return Ok(true) };
        if !self.held_back.is_empty() {
            if self.workload.produce.is_some() {
                // The producers have finished without reaching the requested backlog.
                self.held_back.drain(..).for_each(|reader| drop(self.readers.spawn(reader.run())));
            }
            return Ok(false);
        }
        let read = self.site.consumed.records();
        let now = self.site.clock.now();
        let quiet = Duration::from_nanos(now.saturating_sub(self.last_read.1));
        if self.workload.produce.is_some() {
            return Ok(read >= self.expected(consume) || quiet > QUIET_MAX);
        }
        match self.workload.length {
            Length::Time(duration) => Ok(now >= self.measure_from + nanos(duration)),
            Length::Records(count) => has_read(count, self.read_before, read, quiet),
            Length::Everything => Ok(match self.there {
                Some(there) => read >= there || quiet > QUIET_MAX,
                None => self.readers.is_empty(),
            }),
        }
    }

    /// Returns the number of records that the consumers should receive, given those acknowledged so far.
    fn expected(&self, consume: &Consume) -> u64 {
        self.site.produced.records().saturating_mul(consume.groups as u64)
    }

    /// Collects the statistics since the last call.
    fn progress(&mut self, since: Duration) -> Progress {
        let now = self.site.clock.now();
        let phase = match now < self.measure_from {
            true => Phase::WarmingUp,
            false if self.senders.is_empty() && self.workload.produce.is_some() => Phase::Draining,
            false => Phase::Measuring,
        };
        let produced = take_stock(&self.site.produced, &mut self.produced, since);
        let consumed = take_stock(&self.site.consumed, &mut self.consumed, since);
        Progress {
            phase,
            elapsed: Duration::from_nanos(now.saturating_sub(self.start)),
            produced: self.workload.produce.as_ref().map(|_| produced),
            consumed: self.workload.consume.map(|_| consumed),
        }
    }

    fn summary(&self, interrupted: bool, client_cpu_seconds: f64) -> Summary {
        let side = |[warmup, measured]: &[Counts; 2]| Side::of(measured, warmup, self.measure_from);
        let has_producer = self.workload.produce.is_some();
        let expected = match (&self.workload.consume, has_producer, self.there) {
            (Some(consume), true, _) => self.expected(consume),
            (Some(_), false, Some(there)) => there,
            _ => 0,
        };
        Summary {
            produced: has_producer.then(|| side(&self.produced)),
            consumed: self.workload.consume.map(|_| side(&self.consumed)),
            end_to_end: self.site.mark.map(|_| Latency::of(&self.consumed[1].end_to_end)),
            unsent: self.unsent,
            sustainable_rate: self.search.as_ref().and_then(|(search, ..)| search.found()),
            missing: if interrupted { 0 } else { expected.saturating_sub(self.site.consumed.records()) },
            interrupted,
            client_cpu_seconds,
        }
    }

    /// Lets group members leave their groups, and aborts all other tasks.
    async fn dismiss(mut self) {
        self.senders.abort_all();
        if self.workload.consume.is_some_and(|consume| consume.joined) {
            let leave = async { while self.readers.join_next().await.is_some() {} };
            // A member that cannot leave is removed when its session times out.
            let _ = timeout(LEAVE_PATIENCE, leave).await;
        }
        self.readers.abort_all();
    }
}

/// Returns whether `count` records have been consumed since the warm-up. `before` is the total at the end of the
/// warm-up, and `quiet` is the time since the last record.
///
/// # Errors
/// Fails if no record has arrived for too long.
fn has_read(count: u64, before: Option<u64>, read: u64, quiet: Duration) -> Result<bool, LoadError> {
    let since = before.map_or(0, |before| read - before);
    if before.is_some() && since >= count {
        return Ok(true);
    }
    if quiet > NOTHING_MAX {
        return Err(LoadError::Workload(format!(
            "received {since} of {count} records after the warm-up, then none for {} s; lower --records, or check \
             that a producer is running",
            NOTHING_MAX.as_secs()
        )));
    }
    Ok(false)
}

type Members = (Vec<Member>, Vec<watch::Receiver<usize>>);
type Tasks<'t> = (&'t mut JoinSet<Result<(), LoadError>>, &'t watch::Receiver<bool>);

/// Starts the members and waits until every group has assigned all partitions.
async fn gather(
    site: &Site<'_>,
    consume: &Consume,
    (members, assigned): Members,
    (tasks, over): Tasks<'_>,
) -> Result<(), LoadError> {
    members.into_iter().for_each(|member| drop(tasks.spawn(member.run(over.clone()))));
    let partitions: usize = site.topics.iter().map(|topic| topic.partitions.len()).sum();
    let wanted = partitions * consume.groups;
    let mut look = interval(LOOK_INTERVAL);
    let all_there = async {
        loop {
            tokio::select! {
                Some(ended) = tasks.join_next() => joined(ended)?,
                _ = look.tick() => if assigned.iter().map(|count| *count.borrow()).sum::<usize>() == wanted {
                    return Ok(());
                }
            }
        }
    };
    let late = || {
        LoadError::Workload(format!(
            "the consumer groups are still missing members after {} s",
            JOIN_PATIENCE.as_secs()
        ))
    };
    timeout(JOIN_PATIENCE, all_there).await.unwrap_or_else(|_| Err(late()))
}

fn take_stock(tally: &Tally, totals: &mut [Counts; 2], since: Duration) -> Pace {
    let (warmup, measured) = tally.drain();
    totals[0].add(&warmup);
    totals[1].add(&measured);
    let mut both = warmup;
    both.add(&measured);
    Pace::of(&both, since.as_secs_f64(), totals[0].error_count() + totals[1].error_count())
}

pub(crate) fn joined<T>(ended: Result<Result<T, LoadError>, JoinError>) -> Result<T, LoadError> {
    ended.unwrap_or_else(|error| Err(LoadError::Workload(format!("a connection task failed: {error}"))))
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
    use crate::workload::{Produce, Topics, Values};

    #[test]
    fn who_waits_for_records_that_do_not_come_gives_up() {
        let (little, much) = (NOTHING_MAX / 2, NOTHING_MAX * 2);
        assert!(!has_read(10, None, 50, little).unwrap(), "nothing counts during the warm-up");
        assert!(!has_read(10, Some(5), 14, little).unwrap());
        assert!(has_read(10, Some(5), 15, much).unwrap());
        let given_up = has_read(10, Some(5), 14, much).unwrap_err().to_string();
        assert!(given_up.contains("9 of 10 records"), "{given_up}");
        assert!(has_read(10, None, 0, much).is_err());
    }

    #[tokio::test]
    async fn who_is_stopped_before_the_first_answer_stops() {
        // The listener accepts connections but never responds.
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let produce = Produce {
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
        };
        let workload = Workload {
            topics: Topics { names: vec!["t".into()], create: None, keep: false },
            produce: Some(produce),
            consume: None,
            warmup: Duration::ZERO,
            length: Length::Records(1),
        };
        let mut report = |_: &Progress| ();
        let stop = async { drop(listener.accept().await.unwrap().0.readable().await) };
        let ran = timeout(Duration::from_secs(20), run(&address, &workload, &mut report, stop)).await;
        assert!(ran.expect("it does not stop").unwrap().interrupted);
        let waited = timeout(Duration::from_millis(50), run(&address, &workload, &mut report, pending())).await;
        assert!(waited.is_err(), "it ends although nobody has answered");
    }
}
