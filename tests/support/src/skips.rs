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
    /// Whether a run of `cargo xtask test` may lack this. `run` is `default` or `full`.
    fn is_allowed_in(self, run: &str) -> bool {
        match self {
            // The tests that need these belong to checks of `--full`, in xtask/src/test/rust_tests.txt.
            Missing::Program | Missing::Permission => false,
            // A user cannot install these.
            Missing::FileSystem | Missing::Simulation => run != "full",
            // Each check of the image runs the tests of one architecture.
            Missing::Image => true,
            // Hosted runners are not root, and a container may have a read-only cgroup tree.
            Missing::Root | Missing::Cgroup => true,
        }
    }
}

/// Marks the current test as skipped, in whole or in part. `cargo xtask test` counts and lists such tests.
///
/// # Panics
/// Under `cargo xtask test`, unless that run may lack this.
pub fn skip(missing: Missing, details: impl Display) {
    if let Ok(run) = std::env::var("OTTLA_TEST_RUN") {
        assert!(missing.is_allowed_in(&run), "a {run} run must not skip this test: {details}");
    }
    let line = format!("\nSKIPPED {}: {details}\n", std::thread::current().name().unwrap_or("a test"));
    // Unlike `eprintln!`, this is not captured.
    std::io::stderr().write_all(line.as_bytes()).unwrap();
}
