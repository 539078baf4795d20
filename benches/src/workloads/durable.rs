//! The `durable` workload group: what an acknowledgement costs beyond its flush. It also runs against a flushing Kafka and the
//! flushing sink, so that the disk accounts for no difference.

use std::time::Duration;

use client::Acks;
use loadgen::{ProducerSettings, Workload};

use super::builders::{benchmark, produce};
use super::clusters::replicated_workload;
use super::defaults::dapr_publishers;
use super::{
    Benchmark, DAPR_PRODUCE, DAPR_PRODUCE_MANY, DURABLE_1_PRODUCER, DURABLE_4_PRODUCERS, DURABLE_16_PRODUCERS, Group,
    JAVA_PACED, JAVA_PRODUCE, Kind, PACED_PRODUCE, SLOW_DISK, SLOW_DISK_CLUSTER, SMALL_RECORDS,
};
use crate::load_builders::{KIB, produce_only, producers};

/// Workloads that are defined in other workload groups but also belong to `durable`.
pub(super) const SHARED: [&str; 7] = [
    DAPR_PRODUCE,
    DURABLE_1_PRODUCER,
    DURABLE_4_PRODUCERS,
    DURABLE_16_PRODUCERS,
    JAVA_PRODUCE,
    JAVA_PACED,
    SMALL_RECORDS,
];

/// A new broker needs about this long to create its journal on the slow disk.
const SLOW_DISK_WARM_UP: Duration = Duration::from_secs(3);

/// Returns the workloads that belong only to the `durable` workload group.
pub(super) fn benchmarks(seconds: f64) -> Vec<Benchmark> {
    let paced = ProducerSettings { rate: Some(10_000.0), ..producers(1, KIB, 16 * KIB, Acks::All) };
    let on_slow_disk = |name, workload| Benchmark {
        needs_restart: true,
        ..benchmark(name, Kind::SlowDisk(Box::new(Workload { warmup: SLOW_DISK_WARM_UP, ..workload })))
    };
    let benchmarks = [
        produce(DAPR_PRODUCE_MANY, 1, dapr_publishers(16), seconds),
        produce(PACED_PRODUCE, 12, paced, 2.0 * seconds),
        on_slow_disk(SLOW_DISK, produce_only(1, dapr_publishers(1), seconds)),
        on_slow_disk(SLOW_DISK_CLUSTER, replicated_workload(1, dapr_publishers(1), seconds)),
    ];
    benchmarks.into_iter().map(|benchmark| Benchmark { group: Group::Durable, ..benchmark }).collect()
}
