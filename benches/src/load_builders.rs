//! Building blocks for the traffic that the `loadgen` crate generates: producers, consumers, topics and durations.

use std::time::Duration;

use client::Acks;
use loadgen::{
    ConsumerSettings, FetchSettings, NewTopic, ProducerSettings, RunLength, StartPosition, Topics, Values, Workload,
};
use protocol::records::Codec;

/// The topic name that workloads use.
pub(crate) const TOPIC_NAME: &str = "bench";
pub(crate) const KIB: usize = 1024;

/// Unthrottled producers of pre-encoded batches.
pub(crate) fn producers(connections: usize, value_bytes: usize, batch_bytes: usize, acks: Acks) -> ProducerSettings {
    ProducerSettings {
        connections,
        values: Values::random(value_bytes, 0.5),
        keys: 0,
        batch_bytes,
        linger: Duration::ZERO,
        acks,
        codec: Codec::None,
        idempotent: false,
        rate: None,
        searches_rate: false,
        in_flight: 5,
        pre_encoded: true,
        max_version: None,
    }
}

/// Consumers that read whole batches from manually assigned partitions.
pub(crate) fn consumers_from(groups: usize, start: StartPosition) -> ConsumerSettings {
    ConsumerSettings {
        groups,
        consumers: 1,
        start,
        joins_group: false,
        fetch_settings: FetchSettings::default(),
        backlog_bytes: 0,
        repeats: false,
    }
}

fn topic(partitions: i32) -> Topics {
    let create = NewTopic { partitions, replication_factor: 1, settings: Vec::new() };
    Topics { names: vec![TOPIC_NAME.to_owned()], create: Some(create), keep: false }
}

/// A workload that runs for `seconds` after a warm-up of half that time. A JVM broker needs at least that much warm-up.
pub(crate) fn timed(partitions: i32, seconds: f64) -> Workload {
    let length = Duration::from_secs_f64(seconds);
    Workload {
        topics: topic(partitions),
        produce: None,
        consume: None,
        warmup: length / 2,
        length: RunLength::Time(length),
    }
}

/// A produce-only workload.
pub(crate) fn produce_only(partitions: i32, produce: ProducerSettings, seconds: f64) -> Workload {
    Workload { produce: Some(produce), ..timed(partitions, seconds) }
}

/// Produces `bytes` bytes in 64 KB batches to 12 partitions and keeps the topic.
pub(crate) fn backlog(bytes: u64) -> Workload {
    backlog_across(bytes, 12)
}

/// Like [`backlog`], with `partitions` partitions.
pub(crate) fn backlog_across(bytes: u64, partitions: i32) -> Workload {
    Workload {
        topics: Topics { keep: true, ..topic(partitions) },
        produce: Some(producers(4, KIB, 64 * KIB, Acks::Leader)),
        warmup: Duration::ZERO,
        length: RunLength::Records(bytes / KIB as u64),
        ..timed(partitions, 1.0)
    }
}
