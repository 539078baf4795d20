//! Consumes as a member of a share group. A record is acknowledged only after it has been flushed to standard output.

use std::io::{self, Write};
use std::time::Duration;

use client::{AcknowledgeType, AcquiredRecord, ClientError, Cluster, ShareConsumer};
use futures_util::future::LocalBoxFuture;
use tokio::time::{Instant, timeout};
use toolkit::error::Outcome;
use toolkit::interrupts::Interrupts;

use super::{DEFAULT_POLL_TIMEOUT, LEAVE_TIMEOUT, ReadArgs, leave_with_timeout, with_deadline};

/// The default `max.poll.records` of Kafka's consumers.
const POLL_RECORDS_MAX: i32 = 500;

/// A callback that writes a record and returns the verdict on it.
pub type WriteAcquired<'a> = &'a mut dyn FnMut(&mut dyn Write, &AcquiredRecord) -> io::Result<AcknowledgeType>;

/// Writes records to standard output until the record limit, the timeout or an interrupt. Returns the number of records
/// written, even on failure.
pub fn read<'a>(
    cluster: &'a Cluster,
    group_id: &'a str,
    args: &'a ReadArgs,
    write: WriteAcquired<'a>,
) -> LocalBoxFuture<'a, (u64, Outcome)> {
    Box::pin(async move {
        let mut count = 0;
        let outcome = async {
            let mut interrupts = Interrupts::new()?;
            let mut consumer = tokio::select! {
                joined = join(cluster, group_id, args) => joined?,
                () = interrupts.next() => return Ok(()),
            };
            let outcome = tokio::select! {
                outcome = print_records(&mut consumer, args, write, &mut count) => outcome,
                () = interrupts.next() => Ok(()),
            };
            outcome.and(leave_with_timeout(2 * LEAVE_TIMEOUT, consumer.close()).await)
        };
        let outcome = outcome.await;
        (count, outcome)
    })
}

async fn join(cluster: &Cluster, group_id: &str, args: &ReadArgs) -> Result<ShareConsumer, ClientError> {
    for name in &args.topics {
        if args.create { cluster.topic_or_create(name).await } else { cluster.topic(name).await }?;
    }
    ShareConsumer::join(cluster, group_id, &args.topics).await
}

async fn print_records(
    consumer: &mut ShareConsumer,
    args: &ReadArgs,
    write: WriteAcquired<'_>,
    count: &mut u64,
) -> Outcome {
    let mut out = toolkit::terminal_output::data_writer();
    let idle_timeout = args.timeout_ms.map(Duration::from_millis);
    let mut deadline = idle_timeout.map(|idle_timeout| Instant::now() + idle_timeout);
    loop {
        // Acquire no more than will be printed, because each delivery uses up one of a record's attempts.
        let wanted = usize::try_from(args.max_messages.map_or(u64::MAX, |max| max - *count)).unwrap_or(usize::MAX);
        if wanted == 0 || deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            return Ok(());
        }
        let max_records = i32::try_from(wanted).unwrap_or(i32::MAX).min(POLL_RECORDS_MAX);
        let mut records = match with_deadline(deadline, consumer.poll(max_records, DEFAULT_POLL_TIMEOUT)).await {
            Err(error) if args.waits_for_cluster && error.is_retriable() => {
                eprintln!("waiting: {error}");
                tokio::time::sleep(super::RETRY_BACKOFF).await;
                continue;
            }
            polled => polled?,
        };
        if records.is_empty() {
            continue;
        }
        records.truncate(wanted);
        let mut verdicts = Vec::with_capacity(records.len());
        let written = records.iter().try_for_each(|record| write(&mut out, record).map(|kind| verdicts.push(kind)));
        out.flush()?;
        *count += verdicts.len() as u64;
        records.iter().zip(verdicts).for_each(|(record, kind)| consumer.acknowledge(record, kind));
        written?;
        for (partition, code) in timeout(2 * LEAVE_TIMEOUT, consumer.commit()).await.unwrap_or_default() {
            eprintln!("warning: records of {partition} may be delivered again; their acknowledgement failed: {code}");
        }
        deadline = idle_timeout.map(|idle_timeout| Instant::now() + idle_timeout);
    }
}
