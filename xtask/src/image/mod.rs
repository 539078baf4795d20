//! `cargo xtask image`: builds the container image directly, without a Docker engine or a registry.
//!
//! The build is reproducible: timestamps come from the commit, entries are sorted and the binary has no local paths.
//! `reproducible.rs` verifies this. The entry point is [`run`]. `layer.rs` and `layout.rs` define the contents, `archive.rs`
//! the format, and `musl_build.rs` and `debian.rs` provide the binaries.

mod archive;
mod debian;
mod elf;
mod layer;
mod layout;
mod musl_build;
mod reproducible;
pub(crate) mod sha256;
mod tar;

use crate::{paths, process};
use archive::ImageMetadata;
pub(crate) use archive::TESTCONTAINERS_TAG;
use layer::Programs;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Size limit of the shipped image, with its layer compressed. The design goal is 20 MB; this limit stays just above the
/// current size, so that growth is a decision.
const IMAGE_BYTES_MAX: usize = 18 << 20;
/// Size limit of the shipped binary.
const PROGRAM_BYTES_MAX: usize = 35_000_000;
/// The Cargo profile of the released image. Every full test run builds that image, and the client test suites use its
/// binary.
const SHIPPED_PROFILE: &str = "dist";
/// Timeout of the image tests.
const TEST_TIMEOUT: Duration = Duration::from_secs(900);

/// A supported architecture.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    X86_64,
    Aarch64,
}

impl Target {
    pub(crate) fn parse(arg: &str) -> Result<Target, String> {
        match arg {
            "x86_64" | "amd64" => Ok(Target::X86_64),
            "aarch64" | "arm64" => Ok(Target::Aarch64),
            other => Err(format!("unknown target {other}; use x86_64 or aarch64")),
        }
    }

    pub(crate) fn host() -> Target {
        if cfg!(target_arch = "aarch64") { Target::Aarch64 } else { Target::X86_64 }
    }

    /// The value of `--target`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Target::X86_64 => "x86_64",
            Target::Aarch64 => "aarch64",
        }
    }

    pub(crate) fn triple(self) -> &'static str {
        match self {
            Target::X86_64 => "x86_64-unknown-linux-musl",
            Target::Aarch64 => "aarch64-unknown-linux-musl",
        }
    }

    /// The architecture's name in Debian and in container images.
    pub(crate) fn debian_arch(self) -> &'static str {
        match self {
            Target::X86_64 => "amd64",
            Target::Aarch64 => "arm64",
        }
    }

    /// The emulator for a foreign architecture (from Debian's qemu-user-static), or `None` for the native one.
    pub(crate) fn emulator(self) -> Option<&'static str> {
        match self {
            _ if self == Target::host() => None,
            Target::X86_64 => Some("qemu-x86_64-static"),
            Target::Aarch64 => Some("qemu-aarch64-static"),
        }
    }

    fn toolchain_packages(self) -> &'static str {
        if self == Target::host() { "musl-tools" } else { "gcc-aarch64-linux-gnu (or its counterpart)" }
    }

    /// Environment variables that select the C compiler and linker for Cargo.
    fn toolchain_env(self) -> Result<Vec<(String, String)>, String> {
        let triple = self.triple().replace('-', "_");
        let compiler = format!("CC_{triple}");
        if std::env::var_os(&compiler).is_some() {
            return Ok(Vec::new());
        }
        if self == Target::host() {
            return Ok(vec![(compiler, "musl-gcc".to_owned())]);
        }
        cross_toolchain(&triple, compiler, self)
    }
}

/// Returns the environment variables for cross-compiling. Debian has no musl cross toolchain, so C code is compiled
/// against glibc's headers and linked with the musl that rustc bundles.
fn cross_toolchain(triple: &str, compiler: String, target: Target) -> Result<Vec<(String, String)>, String> {
    let gcc = match target {
        Target::X86_64 => "x86_64-linux-gnu-gcc",
        Target::Aarch64 => "aarch64-linux-gnu-gcc",
    };
    let linker = format!("CARGO_TARGET_{}_LINKER", triple.to_uppercase());
    Ok(vec![(compiler, gcc.to_owned()), (linker, gcc.to_owned())])
}

