//! The metadata fences stale writers of the backup.

use state::cluster::{
    BackupChange, BackupCommit, BlockRef, BrokerIncarnation, ClusterBackup, ClusterRestore, MetadataVersion,
    PartitionBackup, PartitionId, PointTimes, Reassignment, RestoredTopic, TopicSource,
};

use super::*;

const PARTITION: PartitionId = PartitionId { topic_id: Uuid([7; 16]), partition: 0 };

fn change(image: &mut Image, change: BackupChange) -> bool {
    let before = image.clone();
    let is_applied = image.apply(&Command::ChangeBackup(change)).into_items()[0].is_ok();
    assert!(is_applied || *image == before, "a rejected command changed the image");
    let mut reloaded = Image::default();
    for record in image.records() {
        reloaded.add_record(serde_json::from_str(&serde_json::to_string(&record).unwrap()).unwrap()).unwrap();
    }
    assert_eq!(reloaded, *image);
    is_applied
}

fn backed_up_image() -> Image {
    let mut image = Image::default();
    register(&mut image, registration(1, 1, -1)).unwrap();
    image.apply(&Command::CreateTopics(vec![NewTopic {
        name: "t".into(),
        id: PARTITION.topic_id,
        assignments: vec![vec![1]],
        ..Default::default()
    }]));
    let backup = ClusterBackup { generation: "first".into(), ..Default::default() };
    let restore = Some(ClusterRestore { point_key: String::new(), imported_records: 0 });
    let restoring = ClusterBackup { restore, ..backup.clone() };
    assert!(
        !change(&mut image, BackupChange::StartGeneration { previous: None, backup: restoring }),
        "the cluster has topics"
    );
    assert!(change(&mut image, BackupChange::StartGeneration { previous: None, backup: backup.clone() }));
    assert!(!change(&mut image, BackupChange::StartGeneration { previous: None, backup }));
    image
}

fn upload() -> BackupCommit {
    let manifest = Some(BlockRef { key: "slice".into(), position: 0, size_bytes: 1, checksum: 0 });
    let backup = PartitionBackup { end_offset: 10, manifest, ..Default::default() };
    BackupCommit {
        partition: PARTITION,
        leader_epoch: 0,
        generation: "first".into(),
        previous_revision: 0,
        previous_manifest: None,
        backup,
    }
}

#[test]
fn partition_stays_tiered_if_the_setting_is_enabled_again_before_its_leader_has_finished() {
    let mut image = backed_up_image();
    image.apply(&Command::RaiseMetadataVersion(MetadataVersion::V4));
    let tiered = PartitionBackup { is_tiered: true, ..upload().backup };
    assert!(change(&mut image, BackupChange::Commit(Box::new(BackupCommit { backup: tiered.clone(), ..upload() }))));
    let exit = BackupCommit { backup: tiered.next_revision(0), previous_manifest: tiered.manifest, ..upload() };
    assert!(change(&mut image, BackupChange::KeepFrom { partition: PARTITION, leader_epoch: 0, offset: 0 }));
    for (is_enabled, evicted_below) in [(true, None), (false, Some(10))] {
        let setting = ConfigChange::Replace([("remote.storage.enable".into(), is_enabled.to_string())].into());
        let resource = ConfigResource::Topic("t".into());
        image.apply(&Command::AlterConfigs(vec![ConfigAlteration { resource, change: setting }]));
        assert_eq!(change(&mut image, BackupChange::Commit(Box::new(exit.clone()))), !is_enabled);
        let state = &image.topic("t").unwrap().partitions[0];
        assert_eq!((state.kept_from, state.evicted_below), (None, evicted_below));
        // Nothing was kept in steps, as for a single replica. Others may be added later.
        assert_eq!(state.left_tier_at, (!is_enabled).then_some(0));
    }
}

fn restore(replicas: &[i32], own_point_number: Option<u64>) -> BackupChange {
    let (point_key, tiered) = ("point".into(), BTreeMap::new());
    let source = TopicSource { point_key, own_point_number, topic_id: uuid(1), leader_epoch: 0, tiered };
    BackupChange::RestoreTopic(Box::new(RestoredTopic { topic: topic("copy", 2, &[replicas]), source }))
}

