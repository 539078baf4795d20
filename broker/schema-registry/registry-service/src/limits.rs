//! Memory limits for Schema Registry requests.

use std::sync::Arc;

use bytes::Bytes;
use foundation::error::AppendFailure;
use foundation::memory::{Memory, StateAccount};
use futures_util::future::BoxFuture;
use protocol::ErrorCode;
use protocol::records::Batch;
use registry::{MemoryLimits, Outcome, Progress, Registry, Request, Response};
use storage::spill::DecompressError;
use tracing::warn;

use super::SchemaRegistry;

/// Parsing, normalizing and comparing a schema need up to this many bytes of memory per byte of schema text.
const PARSED_FACTOR: usize = 40;
/// A request body up to this size is never rejected for lack of memory to parse it.
const UNCHECKED_BODY_BYTES: usize = 64 << 10;
/// The estimated size of the index entries for one record of `_schemas`.
const RECORD_OVERHEAD_BYTES: usize = 512;

/// Runs a registry request within the broker's memory limits. Logs a warning if the request is rejected because it
/// would exceed them. `write_progress` is `None` if the request may not write.
pub(super) fn handle(
    registry: &Registry,
    request: &Request<'_>,
    write_progress: Option<Progress>,
    account: &StateAccount,
    memory: &Memory,
) -> Outcome {
    let needed_bytes = PARSED_FACTOR * request.body.len().min(schemas::TEXT_MAX_BYTES);
    memory.will_allocate(needed_bytes);
    if request.body.len() > UNCHECKED_BODY_BYTES && !memory.has_capacity(needed_bytes) {
        warn!(needed_bytes, "request refused: no memory for more schemas of this size; raise ottla.memory.limit");
        let message = "The broker has too little free memory to parse a schema of this size; raise ottla.memory.limit";
        return Outcome::Respond(Response::error(422, 42290, message));
    }
    let limits = MemoryLimits { growth_bytes: account.headroom().new_bytes, list_bytes: memory.list_max_bytes() };
    let can_write = write_progress.is_some();
    let outcome = registry.handle_with_limits(request, can_write, limits, write_progress.unwrap_or_default());
    if let Outcome::Respond(response) = &outcome {
        memory.will_allocate(response.body.len());
        if response.is_over_memory_limit() {
            account.log_rejection();
        }
    }
    outcome
}

impl SchemaRegistry {
    /// Checks that a batch that a client, such as MirrorMaker or another registry, produces to `_schemas` fits the
    /// state budget (the memory limit for long-lived broker state). The registry loads every committed record, so the
    /// budget must apply before the append. Tombstones are always accepted.
    ///
    /// # Errors
    /// `POLICY_VIOLATION` if the records would exceed the state budget, or another error if their size cannot be
    /// determined.
    pub fn admit_direct_write<'a>(&'a self, batch: &'a Bytes) -> BoxFuture<'a, Result<(), AppendFailure>> {
        Box::pin(async move {
            let memory = Arc::clone(self.cluster.memory());
            if !memory.is_limited() {
                return Ok(());
            }
            let _permit = self.decompression_permits.acquire().await;
            let schemas = self.schemas().await.ok_or(AppendFailure::code(ErrorCode::NOT_LEADER_OR_FOLLOWER))?;
            let batch = batch.clone();
            let growth_bytes = foundation::panics::spawn_blocking(move || growth_bytes(&batch, &memory)).await;
            let growth_bytes = growth_bytes.ok_or(AppendFailure::code(ErrorCode::UNKNOWN_SERVER_ERROR))??;
            if growth_bytes <= schemas.0.account.headroom().new_bytes {
                return Ok(());
            }
            schemas.0.account.log_rejection();
            let message = "no memory for more schemas; delete unused ones, or raise ottla.memory.limit";
            Err(AppendFailure::new(ErrorCode::POLICY_VIOLATION, message))
        })
    }
}

/// Estimates how much the registry grows when it loads a batch. An invalid batch counts as empty, because the append
/// rejects it and reports the precise cause.
fn growth_bytes(batch: &[u8], memory: &Memory) -> Result<usize, AppendFailure> {
    let Ok(batch) = Batch::parse(batch) else { return Ok(0) };
    let records = match memory.decompress(&batch) {
        Ok(records) => records,
        Err(DecompressError::Batch(_)) => return Ok(0),
        Err(error @ DecompressError::Spill(_)) => {
            return Err(AppendFailure::new(ErrorCode::KAFKA_STORAGE_ERROR, error.to_string()));
        }
    };
    let sizes =
        records.iter().filter_map(Result::ok).filter_map(|record| Some(record.key?.len() + record.value?.len()));
    Ok(sizes.map(|bytes| bytes + RECORD_OVERHEAD_BYTES).sum())
}

#[cfg(test)]
mod tests {
    use protocol::records::{BatchBuilder, Codec};

    use super::*;

    #[test]
    fn batch_that_cannot_be_spilled_is_rejected_instead_of_counted_as_empty() {
        let dir = tempfile::tempdir().unwrap();
        let mut batch = BatchBuilder::new(0).codec(Codec::Zstd, None);
        batch.append(1, Some(b"k"), Some(&[3; 100_000]), &[]);
        let batch = batch.build();
        let growth = |spill_dir: &std::path::Path| {
            growth_bytes(&batch, &Memory::for_tests(1000, spill_dir)).map_err(|error| error.code)
        };
        assert_eq!(growth(dir.path()), Ok(100_001 + RECORD_OVERHEAD_BYTES));
        assert_eq!(growth(&dir.path().join("missing")), Err(ErrorCode::KAFKA_STORAGE_ERROR));
    }
}
