//! Locates the binary under test and runs it as a command-line tool.

use std::env;
use std::path::Path;
use std::sync::OnceLock;

/// The path of the binary under test. Cargo builds it only for the root package's tests and benchmarks.
pub fn ottla_path() -> &'static str {
    static PATH: OnceLock<String> = OnceLock::new();
    PATH.get_or_init(|| env::var("CARGO_BIN_EXE_ottla").unwrap_or_else(|_| find_in_target_directory()))
}

/// Cargo sets its variable only when it runs the test itself. Test executables are in `deps/` beside the binary.
fn find_in_target_directory() -> String {
    let test = env::current_exe().expect("the test's executable has a path");
    let binary = test.parent().and_then(Path::parent).expect("the test is in a target directory").join("ottla");
    assert!(binary.is_file(), "{} was not built", binary.display());
    binary.into_os_string().into_string().expect("the path is UTF-8")
}
