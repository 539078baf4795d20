//! Measures how soon a test can use `ottla dev`: `cargo bench --profile dist --bench dev`.
//!
//! Each output line is a median with its target. The time starts before the process does, and includes creating a topic.

mod lines;

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use client::{Acks, Cluster, GroupConfig, GroupConsumer, Producer, StartOffset};
use lines::{NameFilter, ms, report};
use protocol::records::Codec;
use test_support::binary_under_test::{interrupt, ottla};
use test_support::topics::current_record_of_size;

const ROUNDS: usize = 21;
const AT_ONCE: usize = 20;

fn main() {
    let filter = NameFilter::from_args();
    for (name, nodes, target_ms) in [("one node", 1, "50"), ("three nodes", 3, "300")] {
        if filter.matches(name) {
            let (records, groups) = (0..ROUNDS).map(|_| stop(measure(nodes))).unzip();
            report(&format!("{name}: first acknowledged record"), records, "ms", target_ms);
            report(&format!("{name}: a new group's first record"), groups, "ms", "100");
        }
    }
    if filter.matches("twenty") {
        let threads: Vec<_> = (0..AT_ONCE).map(|_| std::thread::spawn(|| measure(1))).collect();
        let running: Vec<_> = threads.into_iter().map(|thread| thread.join().expect("no cluster fails")).collect();
        let records = running.into_iter().map(|cluster| stop(cluster).0).collect();
        report("twenty at once: first acknowledged record", records, "ms", "no failure");
    }
}

/// Returns the running cluster, the milliseconds to its first acknowledged record, and from then to a new group's first record.
fn measure(nodes: u32) -> (Child, (f64, f64)) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("the runtime starts");
    let (mut command, mut line, started) = (ottla(), String::new(), Instant::now());
    command
        .args(["dev", "--topic", "orders", "--nodes", &nodes.to_string()])
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut process = command.spawn().expect("the binary runs");
    BufReader::new(process.stdout.take().expect("stdout is piped")).read_line(&mut line).expect("stdout is readable");
    let description: serde_json::Value = serde_json::from_str(&line).expect("the cluster starts");
    let bootstrap = description["bootstrap_servers"].as_str().expect("the line has the addresses");
    let times = runtime.block_on(async {
        let cluster = Cluster::connect(bootstrap, "bench").await.expect("the cluster responds");
        let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
        producer.send("orders", 0, &[current_record_of_size(100)]).await.expect("the record is acknowledged");
        let acknowledged = started.elapsed();
        let config = GroupConfig { start: StartOffset::Earliest, ..GroupConfig::new("new", &["orders"]) };
        let record = GroupConsumer::new(&cluster, config).next(Duration::from_secs(30)).await;
        record.expect("the group works").expect("the record arrives");
        (ms(acknowledged), ms(started.elapsed() - acknowledged))
    });
    (process, times)
}

fn stop<T>((mut process, result): (Child, T)) -> T {
    interrupt(&process);
    process.wait().expect("the process exits");
    result
}
