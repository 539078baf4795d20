//! OpenMessaging Benchmark workload files. A file defines the messages and client counts; the client settings here
//! follow that benchmark's Kafka driver.

use std::fs;
use std::path::Path;
use std::time::Duration;

use loadgen::{LoadError, OpenMessagingWorkload, RunLength, Workload};

use super::builders::benchmark;
use super::{Benchmark, Group, Kind};

const EXAMPLE: &str = include_str!("../../workloads/1-topic-16-partitions-1kb.yaml");

/// Loads a workload file. If given, `seconds` overrides its duration, with a warm-up of half that time.
pub(crate) fn from_file(path: &Path, seconds: Option<f64>) -> Result<Benchmark, String> {
    let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let bytes = fs::read(path).map_err(|error| failed(&error))?;
    let text = config_files::decode(&bytes).map_err(|reason| failed(&reason))?;
    let directory = path.parent().unwrap_or(Path::new("."));
    parse(&text, directory, seconds).map_err(|error| failed(&error))
}

/// The bundled example workload.
pub(super) fn example(seconds: f64) -> Option<Benchmark> {
    parse(EXAMPLE, Path::new("."), Some(seconds)).ok()
}

fn parse(text: &str, directory: &Path, seconds: Option<f64>) -> Result<Benchmark, LoadError> {
    let file = OpenMessagingWorkload::parse(text)?;
    let mut workload: Workload =
        file.workload(&OpenMessagingWorkload::kafka_driver_settings(), directory, "benches")?;
    // Request one replica explicitly: there is only one broker, but its default replication factor may assume three.
    if let Some(create) = &mut workload.topics.create {
        create.replication_factor = 1;
    }
    if let Some(seconds) = seconds {
        let length = Duration::from_secs_f64(seconds);
        workload = Workload { warmup: length / 2, length: RunLength::Time(length), ..workload };
    }
    workload.check()?;
    Ok(Benchmark { group: Group::Files, ..benchmark(&format!("file: {}", file.name), Kind::Load(Box::new(workload))) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn example_workload_uses_the_requested_duration() {
        let loaded = example(3.0).unwrap();
        assert_eq!((loaded.name.as_str(), loaded.matches("files")), ("file: 1 topic, 16 partitions, 1 KB", true));
        let Kind::Load(workload) = &loaded.kind else { panic!("not a load benchmark") };
        assert_eq!(workload.length, RunLength::Time(Duration::from_secs(3)));
        assert!(workload.produce.is_some() && workload.consume.is_some());
    }

    #[test]
    fn file_sets_duration_and_errors_name_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("w.yaml");
        fs::write(&path, "name: own\ntestDurationMinutes: 2\nwarmupDurationMinutes: 1\n").unwrap();
        let Kind::Load(workload) = from_file(&path, None).unwrap().kind else { panic!("not a load benchmark") };
        assert_eq!((workload.warmup.as_secs(), workload.length), (60, RunLength::Time(Duration::from_secs(120))));
        fs::write(&path, "name: own\npartitions: 2\n").unwrap();
        let error = from_file(&path, None).err().unwrap();
        assert!(error.contains("w.yaml: line 2: unknown workload key partitions"), "{error}");
    }
}
