//! Scaling workloads: the same load with increasing partitions, connections or data.
//!
//! Each step uses a newly started contender, so that earlier steps do not affect its memory.

use std::time::Duration;

use client::Acks;
use loadgen::ProducerSettings;

use super::builders::{benchmark, catch_up_with_backlog, produce};
use super::{Benchmark, Group, Kind};
use crate::load_builders::{KIB, TOPIC_NAME, producers};
use crate::number_format::format_count;

const PARTITIONS: [i32; 5] = [1, 10, 100, 1000, 10_000];
const CONNECTIONS: [usize; 4] = [1, 16, 200, 2000];
const BACKLOG_GIGABYTES: [u32; 3] = [1, 3, 10];
const LOGS_GIGABYTES: [u32; 3] = [1, 10, 100];
/// Fixed partition and connection counts, used while the other dimension varies.
const FEW_PARTITIONS: i32 = 12;
const FEW_CONNECTIONS: usize = 4;
/// Apache Kafka cannot create more than 9,999 partitions at once, so larger counts are split across topics.
const TOPIC_PARTITIONS_MAX: i32 = 5000;
/// Extra warm-up per partition, so that each gets its first batch (which creates its files) before the measurement.
const WARM_UP_PER_PARTITION: Duration = Duration::from_millis(2);

pub(super) fn benchmarks(seconds: f64) -> Vec<Benchmark> {
    let over_partitions = PARTITIONS.into_iter().map(|partitions| partitions_benchmark(partitions, seconds));
    let over_connections = CONNECTIONS.into_iter().map(|connections| {
        let name = format!("produce 16 KB batches, acks=1, {} connections", format_count(connections));
        let producers = ProducerSettings { in_flight: 1, ..producers(connections, KIB, 16 * KIB, Acks::Leader) };
        scaling_step(produce(&name, FEW_PARTITIONS, producers, seconds))
    });
    let over_backlogs = BACKLOG_GIGABYTES.into_iter().map(|gigabytes| {
        let name = format!("repeated read, {gigabytes} GB of backlog");
        scaling_step(catch_up_with_backlog(&name, u64::from(gigabytes) * 1_000_000_000, 1, 1, seconds))
    });
    let over_logs = LOGS_GIGABYTES.into_iter().map(|gigabytes| {
        scaling_step(benchmark(&format!("restart after a kill, {gigabytes} GB of logs"), Kind::Restart { gigabytes }))
    });
    over_partitions.chain(over_connections).chain(over_backlogs).chain(over_logs).collect()
}

fn partitions_benchmark(partitions: i32, seconds: f64) -> Benchmark {
    let name =
        format!("produce 16 KB batches, acks=1, {} partitions", format_count(partitions.unsigned_abs() as usize));
    let topics = partitions.unsigned_abs().div_ceil(TOPIC_PARTITIONS_MAX.unsigned_abs()) as usize;
    let writers = producers(FEW_CONNECTIONS / topics, KIB, 16 * KIB, Acks::Leader);
    let mut step = scaling_step(produce(&name, partitions / topics as i32, writers, seconds));
    if let Kind::Load(workload) = &mut step.kind {
        workload.topics.names = (0..topics).map(|number| format!("{TOPIC_NAME}-{number}")).collect();
        workload.warmup += WARM_UP_PER_PARTITION * partitions.unsigned_abs();
    }
    step
}

fn scaling_step(step: Benchmark) -> Benchmark {
    Benchmark { group: Group::Scaling, needs_restart: true, ..step }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_match_their_partition_and_connection_counts() {
        let sizes: Vec<(usize, usize)> = benchmarks(1.0)
            .iter()
            .filter(|step| !step.name.contains("GB"))
            .map(|step| {
                let Kind::Load(workload) = &step.kind else { panic!("{} is not a load benchmark", step.name) };
                let (topics, create) = (workload.topics.names.len(), workload.topics.create.as_ref().unwrap());
                let connections = workload.produce.as_ref().unwrap().connections;
                assert!(create.partitions <= TOPIC_PARTITIONS_MAX);
                (topics * create.partitions as usize, topics * connections)
            })
            .collect();
        let partitions = PARTITIONS.map(|partitions| (partitions as usize, FEW_CONNECTIONS));
        let connections = CONNECTIONS.map(|connections| (FEW_PARTITIONS as usize, connections));
        assert_eq!(sizes, [&partitions[..], &connections[..]].concat());
    }
}
