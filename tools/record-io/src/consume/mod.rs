//! Consumes topics and writes the records to standard output.

mod arguments;
mod bounded_read;
pub mod share;
mod subscription;

use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use bytes::Bytes;
use client::{
    AcquiredRecord, ClientError, Cluster, Consumer, FetchedRecord, GroupConfig, GroupConsumer, StartOffset,
    TopicPartition, list_offsets,
};
use futures_util::future::LocalBoxFuture;
use ordered::CollectOrdered;
use record_view::{Coordinator, FilterInput, Part, csv};
use schemas::LogicalScope;
use tokio::time::{Instant, timeout, timeout_at};
use toolkit::admin::partial_queries;
use toolkit::error::{Failure, Outcome};
use toolkit::interrupts::Interrupts;
use toolkit::terminal_output::print_data;

pub use self::arguments::{ConsumeArgs, ReadArgs, ReadSettings};
use self::subscription::Subscription;
use crate::record_printer::{RecordFormat, write_record, write_row};
use crate::schema::Decoder;

/// How long to wait for a record at a time if `--timeout-ms` is not set.
const DEFAULT_POLL_TIMEOUT: Duration = Duration::from_secs(60);
/// The retry backoff while waiting for a broker.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// How often a group member checks whether it has caught up.
const CAUGHT_UP_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The timeout for leaving the group.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// A callback that writes a record and returns whether it counts toward the record limit.
pub type WriteRecord<'a> = &'a mut dyn FnMut(&mut dyn Write, &FetchedRecord) -> io::Result<bool>;

/// Runs `ottla consume`.
pub fn run<'a>(cluster: &'a Cluster, args: &'a ConsumeArgs, mut decoder: Decoder) -> LocalBoxFuture<'a, Outcome> {
    Box::pin(async move {
        if args.filter.is_some() && args.read.group.is_some() && !args.commit_filtered {
            let message = "with --filter, the group would skip the records that are not printed; omit --group, or add \
                           --commit-filtered";
            return Err(Failure::Usage(message.into()));
        }
        let is_csv = args.print.format() == RecordFormat::Csv;
        if is_csv {
            if args.read.topics.len() > 1 {
                return Err(Failure::Usage("CSV output has no topic column; consume one topic at a time".into()));
            }
            print_data(csv::HEADER_ROW)?;
        }
        let scope = if io::stdout().is_terminal() { LogicalScope::All } else { LogicalScope::Decimals };
        let mut write = |out: &mut dyn Write, record: &FetchedRecord| {
            let mut decode = |scope| match Coordinator::for_topic(&record.topic) {
                Some(coordinator) => Ok(decode_coordinator_record(coordinator, record)),
                None => decoder.decoded(record, scope),
            };
            // Decode all of Avro's logical types, such as dates and decimals, so that a filter matches the same
            // records as in the web console.
            if let Some(filter) = &args.filter
                && !filter.matches(&filter_input(decode(LogicalScope::All)?.as_ref().unwrap_or(record)))
            {
                return Ok(false);
            }
            let decoded = decode(scope)?;
            match is_csv {
                true => write_row(out, record, decoded.as_ref())?,
                false => write_record(out, &args.print, record, decoded.as_ref())?,
            }
            Ok(true)
        };
        if let Some(group_id) = args.read.group.as_deref().filter(|_| args.share) {
            let mut write =
                |out: &mut dyn Write, acquired: &AcquiredRecord| write(out, &acquired.record).map(|_| args.verdict());
            return share::read(cluster, group_id, &args.read, &mut write).await.1;
        }
        if args.is_bounded() && args.read.group.is_none() {
            return bounded_read::read(cluster, args, &mut write).await;
        }
        let mut read_args = args.read.clone();
        read_args.settings.isolation = args.isolation();
        if args.exit_at_end {
            // A group member cannot skip a partition, so fail before joining the group if any partition is unavailable.
            let (_, partitions) = Subscription::open(cluster, &read_args).await?;
            bounded_read::require_all_available(
                &partial_queries::offsets(cluster, &partitions, StartOffset::Latest).await?.unavailable,
            )?;
            (read_args.stops_at_end, read_args.from_beginning) = (true, true);
        }
        read(cluster, &read_args, &mut write).await.1
    })
}

/// Decodes a coordinator record as JSON. Returns `None` if it cannot be decoded.
fn decode_coordinator_record(coordinator: Coordinator, record: &FetchedRecord) -> Option<FetchedRecord> {
    let decoded = coordinator.read(record.key.as_ref()?, record.value.as_ref(), true).ok()??;
    let value = decoded.value.map(|(_, json)| json.into());
    Some(FetchedRecord { key: Some(decoded.key.into()), value, ..record.clone() })
}

pub(crate) fn filter_input(record: &FetchedRecord) -> FilterInput<'_> {
    let headers = record.headers.iter().map(|(name, value)| (name.into(), filter_part(value))).collect();
    FilterInput { key: filter_part(&record.key), value: filter_part(&record.value), headers }
}

