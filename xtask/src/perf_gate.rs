//! `cargo xtask gate`: checks the broker's per-request cost relative to the baseline server. See
//! `benches/src/regression_gate.rs`.

use std::process::Command;

use crate::{image, paths, process};

/// Runs the performance check. If the musl toolchain is installed, it measures the container image's binary, which
/// `cargo xtask test` has already built. Otherwise it uses a release build.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let is_build_only = match args {
        [] => false,
        [flag] if flag == "--build-only" => true,
        _ => return Err("usage: cargo xtask gate [--build-only]".into()),
    };
    let mut gate = if process::is_installed("musl-gcc") {
        let mut gate = Command::new(image::build_with_image_settings("benches")?);
        if is_build_only {
            return Ok(());
        }
        gate.arg("gate").arg("--broker").arg(image::program());
        gate
    } else {
        let (subcommand, arguments) = if is_build_only { ("build", &[][..]) } else { ("run", &["--", "gate"][..]) };
        let mut cargo = process::cargo();
        cargo.args([subcommand, "--locked", "--release", "-p", "benches"]).args(arguments);
        cargo
    };
    match gate.current_dir(paths::root()).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("gate: {status}")),
        Err(error) => Err(format!("gate: {error}")),
    }
}
