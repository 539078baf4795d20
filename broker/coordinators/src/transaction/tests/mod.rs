//! Test harness that drives the transaction coordinator with an in-memory log. Each submodule tests one feature.

mod add_partitions;
mod describe;
mod end_txn;
mod init_producer_id;
mod markers;
mod timeouts;

use std::collections::BTreeSet;

use protocol::ErrorCode;

use super::*;
use crate::coordinator_trait::{Machine, Now, Output, ReplyTo, SendWhen};

const COORDINATOR_EPOCH: i32 = 4;
const TIMEOUT_MS: i32 = 60_000;

/// Drives one coordinator and provides helpers for sending producer requests.
struct Fixture {
    machine: TransactionCoordinator,
    config: TransactionConfig,
    now: Now,
    log: Vec<TransactionRecord>,
    effects: Vec<TransactionEffect>,
    loads: u64,
    next_producer_id: i64,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture::with_config(TransactionConfig::default())
    }

    /// A coordinator with the given `transaction.version`, for levels below 2.
    fn with_version(transaction_version: TransactionVersion) -> Fixture {
        Fixture::with_config(TransactionConfig { transaction_version, ..TransactionConfig::default() })
    }

    fn with_config(config: TransactionConfig) -> Fixture {
        let now = Now { monotonic_ms: 1_000, wall_ms: 1_700_000_000_000 };
        let machine = TransactionCoordinator::default();
        let (log, effects) = (Vec::new(), Vec::new());
        let mut fixture = Fixture { machine, config, now, log, effects, loads: 0, next_producer_id: 100 };
        fixture.reload();
        fixture
    }

    fn apply_output(&mut self, out: Output<TransactionCoordinator>) -> Option<TransactionResponse> {
        for record in out.records {
            self.machine.apply(&record);
            self.log.push(record);
        }
        self.effects.extend(out.effects);
        assert!(out.replies.len() <= 1 && out.replies.iter().all(|reply| reply.when == SendWhen::Committed));
        out.replies.into_iter().next().map(|reply| reply.response)
    }

    fn call(&mut self, request: TransactionRequest) -> TransactionResponse {
        let out = self.machine.handle(self.now, ReplyTo(1), request);
        self.apply_output(out).expect("an immediate response")
    }

    fn expire(&mut self) {
        let out = self.machine.expire(self.now);
        assert!(self.apply_output(out).is_none(), "expiry sends no response");
    }

    /// Advances the clock, calling `expire` at every deadline.
    fn advance_ms(&mut self, ms: u64) {
        let end_ms = self.now.monotonic_ms + ms;
        loop {
            let next_ms = self.machine.next_deadline_ms().unwrap_or(u64::MAX).max(self.now.monotonic_ms);
            let at_ms = next_ms.min(end_ms);
            self.now.wall_ms += i64::try_from(at_ms - self.now.monotonic_ms).unwrap();
            self.now.monotonic_ms = at_ms;
            if next_ms > end_ms {
                return;
            }
            self.expire();
        }
    }

    /// Replaces the coordinator with one loaded from the encoded log.
    fn reload(&mut self) {
        self.loads += 1;
        self.machine = TransactionCoordinator::new(self.config.clone(), COORDINATOR_EPOCH, self.loads);
        for record in &self.log {
            let (key, value) = record.encode(self.config.transaction_version);
            let decoded = TransactionRecord::decode(&key, value.as_deref()).expect("an encoded record decodes");
            self.machine.apply(&decoded);
        }
        self.effects.clear();
        self.machine.on_loaded(self.now);
    }

    fn init(&mut self) -> ProducerResponse {
        self.init_with_producer(-1, -1)
    }

    /// Sends InitProducerId with an existing ID and epoch. If the coordinator asks for a fresh producer ID, resends the
    /// request with one.
    fn init_with_producer(&mut self, producer_id: i64, producer_epoch: i16) -> ProducerResponse {
        let mut request = InitProducerIdRequest { producer_id, producer_epoch, ..init_request() };
        for _ in 0..2 {
            match self.call(TransactionRequest::InitProducerId(request.clone())) {
                TransactionResponse::InitProducerId(response) => return response,
                TransactionResponse::ProducerIdNeeded => request.fresh_producer_id = Some(self.fresh_producer_id()),
                other => panic!("{other:?}"),
            }
        }
        panic!("the coordinator requested a second producer id");
    }

    fn fresh_producer_id(&mut self) -> i64 {
        self.next_producer_id += 1;
        self.next_producer_id - 1
    }

    fn add(&mut self, producer: ProducerResponse, version: TransactionVersion, partition: i32) -> ErrorCode {
        let request = add_request(producer, version, partition);
        match self.call(TransactionRequest::AddPartitions(request)) {
            TransactionResponse::AddPartitions(error) => error,
            other => panic!("{other:?}"),
        }
    }

    fn end(&mut self, producer: ProducerResponse, version: TransactionVersion, committed: bool) -> ProducerResponse {
        let mut request = end_request(producer, version, committed);
        for _ in 0..2 {
            match self.call(TransactionRequest::EndTxn(request.clone())) {
                TransactionResponse::EndTxn(response) => return response,
                TransactionResponse::ProducerIdNeeded => request.fresh_producer_id = Some(self.fresh_producer_id()),
                other => panic!("{other:?}"),
            }
        }
        panic!("the coordinator requested a second producer id");
    }

    /// Takes the marker writes requested since the last call.
    fn take_marker_writes(&mut self) -> Vec<Markers> {
        let marker_write = |effect| match effect {
            TransactionEffect::WriteMarkers(marker_write) => Some(marker_write),
            TransactionEffect::ProducerIdNeeded => None,
        };
        std::mem::take(&mut self.effects).into_iter().filter_map(marker_write).collect()
    }

    fn take_marker_write(&mut self) -> Markers {
        let mut writes = self.take_marker_writes();
        assert_eq!(writes.len(), 1, "{writes:?}");
        writes.remove(0)
    }

    /// Reports the same result for every partition of the marker write.
    fn respond(&mut self, write: &Markers, result: MarkerResult) {
        let results = write
            .partitions
            .iter()
            .flat_map(|(topic, indexes)| indexes.iter().map(|index| (topic.clone(), *index, result)))
            .collect();
        self.respond_each(write, results);
    }

    fn respond_each(&mut self, write: &Markers, results: Vec<(String, i32, MarkerResult)>) {
        let written =
            MarkersWritten { transactional_id: write.transactional_id.clone(), attempt: write.attempt, results };
        assert_eq!(self.call(TransactionRequest::MarkersWritten(written)), TransactionResponse::Acknowledged);
    }

    /// Completes the pending marker write successfully.
    fn write_markers(&mut self) -> Markers {
        let write = self.take_marker_write();
        self.respond(&write, WRITTEN);
        write
    }

    /// Runs a complete transaction with one partition, including its markers.
    fn run_transaction(
        &mut self,
        producer: ProducerResponse,
        version: TransactionVersion,
        committed: bool,
    ) -> ProducerResponse {
        assert_eq!(self.add(producer, version, 0), ErrorCode::NONE);
        let next = self.end(producer, version, committed);
        assert_eq!(next.error, ErrorCode::NONE);
        self.write_markers();
        next
    }

    fn metadata(&self) -> &TransactionMetadata {
        self.machine.registry.metadata("id").expect("the transactional id exists")
    }

    fn state(&self) -> TransactionState {
        self.metadata().state
    }

    /// Sets the producer's epoch directly, as if many transactions had run.
    fn skip_to_epoch(&mut self, producer_epoch: i16) -> ProducerResponse {
        let value = TransactionMetadata { producer_epoch, ..self.metadata().clone() };
        let producer = producer(value.producer_id, producer_epoch);
        let record = TransactionRecord { transactional_id: "id".into(), value: Some(value) };
        self.machine.apply(&record);
        self.log.push(record);
        producer
    }
}

