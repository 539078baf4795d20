//! Constructors for the named workloads in `workloads/mod.rs`.

use std::time::Duration;

use loadgen::{ConsumerSettings, ProducerSettings, RunLength, StartPosition, Topics, Workload};

use super::{Benchmark, Group, Kind};
use crate::load_builders::{backlog_across, consumers_from, produce_only, timed};
use crate::share_groups::{self, ShareBench};

/// Backlog sizes for reads from the page cache and from disk.
const WARM_BYTES: u64 = 1 << 29;
const COLD_BYTES: u64 = 1 << 30;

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

pub(super) fn end_to_end(
    name: &str,
    partitions: i32,
    producers: ProducerSettings,
    consumers: ConsumerSettings,
    seconds: f64,
) -> Benchmark {
    let workload = Workload { produce: Some(producers), consume: Some(consumers), ..timed(partitions, seconds) };
    benchmark(name, Kind::Load(Box::new(workload)))
}

/// Consumers repeatedly read a cached backlog from start to end for `seconds`.
pub(super) fn catch_up(name: &str, consumers: usize, partitions: i32, seconds: f64) -> Benchmark {
    catch_up_with_backlog(name, WARM_BYTES, consumers, partitions, seconds)
}

/// Like `catch_up`, with a backlog of `bytes` bytes.
pub(super) fn catch_up_with_backlog(
    name: &str,
    bytes: u64,
    consumers: usize,
    partitions: i32,
    seconds: f64,
) -> Benchmark {
    let (backlog, read) = backlog_and_read(backlog_across(bytes, partitions), consumers);
    benchmark(name, Kind::CatchUp { backlog, read: repeated(*read, seconds), cold: false })
}

/// The members of a share group repeatedly read a cached backlog on one partition for `seconds`.
pub(super) fn share_group(name: &str, members: usize, max_records: i32, seconds: f64) -> Benchmark {
    let (backlog, read) = backlog_and_read(backlog_across(share_groups::BACKLOG_BYTES, 1), 1);
    let plain = repeated(*read, seconds / 2.0);
    benchmark(name, Kind::ShareGroup(ShareBench { members, max_records, seconds, backlog, plain }))
}

/// Makes the consumers of `read` start over at the end, for `seconds`.
fn repeated(read: Workload, seconds: f64) -> Box<Workload> {
    let Workload { warmup, length, .. } = timed(1, seconds);
    let consume = read.consume.map(|consume| ConsumerSettings { repeats: true, ..consume });
    Box::new(Workload { consume, warmup, length, ..read })
}

/// Consumers read a backlog once from disk.
pub(super) fn cold_catch_up(name: &str, consumers: usize, partitions: i32) -> Benchmark {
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
