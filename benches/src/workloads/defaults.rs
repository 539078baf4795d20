//! The `defaults` workload group: the performance that users of common clients get without changing a setting.
//!
//! The Dapr workloads use the load generator to imitate Sarama, Dapr's Kafka client, at Dapr's default `version` of
//! 2.0.0. Running Sarama itself would take CPU from the broker on the same machine.

use client::Acks;
use loadgen::{ConsumerSettings, FetchSettings, ProducerSettings};
use protocol::records::Codec;

use super::builders::{benchmark, catch_up, produce};
use super::clusters::replicated;
use super::{
    Benchmark, CLUSTER_SNAPPY, DAPR_CATCH_UP, DAPR_PRODUCE, DURABLE_1_PRODUCER, DURABLE_4_PRODUCERS,
    DURABLE_16_PRODUCERS, FETCH_V11_CATCH_UP, Group, IN_CGROUP, JAVA_PACED, JAVA_PRODUCE, JAVA_PRODUCE_WIDE, Kind,
    LIBRDKAFKA_CONSUME,
};
use crate::drivers::{DriverJob, Task, Tool};
use crate::load_builders::{KIB, produce_only, producers};

/// Workloads that are defined in other workload groups but also belong to `defaults`.
pub(super) const SHARED: [&str; 6] =
    [DURABLE_1_PRODUCER, DURABLE_4_PRODUCERS, DURABLE_16_PRODUCERS, JAVA_PRODUCE, JAVA_PACED, LIBRDKAFKA_CONSUME];

const DAPR_PRODUCE_VERSION: i16 = 6;
const DAPR_FETCH_VERSION: i16 = 8;

/// Returns the workloads that belong only to the `defaults` workload group.
pub(super) fn benchmarks(seconds: f64) -> Vec<Benchmark> {
    let task = Task::Produce { value_bytes: 1024, acks: "all", seconds, rate: None };
    let snappy = ProducerSettings { codec: Codec::Snappy, ..producers(4, 100, 64 * KIB, Acks::All) };
    let in_cgroup = produce_only(12, producers(1, KIB, 16 * KIB, Acks::All), seconds);
    let benchmarks = [
        benchmark(JAVA_PRODUCE_WIDE, Kind::Driver(DriverJob { tool: Tool::JavaTools, task, partitions: 200 })),
        sessionless_catch_up(DAPR_CATCH_UP, DAPR_FETCH_VERSION, seconds),
        sessionless_catch_up(FETCH_V11_CATCH_UP, 11, seconds),
        // One partition, as an auto-created topic has.
        produce(DAPR_PRODUCE, 1, dapr_publishers(1), seconds),
        benchmark(CLUSTER_SNAPPY, replicated(24, snappy, seconds)),
        Benchmark { needs_restart: true, ..benchmark(IN_CGROUP, Kind::InCgroup(Box::new(in_cgroup))) },
    ];
    benchmarks.into_iter().map(|benchmark| Benchmark { group: Group::Defaults, ..benchmark }).collect()
}

/// Imitates Dapr with one request in flight, because it waits for each event's acknowledgement.
pub(super) fn dapr_publishers(count: usize) -> ProducerSettings {
    ProducerSettings { in_flight: 1, max_version: Some(DAPR_PRODUCE_VERSION), ..producers(count, KIB, 1, Acks::All) }
}

/// A workload in which two consumers read one partition each, 1 MiB per request and without a fetch session, as Sarama
/// does. Callers vary only the Fetch version, so that their results can be compared.
fn sessionless_catch_up(name: &str, version: i16, seconds: f64) -> Benchmark {
    let fetch_settings = FetchSettings {
        partition_max_bytes: 1 << 20,
        max_version: Some(version),
        uses_session: false,
        ..FetchSettings::default()
    };
    let mut benchmark = catch_up(name, 1, 2, seconds);
    if let Kind::CatchUp { read, .. } = &mut benchmark.kind {
        read.consume = read.consume.map(|consume| ConsumerSettings { consumers: 2, fetch_settings, ..consume });
    }
    benchmark
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::net::TcpListener;
    use std::time::Duration;

    use loadgen::RunLength;

    use super::*;
    use crate::contender::Contender;
    use crate::{baseline, workloads};

    fn named(name: &str) -> Benchmark {
        workloads::benchmarks(1.0).into_iter().find(|benchmark| benchmark.name == name).unwrap()
    }

    #[test]
    fn group_includes_shared_workloads_and_each_name_selects_one() {
        let all = workloads::benchmarks(1.0);
        let group: Vec<&Benchmark> = all.iter().filter(|benchmark| benchmark.matches("defaults")).collect();
        assert_eq!(group.len(), SHARED.len() + benchmarks(1.0).len());
        for member in group {
            assert_eq!(all.iter().filter(|benchmark| benchmark.matches(&member.name)).count(), 1, "{}", member.name);
        }
    }

    #[test]
    fn only_ottla_runs_in_the_cgroup() {
        let benchmark = named(IN_CGROUP);
        let contenders: Vec<Contender> =
            Contender::ALL.into_iter().filter(|contender| benchmark.applies_to(*contender)).collect();
        assert_eq!(contenders, [Contender::Ottla]);
    }

    #[tokio::test]
    async fn baseline_serves_a_whole_backlog_with_old_fetch_versions() {
        const RECORDS: u64 = 5000;
        for name in [DAPR_CATCH_UP, FETCH_V11_CATCH_UP] {
            let directory = tempfile::tempdir().unwrap();
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let (address, data) = (listener.local_addr().unwrap().to_string(), directory.path().to_owned());
            std::thread::spawn(move || baseline::accept(&listener, &data, None, None));
            let Kind::CatchUp { mut backlog, mut read, .. } = named(name).kind else { panic!("{name} reads nothing") };
            backlog.length = RunLength::Records(RECORDS);
            read.warmup = Duration::ZERO;
            read.length = RunLength::Everything;
            read.consume.as_mut().unwrap().repeats = false;

            loadgen::run(&address, &backlog, &mut |_| (), pending()).await.unwrap();
            let consumed = loadgen::run(&address, &read, &mut |_| (), pending()).await.unwrap().consumed.unwrap();
            assert_eq!((consumed.records_with_warmup, consumed.error_count()), (RECORDS, 0), "{name}");
        }
    }
}
