//! Fetches the partitions that one broker of the source leads, over one connection.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use client::Connection;
use foundation::disk_pool::{self, WriterClass};
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchResponse};
use protocol::wire::Records;
use protocol::{ErrorCode, Uuid};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::copy::{Fetched, PartitionCopy, passing};
use super::fetch_session::{FetchSession, Wanted};
use super::source::{CONSUMER_ID, EARLIEST, LATEST, Obstacle, Source, describe_code};
use super::{Mirrors, Runtime};

/// The first version that identifies topics by ID, so that a recreated topic is never read.
const ID_VERSION: i16 = 13;
const MAX_WAIT: Duration = Duration::from_millis(500);
const MIN_FETCH_BYTES: usize = 64 << 10;
/// How long the other partitions wait for one whose replicas do not keep up.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(1);
const RECONNECT_BACKOFF: Duration = Duration::from_millis(500);
/// The same after a batch that is too large, because finding it costs a connection.
const OVERSIZE_BACKOFF: Duration = Duration::from_secs(60);
const THROTTLE_MAX_MS: u64 = 30_000;

/// The fetchers of all mirrors, which share one memory budget.
static FETCHER_COUNT: AtomicUsize = AtomicUsize::new(0);

pub(super) struct Fetcher {
    mirrors: Arc<Mirrors>,
    runtime: Arc<Runtime>,
    source: Arc<Source>,
    address: String,
    /// Sorted by topic. A partition's number is its position here.
    copies: Vec<PartitionCopy>,
    /// The number of each partition, by the topic name or ID that a response has, and its index.
    numbers: HashMap<(Arc<str>, Uuid, i32), usize>,
    /// The partitions to fetch one at a time, to find the one whose batch was too large.
    suspects: Vec<usize>,
}

impl Fetcher {
    pub(super) fn new(
        mirrors: &Arc<Mirrors>,
        runtime: &Arc<Runtime>,
        source: &Arc<Source>,
        address: String,
        copies: Vec<PartitionCopy>,
    ) -> Fetcher {
        FETCHER_COUNT.fetch_add(1, Ordering::Relaxed);
        let (mirrors, runtime, source) = (Arc::clone(mirrors), Arc::clone(runtime), Arc::clone(source));
        Fetcher { mirrors, runtime, source, address, copies, numbers: HashMap::new(), suspects: Vec::new() }
    }

    pub(super) async fn run(mut self) {
        loop {
            let Err(problem) = self.fetch_until_failure().await;
            self.copies.iter_mut().for_each(|copy| copy.interrupt(passing(&problem)));
            self.runtime.is_metadata_stale.notify_one();
            sleep(RECONNECT_BACKOFF).await;
        }
    }

    async fn fetch_until_failure(&mut self) -> Result<std::convert::Infallible, String> {
        let connection = self.source.connect(&self.address).await?;
        let has_ids = self.copies.iter().all(|copy| !copy.led.mirrored.source_id.is_zero());
        let version = connection.version_up_to::<FetchRequest>(ID_VERSION - i16::from(!has_ids));
        let (version, mut session) = (version.map_err(|error| error.to_string())?, FetchSession::default());
        let key = |copy: &PartitionCopy| match version {
            ID_VERSION => ("".into(), copy.led.mirrored.source_id, copy.led.partition.key().1),
            _ => (copy.led.partition.topic().into(), Uuid::ZERO, copy.led.partition.key().1),
        };
        self.numbers = self.copies.iter().map(key).zip(0..).collect();
        loop {
            let Some(request) = self.request(&mut session) else {
                let retry_at = self.copies.iter().filter_map(|copy| copy.retry_at).min();
                sleep_until(retry_at.unwrap_or_else(|| Instant::now() + MAX_WAIT)).await;
                continue;
            };
            let asked_ms = self.mirrors.now_ms();
            let response = connection.send_long_poll(&request, version, MAX_WAIT).await;
            let response = response.map_err(|error| self.explain(&connection, &session, &error.to_string()))?;
            self.suspects.pop();
            session.set_id(response.session_id);
            if response.error_code.is_error() {
                return Err(describe_code(response.error_code));
            }
            let throttle_ms = u64::try_from(response.throttle_time_ms).unwrap_or(0).min(THROTTLE_MAX_MS);
            // A throttled response is empty, whatever the partitions have.
            if throttle_ms == 0 || !response.responses.is_empty() {
                self.handle(response, &session, asked_ms).await;
            }
            if throttle_ms > 0 {
                sleep(Duration::from_millis(throttle_ms)).await;
            }
        }
    }

    /// Returns `None` if every partition is backing off.
    fn request(&mut self, session: &mut FetchSession) -> Option<FetchRequest> {
        let budget_bytes = self.mirrors.cluster.config().limits.mirror_fetch_bytes();
        let max_bytes = (budget_bytes / FETCHER_COUNT.load(Ordering::Relaxed).max(1)).max(MIN_FETCH_BYTES) as i32;
        let (now, suspect, mut wanted) = (Instant::now(), self.suspects.last().copied(), Vec::new());
        let mut wait = if suspect.is_some() { Duration::ZERO } else { MAX_WAIT };
        for (number, copy) in self.copies.iter_mut().enumerate() {
            copy.retry_at.take_if(|retry_at| *retry_at <= now);
            if let Some(retry_at) = copy.retry_at {
                wait = wait.min(retry_at - now + Duration::from_millis(1));
            } else if suspect.is_none_or(|suspect| suspect == number) {
                let partition = FetchPartition {
                    partition: copy.led.partition.key().1,
                    current_leader_epoch: copy.leader.epoch,
                    fetch_offset: copy.fetch_offset(),
                    partition_max_bytes: (budget_bytes / 4) as i32,
                    ..Default::default()
                };
                let (topic, topic_id) = (copy.led.partition.topic(), copy.led.mirrored.source_id);
                wanted.push(Wanted { topic, topic_id, partition, number });
            }
        }
        if wanted.is_empty() {
            self.suspects.pop();
            return None;
        }
        Some(FetchRequest { max_wait_ms: wait.as_millis() as i32, min_bytes: 1, max_bytes, ..session.request(wanted) })
    }

