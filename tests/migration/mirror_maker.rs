//! MirrorMaker, configured as described in `docs/migration.md`.

use std::fs;
use std::process::{Child, Stdio};

use tempfile::TempDir;

use crate::kafka::{ClientOutput, KafkaRelease};

/// A running MirrorMaker. It is killed on drop, which is safe because it commits its progress continuously.
pub(crate) struct MirrorMaker {
    process: Child,
    dir: TempDir,
}

impl MirrorMaker {
    /// Copies `k-…` topics from Kafka to Ottla, and `o-…` topics back.
    pub(crate) fn start(release: &KafkaRelease, kafka: &str, ottla: &str) -> MirrorMaker {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("mirror.properties");
        fs::write(&file, properties(kafka, ottla)).unwrap();
        let mut java = release.java();
        java.arg("org.apache.kafka.connect.mirror.MirrorMaker").arg(&file).stdin(Stdio::null());
        let log = fs::File::create(dir.path().join("log")).unwrap();
        java.stdout(log.try_clone().unwrap()).stderr(log);
        MirrorMaker { process: java.spawn().unwrap(), dir }
    }

    /// MirrorMaker's log so far.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("log")).unwrap()
    }
}

impl Drop for MirrorMaker {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() {
            eprintln!("{}", self.log());
        }
    }
}

/// The documented properties, with the test's addresses and topics, both directions enabled and shorter intervals.
fn properties(kafka: &str, ottla: &str) -> String {
    let mut text = include_str!("../../docs/mirror-maker.properties").to_owned();
    let back = "ottla->kafka.enabled = true\nottla->kafka.topics = o-.*\nottla->kafka.groups = .*";
    for (from, to) in [
        ("kafka:9092", kafka),
        ("ottla:9092", ottla),
        ("orders|payments", "k-.*"),
        ("ottla->kafka.enabled = false", back),
        ("seconds = 5", "seconds = 1"),
    ] {
        assert!(text.contains(from), "docs/mirror-maker.properties no longer contains {from}");
        text = text.replace(from, to);
    }
    text
}

/// Checks that every committed record was copied with its timestamp, key, value and headers, and that the mirrored
/// offsets of the consumer group would not make it skip records.
pub(crate) fn assert_copied(topics: &[&str], copied: &ClientOutput, expected: &ClientOutput) {
    for topic in topics {
        let (found, wanted) = (contents(copied, topic), contents(expected, topic));
        assert!(!wanted.is_empty() && found == wanted, "{topic}: {found:#?} is not {wanted:#?}");
    }
    // The group had read 40 records. Its mirrored offset may be lower, which redelivers records, but must not be
    // higher.
    for commit in copied.lines_for("committed", "readers") {
        let mut words = commit.split(' ');
        let (_, offset) = (words.next(), words.next().unwrap());
        assert!((0..=40).contains(&offset.parse::<i64>().unwrap()), "{commit}");
    }
}

/// Committed records without their offsets and leader epochs.
fn contents<'p>(output: &'p ClientOutput, topic: &str) -> Vec<[&'p str; 4]> {
    let lines = output.lines_for("record", topic).into_iter().filter_map(|line| line.strip_prefix("read_committed "));
    let content = |line: &'p str| {
        let words: Vec<&str> = line.split(' ').collect();
        let [_, timestamp, _, key, value, headers] = words[..] else { panic!("{line}") };
        [timestamp, key, value, headers]
    };
    lines.map(content).collect()
}
