//! Parses OpenMessaging Benchmark workload files, which are flat YAML maps.
//!
//! A workload file sets the number of topics, clients and records. The OpenMessaging Benchmark keeps client settings
//! (acks, batching, linger) in a separate driver file; this module takes them from the caller.

use std::path::{Path, PathBuf};
use std::time::Duration;

use client::Acks;
use protocol::records::Codec;
use saphyr_parser::{Event, Parser};

use crate::error::LoadError;
use crate::workload::{
    ConsumerSettings, FetchSettings, NewTopic, ProducerSettings, RATE_MAX, RunLength, StartPosition, Topics, Values,
    Workload,
};

/// The number of distinct keys, as in the OpenMessaging Benchmark.
const KEYS: u32 = 10_000;
const SECONDS_PER_MINUTE: f64 = 60.0;
/// The OpenMessaging Benchmark's "GB" is a GiB.
const GIB: f64 = (1_u64 << 30) as f64;
/// The rate in records per second at which the search for the highest sustainable rate starts, as in the OpenMessaging
/// Benchmark.
const INITIAL_RATE: f64 = 10_000.0;
/// The maximum number of topics in a workload file.
const TOPICS_MAX: usize = 10_000;

/// A workload file.
#[derive(Clone, Debug, PartialEq)]
pub struct OpenMessagingWorkload {
    /// `name`.
    pub name: String,
    /// `topics`.
    pub topics: usize,
    /// `partitionsPerTopic`.
    pub partitions_per_topic: i32,
    /// `messageSize`, in bytes.
    pub message_size: usize,
    /// `payloadFile`, relative to the workload file or to the working directory.
    pub payload_file: Option<PathBuf>,
    /// `useRandomizedPayloads`. Values are always random if there is no payload file.
    pub use_randomized_payloads: bool,
    /// `randomBytesRatio`, from 0 to 1.
    pub random_bytes_ratio: f64,
    /// `randomizedPayloadPoolSize`.
    pub randomized_payload_pool_size: Option<usize>,
    /// `keyDistributor`: whether records have keys.
    pub has_keys: bool,
    /// `subscriptionsPerTopic`.
    pub subscriptions_per_topic: usize,
    /// `consumerPerSubscription`.
    pub consumer_per_subscription: usize,
    /// `producersPerTopic`.
    pub producers_per_topic: usize,
    /// `producerRate`, in records per second across all producers. 0 searches for the highest sustainable rate.
    pub producer_rate: f64,
    /// `consumerBacklogSizeGB`, in GiB.
    pub consumer_backlog_size_gb: f64,
    /// `testDurationMinutes`.
    pub test_duration: Duration,
    /// `warmupDurationMinutes`; one minute by default.
    pub warmup_duration: Duration,
}

impl Default for OpenMessagingWorkload {
    fn default() -> OpenMessagingWorkload {
        OpenMessagingWorkload {
            name: String::new(),
            topics: 1,
            partitions_per_topic: 1,
            message_size: 1024,
            payload_file: None,
            use_randomized_payloads: false,
            random_bytes_ratio: 1.0,
            randomized_payload_pool_size: None,
            has_keys: false,
            subscriptions_per_topic: 1,
            consumer_per_subscription: 1,
            producers_per_topic: 1,
            producer_rate: 0.0,
            consumer_backlog_size_gb: 0.0,
            test_duration: Duration::from_secs(60),
            warmup_duration: Duration::from_secs(60),
        }
    }
}

impl OpenMessagingWorkload {
    /// Parses a workload file.
    ///
    /// # Errors
    /// [`LoadError::Workload`] with the line number if the file is invalid or has an unknown or unsupported key.
    pub fn parse(text: &str) -> Result<OpenMessagingWorkload, LoadError> {
        let mut file = OpenMessagingWorkload::default();
        let entries = flat_map(text)?;
        if entries.is_empty() {
            return Err(LoadError::Workload(
                "the workload file is empty; it must specify topics, clients and rates".into(),
            ));
        }
        for (line, key, value) in entries {
            file.set(&key, &value).map_err(|reason| error_at_line(line, &reason))?;
        }
        Ok(file)
    }

