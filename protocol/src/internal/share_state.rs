//! The records of `__share_group_state`, which holds the delivery state of share partitions (KIP-932).

use super::versioned;
use crate::Uuid;
use crate::api::*;

versioned! {
    /// Key of a share partition's snapshot, and of its tombstone.
    ShareSnapshotKey, versions 0..=0;
    {
        group_id: String,
        topic_id: Uuid,
        partition: i32,
    }
}

versioned! {
    /// The whole state of a share partition.
    ShareSnapshotValue, versions 0..=0, flexible 0..;
    {
        snapshot_epoch: i32,
        state_epoch: i32,
        leader_epoch: i32,
        start_offset: i64,
        /// The number of acknowledged and archived offsets from `start_offset` on; −1 if unknown.
        delivery_complete_count: i32 [tag 0] = -1,
        create_timestamp: i64,
        write_timestamp: i64,
        state_batches: Vec<StateBatch>,
    }
}

versioned! {
    /// Key of a change to a share partition.
    ShareUpdateKey, versions 1..=1;
    {
        group_id: String,
        topic_id: Uuid,
        partition: i32,
    }
}

versioned! {
    /// A change to a share partition since its last snapshot.
    ShareUpdateValue, versions 0..=0, flexible 0..;
    {
        snapshot_epoch: i32,
        leader_epoch: i32,
        /// −1 if unchanged.
        start_offset: i64,
        delivery_complete_count: i32 [tag 0] = -1,
        state_batches: Vec<StateBatch>,
    }
}

wire_struct! {
    /// A range of offsets with the same delivery state.
    StateBatch {
        first_offset: i64,
        last_offset: i64,
        /// 0 available, 2 acknowledged, 3 archiving (KIP-1191), 4 archived.
        delivery_state: i8,
        delivery_count: i16,
    }
}
