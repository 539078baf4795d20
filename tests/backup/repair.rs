//! Lost objects of tiered topics.

use archive::{Archive, KeyRing, Manifest, NewBlock, SliceKey};
use bucket::Bucket;
use client::Cluster;
use test_support::backup::{assert_fails, await_eviction, offset_at, run, wait_until};
use test_support::broker_process::BrokerProcess;
use test_support::fake_s3::FakeS3;
use test_support::log_fixture;
use test_support::topics::create_topic;

use crate::fixture::*;

const EVICT: &str = "config set --topic events local.retention.ms=1";

/// Starts a broker whose tiered topic has 300 records in the bucket and on disk.
async fn start_with_both_copies(url: &str, settings: &[&str]) -> (BrokerProcess, Cluster) {
    // Not on the machine's disk, where the broker evicts the records at once if less than 8 GiB is free.
    let (broker, cluster) = start_in(log_fixture::tempdir(), url, settings).await;
    create_topic(&cluster, "events", 1, &[("remote.storage.enable", "true")]).await;
    for first in [0, 150] {
        produce(&cluster, "events", 0, first..first + 150).await;
        run(&broker.address, "backup now");
    }
    (broker, cluster)
}

/// The keys of the slices, by their end and start offsets.
fn slices(store: &FakeS3) -> Vec<(i64, i64, String)> {
    let offsets = |key: String| {
        let offsets = SliceKey::parse(key.strip_prefix("backup/").unwrap()).unwrap().offsets;
        (offsets.end, offsets.start, key)
    };
    let mut slices: Vec<_> = keys(store, "slices").into_iter().map(offsets).collect();
    slices.sort();
    slices
}

#[tokio::test]
async fn the_audit_has_lost_and_resized_objects_uploaded_again() {
    let (store, url) = store();
    let (broker, _) = start_with_both_copies(&url, &[FREQUENT_POINTS, SHORT_RETENTION]).await;
    store.set_object(&first_slice(&store), b"short".to_vec());
    broker.await_line(&["ERROR", "objects of events-0"]);
    broker.await_line(&["uploaded records again", "first=0"]);
    run(&broker.address, EVICT);
    await_eviction(&broker, "events");
    wait_until("the problem ends", || metric(&broker, "ottla_backup_problems") == 0.0);
    let (_broker, cluster) = connect(broker.restart()).await;
    assert_records(&cluster, "events", 0..300).await;
}

#[tokio::test]
async fn a_restarted_broker_evicts_nothing_that_the_bucket_has_lost() {
    let (store, url) = store();
    let (mut broker, _) = start_with_both_copies(&url, &[]).await;
    broker.crash();
    keys(&store, "slices").iter().for_each(|key| store.remove(key));
    let broker = broker.restart_with(&["log.local.retention.ms=1"]);
    await_eviction(&broker, "events");
    // The newest object is a mere manifest, which has a spare.
    store.remove(&slices(&store).pop().unwrap().2);
    let (_broker, cluster) = connect(broker.restart()).await;
    assert_records(&cluster, "events", 0..300).await;
}

#[tokio::test]
async fn a_full_backup_replaces_corrupt_tiered_records_and_fails_for_those_that_are_gone() {
    let (store, url) = store();
    let (broker, cluster) = start_with_both_copies(&url, &[]).await;
    let mut flipped = store.object(&first_slice(&store)).unwrap();
    flipped[1000] ^= 1;
    store.set_object(&first_slice(&store), flipped);
    assert_fails(&broker.address, "backup verify", "events-0, offsets 0 to");
    run(&broker.address, "backup now --full");
    assert!(run(&broker.address, "backup verify").contains("300 records"));

    run(&broker.address, EVICT);
    produce(&cluster, "events", 0, 300..350).await;
    await_eviction(&broker, "events");
    let (_, lost_start, key) = slices(&store).pop().unwrap();
    store.remove(&key);
    let (broker, cluster) = connect(broker.restart()).await;
    assert_fails(&broker.address, "backup now --full", "objects of events-0");
    assert_fails(&broker.address, "backup verify", &format!("events-0, offsets {lost_start} to 349"));
    let (restored, restored_cluster) = start(&url, &[RESTORE]).await;
    for (broker, cluster) in [(&broker, &cluster), (&restored, &restored_cluster)] {
        let consumed = run(&broker.address, &format!("consume events --from-beginning -n {lost_start}"));
        assert_eq!(consumed.lines().count() as i64, lost_start);
        produce(cluster, "events", 0, 350..360).await;
        await_eviction(broker, "events");
        assert_records(cluster, "events", 350..360).await;
    }
}

