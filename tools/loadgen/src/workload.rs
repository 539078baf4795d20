//! The description of a workload, and its validation.

use std::time::Duration;

use bytes::Bytes;
use client::Acks;
use protocol::records::Codec;

use crate::error::LoadError;

/// The maximum number of producer and consumer connections in a run.
pub(crate) const CONNECTIONS_MAX: usize = 10_000;
/// The maximum memory for a run's request and response buffers, in bytes.
pub(crate) const MEMORY_MAX: u64 = 4 << 30;
/// The maximum records per second. At higher rates, so many records fall in one nanosecond that the schedule cannot
/// number them exactly.
pub(crate) const RATE_MAX: f64 = 1e12;
/// The bytes of memory that a connection uses per key.
const MEMORY_PER_KEY: u64 = 64;
/// The size of the value prefix that identifies the run and holds the record's scheduled send time.
pub(crate) const STAMP_BYTES: usize = 16;
/// The maximum size of a value, batch or response.
const BYTES_MAX: usize = 100 << 20;

/// Limits on the distinct values that `Values::random` generates: their total size, and (`POOL_MAX`) their number.
const POOL_BYTES: usize = 256 << 10;
const POOL_MAX: usize = 64;

/// A workload. [`Workload::check`] validates it.
#[derive(Clone, Debug)]
pub struct Workload {
    /// The topics to produce to and consume from.
    pub topics: Topics,
    /// The producers, if any.
    pub produce: Option<ProducerSettings>,
    /// The consumers, if any. If the run also has producers, the consumers wait only for this run's records, and
    /// end-to-end latency is measured.
    pub consume: Option<ConsumerSettings>,
    /// The initial period that the results exclude.
    pub warmup: Duration,
    /// When the run ends.
    pub length: RunLength,
}

/// The length of a run after the warm-up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunLength {
    /// A fixed duration.
    Time(Duration),
    /// A fixed number of records, across all topics and connections.
    Records(u64),
    /// Until all the records that existed at the start are consumed. Valid only without a producer.
    Everything,
}

/// The topics of a run.
#[derive(Clone, Debug)]
pub struct Topics {
    /// The topic names.
    pub names: Vec<String>,
    /// The settings for creating a missing topic, which is deleted at the end. If `None`, a missing topic is an error.
    pub create: Option<NewTopic>,
    /// Whether to keep the created topics.
    pub keep: bool,
}

/// The settings of a topic to create.
#[derive(Clone, Debug)]
pub struct NewTopic {
    /// The number of partitions, at least 1.
    pub partitions: i32,
    /// The replication factor; -1 selects the broker's default.
    pub replication_factor: i16,
    /// Topic configs, such as `retention.ms`.
    pub settings: Vec<(String, String)>,
}

/// The producer settings.
#[derive(Clone, Debug)]
pub struct ProducerSettings {
    /// The number of connections per topic, to each broker that leads one of its partitions.
    pub connections: usize,
    /// The record values.
    pub values: Values,
    /// The number of distinct keys, or 0 for none. Records are partitioned by key.
    pub keys: u32,
    /// The maximum batch size before compression. A batch always has at least one record.
    pub batch_bytes: usize,
    /// How long the first record of a batch may wait for more records. Has no effect if `rate` is `None`, because
    /// batches are then always full.
    pub linger: Duration,
    /// The required acknowledgements.
    pub acks: Acks,
    /// The compression codec.
    pub codec: Codec,
    /// Adds sequence numbers to the batches, so that the broker discards duplicates (KIP-98).
    pub idempotent: bool,
    /// The target records per second across all connections; `None` for unlimited.
    pub rate: Option<f64>,
    /// Whether to search for the highest sustainable rate throughout the run, starting from `rate`.
    pub searches_rate: bool,
    /// The maximum number of in-flight requests per connection. Has no effect with `acks=0`.
    pub in_flight: usize,
    /// Encodes one batch and resends it, patching only the fields that must change. This minimizes client CPU usage,
    /// so that the results reflect the broker.
    pub pre_encoded: bool,
    /// The highest Produce version to send, to imitate an older client. `None` selects the newest that the broker
    /// supports.
    pub max_version: Option<i16>,
}

/// The source of record values.
#[derive(Clone, Debug)]
pub enum Values {
    /// Generated values that are partly random and partly compressible.
    Random {
        /// The size of one value.
        bytes: usize,
        /// The incompressible fraction of a value, from 0 to 1.
        random_share: f64,
        /// The number of distinct values that each connection cycles through, at least 1.
        pool: usize,
    },
    /// The same value for every record.
    Fixed(Bytes),
}

