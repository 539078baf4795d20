//! Three-broker workloads, with replication factor 3 and `min.insync.replicas=2`.

use client::Acks;
use loadgen::{ProducerSettings, Workload};

use super::builders::benchmark;
use super::{Benchmark, CLUSTER_LARGE, Group, Kind};
use crate::clusters::{ClusterBench, Fault};
use crate::contender::BROKER_IDS;
use crate::load_builders::{KIB, produce_only, producers};

const PARTITIONS: i32 = 12;

pub(super) fn benchmarks(seconds: f64) -> Vec<Benchmark> {
    let unthrottled = producers(4, KIB, 64 * KIB, Acks::All);
    let paced = ProducerSettings { rate: Some(10_000.0), pre_encoded: false, ..producers(1, KIB, 16 * KIB, Acks::All) };
    let on_cluster =
        |name: &str, bench| Benchmark { group: Group::Clusters, ..benchmark(&format!("three brokers, {name}"), bench) };
    let fresh = |name, bench| Benchmark { needs_restart: true, ..on_cluster(name, Kind::Cluster(bench)) };
    let fault = |name, fault| fresh(name, ClusterBench::Fault(fault));
    vec![
        fresh("idle", ClusterBench::Idle),
        Benchmark { group: Group::Clusters, ..benchmark(CLUSTER_LARGE, replicated(PARTITIONS, unthrottled, seconds)) },
        on_cluster("produce 10,000 records/s of 1 KB", replicated(PARTITIONS, paced, 2.0 * seconds)),
        fault("failover after a leader is killed", Fault::LeaderKilled),
        fault("failover after the controller is killed", Fault::ControllerKilled),
        fault("failover after a broker freezes (SIGSTOP)", Fault::Paused),
        fault("rolling restart", Fault::RollingRestart),
    ]
}

pub(super) fn replicated(partitions: i32, producers: ProducerSettings, seconds: f64) -> Kind {
    Kind::Cluster(ClusterBench::Load(Box::new(replicated_workload(partitions, producers, seconds))))
}

pub(super) fn replicated_workload(partitions: i32, producers: ProducerSettings, seconds: f64) -> Workload {
    let mut workload = produce_only(partitions, producers, seconds);
    if let Some(create) = &mut workload.topics.create {
        create.replication_factor = BROKER_IDS.len() as i16;
        create.settings = vec![("min.insync.replicas".to_owned(), "2".to_owned())];
    }
    workload
}
