//! Builds Ottla as a static musl binary.

use super::{Target, debian, elf};
use crate::{paths, process};
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// Cargo arguments that select the `ottla` binary.
pub(super) const OTTLA_CARGO_ARGS: [&str; 4] = ["-p", "ottla", "--bin", "ottla"];

/// Builds the static binary for `target` and returns its contents.
///
/// # Errors
/// The message names any missing tool and how to install it.
pub(super) fn build_ottla(target: Target, profile: &str) -> Result<Vec<u8>, String> {
    compile(target, profile, &OTTLA_CARGO_ARGS)?;
    let path = output_dir(target, profile).join("ottla");
    let program = fs::read(&path).map_err(|e| format!("{}: {e}", path.display()))?;
    elf::check(&program, target).map_err(|problem| format!("{} {problem}", path.display()))?;
    Ok(program)
}

/// Cargo's output directory for `target` and `profile`.
pub(super) fn output_dir(target: Target, profile: &str) -> PathBuf {
    paths::target().join(target.triple()).join(profile_directory(profile))
}

/// Builds the targets selected by the Cargo arguments in `packages`.
pub(super) fn compile(target: Target, profile: &str, packages: &[&str]) -> Result<(), String> {
    let triple = target.triple();
    // Best effort: without rustup, the build itself reports a missing target.
    let _ = debian::output(Command::new("rustup").args(["target", "add", triple]).current_dir(paths::root()));
    let mut cargo = process::cargo();
    cargo.args(["build", "--locked", "--profile", profile, "--target", triple]).args(packages);
    // Strip in every profile: the image is not for debugging, and symbols are a large part of the program.
    cargo.args(["--config", &format!("profile.{profile}.package.ottla.strip='symbols'")]);
    cargo.current_dir(paths::root());
    remap_paths(&mut cargo, target);
    for (variable, value) in target.toolchain_env()? {
        cargo.env(variable, value);
    }
    let status = cargo.status().map_err(|e| format!("cargo: {e}"))?;
    if !status.success() {
        return Err(format!(
            "the build for {triple} failed; install the Rust target {triple} and the Debian package {}",
            target.toolchain_packages()
        ));
    }
    Ok(())
}

/// The name of Cargo's output directory for `profile`.
fn profile_directory(profile: &str) -> &str {
    if profile == "dev" { "debug" } else { profile }
}

/// Remaps source paths to fixed prefixes. Panic messages embed file paths, which would make the build irreproducible.
fn remap_paths(cargo: &mut Command, target: Target) {
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = home.or_else(|| std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".cargo")));
    let mut prefixes = vec![(paths::target(), "/target"), (paths::root(), "/ottla")];
    prefixes.extend(home.map(|home| (home, "/cargo")));
    // Repeat `-g0` from the `CFLAGS` in `.cargo/config.toml`, which do not apply once target-specific flags are set.
    let (mut rust, mut c) = (Vec::new(), vec!["-g0".to_owned()]);
    // The last matching prefix wins, so nested paths must come last.
    prefixes.sort_by_key(|(prefix, _)| prefix.as_os_str().len());
    for (prefix, name) in prefixes {
        rust.push(format!("--remap-path-prefix={}={name}", prefix.display()));
        c.push(format!("-ffile-prefix-map={}={name}", prefix.display()));
    }
    let variable = target.triple().replace('-', "_");
    cargo.env("CARGO_ENCODED_RUSTFLAGS", rust.join("\x1f"));
    cargo.env(format!("CFLAGS_{variable}"), c.join(" "));
}