#[tokio::test]
async fn losing_the_first_object_after_a_restore_loses_no_inherited_record() {
    let (store, url) = store();
    drop(start_with_both_copies(&url, &[]).await);
    let (restored, cluster) = start(&url, &[RESTORE, "log.local.retention.ms=1"]).await;
    produce(&cluster, "events", 0, 300..310).await;
    await_eviction(&restored, "events");
    let (_, lost_start, key) = slices(&store).pop().unwrap();
    store.remove(&key);
    let restarted = restored.restart();
    let consumed = run(&restarted.address, &format!("consume events --from-beginning -n {lost_start}"));
    assert_eq!(consumed.lines().count() as i64, lost_start);
}

#[tokio::test]
async fn a_full_backup_fails_if_it_cannot_replace_a_corrupt_object() {
    let (store, url) = store();
    let (broker, _) = start_with_both_copies(&url, &[]).await;
    let mut flipped = store.object(&first_slice(&store)).unwrap();
    flipped[1000] ^= 1;
    store.set_object(&first_slice(&store), flipped);
    let segment = std::fs::File::options().write(true).open(broker.data_dir().join(format!("events-0/{:020}.log", 0)));
    std::os::unix::fs::FileExt::write_all_at(&segment.unwrap(), b"damage", 1000).unwrap();
    assert_fails(&broker.address, "backup now --full", "ottla: cannot check tiered storage");
}

#[tokio::test]
async fn a_slice_that_was_never_committed_does_not_stand_in_for_a_lost_one() {
    let (store, url) = store();
    let (mut broker, cluster) = start_with_both_copies(&url, &[]).await;
    let (batches, (.., newest)) =
        (fetch(&cluster, 12, &[("events", 0)]).await.remove(0), slices(&store).pop().unwrap());
    broker.crash();
    let newest_content = store.object(&newest).unwrap();
    keys(&store, "slices").iter().for_each(|key| store.remove(key));

    let block = NewBlock::new(0, batches.records.unwrap().chunks().to_vec(), &[]).unwrap();
    let committed = SliceKey::parse(newest.strip_prefix("backup/").unwrap()).unwrap();
    let key = SliceKey { offsets: block.offsets.clone(), ..committed }.to_string();
    let archive = Archive::new(Bucket::in_memory(), KeyRing::default(), 0);
    let object = Manifest::default().append_slice(&mut Default::default(), archive.writer(key.clone()), vec![block], 0);
    archive.put(object).await.unwrap();
    store.set_object(&format!("backup/{key}"), archive.bucket().get(&key, 0..u64::MAX).await.unwrap().to_vec());

    let broker = broker.restart_with(&["log.local.retention.ms=1"]);
    await_eviction(&broker, "events");
    store.set_object(&newest, newest_content);
    let (_broker, cluster) = connect(broker.restart()).await;
    assert_records(&cluster, "events", 0..300).await;
}

#[tokio::test]
async fn retention_by_size_keeps_records_that_were_uploaded_again() {
    let (store, url) = store();
    let (broker, cluster) = start_with_both_copies(&url, &[]).await;
    run(&broker.address, EVICT);
    await_eviction(&broker, "events");
    run(&broker.address, "config set --topic events local.retention.ms=-2");
    produce(&cluster, "events", 0, 300..600).await;
    run(&broker.address, "backup now");
    keys(&store, "slices").iter().for_each(|key| store.remove(key));
    let (broker, cluster) = connect(broker.restart()).await;
    broker.await_line(&["uploaded records again", "last=599"]);
    run(&broker.address, "topic purge events --partition 0 --before 300");
    run(&broker.address, "config set --topic events retention.bytes=1500000");
    wait_until("retention by size applies", || offset_at(&broker.address, "events", "earliest") > Some(300));
    assert_records(&cluster, "events", 450..600).await;
}

#[tokio::test]
async fn a_damaged_read_is_reported_until_its_records_are_no_longer_needed() {
    let (store, url) = store();
    let (broker, _) = start_with_both_copies(&url, &[]).await;
    run(&broker.address, EVICT);
    await_eviction(&broker, "events");
    let (lost_end, _, key) = slices(&store).remove(0);
    store.remove(&key);
    let (broker, cluster) = connect(broker.restart()).await;
    fetch(&cluster, 12, &[("events", 7)]).await;
    broker.await_line(&["ERROR", "events-0 at offset 7"]);
    assert_fails(&broker.address, "doctor", "cannot read from tiered storage");
    run(&broker.address, &format!("topic purge events --partition 0 --before {lost_end}"));
    broker.await_line(&["backup problem resolved", "cannot read from tiered storage"]);
}
