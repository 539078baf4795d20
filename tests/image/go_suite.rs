//! Builds a Go suite from `tests/clients` as a static binary, to run in a container next to the broker.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use test_support::skips::{Missing, skip};

/// Builds `SUITE.test` against one release of its client and returns the directory that holds it, or `None` without Go.
pub(crate) fn build(suite: &str, release: &str) -> Option<PathBuf> {
    if Command::new("go").arg("version").stdout(Stdio::null()).status().is_err() {
        skip(Missing::Program, "go is not installed");
        return None;
    }
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients").join(suite);
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(suite);
    fs::create_dir_all(&directory).unwrap();
    let tests = fs::read_dir(&sources).unwrap().flatten();
    let tests = tests.filter(|file| file.path().extension().is_some_and(|extension| extension == "go"));
    for file in tests.chain(fs::read_dir(sources.join("versions").join(release)).unwrap().flatten()) {
        fs::copy(file.path(), directory.join(file.file_name())).unwrap();
    }
    let mut go = Command::new("bash");
    go.args(["-c", r#"source "$0/../go.sh" && go test -vet=off -c -o "$1.test" ."#]).arg(sources).arg(suite);
    let built = go.current_dir(&directory).stdin(Stdio::null()).output().unwrap();
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    Some(directory)
}
