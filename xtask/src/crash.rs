//! Long runs of the fault-injection tests. `cargo xtask crash 10000` kills a single broker, and
//! `cargo xtask crash cluster 300` injects faults into a cluster.

use crate::{paths, process};

/// Test binary, test name and default number of faults.
const SINGLE_NODE: (&str, &str, &str) = ("crash", "repeated_kills_lose_no_acknowledged_data", "10000");
const CLUSTER: (&str, &str, &str) = ("cluster", "random_faults_lose_no_acknowledged_data", "300");

/// Runs the test with a profile that is nearly as fast as release. `OTTLA_SEED` sets the first seed.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let ((binary, test, faults), rest) = match args {
        [mode, rest @ ..] if mode == "cluster" => (CLUSTER, rest),
        rest => (SINGLE_NODE, rest),
    };
    let faults = match rest {
        [] => faults,
        [faults] if faults.parse::<u64>().is_ok_and(|faults| faults > 0) => faults,
        _ => return Err("usage: cargo xtask crash [cluster] [FAULTS]".into()),
    };
    let mut cargo = process::cargo();
    cargo.args(["test", "--locked", "--profile", "fast", "--package", "ottla", "--test", binary]);
    cargo.args([test, "--", "--nocapture"]);
    let status = cargo.env("OTTLA_CYCLES", faults).current_dir(paths::root()).status();
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("the crash test failed with {status}; its output shows the failing seed")),
        Err(error) => Err(format!("cargo: {error}")),
    }
}
