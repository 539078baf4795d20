//! The values that a recovery chooses must differ from those that its metadata knows nothing of.

use std::collections::BTreeSet;

use protocol::records::MIRRORED_EPOCHS;
use state::cluster::{Command, Image, MetadataVersion, NewPartitions};

use crate::{cluster_with_brokers, create, register, registration, single_result, topic, uuid};

const NOW_MS: i64 = 1_800_123_456_789;
const YEAR_MS: i64 = 365 * 24 * 3_600_000;

fn original() -> Image {
    let mut image = cluster_with_brokers(3);
    image.apply(&Command::RaiseMetadataVersion(MetadataVersion::LATEST));
    create(&mut image, topic("t", 1, &[&[0, 1, 2]])).unwrap();
    image
}

fn recovered(mut image: Image, now_ms: i64) -> Image {
    image.recover(0, &BTreeSet::from([0, 1, 2]), now_ms);
    image
}

fn epoch(image: &Image) -> i32 {
    image.topic("t").unwrap().partitions[0].leader_epoch
}

#[test]
fn later_recovery_from_the_same_metadata_gets_a_higher_epoch() {
    let epochs: Vec<i32> = (0..28).map(|power| epoch(&recovered(original(), NOW_MS + (1 << power)))).collect();
    assert!(epochs.is_sorted_by(|earlier, later| earlier < later), "{epochs:?}");
}

#[test]
fn recovery_advances_the_epoch_whatever_the_clock_says() {
    let once = recovered(original(), NOW_MS);
    for now_ms in [0, -YEAR_MS, NOW_MS - 1, NOW_MS, NOW_MS + YEAR_MS, NOW_MS + 99 * YEAR_MS] {
        let [twice, later] = [now_ms, now_ms + 100].map(|now_ms| epoch(&recovered(once.clone(), now_ms)));
        assert!(twice >= epoch(&once) + 10_000 && twice.abs_diff(later) >= 100, "{twice} at {now_ms}");
        assert!(twice < MIRRORED_EPOCHS.start);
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
    let mut image = recovered(original(), NOW_MS);
    let replaces_epoch = image.broker(0).unwrap().epoch;
    register(&mut image, registration(0, 2, replaces_epoch)).unwrap();
    let epoch = epoch(&image);
    assert_eq!(add(&mut image), (epoch, Some(epoch)));
}
