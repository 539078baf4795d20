//! Runs the production quorum code (openraft, the write-ahead log, admission, elections and membership) on `simos`, with
//! many more faults of the metadata per second than the simulation of whole clusters. `cluster/mod.rs` describes one run.
//!
//! `cargo xtask simulate quorum` runs the usual seeds. Its option `--seed N` replays one exactly, with the logs of all
//! nodes, openraft's included.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[cfg(all(target_arch = "x86_64", target_os = "linux", target_env = "gnu"))]
mod cluster;

use std::process::ExitCode;

use test_support::skips::{Missing, skip};

fn main() -> ExitCode {
    #[cfg(all(target_arch = "x86_64", target_os = "linux", target_env = "gnu"))]
    let Err(lack) = simos::check_support() else {
        return simos::campaign::main(std::env::args().skip(1), &[], cluster::committed_metadata_survives_every_fault);
    };
    #[cfg(not(all(target_arch = "x86_64", target_os = "linux", target_env = "gnu")))]
    let lack = "Linux on x86-64, with glibc";
    skip(Missing::Simulation, format!("the simulation needs {lack}"));
    ExitCode::SUCCESS
}
