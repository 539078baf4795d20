//! How a replicated partition leaves tiered storage.
//!
//! Each replica evicts for itself, and a new one starts at the tiered end, so their logs start at different offsets. Without
//! tiered storage, followers take their leader's start for a deletion, and every failover could cost records. The partition
//! therefore stays tiered, without evicting, until all logs start where the earliest one does.

/// The next step. All replicas derive it from the same facts, and each takes those that are its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TierExitStep {
    /// The leader hands over to this broker, whose log starts earlier.
    TransferTo(i32),
    /// The leader deletes the records below this offset, and the followers repeat that.
    DeleteBelow(i64),
    /// This broker's follower fetches its log again from the leader's start.
    Refetch(i32),
    /// The leader gives up tiered storage.
    Finish,
}

impl TierExitStep {
    /// `starts` has every replica with its local log start offset, in the order of the assignment. All must be in sync, and
    /// have stopped evicting. `tiered_start` is the partition's log start offset.
    ///
    /// Returns `None` if the ISR cannot spare a replica that must be fetched again.
    pub fn next(starts: &[(i32, i64)], leader: i32, tiered_start: i64, min_isr: usize) -> Option<TierExitStep> {
        let (earliest_id, earliest) = starts.iter().copied().min_by_key(|(_, start)| *start)?;
        let kept_from = earliest.max(tiered_start);
        let mut incomplete = starts.iter().filter(|(_, start)| *start > kept_from).map(|(id, _)| *id);
        if earliest != tiered_start {
            Some(TierExitStep::DeleteBelow(kept_from))
        } else if incomplete.clone().any(|id| id == leader) {
            Some(TierExitStep::TransferTo(earliest_id))
        } else if let Some(id) = incomplete.next() {
            (starts.len() > min_isr).then_some(TierExitStep::Refetch(id))
        } else {
            Some(TierExitStep::Finish)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::TierExitStep::{self, DeleteBelow, Finish, Refetch, TransferTo};

    #[test]
    fn every_replica_gets_the_records_that_any_of_them_has() {
        for (starts, tiered_start, min_isr, step) in [
            ([5, 9, 7], 0, 2, Some(DeleteBelow(5))),
            // A follower has not repeated a deletion yet.
            ([5, 5, 3], 5, 2, Some(DeleteBelow(5))),
            ([9, 7, 5], 5, 2, Some(TransferTo(3))),
            ([5, 9, 7], 5, 2, Some(Refetch(2))),
            ([5, 5, 7], 5, 2, Some(Refetch(3))),
            ([5, 5, 7], 5, 3, None),
            ([5, 5, 5], 5, 3, Some(Finish)),
        ] {
            let replicas: Vec<_> = (1..).zip(starts).collect();
            assert_eq!(TierExitStep::next(&replicas, 1, tiered_start, min_isr), step, "{starts:?}");
        }
    }
}
