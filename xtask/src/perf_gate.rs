//! `cargo xtask gate`: checks the broker's per-request cost relative to the baseline server. See
//! `benches/src/regression_gate.rs`.

use std::process::Command;

use crate::{image, paths, process};

/// Runs the performance check. If the musl toolchain is installed, it measures the container image's binary, which
/// `cargo xtask test` has already built. Otherwise it uses a release build.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    if !args.is_empty() {
        return Err("usage: cargo xtask gate".into());
    }
    let mut gate = if process::is_installed("musl-gcc") {
        let mut gate = Command::new(image::build_with_image_settings("benches")?);
        gate.arg("gate").arg("--broker").arg(image::program());
        gate
    } else {
        let mut cargo = process::cargo();
        cargo.args(["run", "--locked", "--release", "-p", "benches", "--", "gate"]);
        cargo
    };
    match gate.current_dir(paths::root()).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("gate: {status}")),
        Err(error) => Err(format!("gate: {error}")),
    }
}