/// The consumer settings.
#[derive(Clone, Copy, Debug)]
pub struct ConsumerSettings {
    /// The number of groups. Each group reads all records.
    pub groups: usize,
    /// The number of consumers per group and topic. They share the topic's partitions.
    pub consumers: usize,
    /// The start position if there is no producer. With a producer, earlier records are never read.
    pub start: StartPosition,
    /// Whether consumers join a group, send heartbeats, commit offsets and decode every record, as applications do.
    /// Otherwise, partitions are assigned manually and records are counted from batch headers.
    pub joins_group: bool,
    /// The Fetch request settings.
    pub fetch_settings: FetchSettings,
    /// Delays the consumers until their total backlog (the bytes produced times the number of groups) reaches this
    /// size. Requires a producer.
    pub backlog_bytes: u64,
    /// Whether to read a partition again from the start position on reaching its initial end offset, until the run
    /// ends. Valid only without a producer and without `joins_group`.
    pub repeats: bool,
}

/// The consumers' start position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartPosition {
    /// The log start offset (catch-up reads).
    Earliest,
    /// The log end offset (tail reads).
    Latest,
}

/// The settings of a Fetch request.
#[derive(Clone, Copy, Debug)]
pub struct FetchSettings {
    /// The maximum size of a response.
    pub max_bytes: i32,
    /// The maximum bytes per partition in a response.
    pub partition_max_bytes: i32,
    /// The amount of data that the broker waits for before responding.
    pub min_bytes: i32,
    /// The maximum time that the broker waits for `min_bytes`.
    pub max_wait: Duration,
    /// The highest Fetch version to send, to imitate an older client. `None` selects the newest that the broker
    /// supports.
    pub max_version: Option<i16>,
    /// Whether to request a fetch session (KIP-227). Some clients, such as Sarama, never do.
    pub uses_session: bool,
}

impl Default for FetchSettings {
    /// The defaults of Kafka's consumer, except that a response is limited to 8 MiB instead of 50 MiB.
    fn default() -> FetchSettings {
        FetchSettings {
            max_bytes: 8 << 20,
            partition_max_bytes: 1 << 20,
            min_bytes: 1,
            max_wait: Duration::from_millis(500),
            max_version: None,
            uses_session: true,
        }
    }
}

impl Workload {
    /// Validates the workload.
    ///
    /// # Errors
    /// [`LoadError::Workload`] if the settings are inconsistent or exceed the limits.
    pub fn check(&self) -> Result<(), LoadError> {
        let reject = |text: String| Err(LoadError::Workload(text));
        if self.topics.names.is_empty() || (self.produce.is_none() && self.consume.is_none()) {
            return reject("the workload is empty: it requires a topic and at least one producer or consumer".into());
        }
        if self.length == RunLength::Everything && self.produce.is_some() {
            return reject("a workload with a producer requires a duration or a number of records".into());
        }
        if let Some(produce) = &self.produce {
            produce.check(self.consume.is_some_and(|consume| !consume.joins_group))?;
        }
        if self.consume.is_some_and(|consume| consume.repeats && (consume.joins_group || self.produce.is_some())) {
            return reject("records can be re-read only in a consumer-only workload without consumer groups".into());
        }
        if self
            .consume
            .is_some_and(|consume| consume.backlog_bytes > 0 && (consume.joins_group || self.produce.is_none()))
        {
            return reject("a backlog requires a producer, and consumers with manually assigned partitions".into());
        }
        let readers = self.consume.map_or(0, |consume| consume.groups.saturating_mul(consume.consumers));
        let writers = self.produce.as_ref().map_or(0, |produce| produce.connections);
        let connections = readers.saturating_add(writers).saturating_mul(self.topics.names.len());
        if connections == 0 || connections > CONNECTIONS_MAX {
            return reject(format!(
                "invalid number of connections {connections}: it must be from 1 to {CONNECTIONS_MAX}"
            ));
        }
        let bytes = self.memory_bytes();
        if bytes > MEMORY_MAX {
            return reject(format!(
                "the workload may use {} MiB of memory, but the limit is {} MiB; use fewer connections or keys, \
                 or smaller batches or fetches",
                bytes >> 20,
                MEMORY_MAX >> 20
            ));
        }
        Ok(())
    }

