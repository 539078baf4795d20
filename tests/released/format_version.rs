//! A data directory from a newer release is rejected without being modified.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;

#[test]
fn newer_data_format_is_rejected_with_remedy_and_not_modified() {
    let mut broker = BrokerProcess::start(&[]);
    assert_eq!(broker.stop().code(), Some(0));
    let data = broker.data_dir();
    let format = data.join("ottla-format");
    assert_eq!(fs::read_to_string(&format).unwrap(), "version=5\n");
    fs::write(&format, "version=6\n").unwrap();

    let before = files(&data);
    let mut command = Command::new(ottla_path());
    for setting in ["listeners=PLAINTEXT://127.0.0.1:0", "ottla.http.listener=127.0.0.1:0"] {
        command.args(["--set", setting]);
    }
    let output = command.args(["--set", &format!("log.dirs={}", data.display())]).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let log = String::from_utf8(output.stderr).unwrap();
    let errors: Vec<&str> = log.lines().filter(|line| line.contains("ERROR")).collect();
    assert_eq!(errors.len(), 1, "{log}");
    for fragment in ["is in format 6", "supports formats up to 5", "Start the release that wrote it or a later one"] {
        assert!(errors[0].contains(fragment), "{}", errors[0]);
    }
    assert_eq!(files(&data), before);

    fs::write(&format, "version=5\n").unwrap();
    drop(broker.restart());
}

/// Returns all files under a directory, with their contents.
fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let files = paths.map(|path| match path.is_dir() {
        true => files(&path),
        false => BTreeMap::from([(path.clone(), fs::read(&path).unwrap())]),
    });
    files.flatten().collect()
}
