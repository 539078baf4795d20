//! Tests that committed offsets survive power failures. The `coordinators::group` state machine runs on a
//! `__consumer_offsets` partition, driven as the broker drives it (append the records, respond after the flush, replay
//! at startup), with compaction in between.
//!
//! Each seed simulates one partition through several failures. `OTTLA_SEED=<seed>` runs a single seed and
//! `OTTLA_SEEDS=<count>` runs more seeds.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use coordinators::coordinator_trait::{Machine, Now, ReplyTo};
use coordinators::group::{
    CommitPartition, CommitTopic, Committer, GroupConfig, GroupCoordinator, GroupRequest, GroupResponse,
    OffsetCommitRequest, OffsetFetchGroup, OffsetFetchRequest, Topics,
};
use fastrand::Rng;
use protocol::records::{BatchBuilder, batches};
use protocol::{ErrorCode, Uuid};
use simdisk::{SimDisk, run_seeds};
use storage::{AppendOrigin, LogConfig, LogDir, PartitionLog, SharedLimits, StorageError, Throttler, TopicPartition};

const SEEDS: u64 = 600;
const RESTARTS: usize = 5;
const STEPS: usize = 50;
const GROUPS: u32 = 3;
const PARTITIONS: i32 = 4;
const CLEANER_MAP_BYTES: usize = 1 << 20;

/// Committed offsets by group and partition.
type CommittedOffsets = BTreeMap<(String, i32), i64>;
type SimError = Box<dyn std::error::Error>;

#[test]
fn acknowledged_offsets_survive_crashes_and_never_regress() {
    run_seeds("group offsets", SEEDS, 3_000, |seed| Simulation::new(seed).run());
}

struct NoThrottle;

impl Throttler for NoThrottle {
    fn throttle(&self, _bytes: u64, is_cancelled: &dyn Fn() -> bool) -> bool {
        !is_cancelled()
    }
}

struct Simulation {
    rng: Rng,
    disk: SimDisk,
    config: LogConfig,
    /// The committed offsets after each batch since the last startup. The first entry is the recovered state.
    history: Vec<CommittedOffsets>,
    /// Index of the last flushed entry of `history`.
    flushed_index: usize,
    clock_ms: i64,
}

/// The open log and its coordinator, which last from a startup until the next simulated power failure.
struct OpenPartition {
    dir: LogDir,
    log: PartitionLog,
    machine: GroupCoordinator,
}

impl Simulation {
    fn new(seed: u64) -> Simulation {
        let mut rng = Rng::with_seed(seed);
        let config = LogConfig {
            compact: true,
            delete: false,
            segment_bytes: [600, 2_000][rng.usize(..2)],
            min_cleanable_dirty_ppm: 0,
            // Tombstones are removed by the second compaction that sees them.
            delete_retention_ms: 1,
            timestamp_after_max_ms: None,
            ..LogConfig::default()
        };
        let history = vec![CommittedOffsets::new()];
        Simulation { rng, disk: SimDisk::default(), config, history, flushed_index: 0, clock_ms: 1_000_000 }
    }

    fn run(mut self) -> u64 {
        for _ in 0..RESTARTS {
            self.disk.fail_power_after(self.rng.u64(..250));
            // Any error here is caused by the simulated power failure.
            let _ = self.run_until_failure();
            self.crash();
            while self.rng.u32(..4) == 0 {
                // Cut the power again during recovery.
                self.disk.fail_power_after(self.rng.u64(..25));
                let _ = self.open();
                self.crash();
            }
            self.verify_recovery();
        }
        RESTARTS as u64
    }

    fn crash(&mut self) {
        match self.rng.u32(..4) {
            0 => self.disk.end_process(),
            _ => self.disk.restart(&mut self.rng),
        }
    }

    fn now(&mut self) -> Now {
        self.clock_ms += 10;
        Now { monotonic_ms: self.clock_ms as u64, wall_ms: self.clock_ms }
    }

    fn open(&mut self) -> Result<OpenPartition, StorageError> {
        let limits = SharedLimits { tail_cache_bytes: 0, ..SharedLimits::default() };
        let dir = LogDir::open(Arc::new(self.disk.clone()), Path::new("/data"), limits)?;
        let partition = TopicPartition { topic: Arc::from("__consumer_offsets"), index: 7 };
        let log = dir.open_log(&partition, Uuid::from_random([9; 16]).unwrap(), self.config.clone())?;
        let mut machine = GroupCoordinator::new(GroupConfig::default());
        replay_log(&log, &mut machine);
        machine.on_loaded(self.now());
        Ok(OpenPartition { dir, log, machine })
    }

