//! Allocates producer ids from blocks reserved in the metadata log.

use protocol::ErrorCode;
use raft::Quorum;
use state::cluster::Command;
use tokio::sync::Mutex;

/// Ids per block, as in Kafka. A restart skips the rest of the block, so no id is issued twice.
const BLOCK_SIZE: i32 = 1000;

/// Hands out producer ids from a block that this broker has reserved in the metadata log.
pub(crate) struct ProducerIds {
    broker_id: i32,
    broker_epoch: i64,
    block: Mutex<std::ops::Range<i64>>,
}

impl ProducerIds {
    pub(crate) fn new(broker_id: i32, broker_epoch: i64) -> ProducerIds {
        ProducerIds { broker_id, broker_epoch, block: Mutex::new(0..0) }
    }

    /// Allocates an unused producer id.
    ///
    /// # Errors
    /// `COORDINATOR_NOT_AVAILABLE` if the quorum cannot allocate a block; clients retry.
    pub(crate) async fn next(&self, quorum: &Quorum) -> Result<i64, ErrorCode> {
        let mut block = self.block.lock().await;
        if let Some(id) = block.next() {
            return Ok(id);
        }
        let (broker_id, broker_epoch) = (self.broker_id, self.broker_epoch);
        let command = Command::AllocateProducerIds { broker_id, broker_epoch, count: BLOCK_SIZE };
        let result = quorum.propose(command).await.map_err(|_| ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        let allocated = result.into_producer_ids().map_err(|error| error.error)?;
        *block = allocated.first..allocated.first.saturating_add(i64::from(allocated.count));
        block.next().ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }
}
