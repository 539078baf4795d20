//! The client side of an incremental fetch session (KIP-227). The first request lists every partition, and later
//! requests list only the changes.

use ordered::CollectOrdered;
use std::collections::BTreeMap;

/// The epoch of a full fetch request that creates a session.
const INITIAL_EPOCH: i32 = 0;
/// The epoch of a full fetch request that creates no session.
const SESSIONLESS_EPOCH: i32 = -1;

/// The read position in a partition.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct FetchPosition {
    pub(crate) partition: i32,
    /// The next offset to fetch.
    pub(crate) offset: i64,
    /// The offset at which to stop, if any.
    pub(crate) end_offset: Option<i64>,
}

/// A fetch session with one broker. If the broker does not grant a session, every request is a full fetch.
#[derive(Debug, Default)]
pub(crate) struct FetchSession {
    id: i32,
    epoch: i32,
    /// The fetch offset that the broker has cached for each partition.
    cached_offsets: BTreeMap<i32, i64>,
}

/// The session fields and partitions of the next request.
#[derive(Debug, PartialEq)]
pub(crate) struct SessionRequest {
    pub(crate) session_id: i32,
    pub(crate) session_epoch: i32,
    pub(crate) positions: Vec<FetchPosition>,
    /// The partitions to remove from the session.
    pub(crate) forgotten: Vec<i32>,
}

impl SessionRequest {
    /// A full fetch that does not request a session.
    pub(crate) fn sessionless(positions: &[FetchPosition]) -> SessionRequest {
        SessionRequest {
            session_id: 0,
            session_epoch: SESSIONLESS_EPOCH,
            positions: positions.to_vec(),
            forgotten: Vec::new(),
        }
    }
}

impl FetchSession {
    /// Computes the next request from `positions`, which must list all the partitions being read.
    pub(crate) fn next_request(&mut self, positions: &[FetchPosition]) -> SessionRequest {
        if self.epoch == INITIAL_EPOCH {
            self.cached_offsets.clear();
        }
        let is_new = |position: &&FetchPosition| self.cached_offsets.get(&position.partition) != Some(&position.offset);
        let changed: Vec<FetchPosition> = positions.iter().filter(is_new).copied().collect();
        let current_offsets: BTreeMap<i32, i64> =
            positions.iter().map(|position| (position.partition, position.offset)).collect_map();
        let forgotten =
            self.cached_offsets.keys().filter(|partition| !current_offsets.contains_key(partition)).copied().collect();
        self.cached_offsets = current_offsets;
        SessionRequest { session_id: self.id, session_epoch: self.epoch, positions: changed, forgotten }
    }

    /// Records a response with this session ID. 0 means that there is no session.
    pub(crate) fn on_response(&mut self, session_id: i32) {
        if session_id == 0 {
            *self = FetchSession::default();
            return;
        }
        self.id = session_id;
        // The epoch wraps to 1, because 0 requests a new session.
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
    }

    /// Resets the session after the broker has lost it or the connection has changed. Returns whether there was a
    /// session.
    pub(crate) fn reset(&mut self) -> bool {
        std::mem::take(self).epoch != INITIAL_EPOCH
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(partition: i32, offset: i64) -> FetchPosition {
        FetchPosition { partition, offset, end_offset: None }
    }

    fn session_request(
        session_id: i32,
        session_epoch: i32,
        positions: &[FetchPosition],
        forgotten: &[i32],
    ) -> SessionRequest {
        SessionRequest { session_id, session_epoch, positions: positions.to_vec(), forgotten: forgotten.to_vec() }
    }

    #[test]
    fn incremental_fetch_lists_only_changed_partitions() {
        let mut session = FetchSession::default();
        let all = [position(0, 0), position(1, 5), position(2, 9)];
        assert_eq!(session.next_request(&all), session_request(0, 0, &all, &[]));
        session.on_response(77);
        let moved = [position(0, 3), position(1, 5), position(2, 9)];
        assert_eq!(session.next_request(&moved), session_request(77, 1, &moved[..1], &[]));
        session.on_response(77);
        // Partition 1 is no longer being read, so the request removes it from the session.
        assert_eq!(session.next_request(&[moved[0], moved[2]]), session_request(77, 2, &[], &[1]));
        session.on_response(77);
        assert!(session.reset());
        assert_eq!(session.next_request(&moved), session_request(0, 0, &moved, &[]));
        assert!(!session.reset());
    }

    #[test]
    fn every_fetch_is_full_without_a_session() {
        let mut session = FetchSession::default();
        for _ in 0..2 {
            assert_eq!(session.next_request(&[position(0, 1)]), session_request(0, 0, &[position(0, 1)], &[]));
            session.on_response(0);
        }
    }

    #[test]
    fn session_epoch_wraps_to_one() {
        let mut session = FetchSession { id: 7, epoch: i32::MAX, cached_offsets: BTreeMap::new() };
        session.on_response(7);
        assert_eq!(session.next_request(&[]).session_epoch, 1);
    }
}
