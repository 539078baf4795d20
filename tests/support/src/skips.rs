//! Reports tests that cannot run here. The test harness counts an early return as a pass.

use std::fmt::Display;
use std::io::Write;

/// What a test lacks.
#[derive(Clone, Copy, Debug)]
pub enum Missing {
    /// A program, or Apache Kafka's files.
    Program,
    /// The permission to create a namespace or a mount.
    Permission,
    /// A feature of the temporary directory's file system.
    FileSystem,
    /// The container image.
    Image,
    /// The root user, for containers.
    Root,
    /// The permission to create a cgroup.
    Cgroup,
    /// A processor and a kernel on which the simulation runs.
    Simulation,
}

impl Missing {
    /// Why CI may lack this. Anything else fails the test there.
    fn reason_in_ci(self) -> Option<&'static str> {
        match self {
            Missing::Program | Missing::Permission | Missing::FileSystem | Missing::Simulation => None,
            Missing::Image => Some("the checks `image` and `image-arm` run these tests"),
            Missing::Root => Some("hosted runners are not root"),
            Missing::Cgroup => Some("a CI container may have a read-only cgroup tree"),
        }
    }
}

/// Marks the current test as skipped, in whole or in part. `cargo xtask test` counts and lists such tests.
///
/// # Panics
/// In CI, unless it may lack this.
pub fn skip(missing: Missing, details: impl Display) {
    let is_ci = std::env::var("CI").is_ok_and(|ci| ci == "true" || ci == "1");
    assert!(!is_ci || missing.reason_in_ci().is_some(), "CI must run this test: {details}");
    let line = format!("\nSKIPPED {}: {details}\n", std::thread::current().name().unwrap_or("a test"));
    // Unlike `eprintln!`, this is not captured.
    std::io::stderr().write_all(line.as_bytes()).unwrap();
}