    /// Returns the producer settings of the OpenMessaging Benchmark's Kafka driver. A workload file overrides the
    /// record values and the counts.
    pub fn kafka_driver_settings() -> ProducerSettings {
        ProducerSettings {
            connections: 1,
            values: Values::random(1, 1.0),
            keys: 0,
            batch_bytes: 1 << 20,
            linger: Duration::from_millis(1),
            acks: Acks::All,
            codec: Codec::None,
            idempotent: true,
            rate: None,
            searches_rate: false,
            in_flight: 5,
            pre_encoded: false,
            max_version: None,
        }
    }

    /// Builds the workload, taking the client settings from `producer_defaults`. Topic names consist of the workload's name,
    /// `suffix` and a number. `directory` is the workload file's directory.
    ///
    /// # Errors
    /// Fails if the payload file is unreadable or its size differs from `messageSize`.
    pub fn workload(
        &self,
        producer_defaults: &ProducerSettings,
        directory: &Path,
        suffix: &str,
    ) -> Result<Workload, LoadError> {
        let name: String =
            self.name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).take(100).collect();
        // Consumers cannot keep up while a backlog is being built, so a backlog run produces at full speed instead of
        // searching for a sustainable rate.
        let searches_rate = self.producer_rate == 0.0 && self.consumer_backlog_size_gb == 0.0;
        let rate = if searches_rate { Some(INITIAL_RATE) } else { Some(self.producer_rate).filter(|rate| *rate > 0.0) };
        let produce = ProducerSettings {
            connections: self.producers_per_topic,
            values: self.values(directory)?,
            keys: if self.has_keys { KEYS } else { 0 },
            rate,
            searches_rate,
            ..producer_defaults.clone()
        };
        let consume = ConsumerSettings {
            groups: self.subscriptions_per_topic,
            consumers: self.consumer_per_subscription,
            start: StartPosition::Latest,
            joins_group: false,
            fetch_settings: FetchSettings::default(),
            backlog_bytes: (self.consumer_backlog_size_gb * GIB) as u64,
            repeats: false,
        };
        let create = NewTopic { partitions: self.partitions_per_topic, replication_factor: -1, settings: Vec::new() };
        Ok(Workload {
            topics: Topics {
                names: (0..self.topics).map(|number| format!("{name}-{suffix}-{number}")).collect(),
                create: Some(create),
                keep: false,
            },
            produce: (self.producers_per_topic > 0).then_some(produce),
            consume: (self.subscriptions_per_topic * self.consumer_per_subscription > 0).then_some(consume),
            warmup: self.warmup_duration,
            length: RunLength::Time(self.test_duration),
        })
    }

    fn values(&self, directory: &Path) -> Result<Values, LoadError> {
        let file = self.payload_file.as_ref().filter(|_| !self.use_randomized_payloads);
        let Some(file) = file else {
            return Ok(match self.randomized_payload_pool_size {
                None => Values::random(self.message_size, self.random_bytes_ratio),
                Some(pool) => Values::Random { bytes: self.message_size, random_share: self.random_bytes_ratio, pool },
            });
        };
        let relative = directory.join(file);
        let path = if relative.exists() { relative } else { file.clone() };
        let bytes = std::fs::read(&path).map_err(|error| {
            LoadError::Workload(format!(
                "payloadFile {}: {error}; fix the path, or set useRandomizedPayloads: true",
                path.display()
            ))
        })?;
        if bytes.len() != self.message_size {
            let text = format!(
                "payloadFile {} has {} bytes, but messageSize is {}",
                path.display(),
                bytes.len(),
                self.message_size
            );
            return Err(LoadError::Workload(text));
        }
        Ok(Values::Fixed(bytes.into()))
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        match key {
            "name" => self.name = value.into(),
            "topics" => self.topics = number(key, value, 1.0..=TOPICS_MAX as f64)? as usize,
            "partitionsPerTopic" => self.partitions_per_topic = number(key, value, 1.0..=1e6)? as i32,
            "messageSize" => self.message_size = number(key, value, 1.0..=1e9)? as usize,
            "payloadFile" => self.payload_file = Some(value.into()),
            "useRandomizedPayloads" => self.use_randomized_payloads = flag(key, value)?,
            "randomBytesRatio" => self.random_bytes_ratio = number(key, value, 0.0..=1.0)?,
            "randomizedPayloadPoolSize" => {
                self.randomized_payload_pool_size = Some(number(key, value, 1.0..=1e9)? as usize);
            }
            "keyDistributor" => {
                self.has_keys = match value {
                    "NO_KEY" => false,
                    "KEY_ROUND_ROBIN" | "RANDOM_NANO" => true,
                    _ => {
                        return Err(format!(
                            "keyDistributor must be NO_KEY, KEY_ROUND_ROBIN or RANDOM_NANO, not {value}"
                        ));
                    }
                }
            }
            "subscriptionsPerTopic" => self.subscriptions_per_topic = number(key, value, 0.0..=1e6)? as usize,
            "consumerPerSubscription" => self.consumer_per_subscription = number(key, value, 0.0..=1e6)? as usize,
            "producersPerTopic" => self.producers_per_topic = number(key, value, 0.0..=1e6)? as usize,
            "producerRate" => self.producer_rate = number(key, value, 0.0..=RATE_MAX)?,
            "consumerBacklogSizeGB" => self.consumer_backlog_size_gb = number(key, value, 0.0..=1e6)?,
            "testDurationMinutes" => self.test_duration = minutes(key, value)?,
            "warmupDurationMinutes" => self.warmup_duration = minutes(key, value)?,
            "backlogDrainRatio" => return Err("backlogDrainRatio is not supported; remove it".into()),
            _ => return Err(format!("unknown workload key {key}")),
        }
        Ok(())
    }
}

