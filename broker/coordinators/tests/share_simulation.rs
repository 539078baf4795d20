//! Seeded simulation of one share partition with its coordinator, checked against a model of every offset.
//!
//! Members acquire, accept, release, reject and renew records, miss responses, disconnect, and let locks expire. The log has compaction
//! gaps, aborted batches and a moving start. Writes to the coordinator are delayed, repeated and lost, and the leader and
//! the coordinator fail over. No record may be held by two members, no confirmed record may be delivered again, and
//! every record must end up finished for a reason that the model knows. In half of the schedules the group has a
//! dead-letter queue, whose writes may be partial or unconfirmed, and which must get every record that the group gives up.
//!
//! `SHARE_SIM_SEED=n` runs one schedule; `SHARE_SIM_RUNS=n` runs `n` schedules.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use coordinators::coordinator_trait::{Machine, Now, ReplyTo};
use coordinators::share::{
    AcknowledgeType, Acknowledgement, AcquireRequest, DeadLetterCause, DeadLetters, DeliveryLimits, DeliveryState,
    LogBatch, ShareCoordinator, ShareOperation, SharePartition, SharePartitionKey, ShareRequest, ShareResponse,
    ShareStateRecord, StoredState,
};
use fastrand::Rng;
use protocol::{ErrorCode, Uuid};
use test_support::seeds::{Simulation, run_schedules};

use test_support::event_counts;

const SIMULATION: Simulation = Simulation { env_prefix: "SHARE_SIM", test: "share_simulation", runs: 1_000 };
const STEPS: usize = 300;
const MEMBERS: [&str; 3] = ["a", "b", "c"];
const LIMITS: DeliveryLimits =
    DeliveryLimits { lock_duration_ms: 1_000, delivery_count: 4, window_records: 30, has_dead_letter_queue: false };

event_counts!(Outcome {
    deliveries,
    failovers,
    fenced_writes,
    stale_acknowledgements,
    exhausted,
    dead_letters,
    resumed_dead_letters,
    withdrawals,
    updates
});

/// A write on its way to the coordinator, with the records that had been acknowledged when it was taken, and the leader's
/// version then.
struct Write(StoredState, BTreeSet<i64>, u64);

struct World {
    rng: Rng,
    limits: DeliveryLimits,
    now_ms: u64,
    log: Vec<LogBatch>,
    log_start_offset: i64,
    log_end_offset: i64,
    coordinator: ShareCoordinator,
    coordinator_log: Vec<ShareStateRecord>,
    writes: Vec<Write>,
    leader: SharePartition,
    leader_epoch: i32,
    /// The holder and the lock deadline of each record.
    locks: BTreeMap<i64, (&'static str, u64)>,
    /// The records that members have accepted or rejected at the current leader.
    acknowledged: BTreeSet<i64>,
    /// The records whose acknowledgement is durable.
    confirmed: BTreeSet<i64>,
    /// The records that may be finished: acknowledged at any leader, or delivered for the last time.
    finishable: BTreeSet<i64>,
    /// The last version of the current leader that is durable.
    saved_version: u64,
    /// The records that the leader is about to write to the dead-letter queue, and the version that must be saved first.
    pending_dead_letters: (Vec<DeadLetters>, u64),
    /// The records in the dead-letter queue.
    dead_letters: BTreeSet<i64>,
    /// The records that were accepted or reported as gaps at any leader.
    processed: BTreeSet<i64>,
    /// The records that were rejected at any leader.
    rejected: BTreeSet<i64>,
    outcome: Outcome,
}

impl World {
    fn new(seed: u64) -> World {
        let mut world = World {
            rng: Rng::with_seed(seed),
            limits: DeliveryLimits { has_dead_letter_queue: seed.is_multiple_of(2), ..LIMITS },
            now_ms: 0,
            log: Vec::new(),
            log_start_offset: 0,
            log_end_offset: 0,
            coordinator: ShareCoordinator::default(),
            coordinator_log: Vec::new(),
            writes: Vec::new(),
            leader: SharePartition::new(DeliveryState::starting_at(0), LIMITS),
            leader_epoch: 0,
            locks: BTreeMap::new(),
            acknowledged: BTreeSet::new(),
            confirmed: BTreeSet::new(),
            finishable: BTreeSet::new(),
            saved_version: 0,
            pending_dead_letters: (Vec::new(), 0),
            dead_letters: BTreeSet::new(),
            processed: BTreeSet::new(),
            rejected: BTreeSet::new(),
            outcome: Outcome::default(),
        };
        world.fail_over();
        world
    }

