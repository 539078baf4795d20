//! The state of one transactional ID and its transitions.
//!
//! Each transition is a pure function from the current metadata to the metadata to append to the log. Callers check
//! whether the transition is allowed.

use std::collections::{BTreeMap, BTreeSet};

use super::TransactionVersion;

/// The sentinel for an absent producer ID.
pub(crate) const NO_PRODUCER_ID: i64 = -1;
/// The sentinel for an absent producer epoch.
pub(crate) const NO_PRODUCER_EPOCH: i16 = -1;

/// Partition indexes by topic name. No topic has an empty set.
pub type Partitions = BTreeMap<String, BTreeSet<i32>>;

/// The state of a transactional ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TransactionState {
    /// The producer is initialized but has not started a transaction.
    Empty,
    /// A transaction is in progress.
    Ongoing,
    /// The commit is decided and its markers are being written.
    PrepareCommit,
    /// The abort is decided and its markers are being written.
    PrepareAbort,
    /// All commit markers are written.
    CompleteCommit,
    /// All abort markers are written.
    CompleteAbort,
    /// The transactional ID is being removed. Kafka uses this state transiently; this coordinator never enters it.
    Dead,
    /// The producer is being fenced. Kafka uses this state transiently; this coordinator never enters it.
    PrepareEpochFence,
}

impl TransactionState {
    /// All states. A state's index is its numeric code in `__transaction_state` records.
    pub const ALL: [TransactionState; 8] = [
        TransactionState::Empty,
        TransactionState::Ongoing,
        TransactionState::PrepareCommit,
        TransactionState::PrepareAbort,
        TransactionState::CompleteCommit,
        TransactionState::CompleteAbort,
        TransactionState::Dead,
        TransactionState::PrepareEpochFence,
    ];

    /// The name used by DescribeTransactions and ListTransactions.
    pub fn name(self) -> &'static str {
        match self {
            TransactionState::Empty => "Empty",
            TransactionState::Ongoing => "Ongoing",
            TransactionState::PrepareCommit => "PrepareCommit",
            TransactionState::PrepareAbort => "PrepareAbort",
            TransactionState::CompleteCommit => "CompleteCommit",
            TransactionState::CompleteAbort => "CompleteAbort",
            TransactionState::Dead => "Dead",
            TransactionState::PrepareEpochFence => "PrepareEpochFence",
        }
    }

    /// Parses a state name, which is case-sensitive as in Kafka.
    pub fn from_name(name: &str) -> Option<TransactionState> {
        TransactionState::ALL.into_iter().find(|state| state.name() == name)
    }

    /// Whether the outcome is decided and markers are being written.
    pub fn is_prepared(self) -> bool {
        matches!(self, TransactionState::PrepareCommit | TransactionState::PrepareAbort)
    }

    /// Whether a transaction is ongoing or prepared.
    pub fn is_open(self) -> bool {
        self == TransactionState::Ongoing || self.is_prepared()
    }
}

/// The state of a transactional ID, as written to the transaction state log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionMetadata {
    /// The producer's id.
    pub producer_id: i64,
    /// The producer ID before the transition that produced this metadata; -1 if unknown.
    pub previous_producer_id: i64,
    /// The producer ID that replaces the current one when the prepared transaction completes; -1 for none.
    pub next_producer_id: i64,
    /// The producer's epoch.
    pub producer_epoch: i16,
    /// The epoch before the last bump that the producer itself requested, used to recognize retries. -1 after the
    /// producer was fenced, and after a reload because this field is not stored in the log.
    pub last_producer_epoch: i16,
    /// The transaction timeout.
    pub timeout_ms: i32,
    /// The transaction state.
    pub state: TransactionState,
    /// The transaction version of the client that made the last change.
    pub client_transaction_version: TransactionVersion,
    /// The partitions in the transaction; empty unless a transaction is open.
    pub partitions: Partitions,
    /// The wall-clock start time; -1 before the first transaction.
    pub start_timestamp_ms: i64,
    /// The wall-clock time of the last change.
    pub last_update_timestamp_ms: i64,
}

