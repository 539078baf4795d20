//! The leader epochs of mirrored partitions.
//!
//! A partition has an epoch in [`MIRRORED_EPOCHS`] exactly while it is a read-only copy of another cluster's. Every batch
//! has its epoch, so a log itself shows which batches came from there, also after a restore or a repair.

use std::ops::Range;

/// No other partition gets this far. A promotion raises the epoch beyond the range.
pub const MIRRORED_EPOCHS: Range<i32> = 1_000_000_000..1_100_000_000;

/// Whether a mirror writes the batches of this leader epoch.
pub fn is_mirrored_epoch(leader_epoch: i32) -> bool {
    MIRRORED_EPOCHS.contains(&leader_epoch)
}
