//! Compares acknowledged records with the contents of the logs.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use client::Cluster;

use crate::load::ProducerOutcome;
use crate::partition_reader::{PartitionContents, read_partition};

/// Checks that each acknowledged record is in its partition exactly once and in order.
pub async fn check_acknowledged(cluster: &Cluster, topic: &str, outcomes: &[ProducerOutcome]) {
    for (partition, outcome) in (0..).zip(outcomes) {
        let contents = read_partition(cluster, topic, partition).await.unwrap();
        check_contents(&format!("{topic}-{partition}"), &contents, outcome.acknowledged);
    }
}

/// Checks that a partition's records are numbered from 0 without a gap or a duplicate, and include all acknowledged
/// records.
pub fn check_contents(partition: &str, contents: &PartitionContents, acknowledged: u64) {
    let values = contents.records.iter().map(|record| std::str::from_utf8(record.value.as_ref().unwrap()).unwrap());
    let wrong = values.zip(0u64..).find(|(value, expected)| value.parse() != Ok(*expected));
    assert!(wrong.is_none(), "{partition}: unexpected record {wrong:?}");
    let stored = contents.records.len() as u64;
    assert!(stored >= acknowledged, "{partition}: {acknowledged} records were acknowledged, {stored} are stored");
}

/// Compares the bytes of every replica's log. All brokers must be stopped.
pub fn check_replicas(data_dirs: &BTreeMap<i32, PathBuf>, topic: &str, partitions: i32) {
    for partition in 0..partitions {
        let logs: BTreeMap<i32, Vec<u8>> =
            data_dirs.iter().map(|(id, dir)| (*id, log_bytes(&dir.join(format!("{topic}-{partition}"))))).collect();
        let (first, bytes) = logs.first_key_value().unwrap();
        assert!(!bytes.is_empty(), "{topic}-{partition} has records");
        for (id, other) in &logs {
            let first_difference = bytes.iter().zip(other).position(|(one, other)| one != other);
            let sizes = (bytes.len(), other.len());
            assert!(
                first_difference.is_none() && sizes.0 == sizes.1,
                "{topic}-{partition}: brokers {first} and {id} differ at byte {first_difference:?}, sizes {sizes:?}"
            );
        }
    }
}

/// Concatenates a log's segments, because segment boundaries may differ between brokers.
fn log_bytes(dir: &Path) -> Vec<u8> {
    let files = fs::read_dir(dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display()));
    let mut segments: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    segments.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    segments.sort();
    segments.into_iter().flat_map(|path| fs::read(path).unwrap()).collect()
}
