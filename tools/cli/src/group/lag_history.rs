//! `ottla group history`: reconstructs a group's past lag, which is not stored anywhere. Past committed offsets come
//! from `__consumer_offsets`, and past end offsets from record timestamps.

use std::time::{Duration, Instant};

use client::{
    Cluster, CommitHistory, Consumer, Isolation, StartOffset, TopicPartition, fetch_committed, list_offsets,
    partition_for_id,
};
use ordered::CollectOrdered;
use serde::Serialize;
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::table::Table;
use toolkit::terminal_output::{or_empty, print_as};

use super::arguments::GroupDescribeArgs;

const OFFSETS_TOPIC: &str = "__consumer_offsets";
const MINUTE_MS: i64 = 60_000;
/// The sample times, in minutes ago.
const SAMPLE_MINUTES_AGO: [i64; 13] = [60, 55, 50, 45, 40, 35, 30, 25, 20, 15, 10, 5, 0];
/// The poll interval while checking whether the consumer has caught up.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum time to wait for the next record.
const RECORD_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Serialize)]
struct LagSample {
    time_ms: i64,
    minutes_ago: i64,
    /// The lag at this sample time; `None` if the group had not committed an offset by then.
    lag: Option<i64>,
}

pub(super) async fn run(cluster: &Cluster, args: &GroupDescribeArgs) -> Outcome {
    let committed = fetch_committed(cluster, &args.group, None).await?;
    if committed.is_empty() {
        return Err(Failure::Input(format!("group {} has no committed offsets", args.group)));
    }
    let partitions: Vec<TopicPartition> = committed.keys().cloned().collect();
    let current_offsets =
        committed.into_iter().map(|(partition, committed)| (partition, committed.offset)).collect_map();
    let now_ms = now_ms();
    let sample_times_ms: Vec<i64> = SAMPLE_MINUTES_AGO.iter().map(|minutes| now_ms - minutes * MINUTE_MS).collect();
    let mut history = CommitHistory::new(&args.group, current_offsets, sample_times_ms.clone());
    // Start five minutes early, because the group's offset at the first sample time comes from an earlier commit.
    read_commits(cluster, &args.group, sample_times_ms[0] - 5 * MINUTE_MS, &mut history).await?;
    let mut ends = Vec::with_capacity(sample_times_ms.len());
    for sample_ms in &sample_times_ms {
        // The end offset at a past time is the offset of the first record written after that time. For the current
        // time, request the latest offset instead, because a lookup by timestamp would be affected by clock skew.
        let start = if *sample_ms == now_ms { StartOffset::Latest } else { StartOffset::Time(*sample_ms) };
        ends.push(list_offsets(cluster, &partitions, start).await?);
    }
    let lags = history.lags(|sample, partition| ends[sample].get(partition).copied());
    let sample = |((time_ms, minutes_ago), lag)| LagSample { time_ms, minutes_ago, lag };
    let samples: Vec<LagSample> = sample_times_ms.into_iter().zip(SAMPLE_MINUTES_AGO).zip(lags).map(sample).collect();
    print_as(args.output, &samples, |samples| {
        let mut table = Table::new(&["MINUTES-AGO", "LAG"]);
        samples.iter().for_each(|sample| table.row([sample.minutes_ago.to_string(), or_empty(sample.lag)]));
        table.to_string()
    })
}

/// Reads the group's partition of `__consumer_offsets`, starting at `since_ms`.
async fn read_commits(cluster: &Cluster, group: &str, since_ms: i64, history: &mut CommitHistory) -> Outcome {
    let partitions = cluster.topic(OFFSETS_TOPIC).await?.partition_count();
    let partition = TopicPartition::new(OFFSETS_TOPIC, partition_for_id(group, partitions));
    let mut consumer = Consumer::new(cluster).isolation(Isolation::ReadCommitted);
    consumer.assign(&[partition], StartOffset::Time(since_ms)).await?;
    let mut last_record_at = Instant::now();
    while !consumer.is_caught_up() {
        let Some(record) = consumer.next(POLL_INTERVAL).await? else {
            if last_record_at.elapsed() > RECORD_TIMEOUT {
                let reason = format!("timed out reading {OFFSETS_TOPIC}; retry the command");
                return Err(Failure::Input(reason));
            }
            continue;
        };
        last_record_at = Instant::now();
        if let (Some(key), Some(value)) = (&record.key, &record.value) {
            history.apply_record(record.timestamp_ms, key, value);
        }
    }
    Ok(())
}
