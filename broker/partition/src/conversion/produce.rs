//! Up-converts message sets from old producers to record batches.

use std::sync::Arc;

use bytes::Bytes;
use foundation::error::AppendFailure;
use protocol::ErrorCode;
use protocol::records::CodecError;
use protocol::records::legacy::{MessageError, UpLimits, up_convert};
use tracing::warn;

use super::Conversions;
use crate::{Partition, TrafficMetric};

/// The position of the magic byte, which is the same in v2 batches and legacy messages.
const MAGIC_OFFSET: usize = 16;

/// The converted batch, or `None` for an empty message set.
pub(crate) type ConversionResult = Result<Option<Bytes>, AppendFailure>;

impl Conversions {
    /// Converts each partition's message set to one batch. A v2 batch, which old Produce versions may also carry, is
    /// passed through.
    pub async fn to_batches(&self, sets: Vec<(Arc<Partition>, Bytes)>) -> Vec<ConversionResult> {
        let (count, max_uncompressed_bytes) = (sets.len(), self.max_uncompressed_bytes);
        let convert = move |(partition, set): (Arc<Partition>, Bytes)| {
            let size_bytes = set.len();
            convert(&partition, set, max_uncompressed_bytes).map_err(|error| {
                partition.traffic().count(TrafficMetric::ProduceRequests, 1);
                partition.traffic().count(TrafficMetric::FailedProduceRequests, 1);
                partition.traffic().count(TrafficMetric::BytesRejected, size_bytes as u64);
                warn!(
                    %partition, %error,
                    "rejected invalid messages from an old producer; check the producer and the network"
                );
                AppendFailure::new(error_code(&error), error.to_string())
            })
        };
        let converted = self.run(move || sets.into_iter().map(convert).collect()).await;
        // The conversion task is cancelled only when the runtime shuts down. In that case, make the producer retry on
        // another leader.
        converted.unwrap_or_else(|_| {
            (0..count).map(|_| Err(AppendFailure::code(ErrorCode::NOT_LEADER_OR_FOLLOWER))).collect()
        })
    }
}

fn convert(partition: &Partition, set: Bytes, max_uncompressed_bytes: usize) -> Result<Option<Bytes>, MessageError> {
    if set.get(MAGIC_OFFSET) == Some(&2) {
        return Ok(Some(set));
    }
    let config = partition.log().config();
    let max_message_bytes = config.max_message_bytes;
    let limits = UpLimits { max_message_bytes, max_uncompressed_bytes };
    let Some(converted) = up_convert(&set, config.compression, limits)? else { return Ok(None) };
    let size_bytes = converted.batch.len();
    if size_bytes > max_message_bytes {
        return Err(MessageError::TooLarge { size_bytes, max_bytes: max_message_bytes });
    }
    partition.traffic().count(TrafficMetric::ProduceConversions, converted.record_count as u64);
    Ok(Some(converted.batch.freeze()))
}

fn error_code(error: &MessageError) -> ErrorCode {
    match error {
        MessageError::TooLarge { .. } | MessageError::Compression(CodecError::TooLarge { .. }) => {
            ErrorCode::MESSAGE_TOO_LARGE
        }
        MessageError::InvalidTimestamp(_) => ErrorCode::INVALID_TIMESTAMP,
        MessageError::Invalid(_) => ErrorCode::INVALID_RECORD,
        MessageError::Truncated
        | MessageError::InvalidSize(_)
        | MessageError::UnsupportedMagic(_)
        | MessageError::Checksum
        | MessageError::Compression(CodecError::Corrupt(_)) => ErrorCode::CORRUPT_MESSAGE,
    }
}