    fn execute(&mut self, operation: ShareOperation) -> Result<StoredState, ErrorCode> {
        let key = SharePartitionKey { group_id: "a:b".into(), topic_id: Uuid([1; 16]), partition: 0 };
        let mut output = self.coordinator.handle(Now::default(), ReplyTo(0), ShareRequest::Partition(key, operation));
        for record in output.records {
            self.coordinator.apply(&record);
            self.outcome.updates += u64::from(matches!(record, ShareStateRecord::Update(..)));
            let (key, value) = record.encode();
            self.coordinator_log.push(ShareStateRecord::decode(&key, value.as_deref()).unwrap());
        }
        let ShareResponse::Partition(result) = output.replies.remove(0).response else { panic!("another response") };
        result
    }

    fn fail_over(&mut self) {
        let before = self.execute(ShareOperation::Describe);
        self.coordinator = ShareCoordinator::default();
        // Compaction may have removed any record whose key occurs again.
        let mut later_keys = BTreeSet::new();
        self.coordinator_log.reverse();
        self.coordinator_log.retain(|record| later_keys.insert(record.encode().0) || self.rng.bool());
        self.coordinator_log.reverse();
        self.coordinator_log.iter().for_each(|record| self.coordinator.apply(record));
        assert_eq!(self.execute(ShareOperation::Describe), before, "the compacted log has the same state");
        self.leader_epoch += 1;
        let (leader_epoch, log_end_offset) = (self.leader_epoch, self.log_end_offset);
        let loaded = self.execute(ShareOperation::Load { leader_epoch, start_offset: 0, log_end_offset }).unwrap();
        self.leader = SharePartition::new(loaded.delivery, self.limits);
        (self.saved_version, self.pending_dead_letters) = (0, (Vec::new(), 0));
        self.outcome.resumed_dead_letters += self.leader.summary().dead_lettering.unsigned_abs();
        self.locks.clear();
        self.acknowledged.clear();
        self.outcome.failovers += 1;
    }

    fn append(&mut self) {
        let offsets = self.log_end_offset..self.log_end_offset + self.rng.i64(1..12);
        self.log_end_offset = offsets.end;
        self.log.push(LogBatch { offsets, is_deliverable: self.rng.u8(..6) > 0 });
    }

    fn is_deliverable(&self, offset: i64) -> bool {
        offset >= self.log_start_offset
            && self.log.iter().any(|batch| batch.is_deliverable && batch.offsets.contains(&offset))
    }

    fn acquire(&mut self, member: &'static str, is_sent: bool) {
        self.leader.skip_to(self.log_start_offset);
        let Some(offset) = self.leader.next_offset() else { return };
        let (member_id, max_records, is_record_limit) = (Arc::from(member), self.rng.i64(1..15), self.rng.bool());
        let request = AcquireRequest { member_id: &member_id, max_records, is_record_limit, range_records: 5 };
        let read = self.log.iter().filter(|batch| batch.offsets.end > offset).take(self.rng.usize(1..5)).cloned();
        let acquired = self.leader.acquire(self.now_ms, &request, offset, read);
        let count: i64 = acquired.iter().map(|range| range.offsets.end - range.offsets.start).sum();
        assert!(!is_record_limit || count <= max_records, "{count} records exceed the limit of {max_records}");
        if !is_sent {
            self.outcome.withdrawals += count.unsigned_abs();
            return self.leader.withdraw(member, &acquired);
        }
        for range in acquired {
            assert!(range.delivery_count <= LIMITS.delivery_count, "{range:?}");
            for offset in range.offsets {
                assert!(self.is_deliverable(offset), "{offset} has no record to deliver");
                assert!(
                    !self.confirmed.contains(&offset) && !self.acknowledged.contains(&offset),
                    "{offset} is finished"
                );
                assert!(!self.dead_letters.contains(&offset), "{offset} is in the dead-letter queue");
                let holder = self.locks.insert(offset, (member, self.now_ms + LIMITS.lock_duration_ms));
                assert_eq!(holder, None, "{offset} has two holders");
                if range.delivery_count == LIMITS.delivery_count {
                    self.finishable.insert(offset);
                    self.outcome.exhausted += 1;
                }
                self.outcome.deliveries += 1;
            }
        }
    }

