//! Per-partition error codes for the partitions of a transaction.

use std::collections::BTreeMap;

use coordinators::transaction::Partitions;
use ordered::CollectOrdered;
use protocol::ErrorCode;

/// Error codes by topic and partition index.
pub type PartitionCodes = BTreeMap<(String, i32), ErrorCode>;

/// Iterates over (topic, index) pairs.
pub fn each_partition(partitions: &Partitions) -> impl Iterator<Item = (&str, i32)> {
    partitions.iter().flat_map(|(topic, indexes)| indexes.iter().map(move |index| (topic.as_str(), *index)))
}

/// The same code for each partition.
pub fn same_code_for_all(partitions: &Partitions, code: ErrorCode) -> PartitionCodes {
    each_partition(partitions).map(|(topic, index)| ((topic.to_owned(), index), code)).collect_map()
}
