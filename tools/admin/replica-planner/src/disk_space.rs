//! Checks that brokers have the disk space for a plan.

use std::collections::BTreeMap;

use crate::layout::{Move, PlanError};

/// Checks each broker in `free_bytes` against the size of its new replicas. Space that the moves will free is not
/// counted, because all moves run at the same time.
///
/// # Errors
/// For the first broker that lacks the space.
pub fn check_disk_space(moves: &[Move<'_>], free_bytes: &BTreeMap<i32, u64>) -> Result<(), PlanError> {
    let mut incoming_bytes: BTreeMap<i32, u64> = BTreeMap::new();
    for planned in moves {
        planned.added_replicas().for_each(|id| *incoming_bytes.entry(id).or_default() += planned.partition.size_bytes);
    }
    for (broker, needed_bytes) in incoming_bytes {
        if let Some(&free_bytes) = free_bytes.get(&broker).filter(|free_bytes| **free_bytes < needed_bytes) {
            return Err(PlanError::DiskFull { broker, needed_bytes, free_bytes });
        }
    }
    Ok(())
}
