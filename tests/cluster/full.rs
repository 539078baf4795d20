//! One broker's disk fills up while the others have free space.

use std::process::Command;

use client::{OutgoingRecord, Producer};
use protocol::records::Codec;
use tokio::time::Instant;

use crate::broker_process::{DEADLINE, OTTLA};
use crate::faults::{PARTITIONS, TOPIC};
use crate::nodes::{Nodes, create_topic};

const SMALL: i32 = 2;
const DISK_BYTES: usize = 48 << 20;
const RECORD_BYTES: usize = 500_000;
/// Mounts a small, private file system at `log.dirs` and then execs the broker.
const ON_A_SMALL_DISK: &str = r#"
size="$1"; shift
for word; do case "$word" in log.dirs=*) dir="${word#log.dirs=}";; esac; done
mkdir -p "$dir" && mount -t tmpfs -o size="$size" small "$dir" && exec "$@""#;

/// Needs unshare (util-linux) and user namespaces.
fn program(id: i32) -> Command {
    if id != SMALL {
        return Command::new(OTTLA);
    }
    let mut program = Command::new("unshare");
    program.args(["--user", "--map-root-user", "--mount", "sh", "-c", ON_A_SMALL_DISK, "sh"]);
    program.args([&DISK_BYTES.to_string(), OTTLA]);
    program
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_has_no_room_lets_others_lead() {
    let nodes = Nodes::prepared_as(3, program).start_all(3, &["min.insync.replicas=2", "log.segment.bytes=1048576"]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, PARTITIONS, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let mut producer = Producer::idempotent(&cluster, Codec::None).await.unwrap();
    let record = OutgoingRecord { value: Some(vec![b'x'; RECORD_BYTES].into()), ..Default::default() };
    for _ in 0..2 * DISK_BYTES / RECORD_BYTES / PARTITIONS as usize {
        for partition in 0..PARTITIONS {
            let begun = Instant::now();
            while let Err(error) = producer.send(TOPIC, partition, std::slice::from_ref(&record)).await {
                assert!(error.is_retriable() && begun.elapsed() < 2 * DEADLINE, "{TOPIC}-{partition}: {error}");
            }
        }
    }
    nodes.up[&SMALL].await_line(&["WARN", "moved partition leadership to other brokers"]);
    nodes.until(1, TOPIC, |seen| seen.iter().all(|partition| ![SMALL, -1].contains(&partition.leader))).await;
}
