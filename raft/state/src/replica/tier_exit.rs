//! How a replicated partition leaves tiered storage.
//!
//! Each replica evicts for itself, and a new one starts at the tiered end, so their logs start at different offsets. Without
//! tiered storage, followers take their leader's start for a deletion, and every failover could cost records. The partition
//! therefore stays tiered, without evicting, until all logs start where the earliest one did.

use crate::cluster::PartitionState;

/// The next step. All replicas derive it from the same facts, and each takes those that are its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TierExitStep {
    /// The leader records that the records from this offset on are kept.
    KeepFrom(i64),
    /// The leader deletes the records below this offset, and the followers repeat that.
    DeleteBelow(i64),
    /// The leader hands over to this broker, whose log starts earlier.
    TransferTo(i32),
    /// This broker's follower fetches its log again from the leader's start.
    Refetch(i32),
    /// Some replicas cannot get the records below this offset, so the partition stays tiered until those are deleted. Either
    /// no replica has them any more, or the ISR cannot spare one to fetch them.
    AwaitDeletionBelow(i64),
    /// The leader gives up tiered storage.
    Finish,
}

impl TierExitStep {
    /// `starts` has the local log start offsets of the replicas that have stopped evicting, in the order of the assignment.
    /// `tiered_start` is the partition's log start offset. Returns `None` while a replica is missing or out of sync.
    pub fn next(
        state: &PartitionState,
        starts: &[(i32, i64)],
        tiered_start: i64,
        min_isr: usize,
    ) -> Option<TierExitStep> {
        let (earliest_id, earliest) = starts.iter().copied().min_by_key(|(_, start)| *start)?;
        let on_disk_from = earliest.max(tiered_start);
        let Some(kept_from) = state.kept_from.filter(|kept_from| *kept_from <= on_disk_from) else {
            return Some(TierExitStep::KeepFrom(on_disk_from));
        };
        if starts.len().min(state.isr.len()) < state.replicas.len() {
            return None;
        }
        let mut incomplete = starts.iter().copied().filter(|(_, start)| *start > tiered_start);
        let latest = starts.iter().map(|(_, start)| *start).max()?;
        Some(if kept_from > tiered_start || earliest < tiered_start {
            TierExitStep::DeleteBelow(kept_from.max(tiered_start))
        } else if latest == tiered_start {
            TierExitStep::Finish
        } else if starts.len() <= state.min_isr(min_isr) {
            TierExitStep::AwaitDeletionBelow(latest)
        } else if earliest > tiered_start {
            TierExitStep::AwaitDeletionBelow(earliest)
        } else if incomplete.clone().any(|(id, _)| id == state.leader) {
            TierExitStep::TransferTo(earliest_id)
        } else {
            TierExitStep::Refetch(incomplete.next()?.0)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::TierExitStep::{AwaitDeletionBelow, DeleteBelow, Finish, KeepFrom, Refetch, TransferTo};
    use super::*;

    #[test]
    fn every_replica_gets_the_records_that_any_of_them_has_had() {
        for (starts, kept_from, tiered_start, min_isr, step) in [
            (&[9, 7][..], None, 0, 2, Some(KeepFrom(7))),
            (&[9, 7], Some(7), 0, 2, None),
            (&[9, 7, 5], Some(7), 0, 2, Some(KeepFrom(5))),
            (&[9, 7, 5], Some(5), 0, 2, Some(DeleteBelow(5))),
            (&[9, 7, 5], Some(5), 5, 2, Some(TransferTo(3))),
            (&[5, 9, 7], Some(5), 5, 2, Some(Refetch(2))),
            (&[5, 5, 7], Some(5), 5, 2, Some(Refetch(3))),
            (&[5, 5, 7], Some(5), 5, 3, Some(AwaitDeletionBelow(7))),
            (&[5, 5, 5], Some(5), 5, 3, Some(Finish)),
            // A follower has not repeated a later deletion yet.
            (&[6, 6, 5], Some(5), 6, 2, Some(DeleteBelow(6))),
            // The earliest replica has been lost.
            (&[9, 7, 9], Some(5), 0, 2, Some(DeleteBelow(5))),
            (&[9, 7, 9], Some(5), 5, 2, Some(AwaitDeletionBelow(7))),
        ] {
            let state = PartitionState { kept_from, ..PartitionState::new(vec![1, 2, 3], vec![1, 2, 3], 1) };
            let replicas: Vec<_> = (1..).zip(starts.iter().copied()).collect();
            assert_eq!(TierExitStep::next(&state, &replicas, tiered_start, min_isr), step, "{starts:?}");
        }
    }
}