    /// Acknowledges some offsets from `first` on, which the member may or may not hold.
    fn acknowledge(&mut self, member: &'static str, first: i64, kind: AcknowledgeType) {
        let start_offset = self.leader.state().start_offset();
        let offsets = first.max(start_offset)..first.max(start_offset) + self.rng.i64(1..4);
        let holds_all = offsets.clone().all(|offset| self.locks.get(&offset).is_some_and(|lock| lock.0 == member));
        let result =
            self.leader.acknowledge(self.now_ms, member, &[Acknowledgement { offsets: offsets.clone(), kind }]);
        assert_eq!(result.is_ok(), holds_all, "{member} acknowledges {offsets:?}: {result:?}");
        self.outcome.stale_acknowledgements += u64::from(!holds_all);
        for offset in offsets.filter(|_| holds_all) {
            self.locks.remove(&offset);
            match kind {
                AcknowledgeType::Renew => {
                    self.locks.insert(offset, (member, self.now_ms + LIMITS.lock_duration_ms));
                }
                AcknowledgeType::Release => {}
                _ => {
                    self.acknowledged.insert(offset);
                    self.finishable.insert(offset);
                    if kind == AcknowledgeType::Reject { &mut self.rejected } else { &mut self.processed }
                        .insert(offset);
                }
            }
        }
    }

    fn advance_time(&mut self, elapsed_ms: u64) {
        self.now_ms += elapsed_ms;
        let before = self.locks.len();
        self.locks.retain(|_, (_, deadline_ms)| *deadline_ms > self.now_ms);
        assert_eq!(self.leader.expire(self.now_ms), (before - self.locks.len()) as i64);
    }

    /// Applies one pending write. It stays pending, so it may arrive again.
    fn deliver_write(&mut self) {
        let Some(index) = self.rng.choice(0..self.writes.len()) else { return };
        let Write(state, acknowledged, version) = &self.writes[index];
        let (state, acknowledged, version) = (state.clone(), acknowledged.clone(), *version);
        let is_stale = state.leader_epoch != self.leader_epoch;
        match self.execute(ShareOperation::Write(state)) {
            Ok(_) if !is_stale => {
                self.confirmed.extend(acknowledged);
                self.saved_version = self.saved_version.max(version);
            }
            Err(ErrorCode::FENCED_LEADER_EPOCH) if is_stale => self.outcome.fenced_writes += 1,
            other => panic!("stale: {is_stale}, result: {other:?}"),
        }
    }

    fn start_write(&mut self) {
        let state = StoredState { state_epoch: 0, leader_epoch: self.leader_epoch, delivery: self.leader.state() };
        self.writes.push(Write(state, self.acknowledged.clone(), self.leader.version()));
        self.writes.drain(..self.writes.len().saturating_sub(3));
    }

    fn save(&mut self) {
        self.writes.clear();
        self.start_write();
        self.deliver_write();
    }

    /// Does the next step of the leader's dead-letter task. An unconfirmed write is durable, but is repeated.
    fn write_dead_letters(&mut self, is_confirmed: bool) {
        let (pending, version) = &mut self.pending_dead_letters;
        let Some(DeadLetters { offsets, delivery_count, cause }) = pending.first_mut() else {
            self.pending_dead_letters = (self.leader.dead_letters().collect(), self.leader.version());
            return;
        };
        if self.saved_version < *version {
            return;
        }
        let written = offsets.start..self.rng.i64(offsets.start + 1..=offsets.end);
        for offset in written.clone() {
            let is_explained = match cause {
                DeadLetterCause::Rejected => self.rejected.contains(&offset),
                DeadLetterCause::DeliveryLimit => *delivery_count == LIMITS.delivery_count,
            };
            assert!(
                is_explained && self.limits.has_dead_letter_queue,
                "{offset} is a dead letter because of {cause:?}"
            );
            self.outcome.dead_letters += u64::from(self.dead_letters.insert(offset));
        }
        if is_confirmed {
            offsets.start = written.end;
            self.leader.archive(written);
            pending.retain(|letters| !letters.offsets.is_empty());
        }
    }

