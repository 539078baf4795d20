//! Checks the replication invariant: the committed records form one append-only list, and every eligible leader has
//! all of them.

use std::collections::BTreeMap;

use crate::log::{Log, Record};

/// How many records at the end of an eligible leader's log are compared with the committed records. If these match,
/// their leader epochs imply that the earlier records match too.
const COMPARED_RECORDS: i64 = 40;

#[derive(Default)]
pub(crate) struct Checker {
    committed: Vec<Record>,
    acknowledged: Vec<u64>,
}

impl Checker {
    pub(crate) fn committed(&self) -> &[Record] {
        &self.committed
    }

    /// Checks the records of `log` from `from` up to `high_watermark`, which have become visible to consumers.
    pub(crate) fn check_visible(&mut self, log: &Log, from: i64, high_watermark: i64, is_leader: bool) {
        let from = from.max(log.start());
        for (offset, record) in (from..high_watermark).zip(log.read(from)) {
            match self.committed.get(usize::try_from(offset).expect("offsets begin at 0")) {
                Some(committed) => assert_eq!(record, committed, "offset {offset} had another record"),
                None => {
                    assert!(is_leader, "a follower exposes offset {offset} before its leader does");
                    assert_eq!(offset as usize, self.committed.len(), "the leader lacks earlier committed records");
                    self.committed.push(*record);
                }
            }
        }
    }

    /// Checks that an eligible leader has all committed records, and has flushed them if `is_durable`.
    pub(crate) fn check_eligible_leader(&self, broker_id: i32, log: &Log, is_durable: bool) {
        let end = self.committed.len() as i64;
        let acked_end = if is_durable { log.flushed() } else { log.end() };
        assert!(acked_end >= end, "broker {broker_id} is electable but has {acked_end} of {end} committed records");
        let from = log.start().max(end - COMPARED_RECORDS).min(end);
        let (expected, actual) = (&self.committed[from as usize..], log.read(from));
        assert_eq!(
            expected,
            &actual[..expected.len()],
            "broker {broker_id} is electable but diverges from offset {from}"
        );
    }

    pub(crate) fn acknowledged(&mut self, id: u64) {
        self.acknowledged.push(id);
    }

    /// The final check: every acknowledged record is committed, and none is duplicated.
    pub(crate) fn check_all(&self) {
        let mut offsets: BTreeMap<u64, usize> = BTreeMap::new();
        for (offset, record) in self.committed.iter().enumerate() {
            if let Some(other) = offsets.insert(record.id, offset) {
                panic!("{record:?} is at {other} and at {offset}");
            }
        }
        for id in &self.acknowledged {
            assert!(offsets.contains_key(id), "acknowledged record {id} was lost");
        }
    }
}
