//! The transaction coordinator: producer IDs and epochs, the partitions of each transaction, and commits and aborts.
//!
//! [`TransactionCoordinator`] is the state machine of one `__transaction_state` partition and holds every
//! transactional ID that hashes to that partition. It has no cluster metadata: partitions are just names, and marker
//! writes are effects that the caller performs.
//!
//! A transaction ends in two phases. First the outcome is logged (PrepareCommit or PrepareAbort); it is then final and
//! the producer gets its response. Then a marker is written to every partition, and the completion is logged
//! (CompleteCommit or CompleteAbort). A coordinator that loads a prepared transaction finishes the second phase.
//!
//! # Contract with the caller
//! - The records that a call returns are applied before any other call. If an append fails, the coordinator is dropped
//!   and reloaded from the log.
//! - An effect may start only after all records up to and including those of its call are committed, so no partition
//!   gets a marker for an outcome that a crash could lose.
//! - Every marker write gets exactly one result, whatever its outcome. The marker writes of a dropped coordinator must
//!   finish before its successor is loaded, unless the successor has a higher coordinator epoch, in which case
//!   partitions reject the old writes.
//!
//! `Machine::handle` dispatches requests to `init`, `partitions` and `end`. `metadata` has the state transitions and
//! `markers` tracks marker writes. `expire` handles due transactions and the ID expiration in `expiry`.

mod add_partitions;
mod config;
mod describe;
mod end_txn;
mod expiry;
mod init_producer_id;
mod markers;
mod metadata;
mod record;
mod registry;
mod request;
mod response;
#[cfg(test)]
mod tests;
mod version;

use std::sync::Arc;

use protocol::ErrorCode;

pub use config::TransactionConfig;
pub use metadata::{Partitions, TransactionMetadata, TransactionState};
pub use record::{TransactionRecord, UnknownRecord};
pub use request::*;
pub use response::*;
pub use version::TransactionVersion;

use crate::coordinator_trait::{Footprint, Headroom, Machine, Now, Output, Reply, ReplyTo, SendWhen};
use config::DUE_PER_STEP;
use end_txn::EndTxnOutcome;
use expiry::Sweep;
use init_producer_id::InitOutcome;
use markers::MarkerProgress;
use registry::{TransactionRegistry, id_bytes, partitions_bytes};

/// The reason a request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rejection {
    Error(ErrorCode),
    /// The request must be retried with an unused producer ID.
    NeedsProducerId,
}

impl From<ErrorCode> for Rejection {
    fn from(error: ErrorCode) -> Rejection {
        Rejection::Error(error)
    }
}

/// The state machine for all transactional IDs that hash to one partition of `__transaction_state`.
#[derive(Default)]
pub struct TransactionCoordinator {
    config: TransactionConfig,
    /// The leader epoch of the `__transaction_state` partition. It distinguishes this coordinator from the partition's
    /// earlier ones.
    coordinator_epoch: i32,
    registry: TransactionRegistry,
    /// The most recent marker write attempt.
    last_attempt: MarkerAttempt,
    /// An unused producer ID for coordinator-initiated aborts. Client requests carry their own.
    fresh_producer_id: Option<i64>,
    /// When the log was loaded, on the monotonic clock. Transaction timeouts are checked at fixed intervals counted
    /// from this time.
    loaded_ms: u64,
    sweep: Sweep,
    totals: TransactionTotals,
    headroom: Headroom,
    has_memory_rejection: bool,
}

impl TransactionCoordinator {
    /// Creates an empty coordinator. Load the log into it, then call [`TransactionCoordinator::on_loaded`].
    ///
    /// `coordinator_epoch` is the partition's leader epoch. `load_id` must differ for each coordinator that this
    /// process creates for the partition, so that their marker write attempts can be told apart.
    pub fn new(config: TransactionConfig, coordinator_epoch: i32, load_id: u64) -> TransactionCoordinator {
        let last_attempt = MarkerAttempt { load_id, number: 0 };
        TransactionCoordinator { config, coordinator_epoch, last_attempt, ..TransactionCoordinator::default() }
    }

