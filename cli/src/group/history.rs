//! `ottla group history`: reconstructs a group's past lag, which is not stored anywhere. Past committed offsets come
//! from `__consumer_offsets`, and past end offsets from record timestamps.

use std::time::{Duration, Instant};

use client::{
    Cluster, CommitHistory, Consumer, Isolation, StartOffset, TopicPartition, fetch_committed, list_offsets,
    partition_for_id,
};
use serde::Serialize;

use super::arguments::GroupDescribeArgs;
use crate::clock::now_ms;
use crate::failure::{Failure, Outcome};
use crate::output::{or_nothing, print_as};
use crate::table::Table;

const LOG_OF_COMMITS: &str = "__consumer_offsets";
const MINUTE_MS: i64 = 60_000;
/// The sample times, in minutes ago.
const MINUTES: [i64; 13] = [60, 55, 50, 45, 40, 35, 30, 25, 20, 15, 10, 5, 0];
/// The poll interval while checking whether the consumer has caught up.
const PAUSE: Duration = Duration::from_millis(100);
/// The maximum time to wait for the next record.
const WAIT: Duration = Duration::from_secs(5);

#[derive(Serialize)]
struct Moment {
    time_ms: i64,
    minutes_ago: i64,
    /// `None` if the group had not committed by then.
    lag: Option<i64>,
}

pub(super) async fn run(cluster: &Cluster, args: &GroupDescribeArgs) -> Outcome {
    let committed = fetch_committed(cluster, &args.group, None).await?;
    if committed.is_empty() {
        return Err(Failure::Input(format!("group {} has no committed offsets", args.group)));
    }
    let places: Vec<TopicPartition> = committed.keys().cloned().collect();
    let now = committed.into_iter().map(|(place, committed)| (place, committed.offset)).collect();
    let now_ms = now_ms();
    let moments_ms: Vec<i64> = MINUTES.iter().map(|minutes| now_ms - minutes * MINUTE_MS).collect();
    let mut past = CommitHistory::new(&args.group, now, moments_ms.clone());
    // The position at the first sample comes from an earlier commit.
    read(cluster, &args.group, moments_ms[0] - 5 * MINUTE_MS, &mut past).await?;
    let mut ends = Vec::with_capacity(moments_ms.len());
    for moment_ms in &moments_ms {
        // The end offset at a past time is that of the first later record. The present uses the actual end offset,
        // regardless of clock skew.
        let start = if *moment_ms == now_ms { StartOffset::Latest } else { StartOffset::Time(*moment_ms) };
        ends.push(list_offsets(cluster, &places, start).await?);
    }
    let lags = past.lags(|moment, place| ends[moment].get(place).copied());
    let moment = |((time_ms, minutes_ago), lag)| Moment { time_ms, minutes_ago, lag };
    let moments: Vec<Moment> = moments_ms.into_iter().zip(MINUTES).zip(lags).map(moment).collect();
    print_as(args.output, &moments, |moments| {
        let mut table = Table::new(&["MINUTES-AGO", "LAG"]);
        moments.iter().for_each(|moment| table.row([moment.minutes_ago.to_string(), or_nothing(moment.lag)]));
        table.to_string()
    })
}

/// Reads the group's partition of `__consumer_offsets`, starting at `since_ms`.
async fn read(cluster: &Cluster, group: &str, since_ms: i64, past: &mut CommitHistory) -> Outcome {
    let partitions = cluster.topic(LOG_OF_COMMITS).await?.partition_count();
    let place = TopicPartition::new(LOG_OF_COMMITS, partition_for_id(group, partitions));
    let mut consumer = Consumer::new(cluster).isolation(Isolation::ReadCommitted);
    consumer.assign(&[place], StartOffset::Time(since_ms)).await?;
    let mut heard = Instant::now();
    while !consumer.is_caught_up() {
        let Some(record) = consumer.next(PAUSE).await? else {
            if heard.elapsed() > WAIT {
                let reason = format!("timed out reading {LOG_OF_COMMITS}; retry the command");
                return Err(Failure::Input(reason));
            }
            continue;
        };
        heard = Instant::now();
        if let (Some(key), Some(value)) = (&record.key, &record.value) {
            past.apply_record(record.timestamp_ms, key, value);
        }
    }
    Ok(())
}