impl TransactionMetadata {
    /// The metadata of a new transactional ID.
    pub(crate) fn new(producer_id: i64, timeout_ms: i32, wall_ms: i64) -> TransactionMetadata {
        TransactionMetadata {
            producer_id,
            // As in Kafka, the previous producer ID starts out equal to the current one.
            previous_producer_id: producer_id,
            next_producer_id: NO_PRODUCER_ID,
            producer_epoch: 0,
            last_producer_epoch: NO_PRODUCER_EPOCH,
            timeout_ms,
            state: TransactionState::Empty,
            client_transaction_version: TransactionVersion::V0,
            partitions: Partitions::new(),
            start_timestamp_ms: -1,
            last_update_timestamp_ms: wall_ms,
        }
    }

    /// Whether the next producer epoch would be `i16::MAX`, which is reserved for fencing.
    pub(crate) fn is_epoch_exhausted(&self) -> bool {
        is_epoch_exhausted(self.producer_epoch)
    }

    /// Returns the metadata after an InitProducerId that sets the producer's epoch.
    pub(crate) fn with_epoch(&self, epoch: i16, last_epoch: i16, timeout_ms: i32, wall_ms: i64) -> TransactionMetadata {
        TransactionMetadata {
            producer_epoch: epoch,
            last_producer_epoch: last_epoch,
            ..self.reset_to_empty(timeout_ms, wall_ms)
        }
    }

    /// Returns the metadata after an InitProducerId that found the producer epoch exhausted: the new `producer_id` at
    /// epoch 0.
    pub(crate) fn with_producer_id(
        &self,
        producer_id: i64,
        last_epoch: i16,
        timeout_ms: i32,
        wall_ms: i64,
    ) -> TransactionMetadata {
        TransactionMetadata { producer_id, ..self.with_epoch(0, last_epoch, timeout_ms, wall_ms) }
    }

    fn reset_to_empty(&self, timeout_ms: i32, wall_ms: i64) -> TransactionMetadata {
        TransactionMetadata {
            previous_producer_id: self.producer_id,
            timeout_ms,
            state: TransactionState::Empty,
            partitions: Partitions::new(),
            start_timestamp_ms: -1,
            last_update_timestamp_ms: wall_ms,
            ..self.clone()
        }
    }

    /// Adds partitions to the transaction, starting one if none is ongoing.
    pub(crate) fn with_partitions(
        &self,
        added: &Partitions,
        version: TransactionVersion,
        wall_ms: i64,
    ) -> TransactionMetadata {
        let mut partitions = self.partitions.clone();
        for (topic, indexes) in added {
            partitions.entry(topic.clone()).or_default().extend(indexes);
        }
        TransactionMetadata {
            previous_producer_id: self.producer_id,
            state: TransactionState::Ongoing,
            client_transaction_version: version,
            partitions,
            start_timestamp_ms: match self.state {
                TransactionState::Ongoing => self.start_timestamp_ms,
                _ => wall_ms,
            },
            last_update_timestamp_ms: wall_ms,
            ..self.clone()
        }
    }

    /// Returns the metadata after EndTxn: `PrepareCommit` or `PrepareAbort`. Transaction version 2 also bumps the
    /// epoch. If the epoch is exhausted, `next_producer_id` replaces the producer ID when the transaction completes.
    pub(crate) fn prepared(
        &self,
        committed: bool,
        version: TransactionVersion,
        next_producer_id: i64,
        wall_ms: i64,
    ) -> TransactionMetadata {
        let (producer_epoch, last_producer_epoch) = match version.bumps_epoch() {
            // The maximum epoch is never given to a producer, so this cannot overflow.
            true => (self.producer_epoch.saturating_add(1), self.producer_epoch),
            false => (self.producer_epoch, self.last_producer_epoch),
        };
        TransactionMetadata {
            previous_producer_id: self.producer_id,
            next_producer_id,
            producer_epoch,
            last_producer_epoch,
            state: if committed { TransactionState::PrepareCommit } else { TransactionState::PrepareAbort },
            client_transaction_version: version,
            // Transaction version 2 can abort a transaction that never started; use the current time as its start.
            start_timestamp_ms: match self.state {
                TransactionState::Ongoing => self.start_timestamp_ms,
                _ => wall_ms,
            },
            last_update_timestamp_ms: wall_ms,
            ..self.clone()
        }
    }

