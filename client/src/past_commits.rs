//! Reconstructs a group's past lag from the commits in `__consumer_offsets`.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::internal::{self, OffsetCommitKey, OffsetCommitValue};

use crate::TopicPartition;

/// The committed offsets of one group at a series of sample times.
#[derive(Debug)]
pub struct PastCommits {
    group_id: String,
    moments_ms: Vec<i64>,
    partitions: BTreeMap<TopicPartition, Past>,
}

#[derive(Debug)]
struct Past {
    now: i64,
    /// For each sample time, the last commit since the previous one. Empty if no commit was seen, in which case the
    /// offset has always been `now`.
    commits: Vec<Option<i64>>,
}

impl PastCommits {
    /// Starts from the group's current committed offsets. `moments_ms` must be ascending.
    pub fn new(group_id: &str, now: BTreeMap<TopicPartition, i64>, moments_ms: Vec<i64>) -> PastCommits {
        let past = |(place, now)| (place, Past { now, commits: Vec::new() });
        PastCommits { group_id: group_id.to_owned(), moments_ms, partitions: now.into_iter().map(past).collect() }
    }

    /// The sample times.
    pub fn moments_ms(&self) -> &[i64] {
        &self.moments_ms
    }

    /// Applies a record of `__consumer_offsets`. Records must be in log order and start before the first sample time.
    pub fn take(&mut self, written_ms: i64, key: &[u8], value: &[u8]) {
        // Most records belong to other groups, so check the key prefix before decoding.
        let is_ours = key.get(4..).is_some_and(|rest| rest.starts_with(self.group_id.as_bytes()));
        let Some(Ok(key)) = is_ours.then(|| internal::decode::<OffsetCommitKey>(Bytes::copy_from_slice(key))) else {
            return;
        };
        let place = TopicPartition::new(key.topic, key.partition);
        let past = self.partitions.get_mut(&place).filter(|_| key.group == self.group_id);
        let value = internal::decode::<OffsetCommitValue>(Bytes::copy_from_slice(value));
        if let Some((past, value)) = past.zip(value.ok()) {
            past.commits.resize(self.moments_ms.len(), None);
            let next = self.moments_ms.partition_point(|moment_ms| *moment_ms < written_ms);
            if let Some(commit) = past.commits.get_mut(next) {
                *commit = Some(value.offset);
            }
        }
    }

    /// Returns the total lag at each sample time, given each partition's end offset at that time from `end`. The lag
    /// is `None` until every partition has a known committed offset.
    pub fn lags(&self, end: impl Fn(usize, &TopicPartition) -> Option<i64>) -> Vec<Option<i64>> {
        let mut lags = vec![Some(0); self.moments_ms.len()];
        for (place, past) in &self.partitions {
            let mut committed = past.commits.is_empty().then_some(past.now);
            for (moment, lag) in lags.iter_mut().enumerate() {
                committed = past.commits.get(moment).copied().flatten().or(committed);
                let left = committed.zip(end(moment, place)).map(|(committed, end)| (end - committed).max(0));
                *lag = lag.zip(left).map(|(sum, left)| sum + left);
            }
        }
        lags
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commit(group: &str, partition: i32, offset: i64) -> (Bytes, Bytes) {
        let key = OffsetCommitKey { group: group.into(), topic: "t".into(), partition };
        let value = OffsetCommitValue { offset, ..Default::default() };
        (internal::encode(&key, 1), internal::encode(&value, 3))
    }

    #[test]
    fn a_group_was_where_it_had_committed_last() {
        let now = [(0, 50), (1, 7)].map(|(partition, offset)| (TopicPartition::new("t", partition), offset));
        let mut past = PastCommits::new("g", now.into(), vec![100, 200, 300, 400]);
        for (written_ms, group, partition, offset) in [
            (90, "g", 0, 10),
            (150, "g2", 0, 99),
            (150, "g", 0, 20),
            (160, "g", 0, 30),
            (200, "g", 9, 9),
            (301, "g", 0, 50),
        ] {
            let (key, value) = commit(group, partition, offset);
            past.take(written_ms, &key, &value);
        }
        past.take(200, b"\0\x02\0\x01g", b"");
        // Each partition grows by 100 records between samples.
        let end = |moment: usize, _: &TopicPartition| Some(100 * (moment as i64 + 1));
        assert_eq!(past.lags(end), [90 + 93, 170 + 193, 270 + 293, 350 + 393].map(Some));
    }

    #[test]
    fn what_was_before_the_first_commit_is_not_known() {
        let now = BTreeMap::from([(TopicPartition::new("t", 0), 5)]);
        let mut past = PastCommits::new("g", now, vec![100, 200]);
        let (key, value) = commit("g", 0, 5);
        past.take(150, &key, &value);
        assert_eq!(past.lags(|_, _| Some(5)), [None, Some(0)]);
    }
}