fn filter_part(bytes: &Option<Bytes>) -> Option<Part<'_>> {
    bytes.as_deref().map(|bytes| Part::new(bytes, None))
}

/// Writes records to standard output until the record limit, the timeout or an interrupt. Returns the number of
/// records written, even on failure.
pub fn read<'a>(
    cluster: &'a Cluster,
    args: &'a ReadArgs,
    write: WriteRecord<'a>,
) -> LocalBoxFuture<'a, (u64, Outcome)> {
    Box::pin(async move {
        let mut count = 0;
        let outcome = read_counting(cluster, args, write, &mut count).await;
        (count, outcome)
    })
}

async fn read_counting(cluster: &Cluster, args: &ReadArgs, write: WriteRecord<'_>, count: &mut u64) -> Outcome {
    let mut interrupts = Interrupts::new()?;
    let opened = tokio::select! {
        opened = open(cluster, args) => opened?,
        () = interrupts.next() => return Ok(()),
    };
    let Some(mut source) = opened else { return Ok(()) };
    let outcome = tokio::select! {
        outcome = print_records(&mut source, args, write, count) => outcome,
        () = interrupts.next() => Ok(()),
    };
    outcome.and(source.close().await)
}

/// Creates the consumer. With `waits_for_cluster`, waits for unavailable brokers and topics, and returns `None` if
/// `--timeout-ms` expires first.
async fn open(cluster: &Cluster, args: &ReadArgs) -> Result<Option<Source>, ClientError> {
    let deadline = args.timeout_ms.map(|timeout_ms| Instant::now() + Duration::from_millis(timeout_ms));
    loop {
        match Source::open(cluster, args).await {
            Err(error) if args.waits_for_cluster && error.is_retriable() => {
                eprintln!("waiting: {error}");
                tokio::time::sleep(RETRY_BACKOFF).await;
                if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                    return Ok(None);
                }
            }
            source => return source.map(Some),
        }
    }
}

/// Prints records until the record limit or the timeout is reached.
async fn print_records(source: &mut Source, args: &ReadArgs, write: WriteRecord<'_>, printed: &mut u64) -> Outcome {
    let mut out = toolkit::terminal_output::data_writer();
    let idle_timeout = args.timeout_ms.map(Duration::from_millis);
    while args.max_messages.is_none_or(|max| *printed < max) {
        // As in Kafka's tool, the time spent joining a group counts toward the timeout.
        let deadline =
            idle_timeout.filter(|_| args.waits_for_cluster).map(|idle_timeout| Instant::now() + idle_timeout);
        let record = match with_deadline(deadline, source.next(Duration::ZERO)).await? {
            Some(record) => record,
            // No record is ready. With `stops_at_end`, stop if the consumer has reached the end of its partitions.
            // Otherwise (next arm), flush the output before waiting for more.
            None if args.stops_at_end => match source.next_before_end(idle_timeout).await? {
                Some(record) => record,
                None => break,
            },
            None => {
                out.flush()?;
                let wait = deadline.map_or(idle_timeout.unwrap_or(DEFAULT_POLL_TIMEOUT), |deadline| {
                    deadline.saturating_duration_since(Instant::now())
                });
                match with_deadline(deadline, source.next(wait)).await? {
                    Some(record) => record,
                    None if idle_timeout.is_some() => break,
                    None => continue,
                }
            }
        };
        let mut written = write(&mut out, &record);
        // Any later call may commit the record, so it must have left this process by then.
        if let Reader::Group(consumer) = &mut source.reader {
            written = written.and_then(|is_counted| out.flush().map(|()| is_counted));
            if written.is_err() {
                consumer.put_back(record);
            }
        }
        *printed += u64::from(written?);
    }
    Ok(out.flush()?)
}

/// Waits for `records` until `deadline`, so that an unreachable coordinator cannot block past the timeout.
async fn with_deadline<T: Default>(
    deadline: Option<Instant>,
    records: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    match deadline {
        Some(deadline) => timeout_at(deadline, records).await.unwrap_or_else(|_| Ok(T::default())),
        None => records.await,
    }
}

/// The source of records: a standalone or group consumer, with its subscription.
struct Source {
    cluster: Cluster,
    subscription: Subscription,
    start: StartOffset,
    reader: Reader,
}

enum Reader {
    Standalone(Box<Consumer>),
    Group(Box<GroupConsumer>),
}

impl Source {
    async fn open(cluster: &Cluster, args: &ReadArgs) -> Result<Source, ClientError> {
        let (subscription, partitions) = Subscription::open(cluster, args).await?;
        let start = match args.since_ms {
            Some(ms) => StartOffset::Time(ms),
            None if args.from_beginning => StartOffset::Earliest,
            None => StartOffset::Latest,
        };
        let isolation = args.settings.isolation;
        let reader = match &args.group {
            Some(group_id) => {
                let topics: Vec<&str> = subscription.topics.iter().map(String::as_str).collect();
                let protocol = args.settings.protocol;
                let config = GroupConfig { start, isolation, protocol, ..GroupConfig::new(group_id, &topics) };
                Reader::Group(Box::new(GroupConsumer::new(cluster, config)))
            }
            None => {
                let mut consumer = Consumer::new(cluster).isolation(isolation);
                match args.offset {
                    None => consumer.assign(&partitions, start).await?,
                    Some(offset) if offset >= 0 => {
                        let offsets = partitions.iter().map(|partition| (partition.clone(), offset)).collect_map();
                        consumer.assign_at(offsets, args.waits_for_cluster.then_some(start));
                    }
                    Some(offset) => consumer.assign_at(offsets_from_end(cluster, &partitions, offset).await?, None),
                }
                Reader::Standalone(Box::new(consumer))
            }
        };
        Ok(Source { cluster: cluster.clone(), subscription, start, reader })
    }

