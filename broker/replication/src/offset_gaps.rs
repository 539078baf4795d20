//! Keeps a wrong base offset or leader epoch, which no checksum covers, from spreading between replicas.
//!
//! The leader checks both fields of the first batch that it sends. So a follower stops before any other batch that it cannot
//! confirm, and the next fetch starts there.
//!
//! A leader of an earlier release checked nothing, and may have left its damage on replicas that look consistent by now. So
//! the first gap of a log that is not known to be compacted is compared with the other in-sync replicas, both before a
//! follower copies it and when the scrubber finds it. Compaction never moves a batch: if another replica has the batch
//! after the gap at a lower offset, the gap is damage.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{ClientError, Connection};
use cluster::Cluster;
use partition::Partition;
use protocol::ErrorCode;
use protocol::messages::FetchRequest;
use protocol::messages::fetch::{FetchPartition, FetchTopic};
use protocol::records::batches;
use storage::OffsetGap;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

/// A follower serves a consumer's fetch only if that names a rack. No broker is in this one, so none redirects it.
const RACK: &str = "ottla-replica-comparison";
/// The last Fetch version that names a topic.
const FETCH_VERSION: i16 = 12;
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Limits concurrent comparisons. Each takes a connection, and memory for one batch.
static COMPARISONS: Semaphore = Semaphore::const_new(2);

/// How much of a fetch response a follower may append.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Confirmed {
    /// This many leading bytes. The append checks them further.
    Bytes(usize),
    /// Nothing, until other replicas have confirmed the gap before the first batch.
    NotBeforeGap(OffsetGap),
}

/// Decides how much of `bytes`, fetched at `fetch_offset`, may be appended.
pub(super) fn confirmed_prefix(bytes: &[u8], fetch_offset: i64, expects_gaps: impl Fn() -> bool) -> Confirmed {
    let (mut position, mut next_offset, mut epoch) = (0, fetch_offset, None);
    let mut parsed = batches(bytes).map_while(Result::ok).peekable();
    while let Some(batch) = parsed.next() {
        let follows_gap = batch.base_offset() > next_offset;
        if follows_gap && position == 0 && !expects_gaps() {
            let offsets = next_offset..batch.base_offset();
            return Confirmed::NotBeforeGap(OffsetGap { offsets, next_crc: batch.crc() });
        }
        // The append compares a batch that follows a gap with the next one, if there is one.
        let is_gap_unconfirmed = follows_gap && position > 0 && (parsed.peek().is_none() || !expects_gaps());
        if is_gap_unconfirmed || epoch.is_some_and(|epoch| epoch != batch.partition_leader_epoch()) {
            return Confirmed::Bytes(position);
        }
        (position, next_offset) = (position + batch.size_bytes(), batch.next_offset());
        epoch = Some(batch.partition_leader_epoch());
    }
    Confirmed::Bytes(bytes.len())
}

/// What the other in-sync replicas know about a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// None of them contradicts it.
    Legitimate,
    /// This broker has the batch after the gap at a lower offset.
    Damage(i32),
    /// One of them has not answered.
    Unknown,
}

/// A follower's comparison of a gap that the leader sent. It runs in the background, so that other partitions do not wait.
#[derive(Default)]
pub(super) struct GapComparison {
    running: Option<(OffsetGap, JoinHandle<Verdict>)>,
    is_damage_logged: bool,
}

impl GapComparison {
    /// Whether the gap has been confirmed. If not, starts a comparison unless one is running.
    pub(super) async fn is_confirmed(
        &mut self,
        cluster: &Arc<Cluster>,
        partition: &Arc<Partition>,
        leader: i32,
        gap: OffsetGap,
    ) -> bool {
        if let Some((compared, task)) = self.running.take_if(|(_, task)| task.is_finished()) {
            match task.await {
                Ok(Verdict::Legitimate) if compared == gap => return true,
                Ok(Verdict::Damage(replica)) if !std::mem::replace(&mut self.is_damage_logged, true) => {
                    let (offset, base_offset) = (compared.offsets.start, compared.offsets.end);
                    warn!(
                        %partition, offset, base_offset, leader, replica,
                        "rejected a batch from the leader: another replica has it at a lower offset; retrying until the \
                         leader has found its damage"
                    );
                }
                _ => {}
            }
        }
        if self.running.is_none() {
            let (cluster, partition, compared) = (Arc::clone(cluster), Arc::clone(partition), gap.clone());
            let task = tokio::spawn(async move { compare(&cluster, &partition, &compared, leader).await });
            self.running = Some((gap, task));
        }
        false
    }
}

/// Compares the gaps that the scrubber cannot explain with the other replicas, until `stop` changes.
pub(super) async fn run_gap_comparisons(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let partitions = cluster.partitions();
    let compare_all = async {
        loop {
            for (partition, gap) in partitions.unexplained_gaps().await {
                let is_damage = match compare(&cluster, &partition, &gap, cluster.node_id()).await {
                    Verdict::Legitimate if is_fully_replicated(&cluster, &partition) => false,
                    Verdict::Damage(_) => true,
                    _ => continue,
                };
                partitions.run_disk_work(move |partitions| partitions.settle_gap(&partition, &gap, is_damage)).await;
            }
            sleep(RETRY_INTERVAL).await;
        }
    };
    tokio::select! {
        () = compare_all => {}
        _ = stop.changed() => {}
    }
}

/// Whether every replica is in sync. A verdict is final only then, because an absent replica may be the intact one.
fn is_fully_replicated(cluster: &Cluster, partition: &Partition) -> bool {
    let (image, (topic_id, index)) = (cluster.image(), partition.key());
    let state = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index));
    state.is_some_and(|state| state.isr.len() == state.replicas.len())
}

