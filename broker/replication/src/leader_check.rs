//! Reads a leader's log before a follower gives up an intact one to fetch it again.
//!
//! If the leader is damaged and no other replica is in sync, the follower would have to mix both logs. Each was compacted at its
//! own pace, so the mix could hold a record without its tombstone.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use client::ClientError;
use cluster::Cluster;
use partition::Partition;
use protocol::ErrorCode;
use protocol::records::batches;
use tokio::task::JoinHandle;
use tracing::debug;

use super::offset_gaps::fetch_committed;

const FETCH_BYTES: i32 = 1 << 20;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A follower's check of its leader. It runs in the background, so that other partitions do not wait.
#[derive(Default)]
pub(super) struct LeaderCheck {
    running: Option<JoinHandle<Option<bool>>>,
    is_intact: Option<bool>,
}

impl LeaderCheck {
    /// Whether an in-sync replica can be expected to serve `offsets`, or `None` until that is known.
    pub(super) async fn can_serve(
        &mut self,
        cluster: &Arc<Cluster>,
        partition: &Arc<Partition>,
        leader: i32,
        offsets: Range<i64>,
    ) -> Option<bool> {
        let (image, (topic_id, index)) = (cluster.image(), partition.key());
        // A damaged leader resigns if another replica is in sync.
        if image.topic_by_id(topic_id)?.partition(index)?.isr.len() > 1 {
            return Some(true);
        }
        if let Some(task) = self.running.take_if(|task| task.is_finished()) {
            self.is_intact = task.await.ok().flatten();
        }
        if self.is_intact.is_none() && self.running.is_none() {
            let (cluster, partition) = (Arc::clone(cluster), Arc::clone(partition));
            self.running = Some(tokio::spawn(async move {
                let result = is_intact(&cluster, &partition, leader, offsets).await;
                if let Err(error) = &result {
                    debug!(%partition, leader, %error, "cannot read the leader's log; retrying");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                result.ok()
            }));
        }
        self.is_intact
    }
}

impl Drop for LeaderCheck {
    fn drop(&mut self) {
        self.running.iter().for_each(JoinHandle::abort);
    }
}

async fn is_intact(
    cluster: &Cluster,
    partition: &Partition,
    leader: i32,
    mut offsets: Range<i64>,
) -> Result<bool, ClientError> {
    let connection = cluster.peers().connect(&cluster.image(), leader).await?;
    while !offsets.is_empty() {
        let (code, bytes) = fetch_committed(&connection, partition, offsets.start, FETCH_BYTES).await?;
        if matches!(code, ErrorCode::KAFKA_STORAGE_ERROR | ErrorCode::CORRUPT_MESSAGE) {
            return Ok(false);
        }
        if code == ErrorCode::OFFSET_OUT_OF_RANGE {
            ClientError::check("reading the leader's log", code, None)?;
        }
        if bytes.is_empty() {
            break;
        }
        // The leader does not check a large response. Damage ends this prefix, and starts the next response.
        let valid = batches(&bytes).map_while(|batch| batch.ok().filter(|batch| batch.is_crc_valid()));
        match valid.last().map(|last| last.next_offset()).filter(|end| *end > offsets.start) {
            Some(end) => offsets.start = end,
            None => return Ok(false),
        }
    }
    Ok(true)
}
