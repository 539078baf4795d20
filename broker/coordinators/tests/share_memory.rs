//! Measures the memory of share partitions in which every record's state differs from its neighbors'.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::ops::Range;

use coordinators::coordinator_trait::{Machine, Now, ReplyTo};
use coordinators::share::*;
use protocol::Uuid;
use test_support::allocator::{CountingAllocator, Scope};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator::new(Scope::Thread).with_block_bytes(block_bytes);

const MEMBER: &str = "member";

/// Rounds up to jemalloc's size classes, of which there are four for each doubling.
fn block_bytes(bytes: usize) -> usize {
    bytes.next_multiple_of((bytes.next_power_of_two() / 8).max(16))
}

fn acquire(partition: &mut SharePartition, records: i64) {
    let member_id = &MEMBER.into();
    let request = AcquireRequest { member_id, max_records: records, is_record_limit: true, range_records: records };
    partition.acquire(0, &request, 0, [LogBatch { offsets: 0..records, is_deliverable: true }]);
}

fn acknowledge_every_second(partition: &mut SharePartition, offsets: Range<i64>, kind: AcknowledgeType) {
    let all: Vec<_> = offsets.step_by(2).map(|offset| Acknowledgement { offsets: offset..offset + 1, kind }).collect();
    partition.acknowledge(0, MEMBER, &all).unwrap();
}

/// Odd offsets are accepted, and even ones are in their second delivery, so the saved state is fragmented too.
fn fragmented(records: i64) -> SharePartition {
    let limits = DeliveryLimits {
        lock_duration_ms: 1,
        delivery_count: 5,
        window_records: records,
        has_dead_letter_queue: false,
    };
    let mut partition = SharePartition::new(DeliveryState::starting_at(0), limits);
    acquire(&mut partition, records);
    acknowledge_every_second(&mut partition, 1..records, AcknowledgeType::Accept);
    acknowledge_every_second(&mut partition, 0..records, AcknowledgeType::Release);
    acquire(&mut partition, records);
    assert_eq!(partition.state().batches().len() as i64, records);
    partition
}

fn save(coordinator: &mut ShareCoordinator, partition: i32, delivery: DeliveryState) {
    let key = SharePartitionKey { group_id: "workers".into(), topic_id: Uuid([1; 16]), partition };
    let load = ShareOperation::Load { leader_epoch: 0, start_offset: 0, log_end_offset: 0 };
    for operation in [load, ShareOperation::Write(StoredState { delivery, ..Default::default() })] {
        let output = coordinator.handle(Now::default(), ReplyTo(0), ShareRequest::Partition(key.clone(), operation));
        coordinator.apply(&output.records[0]);
    }
}

#[test]
fn a_hundred_thousand_fragmented_records_take_less_than_10_mb() {
    for (partitions, records) in [(10, 10_000), (25, 4_000), (50, 2_000)] {
        let leaders: Vec<_> = (0..partitions).map(|_| fragmented(records)).collect();
        let mut coordinator = ShareCoordinator::default();
        (0..).zip(&leaders).for_each(|(index, leader)| save(&mut coordinator, index, leader.state()));

        let charged_bytes =
            leaders.iter().map(SharePartition::heap_bytes).sum::<usize>() + coordinator.footprint().total_bytes;
        let allocated_bytes = ALLOCATOR.freed_bytes((leaders, coordinator));
        println!("{partitions} partitions: {allocated_bytes} bytes allocated, {charged_bytes} charged");
        assert!(allocated_bytes.max(charged_bytes) < 10_000_000);
        assert!(allocated_bytes <= charged_bytes + charged_bytes / 4, "only the allocator's rounding is not charged");
    }
}

#[test]
fn finishing_fragmented_records_frees_their_memory() {
    let mut partition = fragmented(10_000);
    acknowledge_every_second(&mut partition, 0..10_000, AcknowledgeType::Accept);
    assert!(partition.heap_bytes() < 1024 && ALLOCATOR.freed_bytes(partition) < 1024);
}
