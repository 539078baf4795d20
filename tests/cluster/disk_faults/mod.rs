//! Disk and operator faults on three real nodes, under acks=all load and metadata changes.
//!
//! One node is damaged at a time, and the cluster must heal without an operator before the next fault, so an intact
//! replica always exists. After every fault, `Workload::verify` checks that no acknowledged record or metadata change
//! is lost, that all nodes report the same metadata, and that all replicas are identical and pass their CRCs. No broker
//! may panic.
//!
//! Each seed is one cluster and a few faults (`plan.rs`). The test prints the command that replays a seed: the same
//! faults, though not the same timing. `OTTLA_STEP=n` runs only that fault of the seed, and `OTTLA_CYCLES=n` runs n
//! faults.

mod files;
mod inject;
mod plan;
mod restore_drill;

use std::path::Path;
use std::time::{Duration, Instant};

use fastrand::Rng;
use protocol::ErrorCode;
use test_support::binary_under_test::ottla_path;
use test_support::seeds::env_number;
use test_support::supervisor::Supervisor;
use tokio::task::JoinSet;

use self::inject::FaultInjector;
use self::plan::Step;
use crate::workload::{self, IDLE_TOPIC, Workload, metadata_changes};

const FIRST_SEED: u64 = 1;
const STEPS_PER_SEED: u64 = 6;
/// A run with default options starts no further fault after this time.
const DEFAULT_RUN_DURATION: Duration = Duration::from_secs(60);
/// A run whose seed is a multiple of this first forces a metadata snapshot. Doing so for every seed would take too
/// long.
const SNAPSHOT_SEED_INTERVAL: u64 = 8;
/// The number of metadata changes that forces a snapshot. A node takes one after 10,000 metadata log entries.
const SNAPSHOT_CHANGES: u64 = 10_240;
const SNAPSHOT_CLIENTS: u64 = 32;
/// Broker settings for these tests. The scrub interval is short, because the scrubber must find damage that no client
/// reads, which takes at least 10 s by default. The journal is small, so that it is created soon after each restart.
const DISK_SETTINGS: &[&str] = &["ottla.log.scrub.interval.ms=2000", "ottla.log.journal.bytes=2097152"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cluster_heals_from_disk_and_operator_faults() {
    let (seed, cycles) = (env_number("OTTLA_SEED"), env_number("OTTLA_CYCLES"));
    let deadline = (seed.is_none() && cycles.is_none()).then(|| Instant::now() + DEFAULT_RUN_DURATION);
    let seeds = if deadline.is_some() { usize::MAX } else { cycles.unwrap_or(1).div_ceil(STEPS_PER_SEED) as usize };
    let has_time = || deadline.is_none_or(|deadline| Instant::now() < deadline);
    for seed in (seed.unwrap_or(FIRST_SEED)..).take(seeds).take_while(|_| has_time()) {
        eprintln!("OTTLA_SEED={seed} cargo test --test cluster disk_faults -- --nocapture");
        run_seed(seed, has_time).await;
    }
}

async fn run_seed(seed: u64, has_time: impl Fn() -> bool) {
    let mut rng = Rng::with_seed(seed);
    let mut nodes = Supervisor::new(3, Path::new(ottla_path()), &[&workload::SETTINGS[..], DISK_SETTINGS].concat());
    nodes.start_all();
    let mut workload = Workload::start(&mut nodes, rng.fork()).await;
    if seed.is_multiple_of(SNAPSHOT_SEED_INTERVAL) {
        workload.pause().await;
        fill_metadata_log(&nodes).await;
    }
    let only_step = env_number("OTTLA_STEP");
    for index in (0..STEPS_PER_SEED).take_while(|_| has_time()) {
        let (step, rng) = (Step::draw(seed * STEPS_PER_SEED + index, &mut rng), rng.fork());
        if only_step.is_some_and(|only_step| only_step != index) {
            continue;
        }
        eprintln!("  step {index}: {step:?}");
        let started = Instant::now();
        nodes.nodes.values().for_each(|node| node.annotate_log(&format!("step {index}: {step:?}")));
        FaultInjector { nodes: &mut nodes, workload: &mut workload, rng }.run(&step).await;
        workload.verify(&mut nodes).await;
        eprintln!("    healed; the step took {:.1?}", started.elapsed());
    }
    workload.finish(&mut nodes).await;
}

/// Changes a setting repeatedly, until every node has taken a metadata snapshot.
async fn fill_metadata_log(nodes: &Supervisor) {
    let mut clients = JoinSet::new();
    for client in 0..SNAPSHOT_CLIENTS {
        let address = nodes.nodes[&1].client_address();
        clients.spawn(async move {
            for change in (client..SNAPSHOT_CHANGES).step_by(SNAPSHOT_CLIENTS as usize) {
                assert_eq!(
                    metadata_changes::set_retention_bytes(&address, IDLE_TOPIC, (1 << 30) + change).await,
                    Ok(ErrorCode::NONE)
                );
            }
        });
    }
    clients.join_all().await;
}