/// The path at which the build leaves the image's `ottla` binary for the host architecture.
pub(crate) fn program() -> PathBuf {
    musl_build::output_dir(Target::host(), SHIPPED_PROFILE).join("ottla")
}

/// Builds the static binary that ships, and returns its path.
pub(crate) fn build_program(target: Target) -> Result<PathBuf, String> {
    musl_build::build_ottla(target, SHIPPED_PROFILE)?;
    Ok(musl_build::output_dir(target, SHIPPED_PROFILE).join("ottla"))
}

/// Builds the image's binary together with `package`, so that both share dependencies. Returns the path of the latter.
pub(crate) fn build_with_image_settings(package: &str) -> Result<PathBuf, String> {
    let target = Target::host();
    let args: Vec<&str> = musl_build::OTTLA_CARGO_ARGS.into_iter().chain(["-p", package, "--bin", package]).collect();
    musl_build::compile(target, SHIPPED_PROFILE, &args)?;
    Ok(musl_build::output_dir(target, SHIPPED_PROFILE).join(package))
}

#[derive(Default)]
struct ImageOptions {
    target: Option<Target>,
    /// Where to write only the image's file system layer, for a Dockerfile to build on.
    layer: Option<PathBuf>,
    profile: Option<String>,
    /// Whether to build only the binary.
    binary_only: bool,
    test: bool,
    /// Whether to build twice and check reproducibility.
    check_reproducible: bool,
    /// Duration of the load test, overriding its short default.
    load_s: Option<u64>,
}

pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let options = parse(args)?;
    let target = options.target.unwrap_or(Target::host());
    let profile = options.profile.as_deref().unwrap_or(SHIPPED_PROFILE);
    if options.check_reproducible {
        if profile != SHIPPED_PROFILE {
            return Err("image: twice requires the profile `dist`; other profiles are not reproducible".into());
        }
        reproducible::require_clean()?;
    }
    if options.binary_only {
        musl_build::build_ottla(target, profile)?;
        println!("{}", musl_build::output_dir(target, profile).join("ottla").display());
        return Ok(());
    }
    let (layer, metadata) = build_layer(target, profile)?;
    if let Some(path) = &options.layer {
        fs::write(path, &layer).map_err(|e| format!("{}: {e}", path.display()))?;
        println!("{} {} bytes", path.display(), layer.len());
        return Ok(());
    }
    let path = write_archive(&layer, &metadata, profile)?;
    if options.check_reproducible {
        reproducible::compare(&path, target, profile)?;
    }
    if options.test { test(&path, &metadata, target, options.load_s) } else { Ok(()) }
}

/// Builds the image that ships, and returns its archive's path.
pub(crate) fn build_shipped(target: Target) -> Result<(PathBuf, ImageMetadata), String> {
    let (layer, metadata) = build_layer(target, SHIPPED_PROFILE)?;
    Ok((write_archive(&layer, &metadata, SHIPPED_PROFILE)?, metadata))
}

fn build_layer(target: Target, profile: &str) -> Result<(Vec<u8>, ImageMetadata), String> {
    let ottla = musl_build::build_ottla(target, profile)?;
    if profile == SHIPPED_PROFILE && ottla.len() > PROGRAM_BYTES_MAX {
        return Err(format!("image: the binary's {} bytes exceed the limit of {PROGRAM_BYTES_MAX}", ottla.len()));
    }
    let programs = Programs { ottla, packaged: debian::packaged_files(target)? };
    let metadata = metadata(target, programs.packaged.iter().map(|p| (p.name, p.version.clone())).collect());
    Ok((layer::build(programs, metadata.mtime_s)?, metadata))
}

