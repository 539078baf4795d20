//! Kills and disk errors at the steps of an import, which strace injects.

use std::process::Command;

use test_support::binary_under_test::ottla_path;
use test_support::skips::{Missing, skip};

use super::{KafkaDir, LAST_SEGMENT, OTTLA_DIR, batch};

/// Every step that changes the disk is followed by one of these calls.
const STEPS: [&str; 3] = ["fsync", "fdatasync", "unlink,unlinkat"];

/// Runs the import with strace's `injection`. Returns whether it has succeeded, and its messages.
fn import_with_fault(kafka: &KafkaDir, flags: &[&str], injection: &str) -> (bool, String) {
    let (mut strace, calls) = (Command::new("strace"), injection.split_once(':').unwrap().0);
    strace.args([
        "-f",
        "-qq",
        "-o",
        "/dev/null",
        &format!("-etrace={calls}"),
        &format!("-einject={injection}"),
        ottla_path(),
    ]);
    let output = kafka.import_with(strace, flags);
    (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
}

fn has_strace() -> bool {
    let works =
        Command::new("strace").args(["-qq", "-o", "/dev/null", "true"]).status().is_ok_and(|status| status.success());
    if !works {
        skip(Missing::Program, "strace cannot be used");
    }
    works
}

#[test]
fn import_that_is_killed_at_any_step_keeps_kafkas_files_and_can_be_repeated() {
    for calls in STEPS.into_iter().filter(|_| has_strace()) {
        let kafka = KafkaDir::unpack();
        let (before, mut step) = (kafka.kafkas_files(), 0);
        while !kafka.path(OTTLA_DIR).exists() {
            step += 1;
            assert!(step < 1_000);
            import_with_fault(&kafka, &[], &format!("{calls}:signal=KILL:when={step}"));
            assert!(kafka.kafkas_files() == before, "{calls} {step}");
        }
        assert!(step > 5, "{calls}");
        kafka.assert_served_by(&kafka.start(&[]));
    }
}

#[test]
fn removal_that_is_killed_at_any_step_can_be_repeated() {
    if !has_strace() {
        return;
    }
    let (kafka, flags) = (KafkaDir::unpack(), ["--remove-source", "--accept-loss"]);
    kafka.import(&[]).unwrap();
    kafka.add_metadata([20, 0], &[0]);
    kafka.append(LAST_SEGMENT, &batch(100, "from Kafka"));
    // Each run repeats some calls, and so is allowed one more than the last.
    let finished = (1..1_000)
        .find(|step| import_with_fault(&kafka, &flags, &format!("unlink,unlinkat:signal=KILL:when={step}")).0);
    assert!(finished > Some(5) && kafka.kafkas_files().is_empty());
    kafka.assert_served_by(&kafka.start(&[]));
}

#[test]
fn disk_error_imports_nothing_and_missing_links_mean_copies() {
    if !has_strace() {
        return;
    }
    let kafka = KafkaDir::unpack();
    for injection in ["fsync:error=EIO:when=40", "pwrite64:error=ENOSPC:when=5", "copy_file_range:error=ENOSPC:when=3"]
    {
        let (is_imported, messages) = import_with_fault(&kafka, &[], injection);
        assert!(!is_imported && messages.contains("cannot import"), "{injection}: {messages}");
        assert_eq!(std::fs::read_dir(kafka.path("__cluster_metadata-1")).unwrap().count(), 0, "{injection}");
    }
    let (is_imported, messages) = import_with_fault(&kafka, &[], "link,linkat:error=EPERM");
    assert!(is_imported && messages.contains("the segments are copied"), "{messages}");
    kafka.assert_served_by(&kafka.start(&[]));
}
