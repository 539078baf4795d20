//! Checks that data is destroyed only behind the gates that `storage/deletion/src/lib.rs` names.

use super::rust_source::RustSource;

/// The crates that store users' data.
const CHECKED: [&str; 9] = [
    "storage/src/",
    "storage/kafka-import/src/",
    "storage/backup/archive/src/",
    "raft/src/",
    "broker/",
    "tools/cli/src/",
    "tools/kafka-tools/src/",
    "tools/record-io/src/",
    "tools/toolkit/src/",
];
/// Compiled only for tests, which a file's own text does not show.
const TEST_CODE: [&str; 2] = ["broker/partition/src/fixture.rs", "raft/src/power_loss/"];

struct Gate {
    calls: &'static [&'static str],
    /// The gate comes first. The others implement the calls, or remove no records.
    allowed: &'static [&'static str],
}

const GATES: [Gate; 4] = [
    Gate {
        calls: &[".remove_file(", ".remove_dir(", ".set_len(", "fs::remove_", " File::create(", ".truncate(true)"],
        allowed: &[
            "storage/src/removal.rs",
            "storage/src/disk/",
            "broker/config/src/security/generated_certificates.rs",
            "broker/src/start/ballast.rs",
            "tools/cli/src/cert.rs",
            "tools/kafka-tools/src/server_start.rs",
        ],
    },
    Gate {
        calls: &[
            ".truncate_to(",
            ".reset_to(",
            ".reset_with_producers(",
            ".advance_log_start_offset(",
            ".delete_segments_below(",
            "log.apply_retention",
            "log().apply_retention",
            ".delete_log(",
        ],
        allowed: &[
            "broker/partition/src/deletion.rs",
            "storage/src/log/truncation.rs",
            // Only extends a log, with the operator's consent to its loss.
            "storage/src/log_dir/data_loss.rs",
        ],
    },
    Gate {
        calls: &[".rename_for_deletion(", ".remove_all_segments("],
        allowed: &[
            "storage/src/log/truncation.rs",
            "storage/src/log/retention.rs",
            "storage/src/log/cleaner/swap.rs",
            // These remove only what lies below the log start offset.
            "storage/src/log/follower_append.rs",
            "storage/src/log/recovery/mod.rs",
        ],
    },
    Gate {
        calls: &["bucket().delete", "bucket.delete", ".delete_where("],
        allowed: &["storage/backup/archive/src/removal.rs"],
    },
];

pub(crate) fn check_source(file: &str, source: &RustSource<'_>, violations: &mut Vec<String>) {
    let is_in = |paths: &[&str]| paths.iter().any(|path| file.starts_with(path));
    if !is_in(&CHECKED) || !file.contains("/src/") || is_in(&TEST_CODE) {
        return;
    }
    for gate in GATES.iter().filter(|gate| !is_in(gate.allowed)) {
        for (number, line) in source.code_lines() {
            for call in gate.calls.iter().filter(|call| line.contains(**call)) {
                violations.push(format!("{file}:{number}: {call} destroys data; use {}", gate.allowed[0]));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deletion_is_reported_outside_its_gate() {
        let check = |file: &str, text: &str| {
            let mut violations = Vec::new();
            check_source(file, &RustSource::new(file, text), &mut violations);
            violations
        };
        let expected = "raft/src/x.rs:1: .remove_dir( destroys data; use storage/src/removal.rs";
        assert_eq!(check("raft/src/x.rs", "disk.remove_dir(path)?;\n"), [expected]);
        assert_eq!(check("storage/src/removal.rs", "log.truncate_to(0)?;\n").len(), 1);
        assert!(check("storage/src/removal.rs", "disk.remove_dir(path)?;\n").is_empty());
    }
}