#[test]
fn an_upload_is_rejected_if_its_basis_has_changed() {
    let commit = || BackupChange::Commit(Box::new(upload()));
    let next_generation = ClusterBackup { generation: "second".into(), ..Default::default() };
    for interference in [
        Command::RegisterBroker(registration(1, 2, 0)),
        Command::DeleteTopics(vec![PARTITION.topic_id]),
        Command::ChangeBackup(commit()),
        Command::ChangeBackup(BackupChange::Invalidate(vec![PARTITION.topic_id])),
        Command::ChangeBackup(BackupChange::StartGeneration {
            previous: Some("first".into()),
            backup: next_generation,
        }),
    ] {
        let mut image = backed_up_image();
        assert_eq!(image.apply(&interference).into_items(), [Ok(())]);
        assert!(!change(&mut image, commit()), "{interference:?}");
    }
}

#[test]
fn an_upload_does_not_undo_a_concurrent_deletion() {
    let mut image = backed_up_image();
    assert!(change(
        &mut image,
        BackupChange::AdvanceStart { partition: PARTITION, leader_epoch: 0, offset: 4, position: 0 }
    ));
    assert!(change(&mut image, BackupChange::Commit(Box::new(upload()))));
    assert_eq!(**image.partition_backup(PARTITION).unwrap(), PartitionBackup { start_offset: 4, ..upload().backup });
}

#[test]
fn a_later_restore_point_fences_an_earlier_one() {
    let (mut image, times) = (backed_up_image(), PointTimes { started_ms: 1, completed_ms: 2 });
    let begin = |number| BackupChange::BeginPoint { generation: "first".into(), number };
    let complete = |number| BackupChange::CompletePoint { generation: "first".into(), number, times };
    let results = [begin(1), begin(1), begin(2), complete(1), complete(2)].map(|step| change(&mut image, step));
    assert_eq!(results, [true, false, true, false, true]);
}

#[test]
fn topic_restore_and_the_expiry_of_its_point_exclude_each_other() {
    let expire = |name: &str, oldest_number| BackupChange::ExpirePoints { generation: name.into(), oldest_number };
    let mut image = backed_up_image();
    assert!(!change(&mut image, expire("other", 9)));
    assert!(change(&mut image, expire("first", 5)));
    assert!(change(&mut image, expire("first", 3)), "a previous coordinator is late");
    assert!(!change(&mut image, restore(&[1], Some(4))));
    assert!(change(&mut image.clone(), restore(&[1], None)), "the point of another generation");

    assert!(change(&mut image, restore(&[1], Some(5))));
    assert!(!change(&mut image, expire("first", 6)));
    assert!(change(&mut image, BackupChange::ReplicasRestored { topic_id: uuid(2), broker_id: 1 }));
    assert!(change(&mut image, expire("first", 6)));
}

#[test]
fn restore_point_is_needed_until_a_restored_partition_has_two_copies() {
    let mut image = cluster_with_brokers(1);
    for broker_id in [1, 2] {
        register(&mut image, RegisterBroker { fenced: true, ..registration(broker_id, 1, -1) }).unwrap();
    }
    assert!(change(&mut image, restore(&[0, 1, 2], None)));
    for broker_id in [0, 1] {
        assert!(image.needs_restore_points(), "before broker {broker_id} has finished");
        assert!(change(&mut image, BackupChange::ReplicasRestored { topic_id: uuid(2), broker_id }));
    }
    assert!(!image.needs_restore_points(), "the third broker may never return");
}

#[test]
fn replica_that_a_reassignment_adds_is_no_copy_of_a_restored_partition() {
    let mut image = cluster_with_brokers(2);
    let broker_epoch = register(&mut image, registration(2, 1, -1)).unwrap();
    assert!(change(&mut image, restore(&[2], None)));
    image.apply(&Command::FenceBroker(BrokerIncarnation { broker_id: 2, broker_epoch }));
    let partition = PartitionId { topic_id: uuid(2), partition: 0 };
    image.apply(&Command::ReassignPartitions(vec![Reassignment { partition, replicas: Some(vec![0, 1]) }]));
    assert_eq!(image.topic("copy").unwrap().partitions[0].adding, [0, 1]);
    assert_eq!(image.restoring_topics().count(), 1, "only the broker that is down can download it");
    assert!(image.needs_restore_points());
}
