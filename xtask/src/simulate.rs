//! `cargo xtask simulate`: whole clusters (`tests/simulation`) or the metadata quorum (`raft/tests/simulation`), on a
//! simulated network, disk and clock.

use std::process::Command;

use crate::{paths, process};

/// The compiler flags for the quorum's simulation. `simulation` selects the simulated runtime. `tokio_unstable` lets the turmoil
/// simulator seed tokio's scheduler, so that a seed replays exactly.
const RUSTFLAGS: &str = "--cfg simulation --cfg tokio_unstable";
/// Optimizing these packages takes minutes, and the simulation spends almost no time in them.
const UNOPTIMIZED_PACKAGES: [&str; 11] = [
    "chrono",
    "clap_builder",
    "hyper",
    "libdeflate-sys",
    "protocol",
    "rustix",
    "rustls",
    "rustls-webpki",
    "state",
    "storage",
    "zstd-sys",
];

pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let mut cargo = match args {
        [quorum, rest @ ..] if quorum == "quorum" => quorum_command(rest)?,
        [long, rest @ ..] if long == "long" => cluster_command(["--profile=long", "--features=fewer-traps"], rest),
        // One seed uses the tests' build, which is quick to change and repeats their failures.
        _ if args.iter().any(|flag| flag == "--seed") => cluster_command(["--features", "same-build-as-tests"], args),
        _ => cluster_command(["--profile", "fast"], args),
    };
    match cargo.current_dir(paths::root()).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("the simulation ended with {status}")),
        Err(error) => Err(format!("cargo: {error}")),
    }
}

fn cluster_command(build: [&str; 2], args: &[String]) -> Command {
    let mut cargo = process::cargo();
    cargo.arg("run").args(build).args(["--locked", "--package", "simulation", "--"]).args(args);
    cargo
}

fn quorum_command(args: &[String]) -> Result<Command, String> {
    let variable = match args {
        [] => None,
        [flag, seed] if flag == "--seed" && seed.parse::<u64>().is_ok() => Some(("OTTLA_SEED", seed)),
        [seeds] if seeds.parse::<u64>().is_ok() => Some(("OTTLA_SEEDS", seeds)),
        _ => return Err("usage: cargo xtask simulate quorum [SEEDS | --seed SEED]".into()),
    };
    let mut cargo = process::cargo();
    cargo.envs(variable);
    for package in UNOPTIMIZED_PACKAGES {
        cargo.args(["--config", &format!("profile.dev.package.{package}.opt-level=0")]);
    }
    cargo.args(["test", "--locked", "--package", "raft", "--test", "simulation", "--", "--nocapture"]);
    // Use a separate target directory, because different `RUSTFLAGS` would invalidate the usual one.
    cargo.env("RUSTFLAGS", RUSTFLAGS).env("CARGO_TARGET_DIR", paths::target().join("simulation"));
    Ok(cargo)
}