    /// Estimates the peak buffer memory of all connections.
    fn memory_bytes(&self) -> u64 {
        let topics = self.topics.names.len() as u64;
        let writing = self.produce.as_ref().map_or(0, |produce| {
            let batch = produce.batch_bytes.max(produce.values.bytes()) as u64;
            let pool = match produce.values {
                Values::Random { bytes, pool, .. } => bytes.saturating_mul(pool),
                Values::Fixed(_) => 0,
            };
            let keys = u64::from(produce.keys) * MEMORY_PER_KEY;
            (produce.connections as u64).saturating_mul((3 * batch).saturating_add(pool as u64).saturating_add(keys))
        });
        let reading = self.consume.map_or(0, |consume| {
            let response_bytes = u64::from(consume.fetch_settings.max_bytes.unsigned_abs());
            (consume.groups.saturating_mul(consume.consumers) as u64).saturating_mul(response_bytes)
        });
        topics.saturating_mul(writing.saturating_add(reading))
    }
}

impl ProducerSettings {
    fn check(&self, has_due_times: bool) -> Result<(), LoadError> {
        let bytes = self.values.bytes();
        let reason = if !(1..=BYTES_MAX).contains(&bytes) || self.batch_bytes > BYTES_MAX {
            format!("record and batch sizes must be from 1 to {BYTES_MAX} bytes")
        } else if has_due_times && bytes < STAMP_BYTES {
            format!("measuring end-to-end latency requires records of at least {STAMP_BYTES} bytes")
        } else if self.rate.is_some_and(|rate| !(f64::MIN_POSITIVE..=RATE_MAX).contains(&rate)) {
            format!(
                "the rate must be greater than 0 and at most {RATE_MAX:e} records per second; omit it for maximum \
                 throughput"
            )
        } else if self.searches_rate && self.rate.is_none() {
            "searching for the sustainable rate requires an initial rate".into()
        } else if self.in_flight == 0 {
            "the number of in-flight requests must be at least 1".into()
        } else if self.idempotent && (self.acks != Acks::All || self.in_flight > 5) {
            "an idempotent producer requires --acks all and at most 5 in-flight requests".into()
        } else if self.pre_encoded && self.keys > 0 {
            "--pre-encoded cannot be used with keys, because the same batch is sent to every partition".into()
        } else if self.pre_encoded && has_due_times && self.codec != Codec::None {
            "end-to-end latency cannot be measured with both --pre-encoded and --compression; remove one of them".into()
        } else {
            return Ok(());
        };
        Err(LoadError::Workload(reason))
    }
}

impl Values {
    /// Returns `Values::Random`, with `pool` (the number of distinct values) small enough to keep memory usage low.
    pub fn random(bytes: usize, random_share: f64) -> Values {
        let pool = (POOL_BYTES / bytes.max(1)).clamp(1, POOL_MAX);
        Values::Random { bytes, random_share, pool }
    }

    /// Returns the size of one value.
    pub fn bytes(&self) -> usize {
        match self {
            Values::Random { bytes, .. } => *bytes,
            Values::Fixed(bytes) => bytes.len(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn producing(rate: Option<f64>, keys: u32) -> Workload {
        Workload {
            topics: Topics { names: vec!["t".into()], create: None, keep: false },
            produce: Some(ProducerSettings {
                connections: 1,
                values: Values::random(100, 1.0),
                keys,
                batch_bytes: 1 << 14,
                linger: Duration::ZERO,
                acks: Acks::All,
                codec: Codec::None,
                idempotent: false,
                rate,
                searches_rate: false,
                in_flight: 1,
                pre_encoded: false,
                max_version: None,
            }),
            consume: None,
            warmup: Duration::ZERO,
            length: RunLength::Records(1),
        }
    }

    #[test]
    fn keys_count_toward_the_memory_limit() {
        producing(None, 1_000_000).check().unwrap();
        let error = producing(None, u32::MAX).check().unwrap_err().to_string();
        assert!(error.contains("MiB of memory"), "{error}");
    }

    #[test]
    fn out_of_range_rate_is_rejected() {
        for rate in [1e-3, 1e6, RATE_MAX] {
            producing(Some(rate), 0).check().unwrap();
        }
        for rate in [f64::NAN, -1.0, 0.0, 1e300, f64::INFINITY] {
            let error = producing(Some(rate), 0).check().unwrap_err().to_string();
            assert!(error.contains("the rate must be greater than 0"), "{rate}: {error}");
        }
    }
}
