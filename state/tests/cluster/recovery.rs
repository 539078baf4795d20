//! The values that a recovery chooses must differ from those that its metadata knows nothing of.

use std::collections::BTreeSet;

use state::cluster::{Command, Image, MetadataVersion, NewPartitions};

use crate::{cluster_with_brokers, create, register, registration, single_result, topic, uuid};

const NOW_MS: i64 = 1_800_000_000_000;
const YEAR_MS: i64 = 365 * 24 * 3_600_000;

fn original() -> Image {
    let mut image = cluster_with_brokers(3);
    image.apply(&Command::RaiseMetadataVersion(MetadataVersion::LATEST));
    create(&mut image, topic("t", 1, &[&[0, 1, 2]])).unwrap();
    image
}

fn recovered(mut image: Image, node_id: i32, now_ms: i64) -> Image {
    image.recover(node_id, &BTreeSet::from([0, 1, 2]), now_ms);
    image
}

fn epoch(image: &Image) -> i32 {
    image.topic("t").unwrap().partitions[0].leader_epoch
}

#[test]
fn later_recovery_from_the_same_metadata_gets_a_higher_epoch() {
    let times_ms = (0..37).map(|power| NOW_MS + (2_000 << (power * 3 / 4)) + power * 2_000);
    let epochs: Vec<i32> = times_ms.map(|now_ms| epoch(&recovered(original(), 0, now_ms))).collect();
    assert!(epochs.is_sorted_by(|earlier, later| earlier < later), "{epochs:?}");
}

#[test]
fn simultaneous_recoveries_on_different_nodes_leave_room_for_elections() {
    let [first, second] = [0, 1].map(|node_id| epoch(&recovered(original(), node_id, NOW_MS)));
    assert!(first.abs_diff(second) >= 10, "{first} and {second}");
}

#[test]
fn recovery_advances_the_epoch_whatever_the_clock_says() {
    for now_ms in [0, -YEAR_MS, NOW_MS - YEAR_MS / 2, NOW_MS, NOW_MS + 27 * YEAR_MS, NOW_MS + 99 * YEAR_MS] {
        let once = recovered(original(), 0, NOW_MS);
        let [twice, later] = [now_ms, now_ms + 5_000].map(|now_ms| epoch(&recovered(once.clone(), 0, now_ms)));
        assert!(twice >= epoch(&once) + 10_000 && twice != later, "{twice} at {now_ms}");
        assert!(!protocol::records::is_mirrored_epoch(twice));
    }
}

#[test]
fn partition_that_is_added_after_a_recovery_starts_at_its_epoch() {
    let add = |image: &mut Image| {
        let new = NewPartitions { topic_id: uuid(1), count: 2, assignments: vec![vec![0, 1, 2]] };
        single_result(image.apply(&Command::CreatePartitions(vec![new]))).unwrap();
        let added = &image.topic("t").unwrap().partitions[1];
        (added.leader_epoch, added.unclean_epoch)
    };
    assert_eq!(add(&mut original()), (0, None));
    let mut image = recovered(original(), 0, NOW_MS);
    let replaces_epoch = image.broker(0).unwrap().epoch;
    register(&mut image, registration(0, 2, replaces_epoch)).unwrap();
    let epoch = epoch(&image);
    assert_eq!(add(&mut image), (epoch, Some(epoch)));
}
