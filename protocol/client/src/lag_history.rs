//! Reconstructs a group's past lag from the commits in `__consumer_offsets`.

use ordered::CollectOrdered;
use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::internal::{self, OffsetCommitKey, OffsetCommitValue};

use crate::TopicPartition;

/// The committed offsets of one group at a series of sample times.
#[derive(Debug)]
pub struct CommitHistory {
    group_id: String,
    sample_times_ms: Vec<i64>,
    partitions: BTreeMap<TopicPartition, PartitionHistory>,
}

#[derive(Debug)]
struct PartitionHistory {
    current: i64,
    /// For each sample time, the last offset committed since the previous sample time. Empty if no commit was seen, in
    /// which case the offset has always been `current`.
    commits: Vec<Option<i64>>,
}

impl CommitHistory {
    /// Starts from the group's current committed offsets. `sample_times_ms` must be ascending.
    pub fn new(group_id: &str, current: BTreeMap<TopicPartition, i64>, sample_times_ms: Vec<i64>) -> CommitHistory {
        let history = |(topic_partition, current)| (topic_partition, PartitionHistory { current, commits: Vec::new() });
        CommitHistory {
            group_id: group_id.to_owned(),
            sample_times_ms,
            partitions: current.into_iter().map(history).collect_map(),
        }
    }

    /// The sample times.
    pub fn sample_times_ms(&self) -> &[i64] {
        &self.sample_times_ms
    }

    /// Applies a record of `__consumer_offsets`. The caller must pass records in log order, beginning with one from
    /// before the first sample time.
    pub fn apply_record(&mut self, timestamp_ms: i64, key: &[u8], value: &[u8]) {
        // Most records belong to other groups, so check the key prefix before decoding.
        let has_group_prefix = key.get(4..).is_some_and(|rest| rest.starts_with(self.group_id.as_bytes()));
        let Some(Ok(key)) = has_group_prefix.then(|| internal::decode::<OffsetCommitKey>(Bytes::copy_from_slice(key)))
        else {
            return;
        };
        let topic_partition = TopicPartition::new(key.topic, key.partition);
        let history = self.partitions.get_mut(&topic_partition).filter(|_| key.group == self.group_id);
        let value = internal::decode::<OffsetCommitValue>(Bytes::copy_from_slice(value));
        if let Some((history, value)) = history.zip(value.ok()) {
            history.commits.resize(self.sample_times_ms.len(), None);
            let next = self.sample_times_ms.partition_point(|sample_ms| *sample_ms < timestamp_ms);
            if let Some(commit) = history.commits.get_mut(next) {
                *commit = Some(value.offset);
            }
        }
    }

    /// Returns the total lag at each sample time. `end` returns a partition's end offset for a sample index. The lag is
    /// `None` until every partition has a known committed offset.
    pub fn lags(&self, end: impl Fn(usize, &TopicPartition) -> Option<i64>) -> Vec<Option<i64>> {
        let mut lags = vec![Some(0); self.sample_times_ms.len()];
        for (topic_partition, history) in &self.partitions {
            let mut committed = history.commits.is_empty().then_some(history.current);
            for (sample, lag) in lags.iter_mut().enumerate() {
                committed = history.commits.get(sample).copied().flatten().or(committed);
                let partition_lag =
                    committed.zip(end(sample, topic_partition)).map(|(committed, end)| (end - committed).max(0));
                *lag = lag.zip(partition_lag).map(|(sum, partition_lag)| sum + partition_lag);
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
    fn lag_uses_last_commit_before_each_sample() {
        let current = [(0, 50), (1, 7)].map(|(partition, offset)| (TopicPartition::new("t", partition), offset));
        let mut history = CommitHistory::new("g", current.into(), vec![100, 200, 300, 400]);
        for (timestamp_ms, group, partition, offset) in [
            (90, "g", 0, 10),
            (150, "g2", 0, 99),
            (150, "g", 0, 20),
            (160, "g", 0, 30),
            (200, "g", 9, 9),
            (301, "g", 0, 50),
        ] {
            let (key, value) = commit(group, partition, offset);
            history.apply_record(timestamp_ms, &key, &value);
        }
        history.apply_record(200, b"\0\x02\0\x01g", b"");
        // Each partition grows by 100 records between samples.
        let end = |sample: usize, _: &TopicPartition| Some(100 * (sample as i64 + 1));
        assert_eq!(history.lags(end), [90 + 93, 170 + 193, 270 + 293, 350 + 393].map(Some));
    }

    #[test]
    fn lag_is_unknown_before_first_commit() {
        let current = BTreeMap::from([(TopicPartition::new("t", 0), 5)]);
        let mut history = CommitHistory::new("g", current, vec![100, 200]);
        let (key, value) = commit("g", 0, 5);
        history.apply_record(150, &key, &value);
        assert_eq!(history.lags(|_, _| Some(5)), [None, Some(0)]);
    }
}