fn write_archive(layer: &[u8], metadata: &ImageMetadata, profile: &str) -> Result<PathBuf, String> {
    let image = archive::build(layer, metadata)?;
    let path = paths::target().join("image").join(format!("ottla-{}-{}.tar", metadata.version, metadata.architecture));
    fs::write(&path, &image).map_err(|e| format!("{}: {e}", path.display()))?;
    println!("{} {} bytes sha256:{}", path.display(), image.len(), sha256::hex(&image));
    if profile == SHIPPED_PROFILE && image.len() > IMAGE_BYTES_MAX {
        return Err(format!("image: {} bytes exceeds the limit of {IMAGE_BYTES_MAX}", image.len()));
    }
    Ok(path)
}

fn parse(args: &[String]) -> Result<ImageOptions, String> {
    let mut options = ImageOptions::default();
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        let mut value = || args.next().ok_or_else(|| format!("image: {arg} needs a value"));
        match arg.as_str() {
            "program" => options.binary_only = true,
            "test" => options.test = true,
            "twice" => options.check_reproducible = true,
            "--load-seconds" => {
                let seconds = value()?;
                let number = seconds.parse().map_err(|_| format!("image: --load-seconds {seconds} is not a number"))?;
                options.load_s = Some(number);
            }
            "--target" | "--arch" => options.target = Some(Target::parse(value()?)?),
            "--layer" => options.layer = Some(PathBuf::from(value()?)),
            "--profile" => options.profile = Some(value()?.clone()),
            other => return Err(format!("image: unknown argument {other}")),
        }
    }
    Ok(options)
}

fn metadata(target: Target, packaged: Vec<(&'static str, String)>) -> ImageMetadata {
    let git = |args: &[&str]| {
        let mut git = Command::new("git");
        git.args(args).env("TZ", "UTC").current_dir(paths::root()).stderr(Stdio::null());
        let output = git.output().ok().filter(|output| output.status.success())?;
        Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    let date = ["show", "-s", "--date=format-local:%Y-%m-%dT%H:%M:%SZ", "--format=%cd"];
    ImageMetadata {
        architecture: target.debian_arch(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        revision: git(&["rev-parse", "HEAD"]).unwrap_or_default(),
        packaged,
        // Without Git history, as in a Docker build context, fall back to the Unix epoch.
        created: git(&date).unwrap_or_else(|| "1970-01-01T00:00:00Z".to_owned()),
        mtime_s: git(&["show", "-s", "--format=%ct"]).and_then(|text| text.parse().ok()).unwrap_or(0),
    }
}

/// Tests the image in a real container. A foreign-architecture image runs in an emulator without a container.
fn test(path: &std::path::Path, metadata: &ImageMetadata, target: Target, load_s: Option<u64>) -> Result<(), String> {
    let mut cargo = process::cargo();
    // Select the whole workspace, as the other tests do. Selecting one package would rebuild its dependencies.
    cargo.args(["test", "--locked", "--workspace", "--test", "image", "--", "--test-threads", "2"]);
    cargo.current_dir(paths::root());
    match target.emulator() {
        None => cargo.env("OTTLA_IMAGE", path).env("OTTLA_IMAGE_NAME", format!("ottla:{}", metadata.version)),
        Some(emulator) => cargo.arg("foreign").env("OTTLA_IMAGE_FOREIGN", path).env("OTTLA_EMULATOR", emulator),
    };
    if let Some(seconds) = load_s {
        cargo.env("OTTLA_IMAGE_LOAD_S", seconds.to_string());
    }
    let child = cargo.spawn().map_err(|e| format!("cargo: {e}"))?;
    let timeout = TEST_TIMEOUT + Duration::from_secs(load_s.unwrap_or(0));
    match process::wait(child, timeout)? {
        Some(status) if status.success() => Ok(()),
        Some(status) => Err(format!("image: the tests failed, {status}")),
        None => Err(format!("image: the tests timed out after {} s", timeout.as_secs())),
    }
}