    /// Finishes loading, and schedules the open transactions. Prepared transactions are due immediately, so the next
    /// `expire` call writes their markers. An ongoing transaction times out after its remaining time, which is computed
    /// from its wall-clock start time and capped at its timeout.
    pub fn on_loaded(&mut self, now: Now) {
        self.loaded_ms = now.monotonic_ms;
        let open: Vec<Arc<str>> = self
            .registry
            .iter()
            .filter(|(_, entry)| entry.metadata.state.is_open())
            .map(|(transactional_id, _)| Arc::clone(transactional_id))
            .collect();
        for transactional_id in open {
            let Some(metadata) = self.registry.metadata(&transactional_id) else { continue };
            let wake_ms = match metadata.state {
                TransactionState::Ongoing => {
                    let end_ms = metadata.start_timestamp_ms.saturating_add(metadata.timeout_ms.into());
                    let remaining_ms = end_ms.saturating_sub(now.wall_ms).clamp(0, metadata.timeout_ms.max(0).into());
                    self.next_timeout_check_ms(now, remaining_ms.unsigned_abs())
                }
                _ => now.monotonic_ms,
            };
            let unwritten = metadata.partitions.clone();
            if let Some(open) = self.registry.open_transaction_mut(&transactional_id) {
                open.unwritten = unwritten;
            }
            self.registry.wake_at(&transactional_id, Some(wake_ms));
        }
        self.sweep.start(now.monotonic_ms, &self.config);
    }

    /// Replaces the settings. Ongoing transactions keep their timeouts.
    pub fn set_config(&mut self, config: TransactionConfig) {
        self.config = config;
    }

    /// The current numbers of transactional IDs and of ongoing and prepared transactions.
    pub fn counts(&self) -> TransactionCounts {
        self.registry.counts()
    }

    /// The cumulative counters since loading.
    pub fn totals(&self) -> TransactionTotals {
        self.totals
    }

    /// Describes transactional IDs in request order.
    pub fn describe(&self, transactional_ids: &[String]) -> Vec<DescribedTransaction> {
        transactional_ids.iter().map(|id| describe::describe(&self.registry, id)).collect()
    }

    /// Returns the time of the first timeout check that is more than `ms` from now.
    fn next_timeout_check_ms(&self, now: Now, ms: u64) -> u64 {
        let interval_ms = self.config.abort_timed_out_interval_ms.max(1);
        let deadline_ms = now.monotonic_ms.saturating_add(ms);
        let checks = deadline_ms.saturating_sub(self.loaded_ms) / interval_ms + 1;
        self.loaded_ms.saturating_add(checks.saturating_mul(interval_ms))
    }

    fn init_producer_id(
        &mut self,
        now: Now,
        request: &InitProducerIdRequest,
        out: &mut Output<Self>,
    ) -> Result<ProducerResponse, Rejection> {
        init_producer_id::validate(request, &self.config)?;
        let id = &request.transactional_id;
        let outcome = match self.registry.metadata(id) {
            Some(current) => init_producer_id::reinitialize(current, request, now.wall_ms)?,
            None if self.registry.counts().transactional_ids >= self.config.max_transactional_ids => {
                return Err(ErrorCode::POLICY_VIOLATION.into());
            }
            None if id_bytes(id) > self.headroom.new_bytes => {
                self.has_memory_rejection = true;
                return Err(ErrorCode::POLICY_VIOLATION.into());
            }
            None => init_producer_id::create(request, now.wall_ms)?,
        };
        match outcome {
            InitOutcome::Granted(value) => {
                let granted = ProducerResponse::new(value.producer_id, value.producer_epoch);
                out.records.push(TransactionRecord { transactional_id: id.clone(), value: Some(value) });
                Ok(granted)
            }
            InitOutcome::Fence => {
                self.abort(now, id, request.fresh_producer_id, out)?;
                Err(ErrorCode::CONCURRENT_TRANSACTIONS.into())
            }
        }
    }

    /// Aborts an ongoing transaction and fences its producer.
    fn abort(
        &mut self,
        now: Now,
        transactional_id: &str,
        fresh_producer_id: Option<i64>,
        out: &mut Output<Self>,
    ) -> Result<(), Rejection> {
        let Some(current) = self.registry.metadata(transactional_id) else { return Ok(()) };
        let version = self.config.transaction_version;
        let prepared = end_txn::fence(current, version, fresh_producer_id, now.wall_ms)?;
        self.prepare(now, transactional_id, prepared, out);
        Ok(())
    }

    fn add_partitions(
        &mut self,
        now: Now,
        request: &AddPartitionsRequest,
        out: &mut Output<Self>,
    ) -> Result<(), ErrorCode> {
        let id = &request.transactional_id;
        let current = self.registry.metadata(id);
        let starts_transaction = current.is_some_and(|current| current.state != TransactionState::Ongoing);
        let Some(value) = add_partitions::add(current, request, &self.config, now.wall_ms)? else { return Ok(()) };
        let old_bytes = current.map_or(0, |current| partitions_bytes(&current.partitions));
        if partitions_bytes(&value.partitions).saturating_sub(old_bytes) > self.headroom.existing_bytes {
            self.has_memory_rejection = true;
            return Err(ErrorCode::POLICY_VIOLATION);
        }
        if starts_transaction {
            let wake_ms = self.next_timeout_check_ms(now, value.timeout_ms.max(0).unsigned_abs().into());
            self.registry.wake_at(id, Some(wake_ms));
        }
        out.records.push(TransactionRecord { transactional_id: id.clone(), value: Some(value) });
        Ok(())
    }