    /// Explains a failed fetch. A response that is too large does not say which partition has the batch.
    fn explain(&mut self, connection: &Connection, session: &FetchSession, error: &str) -> String {
        if !connection.has_exceeded_limit() {
            return format!("cannot read the source: {error}");
        }
        let message = "the source has a batch that is too large for this broker; raise ottla.memory.limit".to_owned();
        match self.suspects.pop() {
            Some(number) => {
                self.copies[number].interrupt(Obstacle { message: message.clone(), is_lasting: true });
                self.copies[number].retry_at = Some(Instant::now() + OVERSIZE_BACKOFF);
            }
            None => self.suspects = session.partitions().collect(),
        }
        message
    }

    async fn handle(&mut self, response: FetchResponse, session: &FetchSession, asked_ms: i64) {
        let (mut received, mut out_of_range) = (Vec::new(), Vec::new());
        let mut is_changed = vec![false; self.copies.len()];
        for topic in response.responses {
            for data in topic.partitions {
                let number = self.numbers.get(&(Arc::clone(&topic.topic), topic.topic_id, data.partition_index));
                let Some(&number) = number.filter(|number| !std::mem::replace(&mut is_changed[**number], true)) else {
                    continue;
                };
                match data.error_code {
                    ErrorCode::NONE => {
                        let records = data.records.map(Records::into_bytes).unwrap_or_default();
                        let (log_start, high_watermark) = (data.log_start_offset, data.high_watermark);
                        received.push((number, Fetched { records, log_start, high_watermark, asked_ms }));
                    }
                    ErrorCode::OFFSET_OUT_OF_RANGE => out_of_range.push(number),
                    code => {
                        self.runtime.is_metadata_stale.notify_one();
                        self.copies[number]
                            .back_off(Obstacle { message: describe_code(code), is_lasting: !code.is_retriable() });
                    }
                }
            }
        }
        let now_ms = self.mirrors.now_ms();
        session
            .partitions()
            .filter(|number| !is_changed[*number])
            .for_each(|number| self.copies[number].on_unchanged(asked_ms, now_ms));
        self.append(received).await;
        if !out_of_range.is_empty() {
            out_of_range.sort_unstable();
            Box::pin(self.find_ranges(&out_of_range)).await;
        }
    }

    async fn append(&mut self, mut received: Vec<(usize, Fetched)>) {
        // Run at most one fetch ahead of the local replicas, which would otherwise drop out of the ISR.
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        for (number, _) in received.iter().filter(|(_, fetched)| !fetched.records.is_empty()) {
            let copy = &mut self.copies[*number];
            let Some(commit) = &mut copy.commit else { continue };
            match timeout_at(deadline, commit).await {
                Ok(_) => copy.commit = None,
                Err(_) => copy.back_off(passing("the copy is waiting for its disk or its replicas")),
            }
        }
        received.retain(|(number, _)| self.copies[*number].retry_at.is_none());
        if received.is_empty() {
            return;
        }
        let (mut copies, mirrors) = (std::mem::take(&mut self.copies), Arc::clone(&self.mirrors));
        let applied = disk_pool::run(WriterClass::Followers, move || {
            for (number, fetched) in received {
                if let Err(obstacle) = copies[number].apply(&mirrors, &fetched) {
                    copies[number].back_off(obstacle);
                }
            }
            copies
        });
        // This fails only when the runtime shuts down.
        self.copies = match applied.await {
            Ok(copies) => copies,
            Err(_) => std::future::pending().await,
        };
    }

    /// Looks up the offsets of the partitions whose fetch offset is outside the source's log.
    async fn find_ranges(&mut self, numbers: &[usize]) {
        let partitions: Vec<_> = numbers
            .iter()
            .map(|number| &self.copies[*number])
            .map(|copy| (copy.led.partition.topic(), copy.led.partition.key().1, copy.leader.clone()))
            .collect();
        let starts = self.source.offsets(&partitions, EARLIEST, CONSUMER_ID).await;
        let ends = self.source.offsets(&partitions, LATEST, CONSUMER_ID).await;
        for ((number, start), end) in numbers.iter().zip(starts).zip(ends) {
            let (copy, range) = (&mut self.copies[*number], start.and_then(|start| Ok((start, end?))));
            if let Err(obstacle) = range.map_err(passing).and_then(|(start, end)| copy.on_out_of_range(start, end)) {
                copy.back_off(obstacle);
            }
        }
    }
}

impl Drop for Fetcher {
    fn drop(&mut self) {
        FETCHER_COUNT.fetch_sub(1, Ordering::Relaxed);
    }
}
