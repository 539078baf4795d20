//! `cargo xtask simulate`: whole clusters (`tests/simulation`) or the metadata quorum (`raft/tests/simulation`), on a
//! simulated network, disk and clock.

use std::process::Command;

use crate::{paths, process};

/// The seeds of the quorum's simulation that every test run simulates.
const QUORUM_SEEDS: &str = "12";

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
    let campaign = |seeds: &str| vec!["--seeds".to_owned(), format!("0..{seeds}"), "--replay".to_owned()];
    let args = match args {
        [] => campaign(QUORUM_SEEDS),
        [seeds] if seeds.parse::<u64>().is_ok() => campaign(seeds),
        [flag, ..] if flag == "--seed" => args.to_vec(),
        _ => return Err("usage: cargo xtask simulate quorum [SEEDS | --seed SEED [--log LEVEL]]".into()),
    };
    let mut cargo = process::cargo();
    cargo.args(["test", "--locked", "--package", "raft", "--test", "simulation", "--"]).args(args);
    Ok(cargo)
}