const WRITTEN: MarkerResult = MarkerResult::Response(ErrorCode::NONE);

fn producer(producer_id: i64, producer_epoch: i16) -> ProducerResponse {
    ProducerResponse { error: ErrorCode::NONE, producer_id, producer_epoch }
}

fn error_response(error: ErrorCode) -> ProducerResponse {
    ProducerResponse::failed(error)
}

fn init_request() -> InitProducerIdRequest {
    InitProducerIdRequest {
        transactional_id: "id".into(),
        timeout_ms: TIMEOUT_MS,
        producer_id: -1,
        producer_epoch: -1,
        fresh_producer_id: None,
        supports_producer_fenced: true,
    }
}

fn one_partition(partition: i32) -> Partitions {
    Partitions::from([("t".to_owned(), BTreeSet::from([partition]))])
}

fn add_request(producer: ProducerResponse, version: TransactionVersion, partition: i32) -> AddPartitionsRequest {
    AddPartitionsRequest {
        transactional_id: "id".into(),
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        partitions: one_partition(partition),
        client_transaction_version: version,
        supports_producer_fenced: true,
    }
}

fn end_request(producer: ProducerResponse, version: TransactionVersion, committed: bool) -> EndTxnRequest {
    EndTxnRequest {
        transactional_id: "id".into(),
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        committed,
        client_transaction_version: version,
        fresh_producer_id: None,
        supports_producer_fenced: true,
    }
}
