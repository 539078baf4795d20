//! Control batches, which brokers write between user records.
//!
//! They occupy offsets, but consumers do not return them to applications. The key of the single record is an int16
//! version followed by an int16 type. Only the value of transaction markers (KIP-98) is parsed here.

use bytes::BytesMut;

use super::{Batch, BatchBuilder, Record};

/// The type of a control batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ControlType {
    /// Aborts the producer's open transaction.
    Abort,
    /// Commits the producer's open transaction.
    Commit,
    /// A Raft leader begins its epoch (KIP-595).
    LeaderChange,
    /// A Raft snapshot begins (KIP-630).
    SnapshotHeader,
    /// A Raft snapshot ends (KIP-630).
    SnapshotFooter,
    /// The current Raft version (KIP-853).
    KRaftVersion,
    /// The current Raft voter set (KIP-853).
    KRaftVoters,
    /// A type that a later Kafka release defines. Kafka's clients skip such batches.
    Unknown(i16),
}

impl ControlType {
    /// Returns the type with this wire ID.
    pub fn from_id(id: i16) -> ControlType {
        match id {
            0 => ControlType::Abort,
            1 => ControlType::Commit,
            2 => ControlType::LeaderChange,
            3 => ControlType::SnapshotHeader,
            4 => ControlType::SnapshotFooter,
            5 => ControlType::KRaftVersion,
            6 => ControlType::KRaftVoters,
            other => ControlType::Unknown(other),
        }
    }

    /// The number on the wire.
    pub fn id(self) -> i16 {
        match self {
            ControlType::Abort => 0,
            ControlType::Commit => 1,
            ControlType::LeaderChange => 2,
            ControlType::SnapshotHeader => 3,
            ControlType::SnapshotFooter => 4,
            ControlType::KRaftVersion => 5,
            ControlType::KRaftVoters => 6,
            ControlType::Unknown(id) => id,
        }
    }
}

/// A commit or abort marker for a producer's transaction in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndTxnMarker {
    /// True for commit, false for abort.
    pub committed: bool,
    /// The epoch of the deciding transaction coordinator, used to fence zombie coordinators.
    pub coordinator_epoch: i32,
}

/// The size limit for a control batch's records. Only Raft voter sets could approach it.
const MAX_CONTROL_BYTES: usize = 1 << 20;

impl Batch<'_> {
    /// Returns the control type, or `None` for a data batch or an unreadable control batch.
    pub fn control_type(&self) -> Option<ControlType> {
        self.control_record(control_type)
    }

    /// Returns the batch's commit or abort marker, if it has one.
    pub fn end_txn_marker(&self) -> Option<EndTxnMarker> {
        self.control_record(|record| {
            let committed = match control_type(record)? {
                ControlType::Commit => true,
                ControlType::Abort => false,
                _ => return None,
            };
            // The value is a version, which is ignored, followed by the coordinator epoch.
            let coordinator_epoch = i32::from_be_bytes(*record.value?.get(2..)?.first_chunk()?);
            Some(EndTxnMarker { committed, coordinator_epoch })
        })
    }

    fn control_record<T>(&self, read: impl FnOnce(&Record<'_>) -> Option<T>) -> Option<T> {
        if !self.is_control() {
            return None;
        }
        let records = self.records(MAX_CONTROL_BYTES).ok()?;
        read(&records.iter().next()?.ok()?)
    }
}

fn control_type(record: &Record<'_>) -> Option<ControlType> {
    let [version_high, version_low, high, low] = *record.key?.first_chunk()?;
    let version = i16::from_be_bytes([version_high, version_low]);
    // Accept any key version, because later versions only append fields to the key.
    (version >= 0).then(|| ControlType::from_id(i16::from_be_bytes([high, low])))
}

/// The offset, leader epoch and timestamp with which a transaction marker is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MarkerPosition {
    /// The log offset at which the marker is written.
    pub offset: i64,
    /// The epoch of the partition's leader.
    pub leader_epoch: i32,
    /// The marker's timestamp in ms.
    pub timestamp: i64,
}

/// Builds the marker batch that ends a transaction of `producer_id` in one partition.
pub fn control_batch(
    marker: EndTxnMarker,
    producer_id: i64,
    producer_epoch: i16,
    position: MarkerPosition,
) -> BytesMut {
    let control_type = if marker.committed { ControlType::Commit } else { ControlType::Abort };
    let mut key = [0; 4];
    key[2..].copy_from_slice(&control_type.id().to_be_bytes());
    let mut value = [0; 6];
    value[2..].copy_from_slice(&marker.coordinator_epoch.to_be_bytes());
    let mut builder = BatchBuilder::new(position.offset)
        .leader_epoch(position.leader_epoch)
        .producer(producer_id, producer_epoch, -1)
        .transactional()
        .control();
    builder.append(position.timestamp, Some(&key), Some(&value), &[]);
    builder.build()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_round_trip() {
        for committed in [false, true] {
            let marker = EndTxnMarker { committed, coordinator_epoch: 7 };
            let position = MarkerPosition { offset: 12, leader_epoch: 3, timestamp: 1_000 };
            let bytes = control_batch(marker, 99, 4, position);
            let batch = Batch::parse(&bytes).unwrap();
            assert!(batch.is_crc_valid() && batch.is_control() && batch.is_transactional());
            assert_eq!((batch.base_offset(), batch.next_offset(), batch.partition_leader_epoch()), (12, 13, 3));
            assert_eq!((batch.producer_id(), batch.producer_epoch()), (99, 4));
            assert_eq!((batch.base_sequence(), batch.last_sequence()), (-1, -1));
            assert_eq!(batch.max_timestamp(), 1_000);
            assert_eq!(batch.end_txn_marker(), Some(marker));
        }
    }

    #[test]
    fn control_type_ids_round_trip() {
        for id in -1..10 {
            assert_eq!(ControlType::from_id(id).id(), id);
        }
    }

    #[test]
    fn only_well_formed_markers_are_parsed() {
        let check = |key: &[u8], value: Option<&[u8]>, control_type, marker| {
            let mut builder = BatchBuilder::new(0).control();
            builder.append(0, Some(key), value, &[]);
            let bytes = builder.build();
            let batch = Batch::parse(&bytes).unwrap();
            assert_eq!((batch.control_type(), batch.end_txn_marker()), (control_type, marker), "{key:?} {value:?}");
        };
        let commit = EndTxnMarker { committed: true, coordinator_epoch: 2 };
        // Newer versions of key and value may be longer.
        check(&[0, 1, 0, 1, 9], Some(&[0, 1, 0, 0, 0, 2, 9]), Some(ControlType::Commit), Some(commit));
        check(&[0, 0, 0, 1], Some(&[0, 0, 0, 0, 2]), Some(ControlType::Commit), None);
        check(&[0, 0, 0, 1], None, Some(ControlType::Commit), None);
        check(&[0, 0, 0, 2], Some(&[0; 6]), Some(ControlType::LeaderChange), None);
        check(&[0, 0, 0], Some(&[0; 6]), None, None);
        check(&[0xff, 0xff, 0, 1], Some(&[0; 6]), None, None);
        let mut builder = BatchBuilder::new(0);
        builder.append(0, Some(&[0, 0, 0, 1]), Some(&[0; 6]), &[]);
        assert_eq!(Batch::parse(&builder.build()).unwrap().control_type(), None);
    }
}