    /// Returns the metadata after the coordinator itself decides to abort the transaction, which fences the producer.
    pub(crate) fn fenced(
        &self,
        version: TransactionVersion,
        next_producer_id: i64,
        wall_ms: i64,
    ) -> TransactionMetadata {
        if version.bumps_epoch() {
            return self.prepared(false, version, next_producer_id, wall_ms);
        }
        let prepared = self.prepared(false, TransactionVersion::V0, NO_PRODUCER_ID, wall_ms);
        TransactionMetadata {
            producer_epoch: self.producer_epoch.saturating_add(1),
            last_producer_epoch: NO_PRODUCER_EPOCH,
            ..prepared
        }
    }

    /// Returns the metadata after all markers of a prepared transaction have been written.
    pub(crate) fn completed(&self, wall_ms: i64) -> TransactionMetadata {
        let rotates = self.client_transaction_version.bumps_epoch() && self.next_producer_id != NO_PRODUCER_ID;
        let (producer_id, producer_epoch) = match rotates {
            true => (self.next_producer_id, 0),
            false => (self.producer_id, self.producer_epoch),
        };
        TransactionMetadata {
            producer_id,
            previous_producer_id: self.producer_id,
            next_producer_id: NO_PRODUCER_ID,
            producer_epoch,
            state: match self.state {
                TransactionState::PrepareCommit => TransactionState::CompleteCommit,
                _ => TransactionState::CompleteAbort,
            },
            partitions: Partitions::new(),
            last_update_timestamp_ms: wall_ms,
            ..self.clone()
        }
    }
}

/// Whether the only epoch after `epoch` is `i16::MAX`, which is reserved for fencing.
pub(crate) fn is_epoch_exhausted(epoch: i16) -> bool {
    epoch >= i16::MAX - 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_codes_and_names_round_trip() {
        for (number, state) in TransactionState::ALL.into_iter().enumerate() {
            assert_eq!(state as usize, number);
            assert_eq!(TransactionState::from_name(state.name()), Some(state));
        }
        assert_eq!(TransactionState::from_name("ongoing"), None);
    }

    #[test]
    fn adding_partitions_keeps_the_start_timestamp() {
        let added = |index| Partitions::from([("t".to_owned(), BTreeSet::from([index]))]);
        let empty = TransactionMetadata::new(7, 1_000, 100);
        let started = empty.with_partitions(&added(1), TransactionVersion::V0, 200);
        let extended = started.with_partitions(&added(2), TransactionVersion::V0, 300);
        assert_eq!((extended.start_timestamp_ms, extended.last_update_timestamp_ms), (200, 300));
        assert_eq!(extended.partitions, Partitions::from([("t".to_owned(), BTreeSet::from([1, 2]))]));
        let ended = extended.prepared(true, TransactionVersion::V0, NO_PRODUCER_ID, 400).completed(500);
        assert_eq!((ended.state, ended.start_timestamp_ms), (TransactionState::CompleteCommit, 200));
        let next_transaction = ended.with_partitions(&added(3), TransactionVersion::V0, 600);
        assert_eq!((next_transaction.start_timestamp_ms, next_transaction.partitions.len()), (600, 1));
    }

    #[test]
    fn the_last_epoch_is_never_given_to_a_producer() {
        let mut last = TransactionMetadata::new(7, 1_000, 100);
        last.producer_epoch = i16::MAX - 1;
        assert!(last.is_epoch_exhausted());
        let ending = last.prepared(true, TransactionVersion::V2, 8, 200);
        assert_eq!((ending.producer_id, ending.producer_epoch), (7, i16::MAX));
        let ended = ending.completed(300);
        assert_eq!((ended.producer_id, ended.producer_epoch, ended.previous_producer_id), (8, 0, 7));
        assert_eq!((ended.next_producer_id, ended.last_producer_epoch), (NO_PRODUCER_ID, i16::MAX - 1));
    }
}
