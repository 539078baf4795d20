//! Allocates producer ids from blocks reserved in the metadata log.
//!
//! A restored metadata log has forgotten the ids that were issued after its backup, which running producers and the logs may
//! still have. Two producers with one id would have their batches acknowledged as each other's duplicates, and not written. A
//! rollback cannot always be detected, so every restarted broker skips a random number of ids before its first block.

use protocol::ErrorCode;
use raft::Quorum;
use state::cluster::{Command, PRODUCER_ID_FLOORS};
use tokio::sync::Mutex;

/// Ids per block, as in Kafka. A restart skips the rest of the block, so no id is issued twice.
const BLOCK_SIZE: i32 = 1000;
/// A restarted broker skips up to twice this many ids. That still allows billions of restarts.
const SKIPPED_MIN: i32 = 1_000_000_000;

/// Hands out producer ids from a block that this broker has reserved in the metadata log.
pub(crate) struct ProducerIds {
    broker_id: i32,
    broker_epoch: i64,
    /// Whether this is the broker's first run.
    is_new: bool,
    block: Mutex<std::ops::Range<i64>>,
}

impl ProducerIds {
    pub(crate) fn new(broker_id: i32, broker_epoch: i64, is_new: bool) -> ProducerIds {
        ProducerIds { broker_id, broker_epoch, is_new, block: Mutex::new(0..0) }
    }

    /// Allocates an unused producer id.
    ///
    /// # Errors
    /// `COORDINATOR_NOT_AVAILABLE` if the quorum cannot allocate a block; clients retry.
    pub(crate) async fn next(&self, quorum: &Quorum) -> Result<i64, ErrorCode> {
        let mut block = self.block.lock().await;
        // The first mirror moves the ids away from those that its source's producers may bring along.
        let is_outdated = |id: &i64| (id + 1..=quorum.image().next_producer_id()).contains(&PRODUCER_ID_FLOORS.start);
        if let Some(id) = block.next().filter(|id| !is_outdated(id)) {
            return Ok(id);
        }
        let (broker_id, broker_epoch) = (self.broker_id, self.broker_epoch);
        let skipped = if self.is_new || block.end > 0 { 0 } else { random_skip()? };
        let command = Command::AllocateProducerIds { broker_id, broker_epoch, count: skipped + BLOCK_SIZE };
        let result = quorum.propose(command).await.map_err(|_| ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        let allocated = result.into_producer_ids().map_err(|error| error.error)?;
        *block = allocated.first + i64::from(skipped)..allocated.first + i64::from(allocated.count);
        block.next().ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }
}

fn random_skip() -> Result<i32, ErrorCode> {
    let random = getrandom::u32().map_err(|_| ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    Ok(SKIPPED_MIN + random.cast_signed().rem_euclid(SKIPPED_MIN))
}
