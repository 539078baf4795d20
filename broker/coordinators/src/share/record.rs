//! Encodes and decodes the records of `__share_group_state`, in Kafka's format.
//!
//! An update's key is followed by its slot number, unless that is 0. Compaction would otherwise keep only the last update.
//! Readers that do not know the slot ignore it, as they do any bytes after a key.

use bytes::Bytes;
use protocol::internal::{self, ShareSnapshotKey, ShareSnapshotValue, ShareUpdateKey, ShareUpdateValue, Versioned};

use super::delivery_state::DeliveryState;
use super::stored_state::{SharePartitionKey, StoredState};

const SNAPSHOT_KEY: i16 = 0;
const UPDATE_KEY: i16 = 1;
const VALUE_VERSION: i16 = 0;

/// One record of `__share_group_state`.
#[derive(Clone, Debug, PartialEq)]
pub enum ShareStateRecord {
    /// Replaces a share partition's state, or deletes it.
    Snapshot(SharePartitionKey, Option<Snapshot>),
    /// A change to the last snapshot with its slot number, or the slot's tombstone.
    Update(SharePartitionKey, u16, Option<ShareUpdateValue>),
}

/// The whole state of a share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    pub(super) state: StoredState,
    /// Counts the share partition's snapshots.
    pub(super) epoch: i32,
    pub(super) created_ms: i64,
    pub(super) written_ms: i64,
}

impl ShareStateRecord {
    /// Returns the key and the value, which is `None` for a tombstone.
    pub fn encode(&self) -> (Bytes, Option<Bytes>) {
        let (Self::Snapshot(key, _) | Self::Update(key, ..)) = self;
        let SharePartitionKey { group_id, topic_id, partition } = key.clone();
        match self {
            Self::Snapshot(_, snapshot) => {
                let key = ShareSnapshotKey { group_id, topic_id, partition };
                (internal::encode(&key, SNAPSHOT_KEY), snapshot.as_ref().map(encode_snapshot))
            }
            Self::Update(_, slot, update) => {
                let mut key = internal::encode(&ShareUpdateKey { group_id, topic_id, partition }, UPDATE_KEY).to_vec();
                key.extend(slot.to_be_bytes().iter().filter(|_| *slot > 0));
                (key.into(), update.as_ref().map(|update| internal::encode(update, VALUE_VERSION)))
            }
        }
    }

    /// Decodes a record. Returns `None` if it is malformed or of an unknown type.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Option<ShareStateRecord> {
        if internal::version_of(key)? == UPDATE_KEY {
            let decoded: ShareUpdateKey = read(key)?;
            let suffix = key.get(internal::encode(&decoded, UPDATE_KEY).len()..)?;
            let slot = suffix.try_into().map_or(0, u16::from_be_bytes);
            let update = match value {
                Some(value) => Some(read(value)?),
                None => None,
            };
            let ShareUpdateKey { group_id, topic_id, partition } = decoded;
            return Some(Self::Update(SharePartitionKey { group_id, topic_id, partition }, slot, update));
        }
        let ShareSnapshotKey { group_id, topic_id, partition } = read(key)?;
        let snapshot = match value {
            Some(value) => Some(decode_snapshot(&read(value)?)),
            None => None,
        };
        Some(Self::Snapshot(SharePartitionKey { group_id, topic_id, partition }, snapshot))
    }
}

fn read<V: Versioned>(bytes: &[u8]) -> Option<V> {
    internal::decode(Bytes::copy_from_slice(bytes)).ok()
}

fn encode_snapshot(snapshot: &Snapshot) -> Bytes {
    let StoredState { state_epoch, leader_epoch, ref delivery } = snapshot.state;
    let finished_count = i32::try_from(delivery.finished_count()).ok().filter(|_| delivery.is_started());
    let value = ShareSnapshotValue {
        snapshot_epoch: snapshot.epoch,
        state_epoch,
        leader_epoch,
        start_offset: delivery.start_offset(),
        delivery_complete_count: finished_count.unwrap_or(-1),
        create_timestamp: snapshot.created_ms,
        write_timestamp: snapshot.written_ms,
        state_batches: delivery.batches(),
    };
    internal::encode(&value, VALUE_VERSION)
}

fn decode_snapshot(value: &ShareSnapshotValue) -> Snapshot {
    let delivery = DeliveryState::from_batches(value.start_offset, &value.state_batches);
    Snapshot {
        state: StoredState { state_epoch: value.state_epoch, leader_epoch: value.leader_epoch, delivery },
        epoch: value.snapshot_epoch,
        created_ms: value.create_timestamp,
        written_ms: value.write_timestamp,
    }
}