    fn step(&mut self) {
        let member = self.rng.choice(MEMBERS).unwrap();
        match self.rng.u8(..115) {
            0..8 => self.append(),
            8..32 => self.acquire(member, true),
            32..35 => self.acquire(member, false),
            35..70 => {
                let locks: Vec<_> = self.locks.iter().map(|(offset, (holder, _))| (*offset, *holder)).collect();
                let (offset, holder) = self.rng.choice(locks).unwrap_or((self.log_end_offset, member));
                let (member, kind) =
                    (if self.rng.u8(..8) == 0 { member } else { holder }, self.rng.choice(AcknowledgeType::ALL));
                self.acknowledge(member, offset, kind.unwrap());
            }
            70..78 => self.start_write(),
            78..88 => self.deliver_write(),
            88..93 => self.advance_time(400),
            93..96 => {
                self.leader.release_member(member);
                self.locks.retain(|_, (holder, _)| *holder != member);
            }
            96..98 => self.fail_over(),
            100..112 => self.write_dead_letters(true),
            112.. => self.write_dead_letters(false),
            // Compaction removes a batch, but never the last one.
            98 if self.log.len() > 1 => drop(self.log.remove(self.rng.usize(..self.log.len() - 1))),
            _ => self.log_start_offset = (self.log_start_offset + self.rng.i64(1..10)).min(self.log_end_offset),
        }
        assert_eq!(self.leader.acquired_count(), self.locks.len() as i64);
        assert_eq!(self.leader.summary().in_flight, self.locks.len() as i64);
    }

