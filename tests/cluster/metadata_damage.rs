//! Damage to the metadata files of a running node, which it repairs from memory.

use std::fs;
use std::path::{Path, PathBuf};

use test_support::supervisor::Supervisor;

use crate::runbook::{
    METADATA_DIR, assert_all_records_readable, assert_exits_with, create_topic_with_records, damage_metadata,
    start_healthy, until_fenced, until_ready,
};

const REPAIRED: &str = "metadata log repaired";

/// Changes a file in place, as a failing disk does.
pub(crate) type Damage = fn(&Path);

pub(crate) const DAMAGES: [Damage; 5] = [
    // The lowest bit would turn formats 4 and 5 into each other, and both are valid.
    |path| overwrite(path, |content| *content.iter_mut().nth_back(1).unwrap() ^= 2),
    |path| overwrite(path, |content| content.truncate(content.len() / 2)),
    |path| overwrite(path, |content| content.fill(0)),
    |path| overwrite(path, Vec::clear),
    |path| fs::remove_file(path).unwrap(),
];

fn overwrite(path: &Path, change: fn(&mut Vec<u8>)) {
    let mut content = fs::read(path).unwrap();
    change(&mut content);
    fs::write(path, content).unwrap();
}

fn newest_file(cluster: &Supervisor, id: i32, extension: &str) -> PathBuf {
    let paths =
        fs::read_dir(cluster.nodes[&id].data_dir.join(METADATA_DIR)).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|found| found == extension)).max().unwrap()
}

async fn until_repaired(cluster: &mut Supervisor, id: i32, count: usize) {
    let is_repaired = async |cluster: &Supervisor| match cluster.nodes[&id].log().matches(REPAIRED).count() {
        found if found >= count => Ok(()),
        found => Err(format!("node {id} has made {found} of {count} repairs")),
    };
    cluster.wait_until("the metadata log is repaired", is_repaired).await;
}

#[tokio::test]
async fn single_node_repairs_its_metadata_log_and_snapshot_while_it_runs() {
    let mut cluster = start_healthy(1).await;
    let cases = ["log", "snapshot"].into_iter().flat_map(|extension| DAMAGES.map(|damage| (extension, damage)));
    for (repairs, (extension, damage)) in (1..).zip(cases) {
        damage(&newest_file(&cluster, 1, extension));
        until_repaired(&mut cluster, 1, repairs).await;
        // After a restart, the log's entries are no longer in memory.
        cluster.node(1).kill();
        cluster.node(1).start();
        assert_all_records_readable(&mut cluster, &["first"]).await;
    }
    assert_eq!(cluster.restarts, 0);
}

#[tokio::test]
async fn damage_just_before_a_shutdown_is_repaired() {
    let mut cluster = start_healthy(1).await;
    let data_dir = cluster.node(1).data_dir.clone();
    fs::remove_dir_all(data_dir.join(METADATA_DIR)).unwrap();
    fs::write(data_dir.join("ottla-format"), "version=7\n").unwrap();
    create_topic_with_records(cluster.node(1), "second");
    cluster.node(1).stop();
    cluster.node(1).start();
    assert_all_records_readable(&mut cluster, &["first", "second"]).await;
    assert_eq!(cluster.restarts, 0);
}

#[tokio::test]
async fn cluster_survives_damage_to_every_running_voters_log() {
    let mut cluster = start_healthy(3).await;
    (1..=3).for_each(|id| drop(damage_metadata(cluster.node(id), "first")));
    create_topic_with_records(cluster.node(1), "second");
    for id in 1..=3 {
        until_repaired(&mut cluster, id, 1).await;
    }
    cluster.kill_all();
    cluster.start_all();
    assert_all_records_readable(&mut cluster, &["first", "second"]).await;
    assert_eq!(cluster.restarts, 0);
}

#[tokio::test]
async fn controller_that_cannot_read_entries_for_a_follower_sends_a_snapshot() {
    let mut cluster = start_healthy(3).await;
    cluster.node(3).stop();
    until_fenced(&mut cluster, 3).await;
    create_topic_with_records(cluster.node(1), "second");
    // Restart the voters, so that they must read the entries that node 3 lacks from their disks.
    (1..=2).for_each(|id| cluster.node(id).kill());
    (1..=2).for_each(|id| cluster.node(id).start());
    for id in 1..=2 {
        until_ready(&mut cluster, id).await;
    }
    (1..=2).for_each(|id| drop(damage_metadata(cluster.node(id), "second")));
    cluster.node(3).start();
    assert_all_records_readable(&mut cluster, &["first", "second"]).await;
    assert_eq!(cluster.restarts, 0);
}

#[tokio::test]
async fn member_tells_a_flipped_format_version_from_a_newer_one() {
    let mut cluster = start_healthy(3).await;
    let path = cluster.node(2).data_dir.join("ottla-format");
    cluster.node(2).stop();
    fs::write(&path, "version=6\n").unwrap();
    assert_exits_with(cluster.node(2), "is in format 6");
    assert_eq!(fs::read_to_string(&path).unwrap(), "version=6\n");
    fs::write(&path, "version=7\n").unwrap();
    cluster.node(2).start();
    assert_all_records_readable(&mut cluster, &["first"]).await;
    assert!(fs::read_to_string(&path).unwrap().starts_with("version=5\n"));
}