    fn end_txn(
        &mut self,
        now: Now,
        request: &EndTxnRequest,
        out: &mut Output<Self>,
    ) -> Result<ProducerResponse, Rejection> {
        let current = self.registry.metadata(&request.transactional_id);
        let ended = match (end_txn::end_txn(current, request, now.wall_ms)?, current) {
            (EndTxnOutcome::Prepared(prepared), _) => {
                let ended = prepared.completed(now.wall_ms);
                self.prepare(now, &request.transactional_id, prepared, out);
                ProducerResponse::new(ended.producer_id, ended.producer_epoch)
            }
            (EndTxnOutcome::Retry, Some(current)) => ProducerResponse::new(current.producer_id, current.producer_epoch),
            (EndTxnOutcome::Retry, None) => return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING.into()),
        };
        Ok(ended)
    }

    /// Logs a transaction's outcome and starts writing its markers.
    fn prepare(&mut self, now: Now, transactional_id: &str, prepared: TransactionMetadata, out: &mut Output<Self>) {
        match prepared.state {
            TransactionState::PrepareCommit => self.totals.commits += 1,
            _ => self.totals.aborts += 1,
        }
        if let Some(open) = self.registry.open_transaction_mut(transactional_id) {
            open.unwritten = prepared.partitions.clone();
            open.failures = 0;
        }
        let value = Some(prepared.clone());
        out.records.push(TransactionRecord { transactional_id: transactional_id.to_owned(), value });
        self.write_markers(now, transactional_id, &prepared, out);
    }

    /// Requests markers for the partitions that still need one, or completes the transaction if there are none. That
    /// can be so from the start: KIP-890 allows aborting a transaction that has no partitions.
    fn write_markers(
        &mut self,
        now: Now,
        transactional_id: &str,
        prepared: &TransactionMetadata,
        out: &mut Output<Self>,
    ) {
        self.registry.wake_at(transactional_id, None);
        let Some(open) = self.registry.open_transaction_mut(transactional_id) else { return };
        if open.unwritten.is_empty() {
            let value = Some(prepared.completed(now.wall_ms));
            out.records.push(TransactionRecord { transactional_id: transactional_id.to_owned(), value });
            return;
        }
        self.last_attempt.number += 1;
        self.totals.marker_attempts += 1;
        self.totals.marker_retries += u64::from(open.failures > 0);
        open.attempt = Some(self.last_attempt);
        let markers = markers::build_markers(
            transactional_id,
            prepared,
            &open.unwritten,
            self.last_attempt,
            self.coordinator_epoch,
        );
        out.effects.push(TransactionEffect::WriteMarkers(markers));
    }

    fn on_markers_written(&mut self, now: Now, written: &MarkersWritten, out: &mut Output<Self>) {
        let id = written.transactional_id.as_str();
        let Some(prepared) = self.registry.metadata(id).filter(|current| current.state.is_prepared()) else { return };
        let completed = prepared.completed(now.wall_ms);
        let Some(open) = self.registry.open_transaction_mut(id) else { return };
        match markers::apply_results(open, written) {
            MarkerProgress::Stale | MarkerProgress::Superseded => {}
            MarkerProgress::RetryAfterMs(backoff_ms) => {
                self.registry.wake_at(id, Some(now.monotonic_ms.saturating_add(backoff_ms)));
            }
            MarkerProgress::Complete => {
                out.records.push(TransactionRecord { transactional_id: id.to_owned(), value: Some(completed) });
            }
        }
    }

    /// Retries a transaction's marker writes after their backoff, or aborts the transaction if it has timed out.
    fn expire_one(&mut self, now: Now, transactional_id: &str, out: &mut Output<Self>) {
        let Some(current) = self.registry.metadata(transactional_id) else { return };
        if current.state.is_prepared() {
            let prepared = current.clone();
            return self.write_markers(now, transactional_id, &prepared, out);
        }
        let needs_new_id = current.is_epoch_exhausted() && self.config.transaction_version.bumps_epoch();
        let fresh_producer_id = if needs_new_id { self.fresh_producer_id.take() } else { None };
        match self.abort(now, transactional_id, fresh_producer_id, out) {
            Ok(()) => self.totals.timeouts += 1,
            Err(_) => {
                // The producer's epoch is exhausted, so fencing it needs an unused producer ID. Request one and retry
                // at the next timeout check, by which time it should have arrived.
                let wake_ms = self.next_timeout_check_ms(now, 0);
                self.registry.wake_at(transactional_id, Some(wake_ms));
                if !out.effects.contains(&TransactionEffect::ProducerIdNeeded) {
                    out.effects.push(TransactionEffect::ProducerIdNeeded);
                }
            }
        }
    }
}

