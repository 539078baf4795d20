//! Imports a directory that Kafka wrote, and then removes Kafka's files, with power cuts during both.

use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use client::{Cluster, OutgoingRecord, Producer, StartOffset, TopicPartition, fetch_committed, list_offsets};
use protocol::records::{Codec, batches, decompress};
use simos::{Process, Trigger};
use tokio::time::sleep;

use super::node::{Node, spawn_ottla};
use super::recovery::persist;
use super::upgrade::check_batch;
use super::world::World;

const NODE_ID: u8 = 120;
const ARCHIVE: &[u8] = include_bytes!("../../../tools/import/kafka-4.3.1.tar.gz");
/// The others have an open transaction, deleted records, or are compacted.
const CHECKED_TOPICS: [&str; 2] = ["codecs", "live"];

type Files = Vec<(PathBuf, Vec<u8>)>;

pub(super) async fn move_from_kafka(world: &World) {
    let dir = Path::new(world.plan.log_dirs[0]);
    let files = read_archive(dir).expect("cannot read Kafka's directory");
    let write_all = || {
        for (path, content) in &files {
            fs::create_dir_all(path.parent().unwrap_or(dir)).and_then(|()| fs::write(path, content))?;
        }
        Ok(rustix::fs::syncfs(fs::File::open(dir)?)?)
    };
    // The sample has ACLs, and the simulation's clients do not log in.
    let settings = "--set node.id=1 --set ottla.import.kafka=true --set ottla.disabled.protections=acls";
    let arguments = format!("{settings} --set log.dirs={}", dir.display());
    let node = world.start_node(NODE_ID, write_all, &arguments);
    for _ in 0..world.number(1..4) {
        cut_power(world, &node, node.process()).await;
    }
    let written = persist(world, "writing after the import", async || {
        let cluster = Cluster::connect(&world.plan.address(NODE_ID), "test").await?;
        let record = OutgoingRecord { timestamp_ms: client::now_ms(), ..OutgoingRecord::default() };
        Producer::idempotent(&cluster, Codec::None).await?.send("live", 0, &[record]).await
    });
    let end_offset = written.await.base_offset + 1;
    check(world, &files, end_offset).await;
    let is_changed = |(path, content): &&(PathBuf, Vec<u8>)| fs::read(path).ok().as_ref() != Some(content);
    if let Some((path, _)) = node.machine.tamper(|| files.iter().find(is_changed)) {
        simos::fail(&format!("the import has changed Kafka's {}", path.display()));
    }

    let line = format!("import kafka {} --remove-source", dir.display());
    cut_power(world, &node, spawn_ottla(node.machine, "operator", &line)).await;
    check(world, &files, end_offset).await;
    if let Err(output) = world.command_on(node.machine, &line).await {
        simos::fail(&format!("Kafka's files cannot be removed: {output}"));
    }
    drop(node.crash(true));
    check(world, &files, end_offset).await;
    node.retire();
}

fn read_archive(dir: &Path) -> io::Result<Files> {
    let (archive, mut files) = (decompress(Codec::Gzip, ARCHIVE, 1 << 28).map_err(io::Error::other)?, Vec::new());
    for entry in tar::Archive::new(&archive[..]).entries()? {
        let (mut entry, mut content) = (entry?, Vec::new());
        entry.read_to_end(&mut content)?;
        let Ok(path) = entry.path()?.strip_prefix("data").map(|path| dir.join(path)) else { continue };
        files.extend(entry.header().entry_type().is_file().then_some((path, content)));
    }
    Ok(files)
}

/// Cuts the power in the middle of what `process` does, and waits until the broker has been started again.
async fn cut_power(world: &World, node: &Node, process: Process) {
    let trigger = if world.one_in(2) { Trigger::DiskWrite } else { Trigger::Rename };
    process.pause_after(trigger, 1 + world.magnitude(400) as u32);
    sleep(Duration::from_secs(2)).await;
    eprintln!("FAULT PowerCut of node {}", node.id);
    node.machine.cut_power();
    while !node.is_running() {
        sleep(Duration::from_millis(1)).await;
    }
}

async fn check(world: &World, files: &Files, end_offset: i64) {
    persist(world, "reading the imported records", async || {
        let cluster = Cluster::connect(&world.plan.address(NODE_ID), "test").await?;
        for partition in CHECKED_TOPICS.map(|topic| TopicPartition::new(topic, 0)) {
            let is_segment = |path: &Path| {
                path.extension().is_some_and(|kind| kind == "log")
                    && path.parent().is_some_and(|dir| dir.ends_with(partition.to_string()))
            };
            let segments = files.iter().filter(|(path, _)| is_segment(path));
            for batch in segments.flat_map(|(_, content)| batches(content).flatten()) {
                check_batch(&cluster, &partition, batch.last_offset(), batch.crc(), "Kafka's directory").await?;
            }
        }
        let live = [TopicPartition::new("live", 0)];
        let found_end = list_offsets(&cluster, &live, StartOffset::Latest).await?[&live[0]];
        let offsets = fetch_committed(&cluster, "billing", None).await?;
        if found_end != end_offset || offsets.is_empty() {
            simos::fail(&format!(
                "after the import, live-0 ends at {found_end} of {end_offset}, with offsets {offsets:?}"
            ));
        }
        Ok(())
    })
    .await;
}
