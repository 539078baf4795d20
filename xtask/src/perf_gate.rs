//! `cargo xtask gate`: checks the broker's per-request cost relative to the baseline server. See
//! `benches/src/regression_gate.rs`.

use std::process::Command;

use crate::{image, paths};

/// Measures the shipped binary.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    if !args.is_empty() {
        return Err("usage: cargo xtask gate".into());
    }
    let mut gate = Command::new(image::build_with_image_settings("benches")?);
    gate.arg("gate").arg("--broker").arg(image::program());
    match gate.current_dir(paths::root()).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("gate: {status}")),
        Err(error) => Err(format!("gate: {error}")),
    }
}
