//! Measures the time from restart after a kill to the first acknowledged produce:
//! `cargo bench --profile dist --bench recovery`.
//!
//! The data is written through the broker beforehand. Each output line is a measurement and its target. `-- WORDS`
//! selects benchmarks by name.

#[allow(dead_code, reason = "other measurements use the rest of it")]
mod lines;

use std::fs;
use std::path::Path;
use std::time::Instant;

use client::{Acks, Cluster, Producer};
use lines::{NameFilter, ms};
use protocol::records::Codec;
use test_support::broker_process::BrokerProcess;
use test_support::topics::{create_topic, current_record_of_size};

const MIB: f64 = (1 << 20) as f64;
const TOPIC: &str = "measured";
/// The number of kills and restarts per measurement. The data is written only once, so only the very first restart has
/// to recover freshly written data.
const ROUNDS: usize = 5;
const BATCH_RECORDS: usize = 900;
const RECORD_BYTES: usize = 1000;

fn main() {
    let filter = NameFilter::from_args();
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("the runtime starts");
    runtime.block_on(async {
        if filter.matches("large") {
            measure("1 GB in 10 partitions", 10, 114, BATCH_RECORDS, "300").await;
        }
        if filter.matches("many") {
            measure("1,000 partitions with 100 kB each", 1000, 10, 10, "2000").await;
        }
    });
}

/// Writes `batches` batches of `records` records to each partition, then kills and restarts the broker.
async fn measure(name: &str, partitions: i32, batches: usize, records: usize, target: &str) {
    let mut broker = BrokerProcess::start(&[]);
    fill(&broker.address, partitions, batches, records).await;
    let kinds = [
        ("killed", false, false),
        ("killed, idempotent producer", true, false),
        ("killed, cold page cache", false, true),
    ];
    for (kind, idempotent, cold) in kinds {
        let (mut acknowledged, mut ready, mut resident, mut anonymous) = (vec![], vec![], vec![], vec![]);
        for _ in 0..ROUNDS {
            broker.crash();
            if cold {
                drop_from_cache(&broker.data_dir());
            }
            let started = Instant::now();
            broker = broker.restart();
            ready.push(ms(broker.ready_after));
            let cluster = Cluster::connect(&broker.address, "bench").await.expect("the broker is listening");
            let mut producer = match idempotent {
                true => Producer::idempotent(&cluster, Codec::None).await.expect("a producer id"),
                false => Producer::new(&cluster, Acks::All, Codec::None),
            };
            producer
                .send(TOPIC, partitions - 1, &[current_record_of_size(100)])
                .await
                .expect("the record is acknowledged");
            acknowledged.push(ms(started.elapsed()));
            resident.push(status_mib(&broker, "VmHWM:"));
            anonymous.push(status_mib(&broker, "RssAnon:"));
        }
        report(&format!("{name}, {kind}: first produce"), acknowledged, "ms", target);
        report(&format!("{name}, {kind}: ready"), ready, "ms", "-");
        report(&format!("{name}, {kind}: peak RSS, including mapped files"), resident, "MiB", "-");
        report(&format!("{name}, {kind}: anonymous RSS"), anonymous, "MiB", "-");
    }
    broker.stop();
    let broker = broker.restart();
    report(&format!("{name}, stopped: ready"), vec![ms(broker.ready_after)], "ms", "-");
}

fn report(name: &str, mut values: Vec<f64>, unit: &str, target: &str) {
    let first = values[0];
    values.sort_by(f64::total_cmp);
    let (min, median, max) = (values[0], values[values.len() / 2], values[values.len() - 1]);
    println!("{name:<74} {median:>8.1} {unit:<4} (first {first:.1}, min {min:.1}, max {max:.1}; target {target})");
}

/// Flushes the files under `directory` and evicts them from the page cache, so that reads go to disk.
fn drop_from_cache(directory: &Path) {
    for entry in fs::read_dir(directory).expect("the directory exists").map(|entry| entry.expect("a directory entry")) {
        if entry.file_type().expect("a file type").is_dir() {
            drop_from_cache(&entry.path());
        } else {
            let file = fs::File::open(entry.path()).expect("the file is readable");
            file.sync_all().expect("fsync succeeds");
            rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).expect("fadvise succeeds");
        }
    }
}

/// Reads a field of `/proc/PID/status` and converts it from kB to MiB.
fn status_mib(broker: &BrokerProcess, key: &str) -> f64 {
    let status = fs::read_to_string(format!("/proc/{}/status", broker.pid())).expect("the broker is running");
    let value = status.lines().find_map(|line| line.strip_prefix(key)).expect("the status file has the field");
    value.trim().trim_end_matches(" kB").parse::<f64>().expect("a number") * 1024.0 / MIB
}

async fn fill(address: &str, partitions: i32, batches: usize, records: usize) {
    let cluster = Cluster::connect(address, "bench").await.expect("the broker is listening");
    create_topic(&cluster, TOPIC, partitions, &[]).await;
    let batch = vec![current_record_of_size(RECORD_BYTES); records];
    let mut producer = Producer::new(&cluster, Acks::Leader, Codec::None);
    for _ in 0..batches {
        for partition in 0..partitions {
            producer.send(TOPIC, partition, &batch).await.expect("the record is acknowledged");
        }
    }
}
