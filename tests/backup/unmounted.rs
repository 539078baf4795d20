//! A bucket in a directory whose volume is unmounted, and mounted again.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use client::Cluster;
use tempfile::TempDir;
use test_support::backup::{TIERED, assert_fails, await_eviction, offset_at, run, wait_until};
use test_support::broker_process::BrokerProcess;
use test_support::topics::create_topic;

use crate::fixture::*;

const VOLUME: &str = "volume";
const MOUNT_POINT: &str = "mount-point";
const REFUSAL: &str = "lacks the newest restore point";

/// The bucket's path is a link, which leads to the volume or to what lies under it.
struct Mount(TempDir);

impl Mount {
    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn show(&self, name: &str) {
        symlink(name, self.path("link")).unwrap();
        fs::rename(self.path("link"), self.path("bucket")).unwrap();
    }
}

/// Starts a broker with an empty tiered topic and a restore point.
async fn start_mounted(settings: &[&str]) -> (Mount, BrokerProcess, Cluster) {
    let mount = Mount(tempfile::tempdir().unwrap());
    [VOLUME, MOUNT_POINT].into_iter().for_each(|name| fs::create_dir(mount.path(name)).unwrap());
    mount.show(VOLUME);
    let (broker, cluster) = start(&format!("file://{}", mount.path("bucket").display()), settings).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    run(&broker.address, "backup now");
    (mount, broker, cluster)
}

/// Like [`start_mounted`], and then exposes the mount point, which is empty or has an older copy of the backup.
async fn start_and_unmount(has_copy: bool) -> (Mount, BrokerProcess, Cluster) {
    let (mount, broker, cluster) = start_mounted(&[]).await;
    if has_copy {
        let copied = Command::new("cp").arg("-aT").args([VOLUME, MOUNT_POINT].map(|name| mount.path(name))).status();
        assert!(copied.unwrap().success());
        run(&broker.address, "backup now");
    }
    mount.show(MOUNT_POINT);
    (mount, broker, cluster)
}

#[tokio::test]
async fn nothing_is_uploaded_or_evicted_while_the_buckets_volume_is_unmounted() {
    let (mount, broker, cluster) = start_mounted(&[]).await;
    produce(&cluster, "events", 0, 0..10).await;
    await_eviction(&broker, "events");
    mount.show(MOUNT_POINT);
    produce(&cluster, "events", 0, 10..20).await;
    broker.await_line(&["ERROR", "cannot upload records", "mounted"]);
    mount.show(VOLUME);
    await_eviction(&broker, "events");
    assert_records(&cluster, "events", 0..20).await;
    assert_eq!(fs::read_dir(mount.path(MOUNT_POINT)).unwrap().count(), 0);
}

#[tokio::test]
async fn slices_that_went_to_the_mount_point_do_not_count_when_the_volume_returns_during_the_upload() {
    // One upload then has several slices, which take two seconds each.
    let settings = ["ottla.memory.limit=32MiB", "remote.log.manager.copy.max.bytes.per.second=1000000"];
    let (mount, broker, cluster) = start_mounted(&settings).await;
    // A link to itself fails every request, which builds up a backlog.
    mount.show("bucket");
    produce(&cluster, "events", 0, 0..600).await;
    let has_slices = |name: &str| mount.path(name).join("slices").exists();
    mount.show(VOLUME);
    wait_until("the upload begins", || has_slices(VOLUME));
    mount.show(MOUNT_POINT);
    wait_until("a slice goes to the mount point, unless a stall of this test has let the upload end", || {
        has_slices(MOUNT_POINT) || offset_at(&broker.address, "events", "latest-tiered") > Some(0)
    });
    mount.show(VOLUME);
    await_eviction(&broker, "events");
    // The restart empties the caches.
    let (_broker, cluster) = connect(broker.restart()).await;
    assert_records(&cluster, "events", 0..600).await;
}

#[tokio::test]
async fn a_mount_point_takes_no_tiered_records_whether_it_is_empty_or_has_an_older_copy() {
    for has_copy in [false, true] {
        let (mount, broker, _) = start_and_unmount(has_copy).await;
        let (broker, cluster) = connect(broker.restart()).await;
        produce(&cluster, "events", 0, 0..200).await;
        assert_fails(&broker.address, "backup now --stall-timeout-ms 1000", REFUSAL);
        mount.show(VOLUME);
        await_eviction(&broker, "events");
        assert_records(&cluster, "events", 0..200).await;
        run(&broker.address, "backup now");
        assert!(!mount.path(MOUNT_POINT).join("slices").exists());
    }
}

#[tokio::test]
async fn a_full_backup_accepts_a_directory_that_has_lost_the_newest_restore_point() {
    for has_copy in [false, true] {
        let (_mount, broker, cluster) = start_and_unmount(has_copy).await;
        produce(&cluster, "events", 0, 0..200).await;
        assert_fails(&broker.address, "backup now --stall-timeout-ms 1000", REFUSAL);
        run(&broker.address, "backup now --full");
        await_eviction(&broker, "events");
        assert_records(&cluster, "events", 0..200).await;
        run(&broker.address, "backup verify");
    }
}
