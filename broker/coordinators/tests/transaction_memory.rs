//! Measures the memory of idle transactional IDs, which applications may generate in large numbers.
//!
//! The test's allocator counts live bytes, including the system allocator's per-allocation overhead.

use std::collections::BTreeSet;

use coordinators::coordinator_trait::{Machine, Now, Output, ReplyTo};
use coordinators::transaction::*;
use protocol::ErrorCode;
use test_support::allocator::{CountingAllocator, Scope};

const IDS: i64 = 100_000;
const MAX_BYTES: usize = 30_000_000;
/// The system allocator's header size and rounding granularity.
const HEADER_BYTES: usize = 8;
const ALIGNMENT_BYTES: usize = 16;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator::new(Scope::Process).with_block_bytes(block_bytes);

fn block_bytes(bytes: usize) -> usize {
    (bytes + HEADER_BYTES).next_multiple_of(ALIGNMENT_BYTES)
}

fn apply_output(machine: &mut TransactionCoordinator, out: &Output<TransactionCoordinator>) {
    out.records.iter().for_each(|record| machine.apply(record));
}

/// A transactional ID in the style of Kafka Streams.
fn transactional_id(number: i64) -> String {
    format!("word-count-application-5f3e0a6c-{number:08}-1")
}

/// Creates an ID and runs one transaction over three partitions.
fn run_transaction(machine: &mut TransactionCoordinator, now: Now, number: i64) {
    let init = InitProducerIdRequest {
        transactional_id: transactional_id(number),
        timeout_ms: 60_000,
        producer_id: -1,
        producer_epoch: -1,
        fresh_producer_id: Some(number),
        supports_producer_fenced: true,
    };
    let out = machine.handle(now, ReplyTo(0), TransactionRequest::InitProducerId(init));
    apply_output(machine, &out);
    let add = AddPartitionsRequest {
        transactional_id: transactional_id(number),
        producer_id: number,
        producer_epoch: 0,
        partitions: Partitions::from([("counts".to_owned(), BTreeSet::from([1, 2, 3]))]),
        client_transaction_version: TransactionVersion::V2,
        supports_producer_fenced: true,
    };
    let out = machine.handle(now, ReplyTo(0), TransactionRequest::AddPartitions(add));
    apply_output(machine, &out);
    let end = EndTxnRequest {
        transactional_id: transactional_id(number),
        producer_id: number,
        producer_epoch: 0,
        committed: true,
        client_transaction_version: TransactionVersion::V2,
        fresh_producer_id: None,
        supports_producer_fenced: true,
    };
    let out = machine.handle(now, ReplyTo(0), TransactionRequest::EndTxn(end));
    apply_output(machine, &out);
    let [TransactionEffect::WriteMarkers(markers)] = &out.effects[..] else { panic!("{:?}", out.effects) };
    let written = MarkerResult::Response(ErrorCode::NONE);
    let results = MarkersWritten {
        transactional_id: transactional_id(number),
        attempt: markers.attempt,
        results: (1..=3).map(|partition| ("counts".to_owned(), partition, written)).collect(),
    };
    let out = machine.handle(now, ReplyTo(0), TransactionRequest::MarkersWritten(results));
    apply_output(machine, &out);
}

#[test]
fn idle_transactional_ids_take_at_most_300_bytes_each() {
    let now = Now { monotonic_ms: 1_000, wall_ms: 1_700_000_000_000 };
    let before = ALLOCATOR.live_bytes();
    let mut machine = TransactionCoordinator::new(TransactionConfig::default(), 0, 1);
    machine.on_loaded(now);
    (0..IDS).for_each(|number| run_transaction(&mut machine, now, number));
    let allocated = usize::try_from(ALLOCATOR.live_bytes() - before).expect("the coordinator holds memory");
    let idle = TransactionCounts { transactional_ids: IDS as usize, ongoing: 0, prepared: 0 };
    assert_eq!(machine.counts(), idle, "every transaction has completed");
    println!("{IDS} ids take {allocated} bytes, {} each", allocated / IDS as usize);
    assert!(allocated <= MAX_BYTES, "{allocated} bytes");
}