fn error_at_line(line: usize, reason: &str) -> LoadError {
    LoadError::Workload(format!("line {line}: {reason}"))
}

fn number(key: &str, value: &str, range: std::ops::RangeInclusive<f64>) -> Result<f64, String> {
    // Long numbers may contain underscores.
    let parsed: Option<f64> = value.replace('_', "").parse().ok();
    let bad = || format!("{key} must be a number from {} to {}, not {value}", range.start(), range.end());
    parsed.filter(|number| range.contains(number)).ok_or_else(bad)
}

fn minutes(key: &str, value: &str) -> Result<Duration, String> {
    Ok(Duration::from_secs_f64(number(key, value, 0.0..=1e6)? * SECONDS_PER_MINUTE))
}

fn flag(key: &str, value: &str) -> Result<bool, String> {
    value.to_ascii_lowercase().parse().map_err(|_| format!("{key} must be true or false, not {value}"))
}

/// Parses a YAML map of scalars into line numbers, keys and values, omitting null values.
fn flat_map(text: &str) -> Result<Vec<(usize, String, String)>, LoadError> {
    let mut entries: Vec<(usize, String, String)> = Vec::new();
    let (mut key, mut depth) = (None, 0);
    for event in Parser::new_from_str(text) {
        let (event, span) = event.map_err(|error| error_at_line(error.marker().line(), error.info()))?;
        let line = span.start.line();
        match event {
            Event::Scalar(value, ..) if depth == 1 => match key.take() {
                None => key = Some(value.into_owned()),
                Some(key) if entries.iter().any(|(_, existing, _)| *existing == key) => {
                    return Err(error_at_line(line, &format!("duplicate key {key}")));
                }
                Some(_) if matches!(&*value, "" | "null" | "~") => {}
                Some(key) => entries.push((line, key, value.into_owned())),
            },
            Event::MappingStart(..) if depth == 0 => depth = 1,
            Event::MappingEnd => depth = 0,
            Event::Nothing | Event::StreamStart | Event::StreamEnd | Event::DocumentStart(_) | Event::DocumentEnd => {}
            _ => {
                return Err(error_at_line(
                    line,
                    "a workload file must contain one `key: value` pair per line, with scalar values",
                ));
            }
        }
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "name: 1 topic / 16 partitions\ntopics: 2\npartitionsPerTopic: 16\nmessageSize: 100\n\
        keyDistributor: \"KEY_ROUND_ROBIN\"\npayloadFile: p.data\nsubscriptionsPerTopic: 3\n\
        consumerPerSubscription: 2\nproducersPerTopic: 4\nproducerRate: 50_000\n\
        consumerBacklogSizeGB: 0\ntestDurationMinutes: 15\nwarmupDurationMinutes: 0.5\n";

    #[test]
    fn workload_combines_the_file_with_client_settings() {
        let directory = std::env::temp_dir().join(format!("workload-{}", std::process::id()));
        std::fs::create_dir_all(&directory).unwrap();
        let file = OpenMessagingWorkload::parse(FILE).unwrap();
        let settings = OpenMessagingWorkload::kafka_driver_settings();
        let missing = file.workload(&settings, &directory, "x").unwrap_err().to_string();
        assert!(missing.contains("useRandomizedPayloads"), "{missing}");
        std::fs::write(directory.join("p.data"), [7; 99]).unwrap();
        let short = file.workload(&settings, &directory, "x").unwrap_err().to_string();
        assert!(short.contains("99 bytes") && short.contains("100"), "{short}");
        std::fs::write(directory.join("p.data"), [7; 100]).unwrap();
        let workload = file.workload(&settings, &directory, "x").unwrap();
        std::fs::remove_dir_all(&directory).unwrap();

        assert_eq!(workload.topics.names, ["1-topic---16-partitions-x-0", "1-topic---16-partitions-x-1"]);
        let (produce, consume) = (workload.produce.as_ref().unwrap(), workload.consume.unwrap());
        assert_eq!((produce.connections, produce.rate, produce.keys), (4, Some(50_000.0), 10_000));
        assert_eq!((produce.batch_bytes, produce.idempotent, produce.values.bytes()), (1 << 20, true, 100));
        assert_eq!((consume.groups, consume.consumers, consume.backlog_bytes), (3, 2, 0));
        assert_eq!((workload.warmup.as_secs(), workload.length), (30, RunLength::Time(Duration::from_secs(900))));
        workload.check().unwrap();
    }

    #[test]
    fn zero_rate_searches_for_maximum_unless_building_a_backlog() {
        let settings = OpenMessagingWorkload::kafka_driver_settings();
        let read = |text| OpenMessagingWorkload::parse(text).unwrap().workload(&settings, Path::new("."), "x").unwrap();
        let produce = read("producerRate: 0\n").produce.unwrap();
        assert_eq!((produce.rate, produce.searches_rate), (Some(INITIAL_RATE), true));
        let workload = read("producerRate: 0\nconsumerBacklogSizeGB: 2\n");
        let produce = workload.produce.unwrap();
        assert_eq!((produce.rate, produce.searches_rate), (None, false));
        assert_eq!(workload.consume.unwrap().backlog_bytes, 2 << 30);
    }

    #[test]
    fn invalid_file_is_rejected_with_line_number() {
        for (text, expected) in [
            ("topics: 1\nproducerRates: 5\n", "line 2: unknown workload key producerRates"),
            ("", "the workload file is empty"),
            ("# name: x\n\n", "the workload file is empty"),
            ("topics: many\n", "line 1: topics must be a number"),
            ("topics: 1\ntopics: 2\n", "line 2: duplicate key topics"),
            ("name: [a, b]\n", "line 1: a workload file must contain"),
            ("- a\n", "line 1: a workload file must contain"),
            ("name: x\nbacklogDrainRatio: 2\n", "line 2: backlogDrainRatio is not supported"),
            ("messageSize: 0\n", "messageSize must be a number from 1"),
        ] {
            let error = OpenMessagingWorkload::parse(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
