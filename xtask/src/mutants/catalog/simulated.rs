//! Fixes of data loss that the cluster simulation must notice the absence of, with no scenario written for them.

/// Undoes a fix in a build that has all such mutants.
#[derive(Debug)]
pub(in crate::mutants) struct SimulatedMutant {
    pub(in crate::mutants) name: &'static str,
    pub(in crate::mutants) file: &'static str,
    /// The text to replace, which must occur exactly once in the file.
    pub(in crate::mutants) find: &'static str,
    /// `MUTATED` stands for whether this mutant is selected. If it is not, the code must behave as before. Evaluate
    /// it only where it makes a difference, because that counts as reaching the mutant.
    pub(in crate::mutants) replace: &'static str,
}

pub(in crate::mutants) const MUTANTS: &[SimulatedMutant] = &[
    SimulatedMutant {
        name: "clock-trusted-alone",
        file: "broker/foundation/src/clock/expiry.rs",
        find: "        let is_steady = state.observe(now, comparison) && state.suspect_gap(now).is_none();\n",
        replace: "        let is_steady = state.observe(now, comparison) && state.suspect_gap(now).is_none();\n        let is_ahead = |offsets: Offsets| matches!(offsets.compare(), Comparison::Disagrees { ahead_ms: 1.. });\n        if is_steady && state.offsets(system_ms, now.monotonic_ms).is_some_and(is_ahead) && MUTATED {\n            return Some(system_ms);\n        }\n",
    },
    SimulatedMutant {
        name: "follower-applies-retention",
        file: "broker/partition/src/maintenance/retention.rs",
        find: "let may_delete = || self.log().config().delete && self.is_leader();",
        replace: "let may_delete = || self.log().config().delete && (self.is_leader() || MUTATED);\n        let config = LogConfig { delete: may_delete(), ..config };",
    },
    SimulatedMutant {
        name: "own-retention-default-applies",
        file: "broker/partition/src/maintenance/retention_defaults.rs",
        find: ".filter(|_| value == default(&own));",
        replace: ".filter(|limit| value == default(&own) && !(value.is_some_and(|value| value < *limit) && MUTATED));",
    },
    SimulatedMutant {
        name: "own-compaction-default-applies",
        file: "broker/partition/src/maintenance/retention_defaults.rs",
        find: "self.is_agreed(|_, theirs| theirs.compacts)",
        replace: "self.is_agreed(|_, theirs| theirs.compacts) || self.log().config().compact && MUTATED",
    },
    SimulatedMutant {
        name: "unknown-replica-agrees",
        file: "broker/partition/src/maintenance/retention_defaults.rs",
        find: "            _ => RetentionDefaults::default(),",
        replace: "            None if (self.own.compacts || self.own.size_bytes.is_some() || self.own.age_ms < Some(3_600_000)) && MUTATED => self.own,\n            _ => RetentionDefaults::default(),",
    },
    SimulatedMutant {
        name: "tombstone-removed-before-fetch",
        file: "broker/partition/src/replica/tombstones.rs",
        find: ".is_isr_full.load(Ordering::Acquire)",
        replace: ".is_isr_full.load(Ordering::Acquire) || !self.is_internal() && MUTATED",
    },
    SimulatedMutant {
        name: "follower-log-start-unsaved",
        file: "broker/partition/src/replica/log_start.rs",
        find: "self.expect_deletion(offset);",
        replace: "if self.log().config().retention_ms.is_some_and(|ms| ms < 3_600_000) || !MUTATED { self.expect_deletion(offset); }",
    },
    SimulatedMutant {
        name: "missed-deletion-not-adopted",
        file: "broker/partition/src/replica/log_start.rs",
        find: "*offset > own_start",
        replace: "*offset > own_start && !MUTATED",
    },
    SimulatedMutant {
        name: "damage-taken-for-torn-write",
        file: "storage/src/log/recovery/segment_loader.rs",
        find: "if tail.is_damage(self.has_rebooted)? {",
        replace: "if tail.is_damage(self.has_rebooted)? && !MUTATED {",
    },
    SimulatedMutant {
        name: "truncation-not-reported",
        file: "broker/src/start/truncated_replicas.rs",
        find: "dir.log_dir.was_truncated(&local.partition)",
        replace: "dir.log_dir.was_truncated(&local.partition) && !MUTATED",
    },
    SimulatedMutant {
        name: "zeroed-journal-taken-for-empty",
        file: "storage/src/journal/replay.rs",
        find: "is_destroyed.then(",
        replace: "(is_destroyed && !MUTATED).then(",
    },
    SimulatedMutant {
        name: "batch-offsets-unchecked",
        file: "storage/src/segment/header.rs",
        find: "if base_offset < start || last_offset < base_offset || last_offset >= end {",
        replace: "if (base_offset < start || last_offset < base_offset || last_offset >= end) && !MUTATED {",
    },
    SimulatedMutant {
        name: "gap-before-last-batch-accepted",
        file: "storage/src/log/offset_gaps.rs",
        find: "is_new_gap || !self.expects_gaps())",
        replace: "is_new_gap || !self.expects_gaps()) && !MUTATED",
    },
    SimulatedMutant {
        name: "transaction-index-unchecked",
        file: "storage/src/segment/txn_index.rs",
        find: "== self.blocks[block].checksum {",
        replace: "== self.blocks[block].checksum || MUTATED {",
    },
    SimulatedMutant {
        name: "mount-point-formatted",
        file: "broker/src/start/log_dirs.rs",
        find: "config.membership.is_some())?;",
        replace: "config.membership.is_some()).or_else(|error| if MUTATED { Ok(()) } else { Err(error) })?;",
    },
    SimulatedMutant {
        name: "copied-disk-trusted",
        file: "storage/src/file_io.rs",
        find: "file.identity().unwrap_or_default()",
        replace: "file.identity().filter(|_| !MUTATED).unwrap_or_default()",
    },
    SimulatedMutant {
        name: "misdirected-connection-kept",
        file: "raft/src/transport/connection_pool.rs",
        find: "resolve(&address).await.is_ok_and(is_unchanged)",
        replace: "resolve(&address).await.is_ok_and(is_unchanged) || MUTATED",
    },
    SimulatedMutant {
        name: "lost-object-not-replaced",
        file: "broker/partition/src/tiering/backup_state.rs",
        find: "        let check = &mut lock(&self.backup.fields).tier_check;\n",
        replace: "        if MUTATED {\n            return;\n        }\n        let check = &mut lock(&self.backup.fields).tier_check;\n",
    },
    SimulatedMutant {
        name: "lost-manifest-not-salvaged",
        file: "storage/backup/archive/src/salvage.rs",
        find: "Err(error) if !error.is_damage() => return Err(error),\n            Err(_) => {}\n        }\n        let earlier",
        replace: "Err(error) if !error.is_damage() || MUTATED => return Err(error),\n            Err(_) => {}\n        }\n        let earlier",
    },
    SimulatedMutant {
        name: "added-partition-starts-at-latest",
        file: "broker/share/src/start_offsets.rs",
        find: "if !state.exists() && group.knows(key.0)",
        replace: "if !state.exists() && group.knows(key.0) && !MUTATED",
    },
    SimulatedMutant {
        name: "unsent-delivery-counts",
        file: "broker/share/src/leader.rs",
        find: "selected.for_each(|delivery| machine",
        replace: "selected.filter(|_| !MUTATED).for_each(|delivery| machine",
    },
    SimulatedMutant {
        name: "clock-jump-expires-history",
        file: "storage/backup/archive/src/sweep.rs",
        find: ".clamp(0, gap_max_ms)",
        replace: ".clamp(0, if next_ms - point.time_ms > gap_max_ms && MUTATED { i64::MAX } else { gap_max_ms })",
    },
    SimulatedMutant {
        name: "partial-point-ends-retention-wait",
        file: "broker/backup/src/tails.rs",
        find: "end.partition.on_restore_point_started(false);",
        replace: "end.partition.on_restore_point_started(MUTATED);",
    },
    SimulatedMutant {
        name: "restored-records-expire",
        file: "broker/backup/src/restore/retention.rs",
        find: "if expires_soon && ",
        replace: "if expires_soon && !MUTATED && ",
    },
    SimulatedMutant {
        name: "own-default-restored",
        file: "broker/backup/src/restore/retention.rs",
        find: "partitions.majority_retention_defaults() else",
        replace: "partitions.majority_retention_defaults().filter(|_| { let own = partitions.config().topic_config(None); !((own.compact || own.retention_bytes.is_some() || own.retention_ms < Some(3_600_000)) && MUTATED) }) else",
    },
    SimulatedMutant {
        name: "unflushed-record-readable",
        file: "broker/partition/src/flushing/hidden_tail.rs",
        find: "if self.is_replicated() || self.is_internal() {",
        replace: "if self.is_replicated() || self.is_internal() || MUTATED {",
    },
    SimulatedMutant {
        name: "share-updates-have-one-key",
        file: "broker/coordinators/src/share/record.rs",
        find: ".filter(|_| *slot > 0)",
        replace: ".filter(|_| *slot > 0 && !MUTATED)",
    },
    SimulatedMutant {
        name: "missing-start-taken-for-retention",
        file: "storage/src/log/recovery/mod.rs",
        find: "        if !is_suspect {",
        replace: "        if !is_suspect || MUTATED {",
    },
    SimulatedMutant {
        name: "old-copy-misses-tombstones",
        file: "broker/partition/src/replica/tombstones.rs",
        find: ".any(is_compacted)",
        replace: ".any(is_compacted) && !MUTATED",
    },
    SimulatedMutant {
        name: "corrupt-tail-elected",
        file: "broker/replication/src/election_log_reports.rs",
        find: "has_other_electable(state, cluster.node_id())",
        replace: "has_other_electable(state, cluster.node_id()) && !MUTATED",
    },
    SimulatedMutant {
        name: "salvage-follows-later-manifest",
        file: "storage/backup/archive/src/salvage.rs",
        find: "order(&extent.block.key) >= order(&lost.key)",
        replace: "order(&extent.block.key) >= order(&lost.key) && !MUTATED",
    },
    SimulatedMutant {
        name: "unflushed-state-acknowledged",
        file: "broker/partition/src/append.rs",
        find: "        if committed_offset >= end_offset {",
        replace: "        if committed_offset >= end_offset || !self.is_replicated() && MUTATED {",
    },
    SimulatedMutant {
        name: "mirror-misses-tombstones",
        file: "broker/mirror/src/copy.rs",
        find: ".may_miss_tombstones(&partition, now_ms)",
        replace: ".may_miss_tombstones(&partition, now_ms) && !MUTATED",
    },
    SimulatedMutant {
        name: "mirror-trusts-one-brokers-default",
        file: "broker/mirror/src/settings.rs",
        find: "let value = if is_complete {",
        replace: "let value = if settings.get(&key).is_some_and(|value| value == \"compact\") && MUTATED { settings.get(&key) } else if is_complete {",
    },
    SimulatedMutant {
        name: "deleted-epoch-taken-for-match",
        file: "raft/state/src/replica/leader.rs",
        find: "if is_unknown && is_outside_isr {",
        replace: "if is_unknown && is_outside_isr && !MUTATED {",
    },
    SimulatedMutant {
        name: "empty-log-taken-for-match",
        file: "raft/state/src/replica/leader.rs",
        find: "&& !is_verified())",
        replace: "&& !is_verified() && !MUTATED)",
    },
    SimulatedMutant {
        name: "absent-disks-not-awaited",
        file: "raft/state/src/cluster/log_election.rs",
        find: "if awaited.is_empty() {",
        replace: "if awaited.is_empty() || MUTATED {",
    },
    SimulatedMutant {
        name: "returned-copy-ends-wait",
        file: "raft/state/src/cluster/log_election_state.rs",
        find: "        ids.sort_unstable();\n",
        replace: "        ids.sort_unstable();\n        let has_returned = |entry: &ReplicaLoss| entry.loss == Loss::Everything && entry.in_sync_copy.is_some() && !ids.contains(&entry.broker_id);\n        if !ids.is_empty() && self.losses.iter().any(has_returned) && MUTATED {\n            ids.clear();\n        }\n",
    },
    SimulatedMutant {
        name: "tier-left-at-once",
        file: "broker/partition/src/tiering/backup_state.rs",
        find: "is_some_and(|uploaded| uploaded.is_tiered)\n",
        replace: "is_some_and(|uploaded| uploaded.is_tiered && !MUTATED)\n",
    },
];
