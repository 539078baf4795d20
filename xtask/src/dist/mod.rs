//! `cargo xtask dist`: packages of the static binary, in `target/dist`.
//!
//! The `.tar.gz` and the `.deb` hold the binary, the `kafka-*` links, shell completions and a systemd unit. The wheel and the npm
//! package hold the binary and the sources in `packages/`. `tests/clients/dist/` and `tests/clients/packages/` install them.

mod stage;
mod wheel;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::image::{self, Target};
use crate::paths;
use crate::process::output;
use stage::StagingDir;

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");
const UNIT: &str = include_str!("files/ottla.service");
const SYSUSERS: &str = include_str!("files/sysusers.conf");
const PROPERTIES: &str = include_str!("files/server.properties");
/// Each shell and its completion file, relative to the installation prefix.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/ottla"),
    ("fish", "share/fish/vendor_completions.d/ottla.fish"),
    ("zsh", "share/zsh/vendor-completions/_ottla"),
];

/// The binary that is packaged.
pub(crate) struct Binary {
    pub(crate) path: PathBuf,
    pub(crate) target: Target,
}

pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let (mut target, mut path, mut out) = (Target::host(), None, paths::target().join("dist"));
    let mut args = args.iter();
    while let Some(flag) = args.next() {
        let mut value = || args.next().ok_or_else(|| format!("dist: {flag} needs a value"));
        match flag.as_str() {
            "--target" => target = Target::parse(value()?)?,
            "--binary" => path = Some(PathBuf::from(value()?)),
            "--out" => out = PathBuf::from(value()?),
            other => return Err(format!("dist: unknown argument {other}")),
        }
    }
    let binary = Binary { path: path.map_or_else(|| image::build_program(target), Ok)?, target };
    package(&[binary], &out)
}

/// Writes the packages of each binary to `out`, and one npm package with all of them.
pub(crate) fn package(binaries: &[Binary], out: &Path) -> Result<(), String> {
    let staging = out.join("staging");
    if staging.exists() {
        fs::remove_dir_all(&staging).map_err(|error| format!("{}: {error}", staging.display()))?;
    }
    for binary in binaries {
        let staging = staging.join(binary.target.name());
        for path in [tarball(binary, &staging, out)?, deb(binary, &staging, out)?, wheel::build(binary, out)?] {
            println!("{}", path.display());
        }
    }
    println!("{}", npm_package(binaries, &staging, out)?.display());
    fs::remove_dir_all(&staging).map_err(|error| format!("{}: {error}", staging.display()))
}

/// Builds the `.tar.gz`. It contains one top-level directory, laid out like `/usr/local`.
fn tarball(binary: &Binary, staging: &Path, out: &Path) -> Result<PathBuf, String> {
    let name = format!("ottla-{VERSION}-linux-{}", binary.target.debian_arch());
    let prefix = StagingDir::new(staging.join(&name));
    install(binary, &prefix, "/usr/local")?;
    prefix.write("share/doc/ottla/server.properties", PROPERTIES, 0o644)?;
    pack(staging, &name, out.join(format!("{name}.tar.gz")))
}

fn npm_package(binaries: &[Binary], staging: &Path, out: &Path) -> Result<PathBuf, String> {
    let (package, source) = (StagingDir::new(staging.join("package")), paths::root().join("packages/npm"));
    for (name, mode) in [("cli.js", 0o755), ("index.d.ts", 0o644), ("index.js", 0o644), ("package.json", 0o644)] {
        package.write(name, read(&source.join(name))?, mode)?;
    }
    package.write("LICENSE", read(&paths::root().join("LICENSE"))?, 0o644)?;
    for Binary { path, target } in binaries {
        let architecture = if *target == Target::X86_64 { "x64" } else { "arm64" };
        package.write(&format!("bin/linux-{architecture}/ottla"), read(path)?, 0o755)?;
    }
    pack(staging, "package", out.join(format!("ottla-{VERSION}.tgz")))
}

/// Writes the directory `name` of `staging` to `path`, as a compressed tar archive.
fn pack(staging: &Path, name: &str, path: PathBuf) -> Result<PathBuf, String> {
    let mut tar = Command::new("tar");
    tar.args(["--create", "--gzip", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--file"]);
    output(tar.arg(&path).arg("--directory").arg(staging).arg(name))?;
    Ok(path)
}

fn deb(binary: &Binary, staging: &Path, out: &Path) -> Result<PathBuf, String> {
    let (directory, architecture) = (staging.join("deb"), binary.target.debian_arch());
    install(binary, &StagingDir::new(directory.join("usr")), "/usr")?;
    let size_kib = fs::metadata(&binary.path).map_err(|error| error.to_string())?.len().div_ceil(1024);
    let control = format!(
        "Package: ottla\nVersion: {VERSION}\nArchitecture: {architecture}\nMaintainer: Ottla maintainers\n\
         Installed-Size: {size_kib}\nSection: net\nPriority: optional\n\
         Description: Kafka-compatible broker in one small binary\n \
         It includes a Schema Registry, a web console and Kafka's command-line tools.\n"
    );
    let root = StagingDir::new(directory.clone());
    root.write("etc/ottla/server.properties", PROPERTIES, 0o644)?;
    root.write("etc/default/ottla", include_str!("files/environment"), 0o600)?;
    root.write("DEBIAN/control", control, 0o644)?;
    root.write("DEBIAN/conffiles", "/etc/default/ottla\n/etc/ottla/server.properties\n", 0o644)?;
    root.write("DEBIAN/postinst", include_str!("files/postinst"), 0o755)?;
    root.write("DEBIAN/prerm", include_str!("files/prerm"), 0o755)?;
    let path = out.join(format!("ottla_{VERSION}_{architecture}.deb"));
    output(
        Command::new("dpkg-deb").args(["--root-owner-group", "-Zgzip", "-z6", "--build"]).arg(directory).arg(&path),
    )?;
    Ok(path)
}

/// Stages the files that both packages share. `prefix` is where they will be installed.
fn install(binary: &Binary, stage: &StagingDir, prefix: &str) -> Result<(), String> {
    stage.write("bin/ottla", read(&binary.path)?, 0o755)?;
    for tool in binary.output(&["--list-faces"])?.lines().filter(|name| name.starts_with("kafka-")) {
        stage.link(&format!("bin/{tool}"), "ottla")?;
        stage.link(&format!("bin/{tool}.sh"), "ottla")?;
    }
    for (shell, path) in COMPLETIONS {
        stage.write(path, binary.output(&["completion", shell])?, 0o644)?;
    }
    let unit = UNIT.replace("/usr/bin/ottla", &format!("{prefix}/bin/ottla"));
    stage.write("lib/systemd/system/ottla.service", unit, 0o644)?;
    stage.write("lib/sysusers.d/ottla.conf", SYSUSERS, 0o644)?;
    stage.write("share/doc/ottla/copyright", read(&paths::root().join("LICENSE"))?, 0o644)
}

impl Binary {
    /// Runs the binary, in an emulator if it is for another architecture.
    fn output(&self, args: &[&str]) -> Result<String, String> {
        match self.target.emulator() {
            Some(emulator) => output(Command::new(emulator).arg(&self.path).args(args)),
            None => output(Command::new(&self.path).args(args)),
        }
    }
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, String> {
    fs::read(path).map_err(|error| format!("{}: {error}", path.display()))
}