    /// Returns the next record, or `None` if none arrives within `wait`.
    async fn next(&mut self, wait: Duration) -> Result<Option<FetchedRecord>, ClientError> {
        let deadline = Instant::now() + wait;
        loop {
            let next_refresh = self.subscription.next_refresh().filter(|due| *due <= deadline);
            if next_refresh.is_some_and(|due| due <= Instant::now()) {
                self.refresh_subscription().await?;
                continue;
            }
            let wait = next_refresh.unwrap_or(deadline).saturating_duration_since(Instant::now());
            let record = match &mut self.reader {
                Reader::Standalone(consumer) => consumer.next(wait).await,
                Reader::Group(consumer) => consumer.next(wait).await,
            };
            let record = match record {
                Err(error) if self.subscription.waits_for_cluster() && error.is_retriable() => {
                    eprintln!("waiting: {error}");
                    tokio::time::sleep_until(deadline.min(Instant::now() + RETRY_BACKOFF)).await;
                    if Instant::now() < deadline {
                        continue;
                    }
                    None
                }
                record => record?,
            };
            if record.is_some() || next_refresh.is_none() {
                return Ok(record);
            }
        }
    }

    /// Returns a group member's next record, or `None` once it has caught up.
    async fn next_before_end(&mut self, idle_timeout: Option<Duration>) -> Result<Option<FetchedRecord>, Failure> {
        let deadline = Instant::now() + idle_timeout.unwrap_or(DEFAULT_POLL_TIMEOUT);
        while !matches!(&self.reader, Reader::Group(consumer) if consumer.is_caught_up()) {
            if let Some(record) = self.next(CAUGHT_UP_POLL_INTERVAL).await? {
                return Ok(Some(record));
            }
            if Instant::now() >= deadline {
                return Err(Failure::incomplete("timed out before the end of the assigned partitions".into()));
            }
        }
        Ok(None)
    }

    /// Refreshes the subscription to pick up new topics and partitions. A group consumer handles new partitions
    /// itself.
    async fn refresh_subscription(&mut self) -> Result<(), ClientError> {
        let new_partitions = match self.subscription.refresh(&self.cluster).await {
            Ok(new_partitions) => new_partitions,
            Err(error) if error.is_retriable() => {
                self.subscription.schedule_retry();
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        match &mut self.reader {
            Reader::Standalone(consumer) => consumer.add(&new_partitions, self.start).await?,
            Reader::Group(consumer) => consumer.subscribe(&self.subscription.topics).await,
        }
        Ok(())
    }

    /// Commits offsets and leaves the group, if there is one.
    async fn close(self) -> Outcome {
        match self.reader {
            Reader::Standalone(_) => Ok(()),
            Reader::Group(consumer) => leave(*consumer).await,
        }
    }
}

/// Commits the consumed offsets and leaves the group.
///
/// # Errors
/// Fails if the coordinator returns an error or does not respond in time.
pub async fn leave(consumer: GroupConsumer) -> Outcome {
    leave_with_timeout(LEAVE_TIMEOUT, consumer.leave()).await
}

async fn leave_with_timeout(limit: Duration, leaving: impl Future<Output = Result<(), ClientError>>) -> Outcome {
    match timeout(limit, leaving).await {
        Ok(result) => Ok(result?),
        Err(_) => Err(io::Error::other("timed out leaving the group: the coordinator did not respond").into()),
    }
}

/// Adds the negative `relative_offset` to each end offset, clamped to the log start offset.
async fn offsets_from_end(
    cluster: &Cluster,
    partitions: &[TopicPartition],
    relative_offset: i64,
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    let first = list_offsets(cluster, partitions, StartOffset::Earliest).await?;
    let mut offsets = list_offsets(cluster, partitions, StartOffset::Latest).await?;
    for (partition, offset) in &mut offsets {
        *offset = offset.saturating_add(relative_offset).max(first.get(partition).copied().unwrap_or(0));
    }
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn leaving_the_group_times_out_if_the_coordinator_is_unresponsive() {
        assert!(leave_with_timeout(LEAVE_TIMEOUT, std::future::ready(Ok(()))).await.is_ok());
        let failure = leave_with_timeout(Duration::from_millis(1), std::future::pending()).await.unwrap_err();
        assert!(failure.to_string().contains("coordinator did not respond"), "{failure}");
    }
}
