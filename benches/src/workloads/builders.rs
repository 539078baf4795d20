//! Building blocks for workloads: producers, consumers, topics and durations.

use std::time::Duration;

use client::Acks;
use load::{
    ConsumerSettings, FetchSettings, NewTopic, ProducerSettings, RunLength, StartPosition, Topics, Values, Workload,
};
use protocol::records::Codec;

use super::{Benchmark, Group, KIB, Kind};

/// The topic name that workloads use.
pub(crate) const TOPIC_NAME: &str = "bench";

/// Backlog sizes for reads from the page cache and from disk.
const WARM_BYTES: u64 = 1 << 29;
const COLD_BYTES: u64 = 1 << 30;

/// Unthrottled producers of pre-encoded batches.
pub(super) fn producers(connections: usize, value_bytes: usize, batch_bytes: usize, acks: Acks) -> ProducerSettings {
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
    }
}

/// Consumers that read whole batches from manually assigned partitions.
pub(super) fn consumers_from(groups: usize, start: StartPosition) -> ConsumerSettings {
    ConsumerSettings {
        groups,
        consumers: 1,
        start,
        joins_group: false,
        fetching: FetchSettings::default(),
        backlog_bytes: 0,
        repeats: false,
    }
}

fn topic(partitions: i32) -> Topics {
    let create = NewTopic { partitions, replication_factor: 1, settings: Vec::new() };
    Topics { names: vec![TOPIC_NAME.to_owned()], create: Some(create), keep: false }
}

/// Runs for `seconds` after a warm-up of half that time, the minimum for a JVM.
fn timed(partitions: i32, seconds: f64) -> Workload {
    let length = Duration::from_secs_f64(seconds);
    Workload {
        topics: topic(partitions),
        produce: None,
        consume: None,
        warmup: length / 2,
        length: RunLength::Time(length),
    }
}

/// A workload in the `Records` group that does not run by default.
pub(super) fn benchmark(name: &str, kind: Kind) -> Benchmark {
    Benchmark { name: name.to_owned(), group: Group::Records, kind, is_core: false, needs_restart: false }
}

/// Marks a workload to run by default.
pub(super) fn core(benchmark: Benchmark) -> Benchmark {
    Benchmark { is_core: true, ..benchmark }
}

pub(super) fn produce(name: &str, partitions: i32, produce: ProducerSettings, seconds: f64) -> Benchmark {
    benchmark(name, Kind::Load(Box::new(produce_only(partitions, produce, seconds))))
}

/// A produce-only workload.
pub(super) fn produce_only(partitions: i32, produce: ProducerSettings, seconds: f64) -> Workload {
    Workload { produce: Some(produce), ..timed(partitions, seconds) }
}

pub(super) fn end_to_end(
    name: &str,
    partitions: i32,
    from: ProducerSettings,
    to: ConsumerSettings,
    seconds: f64,
) -> Benchmark {
    let workload = Workload { produce: Some(from), consume: Some(to), ..timed(partitions, seconds) };
    benchmark(name, Kind::Load(Box::new(workload)))
}

/// Produces `bytes` bytes in 64 KB batches to 12 partitions and keeps the topic.
pub(crate) fn backlog(bytes: u64) -> Workload {
    backlog_across(bytes, 12)
}

fn backlog_across(bytes: u64, partitions: i32) -> Workload {
    Workload {
        topics: Topics { keep: true, ..topic(partitions) },
        produce: Some(producers(4, KIB, 64 * KIB, Acks::Leader)),
        warmup: Duration::ZERO,
        length: RunLength::Records(bytes / KIB as u64),
        ..timed(partitions, 1.0)
    }
}

/// Consumers repeatedly read a cached backlog from start to end for `seconds`.
pub(super) fn catch_up(name: &str, consumers_and_partitions: (usize, i32), seconds: f64) -> Benchmark {
    catch_up_with_backlog(name, WARM_BYTES, consumers_and_partitions, seconds)
}

/// Like `catch_up`, with a backlog of `bytes` bytes.
pub(super) fn catch_up_with_backlog(
    name: &str,
    bytes: u64,
    (consumers, partitions): (usize, i32),
    seconds: f64,
) -> Benchmark {
    let (backlog, read) = backlog_and_read(backlog_across(bytes, partitions), consumers);
    let Workload { warmup, length, .. } = timed(partitions, seconds);
    let consume = read.consume.map(|consume| ConsumerSettings { repeats: true, ..consume });
    benchmark(
        name,
        Kind::CatchUp { backlog, read: Box::new(Workload { consume, warmup, length, ..*read }), cold: false },
    )
}

/// Consumers read a backlog once from disk.
pub(super) fn cold_catch_up(name: &str, (consumers, partitions): (usize, i32)) -> Benchmark {
    let (backlog, read) = backlog_and_read(backlog_across(COLD_BYTES, partitions), consumers);
    benchmark(name, Kind::CatchUp { backlog, read, cold: true })
}

/// Returns the workload that produces a backlog and one in which each consumer reads all of it once.
fn backlog_and_read(backlog: Workload, consumers: usize) -> (Box<Workload>, Box<Workload>) {
    let read = Box::new(Workload {
        topics: Topics { create: None, ..backlog.topics.clone() },
        produce: None,
        consume: Some(consumers_from(consumers, StartPosition::Earliest)),
        warmup: Duration::ZERO,
        length: RunLength::Everything,
    });
    (Box::new(backlog), read)
}

pub(super) fn scenario(name: &str, kind: Kind) -> Benchmark {
    Benchmark { group: Group::Scenarios, ..benchmark(name, kind) }
}