/// Compares a gap in the log of the broker `owner` with the in-sync replicas on other brokers than that and this one.
async fn compare(cluster: &Cluster, partition: &Partition, gap: &OffsetGap, owner: i32) -> Verdict {
    let _permit = COMPARISONS.acquire().await;
    let (image, (topic_id, index)) = (cluster.image(), partition.key());
    let Some(state) = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index)) else {
        return Verdict::Unknown;
    };
    let mut verdict = Verdict::Legitimate;
    for replica in state.isr.iter().copied().filter(|id| *id != owner && *id != cluster.node_id()) {
        let ask = async { has_moved_batch(&cluster.peers().connect(&image, replica).await?, partition, gap).await };
        match timeout(COMPARISON_TIMEOUT, ask).await {
            Ok(Ok(true)) => return Verdict::Damage(replica),
            Ok(Ok(false)) => {}
            _ => {
                debug!(%partition, replica, "cannot compare an offset gap with another replica; retrying");
                verdict = Verdict::Unknown;
            }
        }
    }
    verdict
}

/// Whether the replica has the batch that follows `gap` inside the gap instead. Equal batches may be in both places.
async fn has_moved_batch(connection: &Connection, partition: &Partition, gap: &OffsetGap) -> Result<bool, ClientError> {
    let first = first_batch(connection, partition, gap.offsets.start).await?;
    Ok(first.is_some_and(|(base_offset, crc)| gap.offsets.contains(&base_offset) && crc == gap.next_crc)
        && first_batch(connection, partition, gap.offsets.end).await? != Some((gap.offsets.end, gap.next_crc)))
}

/// Returns the base offset and the CRC of the replica's first committed batch from `fetch_offset` on, if it serves one.
async fn first_batch(
    connection: &Connection,
    partition: &Partition,
    fetch_offset: i64,
) -> Result<Option<(i64, u32)>, ClientError> {
    let (_, bytes) = fetch_committed(connection, partition, fetch_offset, 1).await?;
    let first = batches(&bytes).next().and_then(Result::ok);
    Ok(first.map(|batch| (batch.base_offset(), batch.crc())))
}

/// Fetches from a replica as a consumer would, which leaves its view of this follower unchanged.
///
/// # Errors
/// If the replica gives no answer about its log.
pub(super) async fn fetch_committed(
    connection: &Connection,
    partition: &Partition,
    fetch_offset: i64,
    max_bytes: i32,
) -> Result<(ErrorCode, Bytes), ClientError> {
    let (index, partition_max_bytes) = (partition.key().1, max_bytes);
    let wanted = FetchPartition { partition: index, fetch_offset, partition_max_bytes, ..Default::default() };
    let topics = vec![FetchTopic { topic: partition.topic().into(), partitions: vec![wanted], ..Default::default() }];
    let request = FetchRequest { max_wait_ms: 0, max_bytes, rack_id: RACK.into(), topics, ..Default::default() };
    let response = connection.send_version(&request, FETCH_VERSION).await?;
    if response.responses.is_empty() && response.throttle_time_ms > 0 {
        // A consumer quota has withheld the batch.
        ClientError::check("comparing replicas", ErrorCode::THROTTLING_QUOTA_EXCEEDED, None)?;
    }
    let Some(data) = response.responses.into_iter().flat_map(|topic| topic.partitions).next() else {
        return Ok((ErrorCode::NONE, Bytes::new()));
    };
    if data.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER {
        // Its metadata or this broker's is out of date, which passes.
        ClientError::check("comparing replicas", data.error_code, None)?;
    }
    Ok((data.error_code, data.records.unwrap_or_default().into_bytes()))
}

#[cfg(test)]
mod tests {
    use protocol::records::BatchBuilder;

    use super::*;

    /// Returns how many of the single-record batches with these offsets and epochs are confirmed, or the gap before them.
    fn confirm(sent: &[(i64, i32)], expects_gaps: bool) -> Result<usize, std::ops::Range<i64>> {
        let batch = |(offset, epoch): &(i64, i32)| {
            let mut builder = BatchBuilder::new(*offset).leader_epoch(*epoch);
            builder.append(0, None, Some(b"value"), &[]);
            builder.build().to_vec()
        };
        let bytes: Vec<u8> = sent.iter().flat_map(batch).collect();
        match confirmed_prefix(&bytes, 10, || expects_gaps) {
            Confirmed::Bytes(confirmed_bytes) => Ok(confirmed_bytes * sent.len() / bytes.len()),
            Confirmed::NotBeforeGap(gap) => Err(gap.offsets),
        }
    }

    #[test]
    fn follower_stops_before_a_batch_that_only_the_leader_can_confirm() {
        assert_eq!(confirm(&[(10, 1), (11, 1), (12, 1)], false), Ok(3));
        assert_eq!(confirm(&[(10, 1), (11, 0), (12, 1)], false), Ok(1));
        assert_eq!(confirm(&[(10, 1), (11, 1), (12, 3)], false), Ok(2));
        assert_eq!(confirm(&[(10, 1), (15, 1), (16, 1)], false), Ok(1));
        assert_eq!(confirm(&[(15, 1), (16, 1)], false), Err(10..15));
        assert_eq!(confirm(&[(15, 1), (20, 1), (21, 1)], true), Ok(3));
        assert_eq!(confirm(&[(15, 1), (16, 1), (20, 1)], true), Ok(2));
        assert_eq!(confirm(&[(15, 1)], true), Ok(1));
    }
}
