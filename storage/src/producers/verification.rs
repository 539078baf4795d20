//! Transaction verification: a transaction may open on a partition only if its coordinator knows about the partition
//! (KIP-890).
//!
//! A marker can end the transaction between the coordinator's response and the append. The caller therefore takes a
//! guard before it asks the coordinator, and a marker invalidates the guard. A batch with an invalid guard is
//! rejected, which prevents hanging transactions.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

/// Identifies one verification. It is valid until the transaction's first batch or a marker for the producer is
/// appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerificationGuard(u64);

/// Whether a producer's next transactional batch needs verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verification {
    /// No verification is needed, because the transaction is already open on this partition.
    Ongoing,
    /// The caller must verify with the coordinator and then append the batch with this guard.
    Needed(VerificationGuard),
}

/// The verification status of a transactional append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionCheck {
    /// Not verified: the transaction must already be open on this partition.
    Ongoing,
    /// The coordinator confirmed the transaction after the guard was taken.
    Verified(VerificationGuard),
    /// `transaction.partition.verification.enable` is off.
    Off,
}

/// The next guard's number. It is global, so that guards are unique across all logs.
static NEXT_GUARD: AtomicU64 = AtomicU64::new(0);

#[derive(Debug)]
struct VerificationEntry {
    guard: VerificationGuard,
    /// The lowest sequence among the producer's batches that await verification. A batch with a higher sequence must
    /// not be appended first.
    lowest_sequence: i32,
    epoch: i16,
    supports_epoch_bump: bool,
    started_ms: i64,
}

/// Pending verifications, by producer ID.
#[derive(Debug, Default)]
pub(super) struct Verifications {
    entries: BTreeMap<i64, VerificationEntry>,
    limit: usize,
}

/// Identifies the producer and batch for which a verification is started.
#[derive(Clone, Copy, Debug)]
pub struct VerificationRequest {
    /// The producer ID.
    pub producer_id: i64,
    /// The producer epoch.
    pub epoch: i16,
    /// The base sequence of the batch that awaits verification, or -1 if a coordinator writes the batch.
    pub sequence: i32,
    /// Whether each transaction bumps the producer epoch (transaction version 2).
    pub supports_epoch_bump: bool,
}

impl Verifications {
    /// Creates an empty set of at most `limit` verifications. When it is full, the oldest is evicted.
    pub(super) fn new(limit: usize) -> Verifications {
        Verifications { entries: BTreeMap::new(), limit }
    }

    /// Starts a verification, or joins the producer's pending verification.
    pub(super) fn start(&mut self, request: VerificationRequest, now_ms: i64) -> VerificationGuard {
        let VerificationRequest { producer_id, epoch, sequence, supports_epoch_bump } = request;
        if self.entries.len() >= self.limit.max(1) && !self.entries.contains_key(&producer_id) {
            let oldest = self.entries.iter().min_by_key(|(_, entry)| entry.started_ms).map(|(id, _)| *id);
            oldest.and_then(|id| self.entries.remove(&id));
        }
        let entry = self.entries.entry(producer_id).or_insert_with(|| VerificationEntry {
            guard: VerificationGuard(NEXT_GUARD.fetch_add(1, Ordering::Relaxed)),
            lowest_sequence: sequence,
            epoch,
            supports_epoch_bump,
            started_ms: now_ms,
        });
        if epoch > entry.epoch {
            (entry.epoch, entry.lowest_sequence) = (epoch, sequence);
        } else if epoch == entry.epoch {
            entry.lowest_sequence = entry.lowest_sequence.min(sequence);
        }
        entry.guard
    }

    /// Whether a batch may open its producer's transaction.
    pub(super) fn allows_txn_start(&self, producer_id: i64, check: TransactionCheck) -> bool {
        match check {
            TransactionCheck::Off => true,
            TransactionCheck::Ongoing => false,
            TransactionCheck::Verified(guard) => {
                self.entries.get(&producer_id).is_some_and(|entry| entry.guard == guard)
            }
        }
    }

    /// The sequence that a producer's next batch must not exceed, if one is known.
    pub(super) fn max_allowed_sequence(&self, producer_id: i64, has_batches: bool) -> Option<i32> {
        let entry = self.entries.get(&producer_id)?;
        // With transaction version 2, each transaction has a new epoch and so starts at sequence 0.
        Some(if entry.supports_epoch_bump && !has_batches { 0 } else { entry.lowest_sequence })
    }

    /// Whether the producer's pending verification is for the one transaction that has this epoch.
    pub(super) fn is_for_epoch(&self, producer_id: i64, epoch: i16) -> bool {
        self.entries.get(&producer_id).is_some_and(|entry| entry.supports_epoch_bump && entry.epoch == epoch)
    }

    pub(super) fn remove(&mut self, producer_id: i64) {
        self.entries.remove(&producer_id);
    }

    pub(super) fn retain(&mut self, is_live: impl Fn(i64) -> bool) {
        self.entries.retain(|_, entry| is_live(entry.started_ms));
    }

    pub(super) fn clear(&mut self) {
        self.entries.clear();
    }
}
