//! Fixes of data loss that the cluster simulation must notice the absence of, with no scenario written for them.

/// Undoes a fix in a build that has all such mutants.
#[derive(Debug)]
pub(in crate::mutants) struct SimulatedMutant {
    pub(in crate::mutants) name: &'static str,
    pub(in crate::mutants) file: &'static str,
    /// The text to replace, which must occur exactly once in the file.
    pub(in crate::mutants) find: &'static str,
    /// `MUTATED` stands for whether this mutant is selected. If it is not, the code must behave as before.
    pub(in crate::mutants) replace: &'static str,
}

pub(in crate::mutants) const MUTANTS: &[SimulatedMutant] = &[
    SimulatedMutant {
        name: "clock-trusted-alone",
        file: "broker/src/clock/expiry.rs",
        find: "        let is_steady = state.jumps.is_trusted(now);\n",
        replace: "        let is_steady = state.jumps.is_trusted(now);\n        if MUTATED {\n            return is_steady.then_some(system_ms);\n        }\n",
    },
    SimulatedMutant {
        name: "follower-applies-retention",
        file: "broker/src/partition/maintenance/retention.rs",
        find: "topic.delete && self.is_leader()",
        replace: "topic.delete && (self.is_leader() || MUTATED)",
    },
    SimulatedMutant {
        name: "own-retention-default-applies",
        file: "broker/src/partition/maintenance/retention_defaults.rs",
        find: ".filter(|_| value == default(&own));",
        replace: ".filter(|_| value == default(&own) && !MUTATED);",
    },
    SimulatedMutant {
        name: "own-compaction-default-applies",
        file: "broker/src/partition/maintenance/retention_defaults.rs",
        find: "is_topic_setting || self.is_internal()",
        replace: "MUTATED || is_topic_setting || self.is_internal()",
    },
    SimulatedMutant {
        name: "unknown-replica-agrees",
        file: "broker/src/partition/maintenance/retention_defaults.rs",
        find: "            None if is_nearly_full() => None,",
        replace: "            None if is_nearly_full() || MUTATED => None,",
    },
    SimulatedMutant {
        name: "tombstone-removed-before-fetch",
        file: "broker/src/partition/maintenance/retention.rs",
        find: "if !self.is_replicated() || state.is_isr_full",
        replace: "if MUTATED || !self.is_replicated() || state.is_isr_full",
    },
    SimulatedMutant {
        name: "follower-log-start-unsaved",
        file: "broker/src/partition/replica/log_start.rs",
        find: "self.log_start.is_unsaved.store(true, ",
        replace: "self.log_start.is_unsaved.store(!MUTATED, ",
    },
    SimulatedMutant {
        name: "missed-deletion-not-adopted",
        file: "broker/src/partition/replica/log_start.rs",
        find: ".filter(|_| state.leader == NO_LEADER);",
        replace: ".filter(|_| state.leader == NO_LEADER && !MUTATED);",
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
        find: "|end| !end.is_plausible(position",
        replace: "|end| !MUTATED && !end.is_plausible(position",
    },
    SimulatedMutant {
        name: "batch-offsets-unchecked",
        file: "storage/src/segment/header.rs",
        find: "if base_offset < start || last_offset < base_offset || last_offset >= end {",
        replace: "if !MUTATED && (base_offset < start || last_offset < base_offset || last_offset >= end) {",
    },
    SimulatedMutant {
        name: "any-gap-expected",
        file: "storage/src/log/offset_gaps.rs",
        find: "self.cleaned_offset() > 0 || self.config().compact",
        replace: "MUTATED || self.cleaned_offset() > 0 || self.config().compact",
    },
    SimulatedMutant {
        name: "transaction-index-unchecked",
        file: "storage/src/segment/txn_index.rs",
        find: "if entries.iter().fold(self.checksum_before(block)",
        replace: "if MUTATED || entries.iter().fold(self.checksum_before(block)",
    },
    SimulatedMutant {
        name: "mount-point-formatted",
        file: "broker/src/start/log_dirs.rs",
        find: "if !metadata_dir.join(METADATA_DIR).exists() {",
        replace: "if !MUTATED && !metadata_dir.join(METADATA_DIR).exists() {",
    },
    SimulatedMutant {
        name: "copied-disk-trusted",
        file: "storage/src/log_dir/incarnations.rs",
        find: "    if !checksum.is_empty()\n",
        replace: "    if !MUTATED && !checksum.is_empty()\n",
    },
    SimulatedMutant {
        name: "misdirected-connection-kept",
        file: "raft/src/transport/connection_pool.rs",
        find: "if connection.peer.address == address {",
        replace: "if MUTATED || connection.peer.address == address {",
    },
    SimulatedMutant {
        name: "lost-object-not-replaced",
        file: "broker/src/partition/tiering/backup_state.rs",
        find: "        let check = &mut lock(&self.backup.fields).tier_check;\n",
        replace: "        if MUTATED {\n            return;\n        }\n        let check = &mut lock(&self.backup.fields).tier_check;\n",
    },
    SimulatedMutant {
        name: "lost-manifest-not-salvaged",
        file: "backup/archive/src/salvage.rs",
        find: "Err(error) if !error.is_damage() => return Err(error),\n            Err(_) => {}\n        }\n        let earlier",
        replace: "Err(error) if MUTATED || !error.is_damage() => return Err(error),\n            Err(_) => {}\n        }\n        let earlier",
    },
    SimulatedMutant {
        name: "added-partition-starts-at-latest",
        file: "broker/src/share/start_offsets.rs",
        find: "if !state.exists() && group.knows(key.0)",
        replace: "if !MUTATED && !state.exists() && group.knows(key.0)",
    },
    SimulatedMutant {
        name: "unsent-delivery-counts",
        file: "broker/src/share/leader.rs",
        find: "selected.for_each(|delivery| machine",
        replace: "selected.filter(|_| !MUTATED).for_each(|delivery| machine",
    },
    SimulatedMutant {
        name: "clock-jump-expires-history",
        file: "backup/archive/src/sweep.rs",
        find: ".clamp(0, gap_max_ms)",
        replace: ".clamp(0, if MUTATED { i64::MAX } else { gap_max_ms })",
    },
    SimulatedMutant {
        name: "partial-point-ends-retention-wait",
        file: "broker/src/backup/tails.rs",
        find: "end.partition.on_restore_point_started(false);",
        replace: "end.partition.on_restore_point_started(MUTATED);",
    },
    SimulatedMutant {
        name: "restored-records-expire",
        file: "broker/src/backup/restore/retention.rs",
        find: "if expires_soon && ",
        replace: "if !MUTATED && expires_soon && ",
    },
    SimulatedMutant {
        name: "own-default-restored",
        file: "broker/src/backup/restore/retention.rs",
        find: "partitions.majority_retention_defaults() else",
        replace: "partitions.majority_retention_defaults().filter(|_| !MUTATED) else",
    },
    SimulatedMutant {
        name: "unflushed-record-readable",
        file: "broker/src/partition/flushing/hidden_tail.rs",
        find: "if self.is_replicated() || self.is_internal() {",
        replace: "if self.is_replicated() || self.is_internal() || MUTATED {",
    },
    SimulatedMutant {
        name: "manifest-not-flushed",
        file: "storage/src/log/mod.rs",
        find: "        if segments.len() > 1 {\n            manifest::",
        replace: "        if segments.len() > 1 && MUTATED {\n            manifest::write(&*self.shared.disk, &self.dir, &segments, LastSegment::Active);\n        } else if segments.len() > 1 {\n            manifest::",
    },
    SimulatedMutant {
        name: "share-updates-have-one-key",
        file: "coordinators/src/share/record.rs",
        find: ".filter(|_| *slot > 0)",
        replace: ".filter(|_| *slot > 0 && !MUTATED)",
    },
];
