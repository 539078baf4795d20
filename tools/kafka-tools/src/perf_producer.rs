//! The producer of `kafka-producer-perf-test`, with or without transactions.

use std::time::Duration;

use client::{Acks, ClientError, Cluster, OutgoingRecord, Producer, TransactionalProducer};
use protocol::records::Codec;
use tokio::time::Instant;
use toolkit::clock::now_ms;
use toolkit::error::Failure;
use toolkit::properties::Properties;

use super::flags::ParsedArgs;

const DEFAULT_TRANSACTION_DURATION_MS: u64 = 3000;
const DEFAULT_TRANSACTION_TIMEOUT: Duration = Duration::from_secs(60);

/// A plain or transactional producer.
pub(super) enum PerfProducer {
    Plain(Producer),
    Transactional(Box<TimedTransactions>),
}

/// A transactional producer that commits each transaction after `duration`.
pub(super) struct TimedTransactions {
    producer: TransactionalProducer,
    duration: Duration,
    /// The start time of the open transaction.
    started: Option<Instant>,
}

/// The transactional ID and the duration of each transaction.
#[derive(Debug, PartialEq)]
struct TransactionSettings {
    id: String,
    duration: Duration,
}

impl PerfProducer {
    /// Creates the producer from the options and the producer properties.
    pub(super) async fn new(
        cluster: &Cluster,
        parsed: &ParsedArgs,
        settings: &mut Properties,
    ) -> Result<PerfProducer, Failure> {
        let codec = codec(settings)?;
        let acks = acks(settings)?;
        if let Some(TransactionSettings { id, duration }) = transaction_settings(parsed, settings)? {
            if acks != Acks::All {
                return Err(Failure::Usage("Must set acks to all in order to use transactions".into()));
            }
            let timeout = timeout(settings)?;
            let producer = TransactionalProducer::new(cluster, codec, &id, timeout).await?;
            return Ok(PerfProducer::Transactional(Box::new(TimedTransactions { producer, duration, started: None })));
        }
        Ok(PerfProducer::Plain(match acks {
            Acks::All => Producer::idempotent(cluster, codec).await?,
            acks => Producer::new(cluster, acks, codec),
        }))
    }

    pub(super) async fn send(
        &mut self,
        topic: &str,
        partition: i32,
        records: &[OutgoingRecord],
    ) -> Result<(), ClientError> {
        match self {
            PerfProducer::Plain(producer) => producer.send(topic, partition, records).await.map(drop),
            PerfProducer::Transactional(transactions) => {
                let started = *transactions.started.get_or_insert_with(Instant::now);
                let sent_at = Instant::now();
                transactions.producer.send(topic, partition, records).await?;
                if sent_at.duration_since(started) >= transactions.duration { self.finish().await } else { Ok(()) }
            }
        }
    }

    /// Commits the open transaction, if any.
    pub(super) async fn finish(&mut self) -> Result<(), ClientError> {
        match self {
            PerfProducer::Plain(_) => Ok(()),
            PerfProducer::Transactional(transactions) => {
                transactions.started = None;
                transactions.producer.end(true).await
            }
        }
    }
}

/// Returns the transaction settings, or `None` if neither transaction flag nor `transactional.id` is set.
fn transaction_settings(
    parsed: &ParsedArgs,
    settings: &mut Properties,
) -> Result<Option<TransactionSettings>, Failure> {
    let from_settings = settings.take("transactional.id");
    let id = parsed.value("transactional-id")?.map(str::to_owned).or(from_settings);
    let duration_ms: Option<u64> = parsed.number("transaction-duration-ms")?;
    if duration_ms == Some(0) {
        return Err(Failure::Usage("--transaction-duration-ms should be > 0".into()));
    }
    if id.is_none() && duration_ms.is_none() {
        return Ok(None);
    }
    let generated_id = || format!("performance-producer-{}-{}", std::process::id(), now_ms());
    let duration = Duration::from_millis(duration_ms.unwrap_or(DEFAULT_TRANSACTION_DURATION_MS));
    Ok(Some(TransactionSettings { id: id.unwrap_or_else(generated_id), duration }))
}

fn acks(settings: &mut Properties) -> Result<Acks, Failure> {
    match settings.take("acks").as_deref() {
        None | Some("all" | "-1") => Ok(Acks::All),
        Some("1") => Ok(Acks::Leader),
        Some("0") => Ok(Acks::None),
        Some(other) => Err(Failure::Usage(format!("acks={other}: all, 1 or 0"))),
    }
}

fn timeout(settings: &mut Properties) -> Result<Duration, Failure> {
    let Some(given) = settings.take("transaction.timeout.ms") else { return Ok(DEFAULT_TRANSACTION_TIMEOUT) };
    let invalid =
        |_| Failure::Usage(format!("invalid transaction.timeout.ms={given}: expected a number of milliseconds"));
    given.trim().parse().map(Duration::from_millis).map_err(invalid)
}

fn codec(settings: &mut Properties) -> Result<Codec, Failure> {
    let name = settings.take("compression.type").unwrap_or_else(|| "none".into());
    Codec::from_name(&name).ok_or_else(|| {
        Failure::Usage(format!("invalid compression.type={name}: expected none, gzip, snappy, lz4 or zstd"))
    })
}