    /// Accepts everything that is left, and checks that no record was skipped.
    fn drain(&mut self) {
        self.advance_time(LIMITS.lock_duration_ms);
        for _ in 0..=4 * self.log_end_offset {
            if self.leader.summary().dead_lettering > 0 {
                self.save();
                self.write_dead_letters(true);
            }
            self.acquire("a", true);
            for offset in std::mem::take(&mut self.locks).into_keys() {
                let accept = Acknowledgement { offsets: offset..offset + 1, kind: AcknowledgeType::Accept };
                self.leader.acknowledge(self.now_ms, "a", &[accept]).unwrap();
                self.finishable.insert(offset);
                self.processed.insert(offset);
            }
        }
        assert_eq!(self.leader.state(), DeliveryState::starting_at(self.log_end_offset));
        let is_lost = |offset: &i64| self.is_deliverable(*offset) && !self.finishable.contains(offset);
        assert_eq!((0..self.log_end_offset).find(is_lost), None, "a record was skipped");
        if self.limits.has_dead_letter_queue {
            let is_kept = |offset: &i64| self.processed.contains(offset) || self.dead_letters.contains(offset);
            // A confirmed rejection must reach the queue even if retention has removed the record since.
            let mut owed = (0..self.log_end_offset)
                .filter(|offset| self.is_deliverable(*offset) || self.confirmed.contains(offset));
            assert_eq!(owed.find(|offset| !is_kept(offset)), None, "a record is missing in the dead-letter queue");
        }
    }
}

#[test]
fn each_record_has_one_holder_and_none_is_lost() {
    let run = |seed| {
        let mut world = World::new(seed);
        (0..STEPS).for_each(|_| world.step());
        world.drain();
        world.outcome
    };
    if let Some((total, runs)) = run_schedules(&SIMULATION, run) {
        let counts = [
            total.deliveries,
            total.failovers,
            total.fenced_writes,
            total.stale_acknowledgements,
            total.exhausted,
            total.dead_letters,
            total.resumed_dead_letters,
            total.withdrawals,
        ];
        assert!(counts.iter().all(|count| *count > runs) && total.updates > runs / 10, "{total:?}");
    }
}

#[test]
fn only_the_first_load_of_a_leader_forgets_offsets_beyond_its_log() {
    let mut world = World::new(1);
    let (leader_epoch, delivery) = (world.leader_epoch, DeliveryState::starting_at(20));
    world.execute(ShareOperation::Write(StoredState { state_epoch: 0, leader_epoch, delivery })).unwrap();
    let start_offsets = [leader_epoch, leader_epoch + 1].map(|leader_epoch| {
        let load = ShareOperation::Load { leader_epoch, start_offset: -1, log_end_offset: 12 };
        world.execute(load).unwrap().delivery.start_offset()
    });
    assert_eq!(start_offsets, [20, 12]);
}

#[test]
fn a_record_that_crashes_its_consumers_is_archived_alone() {
    const POISON: i64 = 137;
    let limits = DeliveryLimits { delivery_count: 5, window_records: 2_000, ..LIMITS };
    let (mut partition, member_id) = (SharePartition::new(DeliveryState::starting_at(0), limits), Arc::from("a"));
    let request =
        AcquireRequest { member_id: &member_id, max_records: 500, is_record_limit: false, range_records: 500 };
    let mut accepted = 0;
    for _ in 0..1_000 {
        let Some(offset) = partition.next_offset().filter(|offset| *offset < 500) else { break };
        let acquired = partition.acquire(0, &request, offset, [LogBatch { offsets: 0..500, is_deliverable: true }]);
        if acquired.iter().any(|range| range.offsets.contains(&POISON)) {
            partition.release_member("a");
            continue;
        }
        for range in acquired {
            accepted += range.offsets.end - range.offsets.start;
            partition
                .acknowledge(0, "a", &[Acknowledgement { offsets: range.offsets, kind: AcknowledgeType::Accept }])
                .unwrap();
        }
    }
    assert_eq!((accepted, partition.state().start_offset()), (499, 500));
}

#[test]
fn one_unfinished_record_bounds_the_state_even_within_a_huge_batch() {
    let limits = DeliveryLimits { delivery_count: 25, window_records: 2_000, ..LIMITS };
    let (mut partition, member_id) = (SharePartition::new(DeliveryState::starting_at(0), limits), Arc::from("a"));
    let request =
        AcquireRequest { member_id: &member_id, max_records: 500, is_record_limit: false, range_records: 500 };
    let log = [LogBatch { offsets: 0..1_000_000, is_deliverable: true }];
    let mut end_offset = 0;
    for _ in 0..10 {
        let acquired = partition.acquire(0, &request, 0, log.clone());
        end_offset = end_offset.max(acquired.last().unwrap().offsets.end);
        let accepted = acquired.into_iter().map(|range| range.offsets.start.max(1)..range.offsets.end);
        let accepted: Vec<_> =
            accepted.map(|offsets| Acknowledgement { offsets, kind: AcknowledgeType::Accept }).collect();
        partition.acknowledge(0, "a", &accepted).unwrap();
        partition.release_member("a");
    }
    assert_eq!(end_offset, 12_000);
}

#[test]
fn a_rejection_at_the_last_delivery_is_reported_as_a_rejection() {
    let limits = DeliveryLimits { delivery_count: 2, has_dead_letter_queue: true, ..LIMITS };
    let (mut partition, member_id) = (SharePartition::new(DeliveryState::starting_at(0), limits), Arc::from("a"));
    let request = AcquireRequest { member_id: &member_id, max_records: 2, is_record_limit: true, range_records: 2 };
    let log = [LogBatch { offsets: 0..2, is_deliverable: true }];
    partition.acquire(0, &request, 0, log.clone());
    partition.release_member("a");
    partition.acquire(0, &request, 0, log);
    partition.acknowledge(0, "a", &[Acknowledgement { offsets: 0..1, kind: AcknowledgeType::Reject }]).unwrap();
    partition.expire(LIMITS.lock_duration_ms);
    let causes: Vec<_> = partition.dead_letters().map(|letters| letters.cause).collect();
    assert_eq!(causes, [DeadLetterCause::Rejected, DeadLetterCause::DeliveryLimit]);
    let stored: Vec<_> =
        partition.state().batches().iter().map(|batch| (batch.last_offset, batch.delivery_state)).collect();
    assert_eq!(stored, [(1, 3)], "Kafka's state for archiving records");
}

#[test]
fn updates_of_a_fragmented_state_survive_compaction_and_are_deleted_with_it() {
    const RECORDS: i64 = 1_200;
    let mut world = World::new(1);
    world.limits.window_records = RECORDS;
    (world.log, world.log_end_offset) = (vec![LogBatch { offsets: 0..RECORDS, is_deliverable: true }], RECORDS);
    let mut offsets: Vec<i64> = (1..RECORDS).collect();
    world.rng.shuffle(&mut offsets);
    for round in offsets.chunks(150) {
        world.fail_over();
        let request =
            AcquireRequest { member_id: &"a".into(), max_records: RECORDS, is_record_limit: true, range_records: 1 };
        world.leader.acquire(0, &request, 0, world.log.clone());
        for offset in round {
            let accept = Acknowledgement { offsets: *offset..offset + 1, kind: AcknowledgeType::Accept };
            world.leader.acknowledge(0, "a", &[accept]).unwrap();
            world.save();
        }
    }
    assert!(world.outcome.updates > 1_000, "{:?}", world.outcome);
    assert_eq!(world.execute(ShareOperation::Describe).unwrap().delivery.finished_count(), RECORDS - 1);

    world.execute(ShareOperation::Delete).unwrap();
    let last_values: BTreeMap<_, _> = world.coordinator_log.iter().map(ShareStateRecord::encode).collect();
    assert!(last_values.len() > 100 && last_values.values().all(Option::is_none));
    assert_eq!(world.coordinator.footprint().total_bytes, 0);
}
