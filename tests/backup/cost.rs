//! The number of requests follows the bytes, not the partitions.

use test_support::backup::{run, run_with_input};
use test_support::topics::create_topic;

use crate::fixture::*;

#[tokio::test]
async fn small_records_in_many_partitions_are_restored_with_few_requests() {
    let (_store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 100, &[]).await;
    let keyed: String = (0..500).map(|key| format!("{key}:value\n")).collect();
    for _ in 0..5 {
        run_with_input(
            &broker.address,
            "kafka-console-producer --topic orders --reader-property parse.key=true --reader-property key.separator=:",
            &keyed,
        );
        run(&broker.address, "backup now");
    }
    let (restored, _) = start(&url, &[RESTORE]).await;
    let gets = metric(&restored, "ottla_bucket_requests_total{operation=\"get\"}");
    assert!(gets < 30.0, "{gets}");
    assert_eq!(run(&restored.address, "consume orders --exit-at-end").lines().count(), 2500);
}

#[tokio::test]
async fn many_busy_partitions_share_objects() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &["ottla.memory.limit=128MiB"]).await;
    create_topic(&cluster, "orders", 20, &[]).await;
    run(&broker.address, "backup now");
    let before = store.keys().len();
    for partition in 0..20 {
        produce(&cluster, "orders", partition, 0..110).await;
    }
    run(&broker.address, "backup now");
    assert_eq!(store.keys().len(), before + 5, "22 MB of tails, the partition table and the point");
    assert!(run(&broker.address, "backup verify").contains("2200 records"));
}
