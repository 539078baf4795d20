//! Partitions whose names differ only in case, on a file system that ignores it. Links make this one behave so.

use std::os::unix::fs::symlink;
use std::sync::Arc;

use protocol::Uuid;
use storage::{LogDir, OsDisk, SharedLimits, TopicPartition};
use test_support::log_fixture::{append, config, plain_batch, tempdir};

#[test]
fn second_partition_gets_the_directory_only_after_the_first_is_deleted() {
    let path = tempdir();
    symlink(".lock", path.path().join(".LOCK")).unwrap();
    symlink("Orders-0", path.path().join("orders-0")).unwrap();
    let open_dir = || LogDir::open(Arc::new(OsDisk), path.path(), SharedLimits::default()).unwrap();
    let open = |dir: &LogDir, topic: &str, id: u8| {
        let partition = TopicPartition { topic: topic.into(), index: 0 };
        dir.open_log(&partition, Uuid::from_random([id; 16]).unwrap(), config())
    };
    let dir = open_dir();
    let first = open(&dir, "Orders", 1).unwrap();
    let refusal = open(&dir, "orders", 2).err().unwrap().to_string();
    assert!(refusal.contains("ignores case") && refusal.contains("Orders-0"), "{refusal}");
    append(&first, plain_batch(3, 1_000, b"value")).unwrap();
    first.flush().unwrap();
    drop((first, dir));

    let dir = open_dir();
    assert!(open(&dir, "orders", 2).is_err(), "the name is claimed before its log is opened");
    let first = open(&dir, "Orders", 1).unwrap();
    assert_eq!(first.log_end_offset(), 3);
    dir.delete_log(&first).unwrap();
    assert_eq!(open(&dir, "orders", 2).unwrap().log_end_offset(), 0);
}
