//! Apache Kafka reads logs written by Ottla.

use std::fs;
use std::path::{Path, PathBuf};

use crate::files::{copy_dir, files_with_suffix};
use crate::kafka::{ClientOutput, command};

/// Replaces Kafka's log of a topic with Ottla's, keeping Kafka's topic ID.
pub(crate) fn replace_kafka_log(ottla_data: &Path, kafka_data: &Path, topic: &str) {
    let name = format!("{topic}-0");
    let metadata = fs::read(kafka_data.join(&name).join("partition.metadata")).unwrap();
    fs::remove_dir_all(kafka_data.join(&name)).unwrap();
    copy_dir(&ottla_data.join(&name), &kafka_data.join(&name));
    fs::write(kafka_data.join(&name).join("partition.metadata"), metadata).unwrap();
}

/// Deletes the producer snapshots. Both clusters allocate producer IDs from 0, so new producers could be mistaken for
/// old ones.
pub(crate) fn delete_producer_snapshots(kafka_data: &Path, topic: &str) {
    for snapshot in files_with_suffix(&kafka_data.join(format!("{topic}-0")), ".snapshot") {
        fs::remove_file(snapshot).unwrap();
    }
}

/// Asserts that Kafka logged no warning or error about Ottla's logs.
pub(crate) fn assert_no_log_warnings(log: &str) {
    let is_log_warning = |line: &&str| {
        let is_warning_or_error = line.contains("WARN") || line.contains("ERROR") || line.contains("FATAL");
        is_warning_or_error
            && ["o-", "__consumer_offsets", "orrupt", "UnifiedLog", "LogLoader", "LogManager"]
                .iter()
                .any(|word| line.contains(word))
    };
    let found: Vec<&str> = log.lines().filter(is_log_warning).collect();
    assert!(found.is_empty(), "{found:#?}");
}

/// Asserts that Kafka's consumer read the same data from Kafka as from Ottla.
pub(crate) fn assert_same_data(topic: &str, on_kafka: &ClientOutput, on_ottla: &ClientOutput) {
    for kind in ["record", "range", "time"] {
        let (found, expected) = (on_kafka.lines_for(kind, topic), on_ottla.lines_for(kind, topic));
        assert!(!expected.is_empty());
        for (found, expected) in found.iter().zip(&expected) {
            assert_eq!(found, expected, "{topic}");
        }
        assert_eq!(found.len(), expected.len(), "{kind} {topic}");
    }
}

/// Asserts that all records of new producers were appended and none was dropped as a duplicate.
pub(crate) fn assert_appended(topic: &str, found: &ClientOutput) {
    let range = found.lines_for("range", topic)[0];
    let end: i64 = range.rsplit(' ').next().unwrap().parse().unwrap();
    let offsets: Vec<i64> = found.lines_for("appended", topic).iter().map(|offset| offset.parse().unwrap()).collect();
    assert_eq!(offsets, (end..end + 15).collect::<Vec<i64>>(), "{topic}");
}

/// Returns `DumpLogSegments` commands that cover every file under a directory.
pub(crate) fn dump_commands(dir: &Path) -> Vec<Vec<String>> {
    let joined = |suffixes: &[&str], path_filter: &str| {
        let all = suffixes.iter().flat_map(|suffix| files_with_suffix(dir, suffix));
        let names = all.filter(|path| is_nonempty_partition_file(path) && path.to_string_lossy().contains(path_filter));
        names.map(|path| path.to_str().unwrap().to_owned()).collect::<Vec<_>>().join(",")
    };
    vec![
        command(&["dump-log", "--files", &joined(&[".log"], ""), "--deep-iteration"]),
        command(&["dump-log", "--files", &joined(&[".index", ".timeindex"], ""), "--index-sanity-check"]),
        command(&["dump-log", "--files", &joined(&[".index", ".timeindex"], ""), "--verify-index-only"]),
        command(&["dump-log", "--files", &joined(&[".log"], "__consumer_offsets"), "--offsets-decoder"]),
        command(&["dump-log", "--files", &joined(&[".snapshot"], "")]),
    ]
}

/// Whether `path` is a non-empty file outside Ottla's metadata directory. Empty files, such as unused indexes, have
/// nothing to dump.
fn is_nonempty_partition_file(path: &Path) -> bool {
    !path.to_string_lossy().contains("ottla-metadata") && fs::metadata(path).unwrap().len() > 0
}

/// Asserts that every dump produced output and none reported corruption.
pub(crate) fn assert_dumps_clean(found: &ClientOutput, dirs: &[PathBuf]) {
    let text = &found.0;
    for word in ["isvalid: false", "invalid bytes", "Mismatches", "Found", "rror"] {
        let lines: Vec<&str> = text.lines().filter(|line| line.contains(word)).collect();
        assert!(lines.is_empty(), "{lines:#?}");
    }
    let count = |suffix: &str| -> usize {
        dirs.iter()
            .map(|dir| files_with_suffix(dir, suffix).iter().filter(|path| is_nonempty_partition_file(path)).count())
            .sum()
    };
    assert_eq!(text.matches("passed sanity check").count(), count(".index") + count(".timeindex"));
    for dir in dirs {
        let cleaned = fs::read_to_string(dir.join("cleaner-offset-checkpoint")).unwrap();
        assert!(cleaned.lines().any(|line| line.starts_with("__consumer_offsets 0 ")), "{cleaned}");
    }
    assert!(text.contains("\"group\":\"readers\"") && text.contains("producerId: "));
}
