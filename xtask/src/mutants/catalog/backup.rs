//! Mutants in backup and tiered storage.

use super::Mutant;

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "segment-evicted-before-upload",
        file: "broker/src/partition/backup_state.rs",
        find: "self.tier().map_or(0, |tier| tier.end_offset)",
        replace: "self.tier().map_or(0, |_| i64::MAX)",
        package: "ottla",
        target: "backup",
        test: "faults::a_failing_bucket_is_reported_once_and_delays_nothing_else",
        consequence: "a bucket outage loses the records of tiered topics",
    },
    Mutant {
        name: "retention-ignores-backup",
        file: "broker/src/partition/retention.rs",
        find: "apply_retention_below(self.restorable_end_offset())",
        replace: "apply_retention_below(self.restorable_end_offset().saturating_add(i64::MAX))",
        package: "ottla",
        target: "backup",
        test: "faults::retention_waits_until_the_records_are_in_a_restore_point",
        consequence: "records that expire during a bucket outage are in no restore point",
    },
    Mutant {
        name: "tombstone-removed-before-upload",
        file: "broker/src/partition/backup_state.rs",
        find: "limits = CompactionLimits { end_offset, tombstone_end_offset };",
        replace: "limits = CompactionLimits { end_offset, tombstone_end_offset: tombstone_end_offset.max(end_offset) };",
        package: "ottla",
        target: "backup",
        test: "restore::compaction_during_an_outage_brings_no_key_back_and_shrinks_the_backup",
        consequence: "a restore brings deleted keys back",
    },
    Mutant {
        name: "deposed-leader-commits-upload",
        file: "state/src/cluster/backup_store.rs",
        find: ".leader_epoch != leader_epoch {",
        replace: ".leader_epoch < leader_epoch {",
        package: "state",
        target: "cluster",
        test: "backup::an_upload_is_rejected_if_its_basis_has_changed",
        consequence: "the backup has records that the new leader has replaced",
    },
    Mutant {
        name: "sweep-deletes-first-live-slice",
        file: "libs/archive/src/sweep.rs",
        find: "(slice.revision, slice.offsets.end) > (used.revision, used.offsets.start)",
        replace: "(slice.revision, slice.offsets.start) >= (used.revision, used.offsets.start)",
        package: "archive",
        target: "format",
        test: "sweeps_keep_what_retained_points_need_and_finally_nothing_else",
        consequence: "the oldest records of a partition cannot be restored or read",
    },
];
