//! `cargo xtask gate`: checks the broker's per-request cost relative to the baseline server. See
//! `benches/src/regression_gate.rs`.

use std::process::Command;

use crate::{image, paths};

/// Measures the shipped binary.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let is_build_only = match args {
        [] => false,
        [flag] if flag == "--build-only" => true,
        _ => return Err("usage: cargo xtask gate [--build-only]".into()),
    };
    let mut gate = Command::new(image::build_with_image_settings("benches")?);
    if is_build_only {
        return Ok(());
    }
    gate.arg("gate").arg("--broker").arg(image::program());
    match gate.current_dir(paths::root()).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("gate: {status}")),
        Err(error) => Err(format!("gate: {error}")),
    }
}