    fn run_until_failure(&mut self) -> Result<(), SimError> {
        let mut open = self.open()?;
        for _ in 0..STEPS {
            let now = self.now();
            match self.rng.u32(..20) {
                0..12 => self.submit(&mut open, now)?,
                12..16 => {
                    open.log.flush()?;
                    self.flushed_index = self.history.len() - 1;
                }
                16 => open.dir.checkpoint(std::iter::once(&open.log))?,
                17 | 18 => drop(open.log.compact(now.wall_ms, CLEANER_MAP_BYTES, &NoThrottle)?),
                _ => {
                    open.log.close()?;
                    self.flushed_index = self.history.len() - 1;
                    open.dir.close_clean(std::iter::once(&open.log))?;
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Submits an offset commit or a group deletion and appends its records as one batch.
    fn submit(&mut self, open: &mut OpenPartition, now: Now) -> Result<(), SimError> {
        let mut after = self.history.last().unwrap().clone();
        let group_id = format!("group-{}", self.rng.u32(..GROUPS));
        let request = if self.rng.u32(..8) == 0 {
            after.retain(|(group, _), _| *group != group_id);
            GroupRequest::DeleteGroups(vec![group_id])
        } else {
            self.commit_request(group_id, &mut after)
        };
        let output = open.machine.handle(now, ReplyTo(1), request);
        assert_eq!(output.replies.len(), 1);
        let mut builder = BatchBuilder::new(0);
        for record in &output.records {
            open.machine.apply(record);
            let (key, value) = record.encode().unwrap();
            builder.append(now.wall_ms, Some(&key), value.as_deref(), &[]);
        }
        if !output.records.is_empty() {
            // Record the new state before appending, because once the append starts, the batch may survive a power
            // failure.
            self.history.push(after);
            open.log.append_as_leader(builder.build().freeze(), 0, AppendOrigin::Coordinator, now.wall_ms)?;
        }
        Ok(())
    }

    /// Advances the group's offsets in a random subset of partitions.
    fn commit_request(&mut self, group_id: String, after: &mut CommittedOffsets) -> GroupRequest {
        let mut partitions = Vec::new();
        for partition_index in 0..PARTITIONS {
            if self.rng.bool() {
                let offset = after.entry((group_id.clone(), partition_index)).or_default();
                *offset += self.rng.i64(1..1_000);
                partitions.push(CommitPartition {
                    partition_index,
                    committed_offset: *offset,
                    committed_leader_epoch: 0,
                    commit_timestamp_ms: None,
                    committed_metadata: None,
                });
            }
        }
        GroupRequest::OffsetCommit(OffsetCommitRequest {
            group_id,
            committer: Committer { generation_id: -1, member_id: String::new(), group_instance_id: None },
            retention_time_ms: None,
            supports_group_id_not_found: true,
            topics: vec![CommitTopic { name: "orders".to_owned(), topic_id: Uuid::ZERO, partitions }],
        })
    }

    /// Restarts after a failure, fetches every group's offsets, and drops the lost commits from the model.
    fn verify_recovery(&mut self) {
        let mut open = self.open().unwrap_or_else(|error| panic!("failed to open the log: {error}"));
        let now = self.now();
        let groups = (0..GROUPS)
            .map(|i| OffsetFetchGroup {
                group_id: format!("group-{i}"),
                member_id: None,
                member_epoch: -1,
                topics: None,
            })
            .collect();
        let request =
            GroupRequest::OffsetFetch(OffsetFetchRequest { groups, require_stable: true, topics: Topics::default() });
        let reply = open.machine.handle(now, ReplyTo(1), request).replies.pop().unwrap();
        let GroupResponse::OffsetFetch(fetched) = reply.response else { panic!("{reply:?}") };
        let mut found = CommittedOffsets::new();
        for group in fetched {
            for partition in group.topics.iter().flat_map(|topic| &topic.partitions) {
                assert_eq!(partition.error, ErrorCode::NONE);
                found.insert((group.group_id.clone(), partition.partition_index), partition.committed_offset);
            }
        }
        let possible = &self.history[self.flushed_index..];
        assert!(possible.contains(&found), "{found:?} was never committed since the last flush: {possible:#?}");
        assert_eq!(open.log.flushed_offset(), open.log.log_end_offset());
        (self.history, self.flushed_index) = (vec![found], 0);
    }
}

/// Replays every record into the state machine, as at startup.
fn replay_log(log: &PartitionLog, machine: &mut GroupCoordinator) {
    let mut offset = log.log_start_offset();
    while offset < log.log_end_offset() {
        let before = offset;
        for chunk in log.read(offset, 1_000, i64::MAX, true).unwrap().records.chunks() {
            for batch in batches(chunk).map(Result::unwrap) {
                assert!(batch.is_crc_valid());
                offset = batch.next_offset();
                for record in &batch.records(1 << 20).unwrap() {
                    let record = record.unwrap();
                    machine.load_record(record.key.unwrap(), record.value, None);
                }
            }
        }
        if offset == before {
            // The remaining records were compacted away.
            break;
        }
    }
    assert_eq!(machine.skipped_records(), 0);
}
