//! Metadata files stored alongside the segments: offset checkpoints and the inventory in a log directory,
//! and leader epochs, copied gaps, the segment manifest and the topic ID in a partition directory.

pub(crate) mod checkpoint;
pub(crate) mod copied_gaps;
pub(crate) mod deletion_marker;
pub(crate) mod leader_epochs;
pub(crate) mod manifest;
pub(crate) mod partition_inventory;
pub(crate) mod partition_metadata;