impl Machine for TransactionCoordinator {
    type Request = TransactionRequest;
    type Response = TransactionResponse;
    type Record = TransactionRecord;
    type Effect = TransactionEffect;

    fn handle(&mut self, now: Now, to: ReplyTo, request: TransactionRequest) -> Output<Self> {
        let mut out = Output::default();
        let response = match request {
            TransactionRequest::InitProducerId(request) => {
                let result = self.init_producer_id(now, &request, &mut out);
                producer_response(result, request.supports_producer_fenced, TransactionResponse::InitProducerId)
            }
            TransactionRequest::AddPartitions(request) => {
                let result = self.add_partitions(now, &request, &mut out);
                let error = result.err().unwrap_or(ErrorCode::NONE);
                TransactionResponse::AddPartitions(downgrade_error(error, request.supports_producer_fenced))
            }
            TransactionRequest::VerifyPartitions(request) => {
                let current = self.registry.metadata(&request.transactional_id);
                TransactionResponse::VerifyPartitions(add_partitions::verify(current, request))
            }
            TransactionRequest::EndTxn(request) => {
                let result = self.end_txn(now, &request, &mut out);
                producer_response(result, request.supports_producer_fenced, TransactionResponse::EndTxn)
            }
            TransactionRequest::MarkersWritten(written) => {
                self.on_markers_written(now, &written, &mut out);
                TransactionResponse::Acknowledged
            }
            TransactionRequest::ProducerId(producer_id) => {
                self.fresh_producer_id = Some(producer_id);
                TransactionResponse::Acknowledged
            }
            TransactionRequest::Describe(ids) => TransactionResponse::Describe(self.describe(&ids)),
            TransactionRequest::List(request) => {
                TransactionResponse::List(describe::list(&self.registry, &request, now.wall_ms))
            }
            TransactionRequest::Count => TransactionResponse::Count(self.counts(), self.totals()),
        };
        out.replies.push(Reply { to, response, when: SendWhen::Committed });
        out
    }

    fn expire(&mut self, now: Now) -> Output<Self> {
        let mut out = Output::default();
        for transactional_id in self.registry.due(now.monotonic_ms, DUE_PER_STEP) {
            self.expire_one(now, &transactional_id, &mut out);
        }
        let tombstones = self.sweep.step(&self.registry, &self.config, now);
        self.totals.expirations += tombstones.len() as u64;
        out.records.extend(tombstones);
        out
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        self.registry.next_wake_ms().into_iter().chain(self.sweep.next_ms()).min()
    }

    fn apply(&mut self, record: &TransactionRecord) {
        self.registry.apply(record);
    }

    fn footprint(&self) -> Footprint {
        self.registry.footprint()
    }

    fn trust_wall_clock(&mut self, is_trusted: bool) {
        self.sweep.is_paused = !is_trusted;
    }

    fn set_headroom(&mut self, headroom: Headroom) {
        self.headroom = headroom;
    }

    fn take_memory_rejection(&mut self) -> bool {
        std::mem::take(&mut self.has_memory_rejection)
    }
}

fn producer_response(
    result: Result<ProducerResponse, Rejection>,
    supports_producer_fenced: bool,
    response: fn(ProducerResponse) -> TransactionResponse,
) -> TransactionResponse {
    match result {
        Ok(granted) => response(granted),
        Err(Rejection::NeedsProducerId) => TransactionResponse::ProducerIdNeeded,
        Err(Rejection::Error(error)) => {
            response(ProducerResponse::failed(downgrade_error(error, supports_producer_fenced)))
        }
    }
}

/// Maps `PRODUCER_FENCED` (KIP-588) to `INVALID_PRODUCER_EPOCH` for older clients.
fn downgrade_error(error: ErrorCode, supports_producer_fenced: bool) -> ErrorCode {
    match error {
        ErrorCode::PRODUCER_FENCED if !supports_producer_fenced => ErrorCode::INVALID_PRODUCER_EPOCH,
        error => error,
    }
}
