//! Mutants in the write-ahead journal.

use super::Mutant;

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "journal-not-flushed",
        file: "storage/src/journal/commit.rs",
        find: "if journal.written_bytes() == self.start {",
        replace: "if journal.written_bytes() >= self.start {",
        package: "storage",
        target: "logs",
        test: "journal_power_loss::durable_records_survive_repeated_failures",
        consequence: "a power loss drops acknowledged records",
    },
    Mutant {
        name: "journal-checkpoint-skips-segments",
        file: "storage/src/journal/mod.rs",
        find: "segment.synced_size() < *end);",
        replace: "segment.synced_size() > *end);",
        package: "storage",
        target: "logs",
        test: "journal_power_loss::durable_records_survive_repeated_failures",
        consequence: "the only durable copy of a record is discarded",
    },
    Mutant {
        name: "journal-discarded-before-replay-is-flushed",
        file: "storage/src/journal/replay.rs",
        find: "parallel_io::try_for_each(&logs, LOGS_PER_FLUSH_THREAD, |(_, log)| log.sync())?;",
        replace: "parallel_io::try_for_each(&logs[..0], LOGS_PER_FLUSH_THREAD, |(_, log)| log.sync())?;",
        package: "storage",
        target: "logs",
        test: "journal_power_loss::durable_records_survive_repeated_failures",
        consequence: "a second power loss drops the replayed records",
    },
    Mutant {
        name: "journal-replays-truncated-records",
        file: "storage/src/log/journaling.rs",
        find: "self.journal().discard_until(*entries_end)?;",
        replace: "self.journal().discard_until(0)?;",
        package: "storage",
        target: "logs",
        test: "journal_power_loss::durable_records_survive_repeated_failures",
        consequence: "after a crash, a follower has records that its leader lacks",
    },
    Mutant {
        name: "journal-damage-taken-for-its-end",
        file: "storage/src/journal/replay.rs",
        find: "invalid < frame.commit_start",
        replace: "invalid > frame.commit_start",
        package: "storage",
        target: "logs",
        test: "journal::no_log_opens_after_journal_damage_until_the_loss_is_accepted",
        consequence: "acknowledged records disappear without an error",
    },
];
